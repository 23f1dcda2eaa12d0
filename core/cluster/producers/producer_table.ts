/**
 * The producer section of the replicated state, which makes writes idempotent.
 * It records the recent sequence numbers of each producer, so that a retried
 * request appends nothing and returns its original offset.
 *
 * The table depends only on the applied entries and their timestamps, so it is
 * identical on every replica. A producer is evicted after a week of inactivity
 * as measured by those timestamps, or earlier if there are too many. Its epoch
 * then remains as a fence. Too many requests shorten histories, and evict nobody.
 *
 * The first request of an epoch fences the earlier epochs. A separate call to start an
 * epoch would cost every producer an entry.
 */
import {
  PRODUCER_AGE_MAX_MS,
  PRODUCER_COUNT_MAX,
  PRODUCER_RECENT_REQUESTS_MAX,
  PRODUCER_REQUESTS_MAX,
} from "../../limits.ts";
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { writeVarint } from "../../bytes/bytes.ts";
import type { LogId } from "../../ids.ts";
import { LinkedMap } from "../../collections/linked_map.ts";
import { CURRENT_RULES, type Rules } from "../../migration/rules.ts";
import type { Steps } from "../../timing/steps.ts";
import { FinishedProducers } from "./finished_producers.ts";
import {
  type AcceptedRequest,
  extractLogId,
  extractProducerId,
  type ProducerHistory,
  type ProducerKey,
  producerKey,
} from "./producer_key.ts";
import type {
  CommandResult,
  ProducerMark,
  TableSection,
} from "../replicated_state.ts";
import type { EvictionBound } from "../tables.ts";
import { PUBLISHER_ID } from "./producer_ids.ts";

export { type ProducerHistory, type ProducerKey, producerKey };

/**
 * The eviction limits. They must be the same on every replica and must never
 * change.
 */
export interface ProducerLimits {
  /** Maximum idle time of a producer. */
  readonly ageMaxMs: number;
  /** Maximum number of producers, and of fences. */
  readonly countMax: number;
  /** Maximum number of requests recorded for all producers together. */
  readonly requestsMax: number;
}

const DEFAULT_LIMITS: ProducerLimits = {
  ageMaxMs: PRODUCER_AGE_MAX_MS,
  countMax: PRODUCER_COUNT_MAX,
  requestsMax: PRODUCER_REQUESTS_MAX,
};

/**
 * Maximum amount by which one entry advances the table's clock. This keeps a
 * single wrong timestamp from evicting producers.
 */
const CLOCK_STEP_MAX_MS = 3_600_000;

/** The limit on finished producers, as a fraction of `countMax`. It must never change. */
const FINISHED_FRACTION = 1 / 5;

/** The length of a shortened history: the requests that a Kafka client has in flight. */
const HISTORY_LENGTH_MIN = 5;
/**
 * The fraction of a limit that remains in use after histories are shortened. The
 * margin makes the pass over the table rare. It must never change.
 */
export const SHORTENED_FRACTION = 15 / 16;

/** The result of checking a request's sequence number. */
export type SequenceCheck =
  | { readonly kind: "new" }
  | {
    readonly kind: "duplicate";
    readonly offset: number;
    readonly count: number;
  }
  /**
   * The request was appended so long ago that its offset is no longer recorded.
   */
  | { readonly kind: "forgotten" }
  | { readonly kind: "gap"; readonly expectedSequence: number }
  /** The producer has started a later epoch. */
  | { readonly kind: "fenced"; readonly epoch: number };

interface Producer {
  /** The time of last use, on the table's clock. */
  lastUsedMs: number;
  readonly epoch: number;
  /** The most recent requests of this epoch, oldest first. */
  readonly recentRequests: AcceptedRequest[];
}

/**
 * The recent requests of all producers.
 *
 * Invariants:
 * 1. `#producers` is in least recently used order, and is evicted from the
 *    front.
 * 2. `#clockMs` is the sum of the time steps between the applied entries, except
 *    those that `rebaseClock` skips.
 */
