/**
 * Holds the entries that are in the log but not yet applied, with the requests
 * that wait for them. Entries are appended and truncated at the end, and
 * applied exactly once, in order, to the replicated state. This file performs
 * no I/O.
 *
 * Invariants:
 * 1. `#tail` holds the entries after `applied.index` up to `lastIndex`. A
 *    leader adds its own entries before they are written.
 * 2. The replicated state depends only on the entries up to `applied.index`.
 */
import { assert, failAssertion } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type {
  Command,
  CommandResult,
  SectionTag,
} from "../../cluster/replicated_state.ts";
import { tryDecodeLogCommand } from "../../cluster/logs/log_commands.ts";
import { findLogWithChangedLimits } from "../../cluster/retention/retention.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { ProglogError } from "../../errors.ts";
import {
  type LogId,
  type LogIndex,
  logIndex,
  type LogPoint,
  type Offset,
} from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { ConfigurationEntry } from "../../raft/configuration.ts";
import { Producers } from "./producers.ts";
import { notLeaderError } from "../errors.ts";
import {
  createNoopEntry,
  type EntryWaiter,
  type PendingEntry,
} from "./entries.ts";
import { type EndOffsets, EndOffsetTracker } from "./end_offsets.ts";
import { LOGS, TOPICS, TRANSACTIONS } from "../../cluster/section_tags.ts";

/** The number of recent entry sizes that are cached for replication. */
const SIZE_CACHE_CAPACITY = 16_384;

/** The unapplied suffix of a replica's log. */
export class PendingEntries {
  /** The uncommitted requests of idempotent producers. */
  readonly producers: Producers;
  readonly #sections: Sections;
  /** The end offsets of logs whose last records may be in damaged entries. */
  readonly ends: EndOffsetTracker;
  #applied: LogPoint;
  #configurationIndex: LogIndex;
  #controlIndex = logIndex(0);
  #lastIndex: LogIndex;
  #appliedBytes = 0;
  /** The unapplied entries, starting at `#head`. Earlier slots are cleared. */
  #tail: (PendingEntry | undefined)[] = [];
  #head = 0;
  /** The next offset of each log that has unapplied records. */
  readonly #nextOffsets = new Map<LogId, Offset>();
  /**
   * Waiters, by index, for entries that are not in the tail or were proposed on
   * another node.
   */
  readonly #waiters = new Map<LogIndex, EntryWaiter[]>();
  /** A ring buffer of the sizes of the entries from `#firstCachedSizeIndex` on. */
  readonly #sizes = new Float64Array(SIZE_CACHE_CAPACITY);
  /** A ring buffer like `#sizes`, of the value of `#recordCount` before each entry. */
  readonly #earlierRecordCounts = new Float64Array(SIZE_CACHE_CAPACITY);
  /** The number of new records in the entries that this instance has appended. */
  #recordCount = 0;
  #firstCachedSizeIndex: number;
  #configurations: ConfigurationEntry[];
  /** The index of the first damaged entry that could not be applied. */
  #firstDamagedIndex = Infinity;
  #mayHaveMissedLimits = false;
  #resetCount = 0;

  /**
   * Resets `sections`, the replicated state machine, to `state`. Committed
   * entries are then applied to it.
   */
  constructor(state: AppliedState, sections: Sections) {
    this.#sections = sections;
    sections.reset(state.sections);
    this.#applied = state.lastIncluded;
    this.#lastIndex = state.lastIncluded.index;
    this.#firstCachedSizeIndex = state.lastIncluded.index + 1;
    this.#configurations = [...state.configurations];
    this.#configurationIndex = getLastConfigurationIndex(state.configurations);
    this.producers = new Producers(sections.producers);
    this.ends = new EndOffsetTracker(sections);
  }

  /** The index and term of the last applied entry. */
  get applied(): LogPoint {
    return this.#applied;
  }

  /** The number of times that the replicated state was replaced. */
  get resetCount(): number {
    return this.#resetCount;
  }

  /** The index of the last applied configuration entry. */
  get configurationIndex(): LogIndex {
    return this.#configurationIndex;
  }

  /** The index of the last entry without records that this process has applied, or 0. */
  get controlIndex(): LogIndex {
    return this.#controlIndex;
  }

  /** The index of the last entry, which may not be written yet. */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** The total size of the entries applied since the replica was opened. */
  get appliedBytes(): number {
    return this.#appliedBytes;
  }

  /** The configurations in index order, including uncommitted ones. */
  get configurations(): readonly ConfigurationEntry[] {
    return this.#configurations;
  }

  /** Whether a damaged or skipped command may have changed retention limits. */
  get mayHaveMissedLimits(): boolean {
    return this.#mayHaveMissedLimits;
  }

