/**
 * All entries between their proposal and their application, one object for each: its
 * place, its content, its size and the requests that wait for it. Entries are appended
 * at the end, cut off there, and applied in order, each once. Applying them makes the
 * replicated state and the list of members. Knows no disk.
 *
 * Invariants:
 * 1. `#tail` holds the entries above `applied.index` up to `lastIndex`. A leader's own
 *    entries are in it before they are written.
 * 2. `sections` are a function of the entries up to `applied.index`, and of
 *    nothing else.
 */
import { assert, broken } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { CommandResult } from "../../cluster/replicated_state.ts";
import { findDeletedOrRenamedLog, LOGS } from "../../cluster/logs.ts";
import { findLogWithChangedLimits } from "../../cluster/retention.ts";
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
import { Producers } from "../proposals/producers.ts";
import { notLeader } from "../errors.ts";
import { emptyEntry, type EntryWaiter, type OpenEntry } from "./entries.ts";
import { type KnownEnds, LogEnds } from "./log_ends.ts";

/** Replication asks for the sizes of the last entries again and again. */
const SIZES_MAX = 16_384;

export class OpenEntries {
  readonly producers: Producers;
  readonly #sections: Sections;
  readonly ends: LogEnds;
  /** The last entry that was applied. */
  applied: LogPoint;
  /** Index of the last change of members that was applied. */
  membersAt: LogIndex;
  /** Index of the last entry, written or about to be. */
  lastIndex: LogIndex;
  /** Bytes of all entries applied since the start. */
  appliedBytes = 0;
  /** Undefined before `#head`: those are applied. */
  #tail: (OpenEntry | undefined)[] = [];
  #head = 0;
  /** Behind the last record of each log that has some in the tail. */
  readonly #nextOffsets = new Map<LogId, Offset>();
  /** For entries that are not in the tail, or that another node proposed. */
  readonly #waiters = new Map<LogIndex, EntryWaiter[]>();
  /** Sizes of the entries from `#sizedFrom` on, each at its index modulo SIZES_MAX. */
  readonly #sizes = new Float64Array(SIZES_MAX);
  #sizedFrom: number;
  #configurations: ConfigurationEntry[];
  /** The first damaged entry that the sections did not see. */
  #missingFrom = Infinity;
  #mayHaveMissedLimits = false;

  /** Resets `sections` to `state`, and follows the log with them. */
  constructor(state: AppliedState, sections: Sections) {
    this.#sections = sections;
    sections.reset(state.sections);
    this.applied = state.at;
    this.lastIndex = state.at.index;
    this.#sizedFrom = state.at.index + 1;
    this.#configurations = [...state.configurations];
    this.membersAt = lastIndexOf(state.configurations);
    this.producers = new Producers(sections.producers);
    this.ends = new LogEnds(sections.logs);
  }

  /** In index order, with those that are not committed. */
  get configurations(): readonly ConfigurationEntry[] {
    return this.#configurations;
  }

  /** Whether a command that was damaged, or skipped after damage, may have changed limits. */
  get mayHaveMissedLimits(): boolean {
    return this.#mayHaveMissedLimits;
  }