export class ProducerTable implements TableSection {
  /** The histories that `finish` has moved out of this table. */
  readonly finished: FinishedProducers;
  readonly #limits: ProducerLimits;
  #producers = new LinkedMap<ProducerKey, Producer>({
    reinsertsKeys: true,
  });
  /** The evicted producers that had an epoch, without requests, oldest first. */
  #fences = new LinkedMap<ProducerKey, Producer>();
  /** The early evictions that this instance has applied. */
  readonly #evictions = { producers: 0, requests: 0, fences: 0 };
  readonly #getRules: () => Rules;
  #requestCount = 0;
  #clockMs = 0;
  #lastAppendMs = 0;

  constructor(
    limits: ProducerLimits = DEFAULT_LIMITS,
    getRules: () => Rules = () => CURRENT_RULES,
  ) {
    this.finished = new FinishedProducers(
      Math.ceil(FINISHED_FRACTION * limits.countMax),
    );
    this.#limits = limits;
    this.#getRules = getRules;
  }

  get #keepsFences(): boolean {
    return this.#getRules().keepsProducerFences;
  }

  /** The usage of each limit of the table. */
  get bounds(): EvictionBound[] {
    const { countMax, requestsMax } = this.#limits;
    const { producers, requests, fences } = this.#evictions;
    return [
      {
        name: "producer_histories",
        used: this.#producers.size,
        limit: countMax,
        evictions: producers,
      },
      {
        name: "producer_requests",
        used: this.#requestCount,
        limit: requestsMax,
        evictions: requests,
      },
      {
        name: "producer_fences",
        used: this.#fences.size,
        limit: countMax,
        evictions: fences,
      },
    ];
  }

  /** The time that has passed according to the applied entries, without large jumps. */
  get clockMs(): number {
    return this.#clockMs;
  }

  /** Returns the value that `clockMs` would have after an entry with an append time. */
  getClockMsAt(appendTimeMs: number): number {
    const stepMs = this.#lastAppendMs > 0
      ? appendTimeMs - this.#lastAppendMs
      : 0;
    return this.#clockMs + Math.max(0, Math.min(stepMs, CLOCK_STEP_MAX_MS));
  }

  /**
   * Measures the next step of the clock from the append time of an entry, so that the
   * step to that entry does not count.
   */
  rebaseClock(appendTimeMs: number): void {
    if (appendTimeMs > 0) this.#lastAppendMs = appendTimeMs;
  }

  /**
   * Classifies a request by its epoch and sequence number. For an unknown
   * producer, only sequence 1 is new, because an earlier request may still be
   * in flight.
   */
  check(
    options: { key: ProducerKey; epoch: number; sequence: number },
  ): SequenceCheck {
    const existing = this.find(options.key);
    if (existing !== undefined && options.epoch < existing.epoch) {
      return { kind: "fenced", epoch: existing.epoch };
    }
    const recentRequests = options.epoch === existing?.epoch
      ? existing.recentRequests
      : [];
    const last = recentRequests.at(-1);
    if (last === undefined) {
      return options.sequence === 1
        ? { kind: "new" }
        : { kind: "gap", expectedSequence: 1 };
    }
    if (options.sequence === last.sequence + 1) return { kind: "new" };
    if (options.sequence > last.sequence) {
      return { kind: "gap", expectedSequence: last.sequence + 1 };
    }
    const request = recentRequests.find((entry) =>
      entry.sequence === options.sequence
    );
    if (request === undefined) return { kind: "forgotten" };
    return { kind: "duplicate", offset: request.offset, count: request.count };
  }

  /** Returns the epoch and the recent requests of a producer, if it is known. */
  find(key: ProducerKey): ProducerHistory | undefined {
    return this.#producers.get(key) ?? this.#fences.get(key) ??
      this.finished.get(key);
  }

  /** Moves the history of a producer to `finished`, at the end of its transaction. */
  finish(key: ProducerKey): void {
    const producer = this.#producers.get(key);
    if (producer === undefined || producer.recentRequests.length === 0) return;
    const { epoch, recentRequests } = producer;
    this.#producers.delete(key);
    this.#requestCount -= recentRequests.length;
    this.finished.add(key, {
      epoch,
      recentRequests: recentRequests.slice(-HISTORY_LENGTH_MIN),
    });
  }

  /** Moves the history of a producer back from `finished`, and returns it, if any. */
  #resume(key: ProducerKey): Producer | undefined {
    const history = this.finished.get(key);
    if (history === undefined) return undefined;
    const recentRequests = [...history.recentRequests];
    const producer = {
      lastUsedMs: this.#clockMs,
      epoch: history.epoch,
      recentRequests,
    };
    this.finished.delete(key);
    this.#producers.set(key, producer);
    this.#requestCount += recentRequests.length;
    return producer;
  }

  /** Counts the producers that have appended since a time on the leader's clock. */
  countUsedSince(timeMs: number): number {
    const sinceMs = this.#clockMs - (this.#lastAppendMs - timeMs);
    let idleCount = 0;
    for (const { lastUsedMs } of this.#producers.values()) {
      if (lastUsedMs > sinceMs) break;
      idleCount += 1;
    }
    return this.#producers.size - idleCount;
  }

  /**
   * An upper bound on the time at which any evicted producer was last used, in
   * milliseconds since the epoch, or -Infinity if none can have been evicted. It
   * is derived from the table, so that the encoding needs no field for it.
   */
  get evictedUntilMs(): number {
    const { ageMaxMs, countMax, requestsMax } = this.#limits;
    // A table that was full keeps this size until producers expire.
    const fullSizeMin = Math.min(
      countMax,
      Math.floor(requestsMax / PRODUCER_RECENT_REQUESTS_MAX),
    );
    const oldest = this.#producers.values().find(({ recentRequests }) =>
      recentRequests.length > 0
    );
    if (oldest !== undefined && this.#producers.size >= fullSizeMin) {
      return this.#lastAppendMs - (this.#clockMs - oldest.lastUsedMs);
    }
    return this.#clockMs > ageMaxMs ? this.#lastAppendMs - ageMaxMs : -Infinity;
  }

  /**
   * Records the producer requests of an entry, advances the clock and evicts
   * producers.
   */
  apply(options: {
    readonly logId: LogId;
    readonly baseOffset: number;
    readonly appendTimeMs: number;
    readonly marks: readonly ProducerMark[];
    /**
     * Whether the entry is a copy of an earlier entry (carried forward). Its
     * requests and time were already counted.
     */
    readonly isCarried?: boolean;
  }): void {
    if (options.isCarried) return;
    const { appendTimeMs } = options;
    // A damaged entry has time 0, which must not advance the table's clock.
    if (appendTimeMs > 0) {
      this.#clockMs = this.getClockMsAt(appendTimeMs);
      this.#lastAppendMs = appendTimeMs;
    }
    for (const mark of options.marks) {
      if (mark.producerId === PUBLISHER_ID) continue;
      const key = producerKey(options.logId, mark.producerId);
      this.#recordRequest(
        { key, epoch: mark.epoch },
        {
          sequence: mark.sequence,
          offset: options.baseOffset + mark.relativeOffset,
          count: mark.count,
        },
      );
    }
    if (this.#requestCount > this.#limits.requestsMax && this.#keepsFences) {
      this.#shortenHistories();
    }
    this.#evict();
  }

  /** Drops the older requests of the producers that have been idle longest. */
  #shortenHistories(): void {
    const { requestsMax, countMax } = this.#limits;
    const lengthMin = Math.min(
      HISTORY_LENGTH_MIN,
      Math.floor(requestsMax / countMax) || 1,
    );
    for (const { recentRequests } of this.#producers.values()) {
      if (this.#requestCount <= SHORTENED_FRACTION * requestsMax) return;
      const count = recentRequests.length - lengthMin;
      if (count <= 0) continue;
      recentRequests.splice(0, count);
      this.#requestCount -= count;
      this.#evictions.requests += count;
    }
  }

  #evict(): void {
    const { ageMaxMs, countMax, requestsMax } = this.#limits;
    // This runs for every entry, and an iterator would cost more than the check.
    while (this.#producers.size > 0) {
      const key = this.#producers.firstKey!;
      const producer = this.#producers.first!;
      const { lastUsedMs, epoch, recentRequests } = producer;
      // `read` decodes fences as producers without requests.
      const isProducerExpired = lastUsedMs < this.#clockMs - ageMaxMs ||
        (recentRequests.length === 0 && this.#keepsFences);
      const isTableFull = this.#producers.size > countMax ||
        this.#requestCount > requestsMax;
      if (!isProducerExpired && !isTableFull) break;
      this.#producers.delete(key);
      this.#requestCount -= recentRequests.length;
      if (!isProducerExpired) this.#evictions.producers += 1;
      if (epoch > 0 && this.#keepsFences) {
        this.#fences.set(key, { lastUsedMs: 0, epoch, recentRequests: [] });
      }
    }
    this.#evictions.fences += this.#fences.trim(countMax);
  }

  /** Yields the fences and then the producers, in the order of eviction. */
  *#entries(): Generator<[ProducerKey, Producer]> {
    yield* this.#fences;
    yield* this.#producers;
  }

  /** Keeps only the producers of the selected logs. */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    // A restore fences these producers, so their histories have no use.
    this.finished.adopt(new FinishedProducers(0));
    for (const [key, { recentRequests }] of this.#entries()) {
      if (isKept(extractLogId(key))) continue;
      this.#fences.delete(key);
      this.#producers.delete(key);
      this.#requestCount -= recentRequests.length;
    }
  }

  /** Rejects the command. Only entries with records change this section. */
  execute(): CommandResult {
    const message =
      "Cannot execute the command: the producer table has no commands";
    return { ok: false, reason: "invalid_argument", message };
  }

  /** Encodes the table for a checkpoint. */
  *write(writer: ByteWriter): Steps {
    writer.varint(this.#clockMs);
    writer.varint(this.#lastAppendMs);
    writer.varint(this.#fences.size + this.#producers.size);
    for (const [key, { lastUsedMs, recentRequests }] of this.#entries()) {
      writer.varint(extractLogId(key));
      writer.id64(extractProducerId(key));
      writer.varint(lastUsedMs);
      writer.varint(recentRequests.length);
      for (const entry of recentRequests) {
        writer.varint(entry.sequence);
        writer.varint(entry.offset);
        writer.varint(entry.count);
      }
      yield;
    }
    yield* this.#writeEpochs(writer);
  }

  /**
   * Writes the position and epoch of each producer with a non-zero epoch. Most
   * producers have epoch 0.
   */
  *#writeEpochs(writer: ByteWriter): Steps {
    let position = 0;
    for (const [, { epoch }] of this.#entries()) {
      if (epoch > 0) {
        writer.varint(position);
        writer.varint(epoch);
      }
      position += 1;
      yield;
    }
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the producer table");
    this.#clockMs = reader.varint();
    this.#lastAppendMs = reader.varint();
    const producers: Writable<Producer>[] = [];
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const logId = reader.varint() as LogId;
      const key = producerKey(logId, reader.id64());
      const lastUsedMs = reader.varint();
      const recentRequests = readRequests(reader);
      const producer = { lastUsedMs, epoch: 0, recentRequests };
      producers.push(producer);
      this.#producers.set(key, producer);
      this.#requestCount += recentRequests.length;
      yield;
    }
    while (!reader.isAtEnd) {
      const producer = producers[reader.varint()] ??
        reader.fail("an epoch refers to an unknown producer");
      producer.epoch = reader.varint();
      yield;
    }
  }

  adopt(source: ProducerTable): void {
    this.#producers = source.#producers;
    this.#fences = source.#fences;
    this.#requestCount = source.#requestCount;
    this.#clockMs = source.#clockMs;
    this.#lastAppendMs = source.#lastAppendMs;
  }

  #recordRequest(
    { key, epoch }: { readonly key: ProducerKey; readonly epoch: number },
    accepted: AcceptedRequest,
  ): void {
    const existing = this.#producers.get(key) ?? this.#fences.get(key) ??
      this.#resume(key);
    // Ignore a request from a stale epoch. A leader may have accepted it
    // because it could not read the entry that started the later epoch.
    if (existing !== undefined && epoch < existing.epoch) return;
    if (existing?.recentRequests.length === 0) this.#fences.delete(key);
    const isSameEpoch = existing?.epoch === epoch;
    if (!isSameEpoch) {
      this.#requestCount -= existing?.recentRequests.length ?? 0;
    }
    const producer = isSameEpoch
      ? existing
      : { lastUsedMs: 0, epoch, recentRequests: [] };
    producer.lastUsedMs = this.#clockMs;
    producer.recentRequests.push(accepted);
    this.#requestCount += 1;
    if (producer.recentRequests.length > PRODUCER_RECENT_REQUESTS_MAX) {
      producer.recentRequests.shift();
      this.#requestCount -= 1;
    }
    this.#producers.setLast(key, producer);
  }
}

