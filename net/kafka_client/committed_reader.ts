/**
 * Reads the committed records of a Kafka cluster's partitions.
 *
 * 1. A position advances only to the end of a batch that the leader has sent. An empty
 *    response proves nothing: a broker also sends one when tiered storage is slow.
 * 2. Each request lists the partitions that were served least recently first. A broker
 *    sends the first batch of a response whatever its size, so no partition starves.
 * 3. A partition is read from the follower that its leader prefers, until a fetch fails or
 *    the leader changes. A follower may lag, so its errors and ends prove nothing.
 */
import { byteWindow } from "../../core/bytes/bytes.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../core/errors.ts";
import * as format from "../../core/log/kafka/batch_format.ts";
import { describeKafkaPartition } from "../../core/text/vocabulary.ts";
import { sleep } from "../../core/timing/time.ts";
import { createScheduler } from "../os/clock.ts";
import { FETCH } from "../protocol/kafka/messages/records.ts";
import { crc32c } from "../protocol/kafka/records/crc32c.ts";
import type { ValueOf } from "../protocol/kafka/schema.ts";
import { toReadError } from "./errors.ts";
import { getLeaderEpoch, sendToLeaders, toPartitionKey } from "./leaders.ts";
import { listEnds, READ_COMMITTED } from "./list_ends.ts";
import type * as kafka from "./types.ts";

/** The offset from which a partition is read. */
export type Position = kafka.TopicPartition & { readonly offset: number };
type FetchedTopic = ValueOf<typeof FETCH.response>["topics"][number];
type Result = kafka.CommittedRange | ProglogError;

/** A position, and what earlier fetches have shown about its partition. */
interface State extends Position {
  readonly topicId: string;
  offset: number;
  /** The leader epoch of the batch that ends at `offset`, or -1. */
  epoch: number;
  /** The epoch of the current leader, or -1. */
  leaderEpoch: number;
  /** The follower that the leader prefers, if any. */
  replicaId: number | undefined;
  stableOffset: number;
  /** The last round that returned a batch. */
  servedRound: number;
  /** The number of consecutive empty rounds while it had unread offsets. */
  stallCount: number;
}

const NEW_STATE = {
  epoch: -1,
  leaderEpoch: -1,
  replicaId: undefined,
  stableOffset: -1,
  servedRound: 0,
  stallCount: 0,
};
/** The least that a request asks of a partition, unless its own limit is lower. */
const PARTITION_BYTES_MIN = 1024 * 1024;
const STALL_COUNT_MAX = 10;
/** The last version of Fetch that names topics instead of their IDs. */
const NAMED_VERSION_MAX = 12;

/** A reader with the isolation level `read_committed`. */
export class CommittedReader {
  readonly #client: kafka.KafkaClient;
  readonly #states = new Map<string, State>();
  #round = 0;

  constructor(client: kafka.KafkaClient) {
    this.#client = client;
  }