  /** Whether an entry that is not applied yet may delete or move records. */
  get mayDeleteOrMove(): boolean {
    return this.#tail.some((entry) =>
      entry?.isCarried || entry?.command?.section === LOGS
    );
  }

  /** The offset for the next record of a log. No offset is given twice. */
  nextOffset(logId: LogId): Offset {
    const known = this.#nextOffsets.get(logId);
    if (known !== undefined) return known;
    const applied = this.#sections.logs.nextOffset(logId) ?? 0;
    return Math.max(applied, this.ends.hidden.get(logId) ?? 0) as Offset;
  }

  /** Adds an entry behind the last one. */
  append(entry: OpenEntry): void {
    const { index, logId, recordCount, sizeBytes } = entry;
    if (index !== this.lastIndex + 1) {
      broken(`Entry ${index} does not follow ${this.lastIndex}`);
    }
    this.#tail.push(entry);
    this.lastIndex = index;
    this.#sizes[index % SIZES_MAX] = sizeBytes;
    this.#sizedFrom = Math.max(this.#sizedFrom, index - SIZES_MAX + 1);
    // Of its own entries the node has known them since they waited.
    const isNew = entry.marks.length > 0 && entry.waiter === undefined;
    if (isNew) this.producers.appended(entry);
    if (recordCount > 0 && !entry.isCarried) {
      this.#nextOffsets.set(logId, entry.baseOffset + recordCount as Offset);
      if (this.ends.unread !== undefined) this.ends.known.add(logId);
    }
    if (entry.configuration !== undefined) {
      const { configuration } = entry;
      this.#configurations.push({ index, configuration });
    }
  }

  /**
   * Adds damaged entries at the end. Only their number is known, and perhaps where logs
   * end in their segment. The first ones may be here already.
   */
  pass(range: DamagedRange, ends: KnownEnds | undefined): void {
    const { lastIndex, termMin } = range;
    this.ends.missed(range, ends);
    this.#mayHaveMissedLimits ||= range.mayHoldCommand ?? true;
    this.#missingFrom = Math.min(this.#missingFrom, this.lastIndex + 1);
    while (this.lastIndex < lastIndex) {
      const index = logIndex(this.lastIndex + 1);
      this.append(emptyEntry({ index, term: termMin }));
    }
    this.#sizedFrom = lastIndex + 1;
  }

  /**
   * Removes the entries from `index` on: the log was truncated, or had no room for them.
   * The requests go on waiting.
   */
  cutFrom(index: LogIndex): void {
    assert(index > this.applied.index, `Entry ${index} was applied`);
    while (this.lastIndex >= index) {
      const last = this.#tail.pop()!;
      const { logId, baseOffset, recordCount, isCarried } = last;
      this.lastIndex = logIndex(last.index - 1);
      this.#waitByIndex(last);
      if (last.marks.length > 0) this.producers.dropped(last);
      if (last.configuration !== undefined) this.#configurations.pop();
      if (recordCount === 0 || isCarried) continue;
      this.#nextOffsets.set(logId, baseOffset);
      this.ends.hidden.delete(logId);
    }
    this.#sizedFrom = Math.min(this.#sizedFrom, index);
  }

  /** Applies what is committed; returns the logs whose readers have news. */
  commitTo(index: LogIndex): ReadonlySet<LogId> {
    const changed = new Set<LogId>();
    while (this.applied.index < index) {
      const entry = this.#tail[this.#head];
      if (entry === undefined) {
        return broken(`Entry ${index} is committed, not there`);
      }
      this.#tail[this.#head] = undefined;
      this.#head += 1;
      if (entry.recordCount > 0 && !entry.isCarried) changed.add(entry.logId);
      const gone = entry.command && findDeletedOrRenamedLog(entry.command);
      if (gone !== undefined) changed.add(gone);
      const result = this.#apply(entry);
      // From here on a batch may become another entry.
      entry.waiter?.committed(result);
      if (this.#waiters.size > 0) this.#decide(this.applied, result);
    }
    if (this.#head >= 1_024 || this.#head === this.#tail.length) {
      this.#tail = this.#tail.slice(this.#head);
      this.#head = 0;
    }
    return changed;
  }

  #apply(entry: OpenEntry): CommandResult | undefined {
    const { index, term, logId, baseOffset, recordCount } = entry;
    if (index >= this.#missingFrom) this.#sections.suspend();
    if (entry.command !== undefined && this.#sections.isSuspended) {
      this.#mayHaveMissedLimits ||=
        findLogWithChangedLimits(entry.command) !== undefined;
    }
    const result = this.#sections.apply(entry);
    if (entry.marks.length > 0) this.producers.committed(entry);
    const isLast = this.#nextOffsets.get(logId) === baseOffset + recordCount;
    if (isLast && !entry.isCarried) this.#nextOffsets.delete(logId);
    if (entry.configuration !== undefined) this.membersAt = index;
    this.applied = { index, term };
    this.appliedBytes += entry.sizeBytes;
    return result;
  }

  /** Adds a waiter for an entry, which may not be here yet, or not any more. */
  wait(waiter: EntryWaiter): void {
    const waiters = this.#waiters.get(waiter.index);
    if (waiters === undefined) this.#waiters.set(waiter.index, [waiter]);
    else waiters.push(waiter);
  }

  /** Whether there are waiters besides those in the tail. */
  get hasWaiters(): boolean {
    return this.#waiters.size > 0;
  }

  /** Fails the waiters of these entries; by default, of all. */
  refuse(
    reason: ProglogError,
    isMeant: (entry: Pick<EntryWaiter, "index" | "term">) => boolean = () =>
      true,
  ): void {
    this.#tail.forEach((entry) => this.#waitByIndex(entry));
    for (const [index, waiters] of [...this.#waiters]) {
      const meant = waiters.filter(isMeant);
      const kept = waiters.filter((waiter) => !meant.includes(waiter));
      if (kept.length === 0) this.#waiters.delete(index);
      else this.#waiters.set(index, kept);
      for (const waiter of meant) waiter.failed(reason);
    }
  }

  #waitByIndex(entry: OpenEntry | undefined): void {
    if (entry?.waiter === undefined) return;
    this.wait(entry.waiter);
    entry.waiter = undefined;
  }

  /** This entry was committed, and no other will be at its index. */
  #decide({ index, term }: LogPoint, result: CommandResult | undefined): void {
    const waiters = this.#waiters.get(index) ?? [];
    this.#waiters.delete(index);
    for (const waiter of waiters) {
      if (waiter.term === term) waiter.committed(result);
      else waiter.failed(notLeader(undefined));
    }
  }

  /** Whether `measure` knows the sizes from an entry on; for others ask the log. */
  isSized(index: LogIndex): boolean {
    return index >= this.#sizedFrom;
  }

  /** As `LogView.measure`, from an entry that `isSized`. */
  measure(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number } {
    if (range.to > this.lastIndex) {
      broken(`Entry ${range.to} is not in the log`);
    }
    let sizeBytes = 0;
    let last: number = range.from - 1;
    while (last < range.to) {
      const nextSizeBytes = this.#sizes[(last + 1) % SIZES_MAX] ?? 0;
      if (sizeBytes > 0 && sizeBytes + nextSizeBytes > range.bytesMax) break;
      sizeBytes += nextSizeBytes;
      last += 1;
    }
    return { to: logIndex(last), sizeBytes };
  }

  /** The log begins anew with this state. */
  reset(state: AppliedState): void {
    this.#tail.forEach((entry) => this.#waitByIndex(entry));
    this.applied = state.at;
    this.lastIndex = state.at.index;
    this.#sizedFrom = state.at.index + 1;
    this.#tail = [];
    this.#head = 0;
    this.#nextOffsets.clear();
    this.#configurations = [...state.configurations];
    this.membersAt = lastIndexOf(state.configurations);
    this.#missingFrom = Infinity;
    this.#mayHaveMissedLimits = false;
    this.#sections.reset(state.sections);
    this.producers.reset();
    this.ends.restored();
  }

  /** The state as of the last applied entry, made again. */
  restored({ sections, configurations }: {
    readonly sections: Sections;
    readonly configurations: readonly ConfigurationEntry[];
  }): void {
    const newer = this.#configurations.filter(({ index }) =>
      index > this.applied.index
    );
    this.#configurations = [...configurations, ...newer];
    this.membersAt = lastIndexOf(configurations);
    this.#missingFrom = Infinity;
    this.#mayHaveMissedLimits = false;
    this.#sections.reset(sections.encode());
    this.ends.restored();
  }

  /** The log begins at `index` now: forgets configurations before that one. */
  startAfter(index: LogIndex): void {
    const keep = this.#configurations.findLastIndex((it) => it.index <= index);
    if (keep > 0) this.#configurations.splice(0, keep);
  }

  /** As a checkpoint; only while the last applied entry is durable. */
  checkpoint(): AppliedState {
    return {
      reason: "checkpoint",
      at: this.applied,
      configurations: this.#configurations.filter((entry) =>
        entry.index <= this.applied.index
      ),
      sections: this.#sections.encode(),
    };
  }
}

function lastIndexOf(configurations: readonly ConfigurationEntry[]): LogIndex {
  return configurations.at(-1)?.index ?? logIndex(0);
}
