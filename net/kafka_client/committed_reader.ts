/**
 * Reads the committed records of a Kafka cluster's partitions.
 *
 * 1. A position advances only to the end of a batch that the leader has sent. An empty
 *    response proves nothing: a broker also sends one when tiered storage is slow.
 * 2. Each request lists the partitions that were served least recently first. A broker
 *    sends the first batch of a response whatever its size, so no partition starves.
 */
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { sleep } from "../../core/timing/time.ts";
import { createScheduler } from "../os/clock.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";
import { FETCH } from "../protocol/kafka/messages/records.ts";
import { type FetchedPartition, selectCommitted } from "./committed_batches.ts";
import { toSourceError } from "./errors.ts";
import {
  formatPartition,
  partitionError,
  requestFromLeaders,
} from "./leaders.ts";
import { listEnds } from "./list_ends.ts";
import type {
  ClusterMetadata,
  CommittedRange,
  KafkaClient,
  TopicPartition,
} from "./types.ts";

/** The offset from which a partition is read. */
export interface Position extends TopicPartition {
  readonly offset: number;
}

/** The options of `CommittedReader.fetch`. */
export interface FetchOptions {
  /** The time for which the brokers wait for records if every partition is at its end. */
  readonly waitMs: number;
  /** The limit on the size of all responses. Each may exceed its share by one batch. */
  readonly bytesMax: number;
  readonly signal: AbortSignal;
}

/** The result of the last fetch of a partition. */
interface PartitionState {
  nextOffset: number;
  /** The leader epoch of the batch that ends at `nextOffset`, or -1. */
  epoch: number;
  stableOffset: number;
  /** The last round that returned a batch. */
  servedRound: number;
  /** The number of consecutive empty responses, although it has unread offsets. */
  stallCount: number;
}

/** The least that a request asks of a partition, unless `bytesMax` is lower. */
const PARTITION_BYTES_MIN = 1024 * 1024;
const STALL_COUNT_MAX = 10;
const READ_COMMITTED = 1;
/** The last version of Fetch that names topics instead of their IDs. */
const NAMED_VERSION_MAX = 12;

/** A reader with the isolation level `read_committed`. */
export class CommittedReader {
  readonly #client: KafkaClient;
  readonly #states = new Map<string, PartitionState>();
  #round = 0;

  constructor(client: KafkaClient) {
    this.#client = client;
  }

  /**
   * Sends one Fetch request to each leader, and returns a range or an error for each
   * position, in order. After `unavailable`, retry with new metadata. The code is
   * `offset_out_of_range` if retention has passed the position, and `conflict` if the
   * source has lost records before it.
   */
  fetch(
    metadata: ClusterMetadata,
    positions: readonly Position[],
    { waitMs, bytesMax, signal }: FetchOptions,
  ): Promise<(CommittedRange | ProglogError)[]> {
    this.#round++;
    // An idle broker must not delay the round while another has records.
    const isBehind = positions.some((p) =>
      p.offset < this.#getState(metadata, p).stableOffset
    );
    return requestFromLeaders(metadata, positions, async (id, led, count) => {
      const fetched = await this.#send(metadata, id, led, {
        waitMs: isBehind ? 0 : waitMs,
        bytesMax: Math.ceil(bytesMax / count),
        signal,
      });
      const isIdle = fetched.every(([, { records }]) => records.length === 0);
      const results = new Map(fetched.map(([p, response]) => {
        const state = this.#getState(metadata, p);
        const isStalled = isIdle && p.offset < response.lastStableOffset;
        state.stallCount = isStalled ? state.stallCount + 1 : 0;
        return [p, this.#toRange(p, response, state)];
      }));
      const outside = fetched.flatMap(([p, { errorCode }]) =>
        errorCode === KAFKA_ERROR.OFFSET_OUT_OF_RANGE ? [p] : []
      );
      const ends = await listEnds(this.#client, metadata, outside, { signal });
      outside.forEach((p, n) => {
        const end = ends[n]!;
        results.set(p, isProglogError(end) ? end : outOfRangeError(p, end));
      });
      return results;
    });
  }

