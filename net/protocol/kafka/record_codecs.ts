/**
 * Reads the requests and writes the responses of Produce and Fetch. The tables in
 * messages/records.ts define these messages, and tests compare the results with theirs.
 * A table accesses each field by a computed name, which is slower.
 */
import type { MessageReader } from "./message_reader.ts";
import type { MessageWriter } from "./message_writer.ts";
import { FETCH, type PRODUCE } from "./messages/records.ts";
import { bytes, type RequestOf, type ResponseOf, uuid } from "./schema.ts";

type ProduceRequest = RequestOf<typeof PRODUCE>;
type ProduceTopic = ProduceRequest["topics"][number];
type FetchRequest = RequestOf<typeof FETCH>;
type FetchTopic = FetchRequest["topics"][number];
type PartitionOf<Response extends ResponseOf<typeof PRODUCE | typeof FETCH>> =
  NonNullable<NonNullable<Response["topics"]>[number]["partitions"]>[number];

const NONE: readonly never[] = [];
const NO_TOPIC_ID = uuid.defaultValue;

/** Reads the body of a Produce request. Throws `corrupt`. */
export function readProduceRequest(reader: MessageReader): ProduceRequest {
  const transactionalId = reader.version >= 3 ? reader.string() : null;
  const acks = reader.int16();
  const timeoutMs = reader.int32();
  const topics = readStructs(reader, readProduceTopic);
  reader.skipTaggedFields();
  return { transactionalId, acks, timeoutMs, topics };
}

function readProduceTopic(reader: MessageReader): ProduceTopic {
  return {
    name: reader.string() ?? "",
    partitions: readStructs(reader, readProducePartition),
  };
}

function readProducePartition(
  reader: MessageReader,
): ProduceTopic["partitions"][number] {
  return {
    partitionIndex: reader.int32(),
    records: reader.raw(Math.max(0, reader.length())),
  };
}

/** Reads the body of a Fetch request. Throws `corrupt`. */
export function readFetchRequest(reader: MessageReader): FetchRequest {
  const { version } = reader;
  const request = {
    replicaId: version <= 14 ? reader.int32() : -1,
    maxWaitMs: reader.int32(),
    minBytes: reader.int32(),
    maxBytes: reader.int32(),
    isolationLevel: reader.int8(),
    sessionId: version >= 7 ? reader.int32() : 0,
    sessionEpoch: version >= 7 ? reader.int32() : -1,
    topics: readStructs(reader, readFetchTopic),
    forgottenTopics: version >= 7 ? readStructs(reader, readForgotten) : NONE,
    rackId: version >= 11 ? reader.string() ?? "" : "",
  };
  reader.skipTaggedFields();
  return request;
}

function readFetchTopic(reader: MessageReader): FetchTopic {
  const hasId = reader.version >= 13;
  return {
    name: hasId ? "" : reader.string() ?? "",
    topicId: hasId ? uuid.read(reader) : NO_TOPIC_ID,
    partitions: readStructs(reader, readFetchPartition),
  };
}

function readFetchPartition(
  reader: MessageReader,
): FetchTopic["partitions"][number] {
  const { version } = reader;
  return {
    partitionIndex: reader.int32(),
    currentLeaderEpoch: version >= 9 ? reader.int32() : -1,
    fetchOffset: reader.int64(),
    lastFetchedEpoch: version >= 12 ? reader.int32() : -1,
    logStartOffset: version >= 5 ? reader.int64() : -1,
    partitionMaxBytes: reader.int32(),
  };
}

function readForgotten(
  reader: MessageReader,
): FetchRequest["forgottenTopics"][number] {
  const hasId = reader.version >= 13;
  return {
    name: hasId ? "" : reader.string() ?? "",
    topicId: hasId ? uuid.read(reader) : NO_TOPIC_ID,
    partitions: Array.from({ length: readCount(reader) }, () => reader.int32()),
  };
}