  /**
   * Sends one Fetch request to each leader, and returns a range or an error for each
   * position, in order. Each response may exceed its share of `bytesMax` by one batch.
   * The brokers wait up to `waitMs`, unless a partition is known to have records.
   * After `unavailable`, retry with new metadata. The code is `offset_out_of_range` if
   * retention has passed a position, and `conflict` if the source was truncated.
   */
  async fetch(
    metadata: kafka.ClusterMetadata,
    positions: readonly Position[],
    options: { waitMs: number; bytesMax: number; signal: AbortSignal },
  ): Promise<Result[]> {
    const { waitMs, bytesMax, signal } = options;
    const states = positions.map(({ topic, partition, offset }) => {
      const topicId = metadata.topics.get(topic)?.id ?? "";
      const state = { ...NEW_STATE, topic, topicId, partition, offset };
      const key = `${topicId}/${toPartitionKey(state)}`;
      const known = this.#states.getOrInsert(key, state);
      if (known.offset !== offset) Object.assign(known, { offset, epoch: -1 });
      const leaderEpoch = getLeaderEpoch(metadata, known);
      if (known.leaderEpoch !== leaderEpoch) known.replicaId = undefined;
      known.leaderEpoch = leaderEpoch;
      return known;
    });
    // An idle broker must not delay the round while another has records.
    const maxWaitMs = states.some((p) => p.offset < p.stableOffset)
      ? 0
      : waitMs;
    const rows = await sendToLeaders(metadata, states, (id, led, count) => {
      const maxBytes = Math.ceil(bytesMax / count);
      return this.#send(id, led, { maxWaitMs, maxBytes }, signal);
    });
    const isIdle = rows.every((r) =>
      isProglogError(r) || r.records.length === 0
    );
    const round = ++this.#round;
    const results = states.map((state, n): Result => {
      const row = rows[n]!;
      state.stableOffset = -1;
      if (isProglogError(row)) return returnToLeader(state, row);
      const isStalled = isIdle && state.offset < row.lastStableOffset;
      state.stallCount = isStalled ? state.stallCount + 1 : 0;
      const result = selectCommitted(row, state, round);
      if (isProglogError(result)) return returnToLeader(state, result);
      if (row.preferredReadReplica >= 0) {
        state.replicaId = row.preferredReadReplica;
      }
      return result;
    });
    // A lagging follower also responds to Fetch. Only a leader responds to ListOffsets.
    const isOutside = (n: number) =>
      isProglogError(results[n], "offset_out_of_range");
    const outside = states.filter((_, n) => isOutside(n));
    const ends = await listEnds(this.#client, metadata, outside, { signal });
    return results.map((result, n) =>
      isOutside(n) ? outOfRangeError(states[n]!, ends.shift()!) : result
    );
  }

  /** Fetches from one broker, and waits for as long as it throttles the client. */
  async #send(
    brokerId: number,
    states: State[],
    limits: { maxWaitMs: number; maxBytes: number },
    signal: AbortSignal,
  ): Promise<FetchedTopic[]> {
    const share = Math.max(
      PARTITION_BYTES_MIN,
      limits.maxBytes / states.length,
    );
    states.sort((a, b) => a.servedRound - b.servedRound);
    // The order matters (2), so a topic has an element for each of its partitions.
    const topics = states.map((state) => ({
      name: state.topic,
      topicId: Uint8Array.fromHex(state.topicId),
      partitions: [{
        partitionIndex: state.partition,
        currentLeaderEpoch: state.leaderEpoch,
        fetchOffset: state.offset,
        lastFetchedEpoch: state.epoch,
        partitionMaxBytes: Math.min(Math.ceil(share), limits.maxBytes),
      }],
    }));
    const names = new Map(states.map((p) => [p.topicId, p.topic]));
    const versionMax = names.has("") ? NAMED_VERSION_MAX : FETCH.versionMax;
    const response = await this.#client.send(
      FETCH,
      { ...limits, minBytes: 1, isolationLevel: READ_COMMITTED, topics },
      { brokerId, versionMax, signal },
    );
    if (response.errorCode !== 0) {
      throw toReadError(response.errorCode, "fetch");
    }
    if (response.throttleTimeMs > 0) {
      await sleep(createScheduler(), response.throttleTimeMs, signal);
      const isEmpty = response.topics.length === 0;
      if (isEmpty) return this.#send(brokerId, states, limits, signal);
    }
    return response.topics.map((topic) => ({
      ...topic,
      name: topic.name || (names.get(topic.topicId.toHex()) ?? ""),
    }));
  }
}

/** Makes the next fetch of a partition go to its leader, and returns the error to report. */
function returnToLeader(state: State, error: ProglogError): ProglogError {
  const isFromFollower = state.replicaId !== undefined;
  state.replicaId = undefined;
  return isFromFollower && error.code === "offset_out_of_range"
    ? readError("unavailable", state, "the follower does not have it")
    : error;
}