function readRequests(reader: ByteReader): AcceptedRequest[] {
  const requests: AcceptedRequest[] = [];
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const sequence = reader.varint();
    const offset = reader.varint();
    requests.push({ sequence, offset, count: reader.varint() });
  }
  // The copy lacks the 16 spare slots that V8 reserves when an array grows.
  return requests.slice();
}

/** Maximum encoded size of a producer mark: an 8-byte ID and four varints. */
const MARK_BYTES_MAX = 8 + 4 * 8;

/**
 * Encodes producer marks as the metadata of an entry. Each mark identifies one
 * producer request and its records within the entry:
 * ```
 * count | count x { producer ID u64 | sequence | relative offset | records } |
 * count x { epoch }
 * ```
 * All fields except the ID are varints. An entry without marks has no metadata,
 * and the epochs are omitted if all are 0.
 */
export function encodeMarks(marks: readonly ProducerMark[]): Uint8Array {
  const bytes = new Uint8Array((marks.length + 1) * MARK_BYTES_MAX);
  const view = new DataView(bytes.buffer);
  let position = writeVarint(bytes, 0, marks.length);
  let hasEpochs = false;
  for (const mark of marks) {
    hasEpochs ||= mark.epoch > 0;
    view.setBigUint64(position, mark.producerId);
    position = writeVarint(bytes, position + 8, mark.sequence);
    position = writeVarint(bytes, position, mark.relativeOffset);
    position = writeVarint(bytes, position, mark.count);
  }
  if (hasEpochs) {
    for (const { epoch } of marks) {
      position = writeVarint(bytes, position, epoch);
    }
  }
  return bytes.subarray(0, position);
}

type Writable<T> = { -readonly [K in keyof T]: T[K] };

/** Decodes the output of `encodeMarks`. Throws `corrupt` if it is malformed. */
export function decodeMarks(metadata: Uint8Array): ProducerMark[] {
  const marks: Writable<ProducerMark>[] = [];
  if (metadata.length === 0) return marks;
  const reader = new ByteReader(metadata, "the producer marks of an entry");
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const producerId = reader.id64();
    const sequence = reader.varint();
    const relativeOffset = reader.varint();
    marks.push({
      producerId,
      epoch: 0,
      sequence,
      relativeOffset,
      count: reader.varint(),
    });
  }
  if (!reader.isAtEnd) {
    for (const mark of marks) {
      mark.epoch = reader.varint();
    }
  }
  reader.end();
  return marks;
}
