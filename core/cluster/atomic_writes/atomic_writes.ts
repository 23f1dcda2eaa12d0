/**
 * The atomic writes section of the replicated state. One command decides a write: it
 * checks all conditions, then advances the cursors, finishes the jobs and stores the
 * records for each log as a part. The leader publishes the parts by appending them,
 * before any other records (core/replica/proposals/atomic_writer.ts), so the decision
 * also determines their offsets.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
import { struct, varint } from "../../bytes/layout.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import {
  ATOMIC_RESULT_BYTES_MAX,
  PRODUCER_AGE_MAX_MS,
  PRODUCER_COUNT_MAX,
} from "../../limits.ts";
import { LinkedMap } from "../../collections/linked_map.ts";
import type { IdempotencyKeyTable } from "../../migration/idempotency_key_table.ts";
import type { Rules } from "../../migration/rules.ts";
import type { Steps } from "../../timing/steps.ts";
import type { Cursors } from "../cursors/cursors.ts";
import { LOG_ID } from "../logs/log_commands.ts";
import type { Logs } from "../logs/logs.ts";
import {
  type ProducerTable,
  SHORTENED_FRACTION,
} from "../producers/producer_table.ts";
import { isJobActive, type Queues } from "../queues/queues.ts";
import type {
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import type { EvictionBound } from "../tables.ts";
import {
  type AtomicCommand,
  type AtomicResult,
  type AtomicWrite,
  BYTES,
  decodeAtomicCommand,
  decodeAtomicResult,
  encodeAtomicResult,
  isWrite,
  REQUEST_FIELDS,
  type RequestKey,
} from "./commands.ts";
import { toRepeatResult } from "./idempotency_keys.ts";
import { stampEntries } from "./ledger_entries.ts";
import { PUBLISHER_ID } from "../producers/producer_ids.ts";
import type { TopicTable } from "../topics/topic_rules.ts";

/** The unpublished records of one write for one log. */
export interface Part {
  /** The index of the deciding entry. It is the sequence number in the part's mark. */
  readonly id: number;
  readonly count: number;
  readonly records: Uint8Array;
}

/** The parts of one log in their order, and the number of their records. */
interface Backlog {
  readonly parts: Part[];
  recordCount: number;
}

/** The last request of a producer. */
interface LastRequest extends RequestKey {
  /** The time of the request on the clock of the producer table. */
  readonly timeMs: number;
  /** The encoded `AtomicResult`. */
  readonly result: Uint8Array;
}

/** The sections that atomic writes read and change. */
export interface AtomicWriteSections {
  readonly logs: Logs;
  readonly cursors: Cursors;
  readonly queues: Queues;
  readonly producers: ProducerTable;
  readonly idempotencyKeys: IdempotencyKeyTable;
  readonly topics: Pick<TopicTable, "findByLog">;
  readonly rules: Rules;
}

/**
 * The rows of the section, whose layout is permanent:
 * ```
 * count x { log | count x PART } | count x REQUEST
 * ```
 */
const PART = struct({ id: varint, count: varint, records: BYTES });
const REQUEST = struct({ ...REQUEST_FIELDS, timeMs: varint, result: BYTES });

/** The size up to which a result is too small to be worth discarding. */
const SMALL_RESULT_BYTES_MAX = 32;
const NO_PARTS: readonly Part[] = [];

/** The unpublished parts of a Raft group, and the last result of each producer. */
export class AtomicWrites implements TableSection {
  readonly #sections: AtomicWriteSections;
  #backlogs = new Map<LogId, Backlog>();
  /** The requests by producer, oldest first. */
  #requests = new LinkedMap<bigint, LastRequest>();
  /** The early evictions that this instance has applied. */
  readonly #evictions = { producers: 0, results: 0 };
  #resultBytes = 0;
  #unpublishedBytes = 0;
  #partCount = 0;
  #isInUse = false;

  constructor(sections: AtomicWriteSections) {
    this.#sections = sections;
  }

  /** Whether the section has ever executed a command. */
  get isInUse(): boolean {
    return this.#isInUse;
  }

  /** The size of the unpublished records. */
  get unpublishedBytes(): number {
    return this.#unpublishedBytes;
  }