/** Returns the committed batches before the first bad one, and advances `state`. */
function selectCommitted(
  row: FetchedTopic["partitions"][number],
  state: State,
  round: number,
): Result {
  const { records, highWatermark: endOffset, divergingEpoch } = row;
  if (divergingEpoch.endOffset >= 0) {
    return readError("offset_out_of_range", state, "its epoch has diverged");
  }
  if (state.stallCount >= STALL_COUNT_MAX) {
    return readError("unavailable", state, "the broker sends no records");
  }
  const stableOffset = row.lastStableOffset < 0
    ? endOffset
    : row.lastStableOffset;
  const { view } = byteWindow(records);
  const aborted = [...row.abortedTransactions ?? []];
  aborted.sort((a, b) => b.firstOffset - a.firstOffset);
  const abortedProducers = new Set<bigint>();
  const fromOffset = state.offset;
  const batches: Uint8Array[] = [];
  for (let at = 0, end; at + format.MAGIC_AT < records.length; at = end) {
    end = at + format.LEADER_EPOCH_AT + view.getInt32(at + format.LENGTH_AT);
    if (end > records.length) break;
    state.servedRound = round;
    const batch = records.subarray(at, Math.max(end, at + format.CRC_AT));
    const error = checkBatch(batch, state);
    if (error && state.offset === fromOffset) return error;
    if (error) break;
    // Compaction removes records, but keeps the last offset of their batch.
    const lastOffset = Number(view.getBigInt64(at + format.BASE_OFFSET_AT)) +
      view.getInt32(at + format.LAST_OFFSET_DELTA_AT);
    if (lastOffset >= stableOffset) break;
    // A transaction that began before `fromOffset` is in the list too.
    while (aborted.length > 0 && aborted.at(-1)!.firstOffset <= lastOffset) {
      abortedProducers.add(aborted.pop()!.producerId);
    }
    const attributes = view.getUint16(at + format.ATTRIBUTES_AT);
    const producerId = view.getBigInt64(at + format.PRODUCER_ID_AT);
    const isControl = (attributes & format.CONTROL_BIT) !== 0;
    if (isControl && isAbortMarker(batch)) abortedProducers.delete(producerId);
    if (lastOffset < state.offset) continue;
    state.offset = lastOffset + 1;
    state.epoch = view.getInt32(at + format.LEADER_EPOCH_AT);
    const isAborted = (attributes & format.TRANSACTIONAL_BIT) !== 0 &&
      abortedProducers.has(producerId);
    const isEmpty = view.getInt32(at + format.RECORD_COUNT_AT) === 0;
    if (!isControl && !isAborted && !isEmpty) batches.push(batch);
  }
  state.stableOffset = stableOffset;
  const startOffset = Math.max(0, row.logStartOffset);
  const ends = { startOffset, stableOffset, endOffset };
  return { fromOffset, nextOffset: state.offset, batches, ends };
}

/** Returns the error for a batch that is damaged or has an old format. */
function checkBatch(batch: Uint8Array, p: Position): ProglogError | undefined {
  if (batch[format.MAGIC_AT]! < format.MAGIC) {
    const reason = "message formats 0 and 1 are not supported; use MirrorMaker";
    return readError("invalid_argument", p, reason);
  }
  const crc = crc32c(batch.subarray(format.ATTRIBUTES_AT));
  const isValid = batch.length >= format.BATCH_HEADER_BYTES &&
    crc === byteWindow(batch).view.getInt32(format.CRC_AT);
  if (!isValid) return readError("corrupt", p, "the batch fails its CRC check");
  return undefined;
}

/** Reports whether the key of a control batch, a version and a type, has type 0. */
function isAbortMarker(batch: Uint8Array): boolean {
  let at = format.BATCH_HEADER_BYTES;
  // The length, attributes, two deltas and key length precede the key.
  for (let field = 0; field < 5; field++) {
    while (batch[at]! >= 0x80) at++;
    at++;
  }
  return batch[at + 2] === 0 && batch[at + 3] === 0;
}

/** Returns the cause of a rejected position: retention or truncation. */
function outOfRangeError(
  p: Position,
  ends: kafka.PartitionEnds | ProglogError,
): ProglogError {
  if (isProglogError(ends)) return ends;
  if (p.offset < ends.startOffset) {
    const reason =
      `a trim or retention has deleted the records before ${ends.startOffset}`;
    return readError("offset_out_of_range", p, reason);
  }
  const reason =
    `it was truncated or recreated, and now ends at ${ends.endOffset}`;
  return readError("conflict", p, reason);
}

function readError(code: ErrorCode, p: Position, reason: string): ProglogError {
  const subject = `${
    describeKafkaPartition(p)
  } on the source at offset ${p.offset}`;
  return new ProglogError(code, `Cannot read ${subject}: ${reason}`);
}
