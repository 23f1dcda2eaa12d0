/**
 * Sends idempotent Produce requests for a topic. A request names the number of
 * partitions that it was made for, so a retry after growth reaches the same ones.
 */
import type { Clock, Random } from "../../core/env.ts";
import {
  isProglogError,
  outcomeOf,
  type ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import { RecordCursor } from "../../core/log/record/record_walk.ts";
import { TopicRecords } from "../rpc/gen/proglog/v1/topic_records_pb.ts";
import { methodPath } from "../rpc/protobuf.ts";
import { TOPIC_PRODUCE_CODEC } from "../rpc/topic_messages.ts";
import type {
  PartitionOffset,
  TopicProduceRequest,
  TopicProduceResponse,
} from "../rpc/types.ts";
import { randomProducerId } from "./producer.ts";

/** How long the partition count of a response is used for further requests. */
const METADATA_AGE_MAX_MS = 1_000;
/**
 * Maximum product of the tombstones in a request and the partitions of its topic. The
 * leader looks up each of those keys in each partition, within the time limit.
 */
const KEY_LOOKUPS_MAX = 20_000;
const PRODUCE_PATH = methodPath(TopicRecords.method.produce);

/** The positions of committed records in their topic. */
export interface TopicAccepted {
  /** The partition and the offset of each record, in the order of the batch. */
  readonly offsets: readonly PartitionOffset[];
}

/** A producer ID, and the sequence number of its last request. */
interface Sequencer {
  readonly producerId: bigint;
  sequence: number;
}

/**
 * The producer IDs of a client. Each has one request in flight, and is reused
 * afterwards, because the cluster remembers a limited number of producers.
 * @internal
 */
export class ProducerIds {
  readonly #random: Random;
  readonly #idle: Sequencer[] = [];

  constructor(random: Random) {
    this.#random = random;
  }

  /** Runs one request with an idle ID and its next sequence number. */
  async use<T>(
    send: (sequencer: Readonly<Sequencer>) => Promise<T>,
  ): Promise<T> {
    const sequencer = this.#idle.pop() ??
      { producerId: randomProducerId(this.#random), sequence: 0 };
    sequencer.sequence += 1;
    try {
      return await send(sequencer);
    } finally {
      this.#idle.push(sequencer);
    }
  }
}

/**
 * The dependencies of a `TopicWriter`.
 * @internal
 */
export interface WriterDependencies {
  readonly topic: string;
  readonly clock: Clock;
  readonly producerIds: ProducerIds;
  /**
   * Sends a request to the leader with retries, and reports each failed attempt. The
   * timeout counts from `startedMs`, by default from now.
   */
  readonly sendRepeatable: (
    path: string,
    request: Uint8Array,
    onFailure: (failure: ProglogError) => void,
    startedMs?: number,
  ) => Promise<Uint8Array>;
}

/** The state of a topic according to a response. */
interface Metadata extends Omit<TopicProduceResponse, "offsets"> {
  /** The monotonic time at which the response arrived. */
  readonly receivedMs: number;
}

/**
 * Appends encoded records to a topic. With "by_id" it fails once the topic has been
 * deleted, and with "by_name" it continues in a new topic of the same name.
 * @internal
 */
export class TopicWriter {
  readonly #deps: WriterDependencies;
  readonly #binding: "by_id" | "by_name";
  #metadata: Metadata | undefined;

  constructor(deps: WriterDependencies, binding: "by_id" | "by_name") {
    this.#deps = deps;
    this.#binding = binding;
  }

  /** The number of partitions according to the last response, if there was one. */
  get partitionCount(): number | undefined {
    return this.#metadata?.partitionCount;
  }

  /**
   * Appends records once. The outcome of an error covers all attempts. The timeout of
   * the first request counts from `startedMs`, by default from now.
   */
  async write(
    records: Uint8Array,
    partition: number | undefined,
    startedMs?: number,
  ): Promise<TopicAccepted> {
    const cached = this.#metadata;
    const nowMs = this.#deps.clock.monotonicMs();
    if (cached && nowMs - cached.receivedMs <= METADATA_AGE_MAX_MS) {
      try {
        return await this.#append({ records, partition }, cached, startedMs);
      } catch (error) {
        const isReplaced = isProglogError(error, "not_found") &&
          error.details["reason"] === "deleted" &&
          outcomeOf(error) === "not_done";
        if (!isReplaced || this.#binding === "by_id") throw error;
        startedMs = undefined;
      }
    }
    const metadata = await this.#refresh(startedMs);
    return await this.#append({ records, partition }, metadata);
  }

  async #append(
    { records, partition }: Pick<TopicProduceRequest, "records" | "partition">,
    { id: expectId, partitionCount }: Omit<Metadata, "receivedMs">,
    startedMs?: number,
  ): Promise<TopicAccepted> {
    const parts = partition === undefined && partitionCount > 1
      ? splitByTombstones(records, Math.floor(KEY_LOOKUPS_MAX / partitionCount))
      : [records];
    const fields = { partition, expectId, partitionCount };
    const responses: TopicProduceResponse[] = [];
    try {
      for (const records of parts) {
        responses.push(
          await this.#deps.producerIds.use((sequencer) =>
            this.#send({ ...fields, ...sequencer, records }, startedMs)
          ),
        );
        startedMs = undefined;
      }
    } catch (error) {
      const isPartial = responses.length > 0 && isProglogError(error);
      throw isPartial ? withOutcome(error, "unknown") : error;
    }
    return { offsets: responses.flatMap(({ offsets }) => offsets) };
  }

  /** Requests the ID of the topic and its number of partitions. */
  async #refresh(startedMs?: number): Promise<TopicProduceResponse> {
    try {
      return await this.#send({
        records: EMPTY_BYTES,
        partition: undefined,
        producerId: 0n,
        sequence: 0,
        partitionCount: 0,
        expectId: this.#binding === "by_id" ? this.#metadata?.id : undefined,
      }, startedMs);
    } catch (error) {
      throw isProglogError(error) ? withOutcome(error, "not_done") : error;
    }
  }

  async #send(
    fields: Omit<TopicProduceRequest, "topic">,
    startedMs: number | undefined,
  ): Promise<TopicProduceResponse> {
    const { topic, clock } = this.#deps;
    const request = TOPIC_PRODUCE_CODEC.encodeRequest({ ...fields, topic });
    const encoded = await sendIdempotent(
      this.#deps,
      PRODUCE_PATH,
      request,
      startedMs,
    );
    const response = TOPIC_PRODUCE_CODEC.decodeResponse(encoded);
    const { id, partitionCount } = response;
    this.#metadata = { id, partitionCount, receivedMs: clock.monotonicMs() };
    return response;
  }
}

/**
 * Sends an idempotent write with retries. The outcome of an error covers all attempts.
 * @internal
 */
export async function sendIdempotent(
  { sendRepeatable }: Pick<WriterDependencies, "sendRepeatable">,
  path: string,
  request: Uint8Array,
  startedMs?: number,
): Promise<Uint8Array> {
  let mayBeAppended = false;
  try {
    return await sendRepeatable(path, request, (failure) => {
      mayBeAppended ||= outcomeOf(failure) === "unknown";
    }, startedMs);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    // A stored rejection is the result of every attempt.
    if (error.details["decision"] === "rejected") mayBeAppended = false;
    throw withOutcome(error, mayBeAppended ? "unknown" : "not_done");
  }
}

/** Splits encoded records into consecutive parts with at most `countMax` tombstones. */
function splitByTombstones(
  records: Uint8Array,
  countMax: number,
): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let start = 0;
  let count = 0;
  for (const cursor = new RecordCursor(records); cursor.next();) {
    if (!cursor.isTombstone || ++count <= countMax) continue;
    parts.push(records.subarray(start, cursor.start));
    start = cursor.start;
    count = 1;
  }
  return [...parts, records.subarray(start)];
}
