/**
 * A model of a Kafka cluster that serves Fetch and ListOffsets in process. Tests set
 * the batches of its partitions directly.
 */
import { Buffer } from "node:buffer";
import {
  buildBatch,
  type KafkaRecord,
  seal,
} from "../net/protocol/kafka/records/reference.ts";

/** Returns a record with a key and a value in text. */
export function record(offset: number, key = `k${offset}`, value = "v") {
  const hex = (text) =>
    text === null ? null : Buffer.from(text).toString("hex");
  const timeMs = 1_000_000 + offset;
  return { offset, timeMs, key: hex(key), value: hex(value), headers: [] };
}

/** Returns a batch as a broker stores it. The offsets of `records` are absolute. */
export function storedBatch(records: readonly KafkaRecord[], {
  baseOffset = records[0].offset,
  lastOffset = records.at(-1).offset,
  attributes = 0,
  producerId = -1,
  epoch = 0,
  maxTimeMs = Math.max(-1, ...records.map(({ timeMs }) => timeMs)),
} = {}): Buffer {
  const batch = buildBatch(
    records.map((r) => ({ ...r, offset: r.offset - baseOffset })),
  );
  batch.writeBigInt64BE(BigInt(baseOffset), 0);
  batch.writeInt32BE(epoch, 12);
  batch.writeInt16BE(attributes, 21);
  batch.writeInt32BE(lastOffset - baseOffset, 23);
  batch.writeBigInt64BE(BigInt(maxTimeMs), 35);
  batch.writeBigInt64BE(BigInt(producerId), 43);
  return seal(batch);
}

/** Returns the control batch that ends a transaction. */
export function marker(offset: number, producerId: number, outcome: string) {
  const key = outcome === "abort" ? "00000000" : "00000001";
  const records = [{ ...record(offset), key, value: "000000000000" }];
  return storedBatch(records, { attributes: 0x30, producerId });
}

const getEnd = (batch: Uint8Array): number => {
  const view = new DataView(batch.buffer, batch.byteOffset);
  return Number(view.getBigInt64(0)) + view.getInt32(23) + 1;
};

/** A partition of a `KafkaSource`. */
export class SourcePartition {
  leaderId = 1;
  leaderEpoch = 0;
  errorCode = 0;
  startOffset = 0;
  /** The first offset of an open transaction. */
  openOffset = Infinity;
  /** The number of records after `batches` that only the leader has, and no consumer sees. */
  unreplicatedCount = 0;
  aborted: { producerId: bigint; firstOffset: number; lastOffset: number }[] =
    [];
  /** The offsets at which earlier leader epochs ended. */
  epochEnds = new Map<number, number>();

  constructor(public batches: Uint8Array[]) {}

  get endOffset(): number {
    const last = this.batches.at(-1);
    return last ? getEnd(last) : this.startOffset;
  }

  /** Returns the error code for a request. 75 is UNKNOWN_LEADER_EPOCH. */
  getError({ currentLeaderEpoch }): number {
    return currentLeaderEpoch > this.leaderEpoch ? 75 : this.errorCode;
  }

  /** Returns the first offset of the first batch with at least a timestamp, or -1. */
  findByTime(timeMs: number): number {
    const batch = this.batches.map((bytes) => Buffer.from(bytes)).find((it) =>
      getEnd(it) > this.startOffset && it.readBigInt64BE(35) >= timeMs
    );
    return batch
      ? Math.max(this.startOffset, Number(batch.readBigInt64BE(0)))
      : -1;
  }

  get stableOffset(): number {
    return Math.min(this.openOffset, this.endOffset);
  }
}

/** A `KafkaClient` whose cluster is in memory. */
export class KafkaSource {
  readonly topics = new Map<string, { id: string; partitions }>();
  /** The Fetch requests so far, with their options. */
  readonly fetches = [];
  /** Called before each Fetch. It may throw, or return the response. */
  onFetch = (_request, _options) => undefined;