  #getState({ topics }: ClusterMetadata, p: Position): PartitionState {
    const key = `${topics.get(p.topic)?.id}/${formatPartition(p)}`;
    return this.#states.getOrInsertComputed(key, () => ({
      nextOffset: -1,
      epoch: -1,
      stableOffset: -1,
      servedRound: 0,
      stallCount: 0,
    }));
  }

  /** Fetches from one broker, and waits for as long as it throttles the client. */
  async #send(
    metadata: ClusterMetadata,
    brokerId: number,
    positions: readonly Position[],
    options: FetchOptions,
  ): Promise<[Position, FetchedPartition][]> {
    const { waitMs, bytesMax, signal } = options;
    const getId = (p: Position): string => metadata.topics.get(p.topic)!.id;
    const partitionMaxBytes = Math.min(
      bytesMax,
      Math.max(PARTITION_BYTES_MIN, Math.ceil(bytesMax / positions.length)),
    );
    // The order matters (2), so a topic has an element for each of its partitions.
    const topics = positions
      .map((p) => ({ p, state: this.#getState(metadata, p) }))
      .sort((a, b) => a.state.servedRound - b.state.servedRound)
      .map(({ p, state }) => ({
        name: p.topic,
        topicId: Uint8Array.fromHex(getId(p)),
        partitions: [{
          partitionIndex: p.partition,
          fetchOffset: p.offset,
          lastFetchedEpoch: p.offset === state.nextOffset ? state.epoch : -1,
          partitionMaxBytes,
        }],
      }));
    const response = await this.#client.send(FETCH, {
      maxWaitMs: waitMs,
      minBytes: 1,
      maxBytes: bytesMax,
      isolationLevel: READ_COMMITTED,
      topics,
    }, {
      brokerId,
      versionMax: positions.every(getId) ? FETCH.versionMax : NAMED_VERSION_MAX,
      signal,
    });
    if (response.throttleTimeMs > 0) {
      await sleep(createScheduler(), response.throttleTimeMs, signal);
      if (response.topics.length === 0) {
        return await this.#send(metadata, brokerId, positions, options);
      }
    }
    if (response.errorCode !== 0) {
      throw toSourceError(response.errorCode, `fetch from broker ${brokerId}`);
    }
    const names = new Map(positions.map((p) => [getId(p), p.topic]));
    const byName = new Map(positions.map((p) => [formatPartition(p), p]));
    return response.topics.flatMap(({ name, topicId, partitions }) => {
      const topic = name || (names.get(topicId.toHex()) ?? "");
      return partitions.flatMap((fetched): [Position, FetchedPartition][] => {
        const partition = fetched.partitionIndex;
        const p = byName.get(formatPartition({ topic, partition }));
        return p ? [[p, fetched]] : [];
      });
    });
  }

  #toRange(
    p: Position,
    fetched: FetchedPartition,
    state: PartitionState,
  ): CommittedRange | ProglogError {
    const { errorCode, divergingEpoch, highWatermark: endOffset } = fetched;
    state.stableOffset = -1;
    if (errorCode !== 0) {
      return toSourceError(errorCode, `read ${formatPartition(p)}`);
    }
    if (divergingEpoch.endOffset >= 0) {
      return truncatedError(p, `diverges at ${divergingEpoch.endOffset}`);
    }
    if (state.stallCount >= STALL_COUNT_MAX) {
      const reason = `it sends nothing from offset ${p.offset} to ${endOffset}`;
      return partitionError("unavailable", p, reason);
    }
    const { fault, epoch, ...range } = selectCommitted(fetched, p.offset);
    if (range.nextOffset > p.offset) {
      state.nextOffset = range.nextOffset;
      state.epoch = epoch;
      state.servedRound = this.#round;
    } else if (fault !== undefined) {
      state.servedRound = this.#round;
      const reason = fault === "corrupt"
        ? "fails its CRC check"
        : "has message format 0 or 1, from before Kafka 0.11; delete the old records, or copy this topic with MirrorMaker";
      const code = fault === "corrupt" ? fault : "invalid_argument";
      return partitionError(
        code,
        p,
        `the batch at offset ${p.offset} ${reason}`,
      );
    }
    const { lastStableOffset, logStartOffset } = fetched;
    const stableOffset = lastStableOffset < 0 ? endOffset : lastStableOffset;
    state.stableOffset = stableOffset;
    const startOffset = Math.max(0, logStartOffset);
    const ends = { startOffset, stableOffset, endOffset };
    return { fromOffset: p.offset, ...range, ends };
  }
}

/** Returns the error for a position that the leader has rejected as out of range. */
function outOfRangeError(
  p: Position,
  { startOffset, endOffset }: CommittedRange["ends"],
): ProglogError {
  if (p.offset >= startOffset) return truncatedError(p, `ends at ${endOffset}`);
  const range = `${p.offset} to ${startOffset - 1}`;
  const reason = `retention has deleted offsets ${range} before they were read`;
  return partitionError("offset_out_of_range", p, reason);
}

function truncatedError(p: Position, evidence: string): ProglogError {
  const reason =
    `it was truncated or recreated: it was read up to offset ${p.offset}, but now ${evidence}`;
  return partitionError("conflict", p, reason);
}