  /** Whether an unapplied entry may delete or move records. */
  get mayDeleteOrMove(): boolean {
    return this.#tail.some((entry) =>
      entry?.isCarried || entry?.command?.section === LOGS ||
      entry?.command?.section === TOPICS
    );
  }

  /** Reports whether an unapplied entry has a command for a section. */
  hasCommand(section: SectionTag): boolean {
    return this.#tail.some((entry) => entry?.command?.section === section);
  }

  /** Returns the last unapplied command that satisfies a predicate, if any. */
  findLastCommand(
    predicate: (command: Command) => boolean,
  ): Command | undefined {
    return this.#tail.findLast((entry) =>
      entry?.command !== undefined && predicate(entry.command)
    )?.command;
  }

  /** Returns the offset to assign to the next record of a log. */
  nextOffset(logId: LogId): Offset {
    const pending = this.#nextOffsets.get(logId) ??
      this.ends.getEndOffsetInDamage(logId);
    // After a truncation, `#nextOffsets` keeps the truncated entry's offset. A
    // restore from a backup may since have advanced the log beyond it.
    const applied = this.#sections.logs.nextOffset(logId) ?? 0;
    return Math.max(pending, applied) as Offset;
  }

  /** Appends an entry, whose index must follow `lastIndex`. */
  append(entry: PendingEntry): void {
    const { index, logId, recordCount, sizeBytes } = entry;
    if (index !== this.#lastIndex + 1) {
      failAssertion(`Entry ${index} does not follow ${this.#lastIndex}`);
    }
    this.#tail.push(entry);
    this.#lastIndex = index;
    this.#sizes[index % SIZE_CACHE_CAPACITY] = sizeBytes;
    this.#earlierRecordCounts[index % SIZE_CACHE_CAPACITY] = this.#recordCount;
    this.#firstCachedSizeIndex = Math.max(
      this.#firstCachedSizeIndex,
      index - SIZE_CACHE_CAPACITY + 1,
    );
    // The requests of local entries were already registered when they were
    // queued.
    const hasUnregisteredRequests = entry.marks.length > 0 &&
      entry.waiter === undefined;
    if (hasUnregisteredRequests) this.producers.addEntry(entry);
    if (recordCount > 0 && !entry.isCarried) {
      // Assert only for local entries, because invalid data from a peer must
      // not crash this node.
      assert(
        entry.waiter === undefined ||
          entry.baseOffset >= (this.#nextOffsets.get(logId) ?? 0),
        "An offset was assigned twice",
      );
      this.#nextOffsets.set(logId, entry.baseOffset + recordCount as Offset);
      this.ends.handleAppend(logId);
      this.#recordCount += recordCount;
    }
    if (entry.configuration !== undefined) {
      const { configuration } = entry;
      this.#configurations.push({ index, configuration });
    }
  }

  /**
   * Appends no-op placeholders for a damaged range, skipping indexes that are
   * already present. `ends` holds the end offsets in its segment, if known.
   */
  appendDamaged(range: DamagedRange, ends: EndOffsets | undefined): void {
    const { lastIndex, termMin } = range;
    this.ends.addDamagedRange(range, ends);
    this.#mayHaveMissedLimits ||= range.mayHoldCommand ?? true;
    this.#firstDamagedIndex = Math.min(
      this.#firstDamagedIndex,
      this.#lastIndex + 1,
    );
    while (this.#lastIndex < lastIndex) {
      const index = logIndex(this.#lastIndex + 1);
      this.append(createNoopEntry({ index, term: termMin }));
    }
    this.#firstCachedSizeIndex = lastIndex + 1;
  }

  /**
   * Removes the entries at and after `index`, after a truncation or a failed
   * write. Their requests keep waiting for the outcome.
   */
  truncateFrom(index: LogIndex): void {
    assert(
      index > this.#applied.index,
      `Cannot truncate entry ${index}: it has been applied`,
    );
    while (this.#lastIndex >= index) {
      const last = this.#tail.pop()!;
      const { logId, baseOffset, skipCount = 0, recordCount, isCarried } = last;
      this.#lastIndex = logIndex(last.index - 1);
      this.#detachWaiter(last);
      if (last.marks.length > 0) this.producers.removeDropped(last);
      if (last.configuration !== undefined) this.#configurations.pop();
      if (recordCount === 0 || isCarried) continue;
      this.#nextOffsets.set(logId, baseOffset - skipCount as Offset);
      this.ends.handleTruncation(logId);
      this.#recordCount -= recordCount;
    }
    this.#firstCachedSizeIndex = Math.min(this.#firstCachedSizeIndex, index);
  }

  /**
   * Applies the entries up to the commit index `index` and completes their
   * requests. Returns the logs whose readers must be woken.
   */
  commitTo(index: LogIndex): ReadonlySet<LogId> {
    const changedLogs = new Set<LogId>();
    const previousTerm = this.#applied.term;
    const { transactions, isSuspended: wasSuspended } = this.#sections;
    while (this.#applied.index < index) {
      const entry = this.#tail[this.#head];
      if (entry === undefined) {
        return failAssertion(`Entry ${index} is committed but not in the log`);
      }
      assert(
        entry.index === this.#applied.index + 1,
        "Entries must be applied in index order",
      );
      this.#tail[this.#head] = undefined;
      this.#head += 1;
      if (entry.recordCount > 0 && !entry.isCarried) {
        changedLogs.add(entry.logId);
      }
      if (entry.command !== undefined) {
        const released = this.#sections.topics.findReleasedLogs(entry.command);
        for (const id of released) changedLogs.add(id);
        const command = tryDecodeLogCommand(entry.command);
        if (command?.kind === "trim") changedLogs.add(command.id);
      }
      const result = this.#apply(entry);
      if (entry.command?.section === TRANSACTIONS) {
        for (const id of transactions.takeAdvancedLogs()) changedLogs.add(id);
      }
      // The callback may recycle a batch, so `entry` must not be used
      // afterwards.
      entry.waiter?.committed(result);
      if (this.#waiters.size > 0) this.#completeWaiters(this.#applied, result);
    }
    if (this.#sections.isSuspended && !wasSuspended) {
      // Readers must not wait for the end of a transaction that will be skipped.
      for (const id of transactions.logs.keys()) changedLogs.add(id);
    }
    if (this.#applied.term > previousTerm) this.#failSupersededWaiters();
    assert(
      this.#tail.length - this.#head === this.#lastIndex - this.#applied.index,
      "The tail does not hold exactly the unapplied entries",
    );
    if (this.#head >= 1_024 || this.#head === this.#tail.length) {
      this.#tail = this.#tail.slice(this.#head);
      this.#head = 0;
    }
    return changedLogs;
  }

  #apply(entry: PendingEntry): CommandResult | undefined {
    const { index, term, logId, baseOffset, recordCount } = entry;
    if (index >= this.#firstDamagedIndex) this.#sections.suspend();
    if (entry.command !== undefined && this.#sections.isSuspended) {
      this.#mayHaveMissedLimits ||=
        findLogWithChangedLimits(entry.command) !== undefined;
    }
    const result = this.#sections.apply(entry);
    if (entry.marks.length > 0) this.producers.removeCommitted(entry);
    const isLastPendingEntry =
      this.#nextOffsets.get(logId) === baseOffset + recordCount;
    if (isLastPendingEntry && !entry.isCarried) this.#nextOffsets.delete(logId);
    if (entry.configuration !== undefined) this.#configurationIndex = index;
    if (recordCount === 0) this.#controlIndex = index;
    this.#applied = { index, term };
    this.#appliedBytes += entry.sizeBytes;
    return result;
  }

  /** Adds a waiter for an entry, which need not be in the log yet. */
  wait(waiter: EntryWaiter): void {
    const waiters = this.#waiters.get(waiter.index);
    if (waiters === undefined) this.#waiters.set(waiter.index, [waiter]);
    else waiters.push(waiter);
  }

  /**
   * Whether there are waiters other than those attached to entries in the tail.
   */
  get hasWaiters(): boolean {
    return this.#waiters.size > 0;
  }

  /** Fails the waiters that match the predicate, or all waiters by default. */
  failWaiters(
    reason: ProglogError,
    matches: (entry: Pick<EntryWaiter, "index" | "term">) => boolean = () =>
      true,
  ): void {
    this.#tail.forEach((entry) => this.#detachWaiter(entry));
    this.#failDetachedWaiters(reason, matches);
  }

  /**
   * Fails the waiters that have a higher index but a lower term than the last
   * applied entry. Terms never decrease along the log, so their entries can no
   * longer be committed, and an idle log might never reach their indexes.
   */
  #failSupersededWaiters(): void {
    const applied = this.#applied;
    this.#failDetachedWaiters(
      notLeaderError(undefined),
      ({ index, term }) => index > applied.index && term < applied.term,
    );
  }

  /** Fails the waiters in `#waiters` that match the predicate. */
  #failDetachedWaiters(
    reason: ProglogError,
    matches: (waiter: EntryWaiter) => boolean,
  ): void {
    for (const [index, waiters] of [...this.#waiters]) {
      const matching = waiters.filter(matches);
      const kept = waiters.filter((waiter) => !matching.includes(waiter));
      if (kept.length === 0) this.#waiters.delete(index);
      else this.#waiters.set(index, kept);
      for (const waiter of matching) waiter.failed(reason);
    }
  }

  /** Moves an entry's waiter to `#waiters`, so that it outlives the entry. */
  #detachWaiter(entry: PendingEntry | undefined): void {
    if (entry?.waiter === undefined) return;
    this.wait(entry.waiter);
    entry.waiter = undefined;
  }

  /**
   * Completes the waiters at the index of a committed entry. Those for a
   * different term fail.
   */
  #completeWaiters(
    { index, term }: LogPoint,
    result: CommandResult | undefined,
  ): void {
    const waiters = this.#waiters.get(index) ?? [];
    this.#waiters.delete(index);
    for (const waiter of waiters) {
      if (waiter.term === term) waiter.committed(result);
      else waiter.failed(notLeaderError(undefined));
    }
  }

  /**
   * Counts the records of all logs in the entries from `index` on. It assumes that the
   * entries before the cached ones have as many on average, or one if those have none.
   */
  countRecordsFrom(index: LogIndex): number {
    const firstCached = Math.max(index, this.#firstCachedSizeIndex);
    const cachedEntries = this.#lastIndex - firstCached + 1;
    const cachedRecords = cachedEntries <= 0 ? 0 : this.#recordCount -
      this.#earlierRecordCounts[firstCached % SIZE_CACHE_CAPACITY]!;
    const average = cachedRecords > 0 ? cachedRecords / cachedEntries : 1;
    return cachedRecords + Math.round((firstCached - index) * average);
  }

  /** Reports whether the sizes of the entries from `index` on are cached. */
  hasCachedSize(index: LogIndex): boolean {
    return index >= this.#firstCachedSizeIndex;
  }

  /**
   * Returns the last index and the size of the longest prefix of a range that
   * fits in `bytesMax`, with at least one entry. The sizes must be cached.
   */
  measure(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number } {
    if (range.to > this.#lastIndex) {
      failAssertion(`Entry ${range.to} is not in the log`);
    }
    let sizeBytes = 0;
    let last: number = range.from - 1;
    while (last < range.to) {
      const nextSizeBytes = this.#sizes[(last + 1) % SIZE_CACHE_CAPACITY] ?? 0;
      if (sizeBytes > 0 && sizeBytes + nextSizeBytes > range.bytesMax) break;
      sizeBytes += nextSizeBytes;
      last += 1;
    }
    return { to: logIndex(last), sizeBytes };
  }

  /** Discards all entries and resets the replicated state to a decoded snapshot. */
  reset(state: AppliedState, decoded: Sections): void {
    this.#tail.forEach((entry) => this.#detachWaiter(entry));
    this.#applied = state.lastIncluded;
    this.#lastIndex = state.lastIncluded.index;
    this.#firstCachedSizeIndex = state.lastIncluded.index + 1;
    this.#tail = [];
    this.#head = 0;
    this.#nextOffsets.clear();
    this.#configurations = [...state.configurations];
    this.#configurationIndex = getLastConfigurationIndex(state.configurations);
    this.#firstDamagedIndex = Infinity;
    this.#mayHaveMissedLimits = false;
    this.#resetCount += 1;
    this.#sections.adopt(decoded);
    this.producers.reset();
    this.ends.clear();
  }

  /**
   * Replaces the replicated state with one that was rebuilt up to the last
   * applied entry.
   */
  replaceState({ sections, configurations }: {
    readonly sections: Sections;
    readonly configurations: readonly ConfigurationEntry[];
  }): void {
    const unappliedConfigurations = this.#configurations.filter(({ index }) =>
      index > this.#applied.index
    );
    this.#configurations = [...configurations, ...unappliedConfigurations];
    this.#configurationIndex = getLastConfigurationIndex(configurations);
    this.#firstDamagedIndex = Infinity;
    this.#mayHaveMissedLimits = false;
    this.#resetCount += 1;
    this.#sections.adopt(sections);
    this.ends.clear();
  }

  /**
   * Discards the configurations that were superseded at or before `index`, the
   * new start of the log.
   */
  pruneConfigurations(index: LogIndex): void {
    const firstKept = this.#configurations.findLastIndex((entry) =>
      entry.index <= index
    );
    if (firstKept > 0) this.#configurations.splice(0, firstKept);
  }

  /**
   * Returns the applied state as a checkpoint, without yielding. Save it only
   * once the last applied entry is durable.
   */
  checkpoint(): AppliedState {
    return { ...this.checkpointHeader, sections: this.#sections.encode() };
  }

  /** The fields of a checkpoint of the applied state, apart from its sections. */
  get checkpointHeader(): Omit<AppliedState, "sections"> {
    return {
      reason: "checkpoint",
      lastIncluded: this.#applied,
      configurations: this.#configurations.filter((entry) =>
        entry.index <= this.#applied.index
      ),
    };
  }
}

function getLastConfigurationIndex(
  configurations: readonly ConfigurationEntry[],
): LogIndex {
  return configurations.at(-1)?.index ?? logIndex(0);
}