  /** The number of unpublished parts. */
  get partCount(): number {
    return this.#partCount;
  }

  /** The usage of each limit on the stored results. */
  get bounds(): EvictionBound[] {
    const { producers, results } = this.#evictions;
    return [
      {
        name: "transaction_producers",
        used: this.#requests.size,
        limit: PRODUCER_COUNT_MAX,
        evictions: producers,
      },
      {
        name: "transaction_result_bytes",
        used: this.#resultBytes,
        limit: ATOMIC_RESULT_BYTES_MAX,
        evictions: results,
      },
    ];
  }

  /** Returns the logs that have unpublished parts. */
  listLogs(): LogId[] {
    return [...this.#backlogs.keys()];
  }

  /** Returns the unpublished parts of a log, in order. */
  listParts(logId: LogId): readonly Part[] {
    return this.#backlogs.get(logId)?.parts ?? NO_PARTS;
  }

  /** Returns the end of a log after its parts, or undefined if it does not exist. */
  getEndOffset(logId: LogId): number | undefined {
    const nextOffset = this.#sections.logs.nextOffset(logId);
    if (nextOffset === undefined) return undefined;
    return nextOffset + (this.#backlogs.get(logId)?.recordCount ?? 0);
  }

  /** Returns the encoded result of a request, or undefined if the request is new. */
  findResult(
    { producerId, sequence, checksum }: RequestKey,
  ): Uint8Array | undefined {
    const last = sequence === 0 ? undefined : this.#requests.get(producerId);
    if (last === undefined || sequence > last.sequence) return undefined;
    if (sequence < last.sequence) {
      return encodeAtomicResult({
        kind: "superseded",
        sequence: last.sequence,
      });
    }
    return checksum === last.checksum
      ? last.result
      : encodeAtomicResult({ kind: "reused" });
  }

  /** Drops the parts that an entry publishes. */
  apply({ logId, marks, isCarried }: CommittedEntry): void {
    if (this.#partCount === 0 || isCarried) return;
    const mark = marks.findLast(({ producerId }) =>
      producerId === PUBLISHER_ID
    );
    if (mark === undefined) return;
    const parts = this.listParts(logId);
    this.#drop(logId, parts.findIndex(({ id }) => id === mark.sequence) + 1);
  }

  /** Executes a command. The response is an `AtomicResult`, also if a part fails. */
  execute(bytes: Uint8Array, entry: CommittedEntry): CommandResult {
    let command: AtomicCommand;
    try {
      command = decodeAtomicCommand(bytes);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
    this.#isInUse = true;
    const original = this.findResult(command);
    if (original !== undefined) return { ok: true, response: original };
    const decision = this.#decide(command, entry);
    const result = encodeAtomicResult(decision);
    const { producerId, sequence, checksum } = command;
    const timeMs = this.#sections.producers.clockMs;
    const isTemporary = decision.kind === "key_table_full" ||
      decision.kind === "ledger_missing";
    if (sequence > 0 && !isTemporary) {
      this.#store({ producerId, sequence, checksum, timeMs, result });
    }
    this.#evict(timeMs);
    return { ok: true, response: result };
  }

  /**
   * Decides a new request. A duplicate takes precedence over any failure, which the
   * original write may have caused.
   */
  #decide(command: AtomicCommand, entry: CommittedEntry): AtomicResult {
    const { idempotencyKeys } = this.#sections;
    if (command.kind === "known_key") return decodeAtomicResult(command.result);
    const key = "idempotencyKey" in command
      ? command.idempotencyKey
      : undefined;
    const use = key && idempotencyKeys.find(key.digest);
    if (use !== undefined) return toRepeatResult(use, key!);
    if (!isWrite(command)) return { kind: "rejected", error: command.error };
    const appendCount = (command.appends.at(-1)?.position ?? 0) + 1;
    if (key !== undefined && !idempotencyKeys.hasCapacity(key, appendCount)) {
      return { kind: "key_table_full" };
    }
    return this.findFailure(command) ?? this.#write(command, entry);
  }

  /**
   * Returns the first condition that does not hold. Appends come last, because their
   * conflicts do not matter to a caller that has lost its cursor or job.
   */
  findFailure(write: AtomicWrite): AtomicResult | undefined {
    for (const [position, commit] of write.commits.entries()) {
      const failure = this.#checkCommit(commit, position);
      if (failure !== undefined) return failure;
    }
    for (const [position, job] of write.jobs.entries()) {
      const queue = this.#sections.queues.get(job);
      if (queue?.epoch !== job.epoch || !isJobActive(queue, job.offset)) {
        return { kind: "job_lost", position };
      }
    }
    if (
      "change" in write && !this.#sections.queues.mayChangeStore(write.change)
    ) {
      return { kind: "store_conflict" };
    }
    for (const { position, logId, expectedOffset } of write.appends) {
      const nextOffset = this.getEndOffset(logId);
      if (nextOffset === undefined) return { kind: "log_missing", position };
      if (nextOffset !== (expectedOffset ?? nextOffset)) {
        return { kind: "log_conflict", position, nextOffset };
      }
    }
    const lacksLedger = "ledgers" in write &&
      write.ledgers.some(({ logId }) => this.getEndOffset(logId) === undefined);
    return lacksLedger ? { kind: "ledger_missing" } : undefined;
  }

  #checkCommit(
    commit: AtomicWrite["commits"][number],
    position: number,
  ): AtomicResult | undefined {
    const { cursors, logs } = this.#sections;
    const result = cursors.checkCommit(commit);
    if (result === "not_found") return { kind: "cursor_missing", position };
    if (result === "fenced") return { kind: "cursor_fenced", position };
    const { from, offset, logId } = commit;
    const nextOffset = cursors.get(commit)!.offset;
    // A reader starts after the cursor if the records in between were deleted.
    const fromMax = Math.max(nextOffset, logs.startOffset(logId) ?? 0);
    const isExpected = from === undefined
      ? nextOffset < offset
      : from >= nextOffset && from <= fromMax;
    return isExpected
      ? undefined
      : { kind: "cursor_conflict", position, nextOffset };
  }

  #write(write: AtomicWrite, entry: CommittedEntry): AtomicResult {
    const { cursors, queues } = this.#sections;
    for (const commit of write.commits) {
      cursors.commit(commit, entry.appendTimeMs);
    }
    for (const job of write.jobs) queues.completeJob(job, entry);
    const offsets: number[] = [];
    const baseOffsets: number[] = [];
    for (const { position, logId, count, records } of write.appends) {
      const baseOffset = this.getEndOffset(logId)!;
      baseOffsets.push(baseOffset);
      if (position === offsets.length) offsets.push(baseOffset);
      if (count > 0) this.#add(logId, { id: entry.index, count, records });
    }
    if ("change" in write) queues.changeStore(write.change, entry, offsets[0]);
    if ("ledgers" in write) {
      const { clockMs } = this.#sections.producers;
      for (const { logId, entries } of write.ledgers) {
        const records = stampEntries(entries, {
          clockMs,
          offsets,
          baseOffsets,
        });
        this.#add(logId, { id: entry.index, count: entries.length, records });
      }
    } else if (write.idempotencyKey !== undefined) {
      this.#sections.idempotencyKeys.add(write.idempotencyKey, offsets);
    }
    return { kind: "applied", offsets, partitions: this.listPartitions(write) };
  }

  /**
   * Returns the partition of each offset in the result of a write, or undefined if the
   * rules omit them.
   */
  listPartitions({ appends }: AtomicWrite): number[] | undefined {
    const { topics, rules } = this.#sections;
    if (!rules.listsResultPartitions) return undefined;
    const partitions: number[] = [];
    for (const { position, logId } of appends) {
      if (position !== partitions.length) continue;
      partitions.push(topics.findByLog(logId)?.partition ?? 0);
    }
    return partitions;
  }

  #add(logId: LogId, part: Part): void {
    const backlog = this.#backlogs.get(logId) ?? { parts: [], recordCount: 0 };
    if (backlog.parts.push(part) === 1) this.#backlogs.set(logId, backlog);
    backlog.recordCount += part.count;
    this.#unpublishedBytes += part.records.length;
    this.#partCount += 1;
  }