/** Reads an array of structures, and skips their tagged fields. */
function readStructs<T>(
  reader: MessageReader,
  readFields: (reader: MessageReader) => T,
): T[] {
  const structs = new Array<T>(readCount(reader));
  for (let index = 0; index < structs.length; index++) {
    structs[index] = readFields(reader);
    reader.skipTaggedFields();
  }
  return structs;
}

function readCount(reader: MessageReader): number {
  const count = Math.max(0, reader.length());
  reader.countElements(count);
  return count;
}

/** Writes the body of a Produce response. */
export function writeProduceResponse(
  writer: MessageWriter,
  { topics = NONE, throttleTimeMs = 0 }: ResponseOf<typeof PRODUCE>,
): void {
  writer.length(topics.length);
  for (const { name = "", partitions = NONE } of topics) {
    writer.string(name);
    writer.length(partitions.length);
    for (const partition of partitions) writeProduced(writer, partition);
    writer.endStruct();
  }
  if (writer.version >= 1) writer.int32(throttleTimeMs);
  writer.endStruct();
}

function writeProduced(
  writer: MessageWriter,
  partition: PartitionOf<ResponseOf<typeof PRODUCE>>,
): void {
  const { version } = writer;
  writer.int32(partition.partitionIndex ?? 0);
  writer.int16(partition.errorCode ?? 0);
  writer.int64(partition.baseOffset ?? -1);
  if (version >= 2) writer.int64(partition.logAppendTimeMs ?? -1);
  if (version >= 5) writer.int64(partition.logStartOffset ?? -1);
  if (version >= 8) {
    const { recordErrors = NONE } = partition;
    writer.length(recordErrors.length);
    for (const { batchIndex = 0, errorMessage = null } of recordErrors) {
      writer.int32(batchIndex);
      writer.string(errorMessage);
      writer.endStruct();
    }
    writer.string(partition.errorMessage ?? null);
  }
  writer.endStruct();
}

/**
 * Writes the body of a Fetch response. A partition may have a `currentLeader` only if
 * the response has `nodeEndpoints`.
 */
export function writeFetchResponse(
  writer: MessageWriter,
  response: ResponseOf<typeof FETCH>,
): void {
  // Only errors have tagged fields, so the table is fast enough for them.
  if (response.nodeEndpoints) return FETCH.response.write(writer, response);
  const { version } = writer;
  const { topics = NONE } = response;
  writer.int32(response.throttleTimeMs ?? 0);
  if (version >= 7) {
    writer.int16(response.errorCode ?? 0);
    writer.int32(response.sessionId ?? 0);
  }
  writer.length(topics.length);
  for (
    const { name = "", topicId = NO_TOPIC_ID, partitions = NONE } of topics
  ) {
    if (version >= 13) writer.raw(topicId);
    else writer.string(name);
    writer.length(partitions.length);
    for (const partition of partitions) writeFetched(writer, partition);
    writer.endStruct();
  }
  writer.endStruct();
}

function writeFetched(
  writer: MessageWriter,
  partition: PartitionOf<ResponseOf<typeof FETCH>>,
): void {
  const { version } = writer;
  const { abortedTransactions: aborted, records = NONE } = partition;
  writer.int32(partition.partitionIndex ?? 0);
  writer.int16(partition.errorCode ?? 0);
  writer.int64(partition.highWatermark ?? -1);
  writer.int64(partition.lastStableOffset ?? -1);
  if (version >= 5) writer.int64(partition.logStartOffset ?? -1);
  writer.length(aborted?.length ?? -1);
  for (const { producerId = -1n, firstOffset = 0 } of aborted ?? NONE) {
    writer.bigInt64(producerId);
    writer.int64(firstOffset);
    writer.endStruct();
  }
  if (version >= 11) writer.int32(partition.preferredReadReplica ?? -1);
  bytes.write(writer, records);
  writer.endStruct();
}