  /** Creates a topic from the batches of each partition, and returns its partitions. */
  add(name: string, ...batches: Uint8Array[][]): SourcePartition[] {
    const partitions = batches.map((list) => new SourcePartition(list));
    const id = crypto.randomUUID().replaceAll("-", "");
    this.topics.set(name, { id, partitions });
    return partitions;
  }

  fetchMetadata() {
    const topics = new Map([...this.topics].map(([name, topic]) => {
      const leaderIds = topic.partitions.map(({ leaderId }) => leaderId);
      const leaderEpochs = topic.partitions.map((it) => it.leaderEpoch);
      const { id } = topic;
      return [name, { name, id, leaderIds, leaderEpochs, errorCode: 0 }];
    }));
    return Promise.resolve({ clusterId: "model", brokers: new Map(), topics });
  }

  async send(api, request, options) {
    await Promise.resolve();
    if (api.name === "ListOffsets") return this.#listOffsets(request);
    this.fetches.push({ ...request, ...options });
    return this.onFetch(request, options) ?? this.#fetch(request, options);
  }

  #listOffsets({ topics, isolationLevel, replicaId = -1 }) {
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((wanted) => {
          const { partitionIndex, timestamp } = wanted;
          const log = this.topics.get(name).partitions[partitionIndex];
          let end = isolationLevel === 1 ? log.stableOffset : log.endOffset;
          if (replicaId !== -1) end = log.endOffset + log.unreplicatedCount;
          const offset = timestamp >= 0
            ? log.findByTime(timestamp)
            : timestamp === -2
            ? log.startOffset
            : end;
          return { partitionIndex, errorCode: log.getError(wanted), offset };
        }),
      })),
    };
  }

  #fetch(request, { versionMax }) {
    const budget = { bytes: request.maxBytes, isFirst: true };
    const topics = request.topics.map(({ name, topicId, partitions }) => {
      const isNamed = versionMax <= 12;
      const topic = isNamed
        ? this.topics.get(name)
        : this.topics.values().find(({ id }) => id === topicId.toHex());
      return {
        name: isNamed ? name : "",
        topicId,
        partitions: partitions.map((wanted) => ({
          partitionIndex: wanted.partitionIndex,
          records: new Uint8Array(0),
          divergingEpoch: { endOffset: -1 },
          ...topic
            ? read(topic.partitions[wanted.partitionIndex], wanted, budget)
            : { errorCode: 100 },
        })),
      };
    });
    return { errorCode: 0, throttleTimeMs: 0, topics };
  }
}

/** Reads a partition as Kafka does: only the response's first batch exceeds a limit. */
function read(log: SourcePartition, wanted, budget) {
  const { fetchOffset, lastFetchedEpoch, partitionMaxBytes } = wanted;
  if (log.getError(wanted) !== 0) return { errorCode: log.getError(wanted) };
  const epochEnd = log.epochEnds.get(lastFetchedEpoch);
  if (epochEnd < fetchOffset) {
    return { errorCode: 0, divergingEpoch: { endOffset: epochEnd } };
  }
  if (fetchOffset < log.startOffset || fetchOffset > log.endOffset) {
    return { errorCode: 1 };
  }
  const batches = log.batches.filter((batch) =>
    getEnd(batch) > fetchOffset && getEnd(batch) <= log.stableOffset
  );
  const limit = Math.max(
    Math.min(partitionMaxBytes, budget.bytes),
    budget.isFirst ? batches[0]?.length ?? 0 : 0,
    0,
  );
  const records = Buffer.concat(batches).subarray(0, limit);
  budget.bytes -= records.length;
  budget.isFirst &&= records.length === 0;
  return {
    errorCode: 0,
    records,
    highWatermark: log.endOffset,
    lastStableOffset: log.stableOffset,
    logStartOffset: log.startOffset,
    abortedTransactions: log.aborted.filter((t) => t.lastOffset >= fetchOffset),
  };
}