  /** Drops the first parts of a log. */
  #drop(logId: LogId, partCount: number): void {
    const backlog = this.#backlogs.get(logId);
    if (backlog === undefined) return;
    for (const { count, records } of backlog.parts.splice(0, partCount)) {
      backlog.recordCount -= count;
      this.#unpublishedBytes -= records.length;
      this.#partCount -= 1;
    }
    if (backlog.parts.length === 0) this.#backlogs.delete(logId);
  }

  #store(request: LastRequest): void {
    const replaced = this.#requests.get(request.producerId);
    this.#requests.setLast(request.producerId, request);
    this.#resultBytes += request.result.length - (replaced?.result.length ?? 0);
  }

  #forget(producerId: bigint): void {
    this.#resultBytes -= this.#requests.get(producerId)?.result.length ?? 0;
    this.#requests.delete(producerId);
  }

  /**
   * Discards the oldest large results. Their requests stay, so that a retry fails
   * with an unknown outcome and is not applied again.
   */
  #discardResults(): void {
    for (const request of this.#requests.values()) {
      if (this.#resultBytes <= SHORTENED_FRACTION * ATOMIC_RESULT_BYTES_MAX) {
        return;
      }
      if (request.result.length <= SMALL_RESULT_BYTES_MAX) continue;
      const { producerId, sequence } = request;
      const result = encodeAtomicResult({ kind: "superseded", sequence });
      this.#requests.set(producerId, { ...request, result });
      this.#resultBytes -= request.result.length - result.length;
      this.#evictions.results += 1;
    }
  }

  #evict(nowMs: number): void {
    if (
      this.#resultBytes > ATOMIC_RESULT_BYTES_MAX &&
      this.#sections.rules.discardsLargeResults
    ) {
      this.#discardResults();
    }
    for (const { producerId, timeMs } of this.#requests.values()) {
      const isFull = this.#requests.size > PRODUCER_COUNT_MAX ||
        this.#resultBytes > ATOMIC_RESULT_BYTES_MAX;
      const isExpired = timeMs < nowMs - PRODUCER_AGE_MAX_MS;
      if (!isFull && !isExpired) return;
      if (!isExpired) this.#evictions.producers += 1;
      this.#forget(producerId);
    }
  }

  /** Drops the parts of a log that were decided before an entry. */
  dropPartsBefore(logId: LogId, index: number): void {
    this.#drop(
      logId,
      this.listParts(logId).findLastIndex(({ id }) => id < index) + 1,
    );
  }

  /** Drops the parts of a deleted log. */
  logDeleted(logId: LogId): void {
    this.#drop(logId, Infinity);
  }

  /** Keeps only the parts of the selected logs. */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    for (const logId of this.#backlogs.keys()) {
      if (!isKept(logId)) this.#drop(logId, Infinity);
    }
  }

  /** Encodes the section. It is empty until it is first used. */
  *write(writer: ByteWriter): Steps {
    if (!this.#isInUse) return;
    writer.varint(this.#backlogs.size);
    for (const [logId, { parts }] of this.#backlogs) {
      LOG_ID.write(writer, logId);
      yield* writeList(writer, PART, parts);
    }
    yield* writeList(writer, REQUEST, this.#requests);
  }

  *read(bytes: Uint8Array): Steps {
    this.#isInUse = true;
    const reader = new ByteReader(bytes, "the atomic writes");
    // Views would keep the whole snapshot in memory.
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const logId = LOG_ID.read(reader);
      yield* readList(reader, PART, (part) => {
        this.#add(logId, { ...part, records: new Uint8Array(part.records) });
      });
    }
    yield* readList(reader, REQUEST, (request) => {
      this.#store({ ...request, result: new Uint8Array(request.result) });
    });
    reader.end();
  }

  adopt(source: AtomicWrites): void {
    this.#backlogs = source.#backlogs;
    this.#requests = source.#requests;
    this.#resultBytes = source.#resultBytes;
    this.#unpublishedBytes = source.#unpublishedBytes;
    this.#partCount = source.#partCount;
    this.#isInUse = source.#isInUse;
  }
}
