/**
 * Scans the log in order, reporting damaged ranges, and rebuilds the replicated
 * state by replaying entries on top of an earlier state.
 *
 * The state depends on no records, so a scan reads the summaries of entries, and
 * whole entries only where the log has none. It therefore reports known damage,
 * but may not detect other damage. Whatever relies on records must read them.
 */
import { assert } from "../../assert.ts";
import { RELEASABLE_BUFFERS } from "../../bytes/buffer_pool.ts";
import { byteWindow } from "../../bytes/bytes.ts";
import { releaseBytes } from "../../bytes/releasable_bytes.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { CommittedEntry } from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { type Cold, isCold } from "../../cold_read.ts";
import { type LogIndex, logIndex, type LogPoint } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import { type EntrySummary, peekHeader, toEntry } from "../../log/entry.ts";
import type { EntriesRequest, EntryRange } from "../../log/read/log_reader.ts";
import type { Log } from "../../log/log.ts";
import type { ConfigurationEntry } from "../../raft/configuration.ts";
import { finishSteps, type Steps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { toPendingEntry } from "./entries.ts";
import { isDamageError } from "../errors.ts";

/** Maximum size of one read from the log. */
const READ_BYTES_MAX = 4 * 1024 * 1024;
/** The number of entries that are read before yielding to other work. */
const ENTRIES_PER_YIELD = 256;

/** A log, and the slicer with which a long read of it yields. */
interface LogSource {
  readonly log: Log;
  readonly slicer: TimeSlicer;
}

/** The result of one read of a scan. */
type Batch =
  | { readonly summaries: EntrySummary[]; readonly lastIndex: LogIndex }
  | EntryRange
  | DamagedRange;

/** The callbacks of `readEntries`. */
export interface EntryVisitor {
  /** Called for each intact entry. */
  onEntry(entry: EntrySummary): void;
  /**
   * Called for each damaged range, which may start before the scanned range.
   */
  onDamage(range: DamagedRange): void;
}

/**
 * Visits the entries from `range.from` to `range.to`, or to the end of the log.
 * From `range.verifyFrom` on, it also verifies their records.
 */
export function readEntries(
  log: Log,
  range: {
    readonly from: LogIndex;
    readonly to?: LogIndex;
    readonly verifyFrom?: LogIndex;
  },
  visitor: EntryVisitor,
): void {
  const endIndex = Math.min(range.to ?? Infinity, log.lastIndex);
  const { verifyFrom = Infinity } = range;
  for (let next = range.from; next <= endIndex;) {
    const countMax = endIndex - next + 1;
    const result = next < verifyFrom
      ? readBatch(log, {
        from: next,
        countMax: Math.min(countMax, verifyFrom - next),
      })
      : readEntriesOrDamage(log, { from: next, countMax });
    finishSteps(visit(result, visitor));
    next = logIndex(result.lastIndex + 1);
  }
}

/** Visits the intact entries of a range without blocking the event loop. */
export async function scanEntries(
  { log, slicer }: LogSource,
  range: { readonly from: LogIndex; readonly to: LogIndex },
  onEntry: EntryVisitor["onEntry"],
): Promise<void> {
  for (let { from } = range; from <= range.to;) {
    const countMax = Math.min(ENTRIES_PER_YIELD, range.to - from + 1);
    const result = log.withoutBlocking(() =>
      readBatch(log, { from, countMax })
    );
    if (isCold(result)) {
      await result.cold;
      continue;
    }
    finishSteps(visit(result, { onEntry, onDamage: () => {} }));
    from = logIndex(result.lastIndex + 1);
    await slicer.nextTurn("maintenance");
  }
}

/** Reads the summaries of consecutive entries or, if there are none, the entries. */
function readBatch(log: Log, request: Omit<EntriesRequest, "bytesMax">): Batch {
  const summaries = log.summariesFrom(request);
  const last = summaries.at(-1);
  return last === undefined
    ? readEntriesOrDamage(log, request)
    : { summaries, lastIndex: last.index };
}

function* visit(result: Batch, visitor: EntryVisitor): Steps {
  if ("summaries" in result) {
    for (const summary of result.summaries) {
      visitor.onEntry(summary);
      yield;
    }
    return;
  }
  if (!("bytes" in result)) return visitor.onDamage(result);
  // The log has verified the checksums.
  const window = byteWindow(result.bytes);
  for (let at = 0; at < result.bytes.length;) {
    const header = peekHeader(window, at);
    visitor.onEntry(toEntry(window, at, header));
    at += header.lengthBytes;
    yield;
  }
}

/**
 * Reads consecutive intact entries, or returns the damaged range at the start
 * index.
 */
export function readEntriesOrDamage(
  log: Log,
  request: Omit<EntriesRequest, "bytesMax">,
): EntryRange | DamagedRange {
  try {
    const result = log.entriesFrom({ ...request, bytesMax: READ_BYTES_MAX });
    assert(result !== undefined, `Entry ${request.from} is not in the log`);
    return result;
  } catch (error) {
    const range = log.damage.find(request.from);
    if (!isDamageError(error) || range === undefined) throw error;
    return range;
  }
}

/** The hooks of a `Replay`, which may change its state. */
export interface ReplayObserver {
  /** Called before an entry is applied. */
  beforeEntry(sections: Sections, entry: CommittedEntry): void;
  /** Called for a damaged range that is skipped. */
  onDamage?(sections: Sections, range: DamagedRange): void;
}

/** A copy of the replicated state that is being rebuilt from the log. */
export class Replay {
  readonly sections: Sections;
  readonly configurations: ConfigurationEntry[];
  /**
   * The damaged ranges encountered, whose effects are missing from the state.
   */
  readonly damagedRanges: DamagedRange[] = [];
  /** Called after each entry has been applied. */
  onApplied: ((entry: CommittedEntry) => void) | undefined;
  /** The hooks that correct the state for skipped damage, if any. */
  observer: ReplayObserver | undefined;
  #hasStoppedAtDamage = false;
  readonly #canSkip: (range: DamagedRange) => boolean;
  #lastReplayed: LogPoint;
  readonly #visitor: EntryVisitor = {
    onEntry: (entry) => this.#applyEntry(entry),
    onDamage: (range) => this.#handleDamage(range),
  };

  /**
   * Starts a replay by decoding `from` with the options of `applied`, which does
   * not change. By default no damaged range may be skipped.
   */
  static *start(
    from: AppliedState,
    applied: Sections,
    canSkip: (range: DamagedRange) => boolean = () => false,
  ): Steps<Replay> {
    return new Replay(
      from,
      yield* applied.decodeInSteps(from.sections),
      canSkip,
    );
  }

  private constructor(
    from: AppliedState,
    sections: Sections,
    canSkip: (range: DamagedRange) => boolean,
  ) {
    this.#canSkip = canSkip;
    this.#lastReplayed = from.lastIncluded;
    this.sections = sections;
    this.configurations = [...from.configurations];
  }

  /**
   * Whether the replay has stopped at damage that it may not skip. Continuing
   * would produce a wrong state.
   */
  get hasStoppedAtDamage(): boolean {
    return this.#hasStoppedAtDamage;
  }

  /** The index and term of the last entry replayed. */
  get lastReplayed(): LogPoint {
    return this.#lastReplayed;
  }

  /**
   * Replays the entries up to `to`, or to the end of the damaged range that
   * contains it.
   */
  advanceTo(log: Log, to: LogIndex): void {
    readEntries(
      log,
      { from: logIndex(this.#lastReplayed.index + 1), to },
      this.#visitor,
    );
  }

  /**
   * Replays the entries from a single read of the log, stopping at `to`. If the
   * read would block on disk I/O, it replays nothing and returns `Cold`.
   */
  *advanceOneBatch(log: Log, to: LogIndex): Steps<Cold | undefined> {
    const from = logIndex(this.#lastReplayed.index + 1);
    const result = log.withoutBlocking(() =>
      readBatch(log, {
        from,
        countMax: to - from + 1,
        buffers: RELEASABLE_BUFFERS,
      })
    );
    if (isCold(result)) return result;
    yield* visit(result, this.#visitor);
    // `toPendingEntry` copies all that the state keeps.
    if ("bytes" in result) releaseBytes(result.bytes);
    return undefined;
  }

  /** Replays the entries up to `index`, or until it stops at damage, yielding periodically. */
  async advanceGradually(
    { log, slicer, signal }: LogSource & {
      readonly signal?: AbortSignal;
    },
    index: LogIndex,
  ): Promise<void> {
    while (this.#lastReplayed.index < index && !this.#hasStoppedAtDamage) {
      const to = Math.min(index, this.#lastReplayed.index + ENTRIES_PER_YIELD);
      signal?.throwIfAborted();
      const steps = this.advanceOneBatch(log, logIndex(to));
      const coldRead = await slicer.run(steps, signal);
      await (coldRead?.cold ?? slicer.nextTurn("maintenance"));
    }
  }

  #applyEntry(entry: EntrySummary): void {
    if (this.#hasStoppedAtDamage) return;
    const pendingEntry = toPendingEntry(entry);
    const { index, term, configuration } = pendingEntry;
    if (configuration !== undefined) {
      this.configurations.push({ index, configuration });
    }
    this.observer?.beforeEntry(this.sections, pendingEntry);
    this.sections.apply(pendingEntry);
    this.onApplied?.(pendingEntry);
    this.#lastReplayed = { index, term };
  }

  #handleDamage(range: DamagedRange): void {
    const { lastIndex, termMax } = range;
    this.#hasStoppedAtDamage ||= !this.#canSkip(range);
    if (!this.#hasStoppedAtDamage) {
      this.observer?.onDamage?.(this.sections, range);
    }
    this.damagedRanges.push(range);
    this.#lastReplayed = { index: lastIndex, term: termMax };
  }
}
