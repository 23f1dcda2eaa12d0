/**
 * Raft's view of the log: the stored log, which the runtime (the code that
 * embeds Raft) owns, plus the changes that have not been handed to the runtime
 * yet. Raft hands over its work in batches called `Ready`, and keeps new
 * entries only until then.
 *
 * The class also tracks durability. Writes are handed out in numbered `Ready`
 * batches, and `markPersisted(readyNumber)` marks all batches up to that number
 * as durable. Durability belongs to an entry, not to its index: a truncation
 * revokes it, even for writes that are still in flight.
 */
import {
  type LogIndex,
  logIndex,
  type LogPoint,
  type Term,
  term,
} from "../ids.ts";
import { assert, failAssertion } from "../assert.ts";
import type { LogView } from "./log_view.ts";
import type { HardState, Persist, PersistEntry, Reset } from "./ready.ts";

/** The nominal size of an entry without a payload, used for size limits. */
const NOMINAL_ENTRY_BYTES = 128;

/**
 * Maximum number of cached runs of entries with the same term. Terms change
 * rarely, so these cover a long suffix of the log.
 */
const TERM_RUNS_MAX = 64;

/**
 * Whether a term lookup blocks on a disk read ("wait") or returns undefined
 * instead ("try").
 */
type LookupMode = "wait" | "try";

/** A write that was handed to the runtime in the `Ready` with this number. */
interface PendingWrite {
  readonly readyNumber: number;
  readonly startedAtMs: number;
  lastIndex: LogIndex;
}

/** The Raft log, including changes that the runtime has not written yet. */
export class EntryLog {
  readonly #view: LogView;
  #reset: Reset | undefined;
  #truncateFrom: LogIndex | undefined;
  #saveFrom: LogIndex | undefined;
  /** The entries that have not been handed to the runtime. */
  #tail: PersistEntry[] = [];
  /**
   * A cache of the terms of the newest entries, so that appends need not read
   * the log. Each run extends from its index to the start of the next run.
   */
  #termRuns: { readonly from: LogIndex; readonly term: Term }[] = [];
  #lastIndex: LogIndex;
  #durableIndex: LogIndex;
  /** Writes that are not durable yet, oldest first. */
  #pendingWrites: PendingWrite[] = [];
  /** The number of the last `Ready` that contained a hard state. */
  #hardStateReadyNumber = 0;
  /** The number of the last `Ready` that is durable. */
  #persistedReadyNumber = 0;

  /** Creates the log at startup, when everything in `view` is durable. */
  constructor(view: LogView) {
    this.#view = view;
    this.#lastIndex = view.lastIndex;
    this.#durableIndex = view.lastIndex;
  }

  /**
   * The index of the last entry, including entries that are not written yet.
   */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** The index of the last entry that is durable on this node. */
  get durableIndex(): LogIndex {
    return this.#durableIndex;
  }

  /**
   * The index and term of the entry that precedes the first entry in the log.
   */
  get start(): LogPoint {
    return this.#reset?.start ?? this.#view.start;
  }

  /** The term of the last entry, or 0 if it is unknown. */
  get lastTerm(): Term {
    return this.termAt(this.#lastIndex) ?? term(0);
  }

  /**
   * Reports whether `index` is in the log or is its start point. The entry may
   * be damaged.
   */
  has(index: LogIndex): boolean {
    return index >= this.start.index && index <= this.#lastIndex;
  }

  /**
   * Returns the term of the entry at `index`, or undefined if the index is
   * outside the log or the term is unknown because the entry is damaged.
   */
  termAt(index: LogIndex): Term | undefined {
    return this.#lookUpTerm(index, "wait");
  }

  /**
   * Behaves like `termAt`, but also returns undefined while the entry is being
   * read from disk. The leader uses it so that reads for a lagging follower do
   * not delay the other followers.
   */
  tryTermAt(index: LogIndex): Term | undefined {
    return this.#lookUpTerm(index, "try");
  }

  #lookUpTerm(index: LogIndex, mode: LookupMode): Term | undefined {
    const start = this.start;
    if (index === start.index) return start.term;
    if (index < start.index) return undefined;
    if (index > this.#lastIndex) return undefined;
    for (let i = this.#termRuns.length - 1; i >= 0; i--) {
      const run = this.#termRuns[i]!;
      if (run.from <= index) return run.term;
    }
    const view = this.#view;
    return mode === "try" && view.tryTermAt
      ? view.tryTermAt(index)
      : view.termAt(index);
  }

  /**
   * Returns the largest index up to `index` whose term is at most `termMax`.
   * The result may be too large if a term is unavailable.
   */
  lastIndexWithTermAtMost(
    index: LogIndex,
    termMax: Term,
    mode: LookupMode = "wait",
  ): LogIndex {
    let low: number = this.start.index;
    let high: number = Math.max(low, Math.min(index, this.#lastIndex));
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((this.#lookUpTerm(logIndex(middle), mode) ?? 0) <= termMax) {
        low = middle;
      } else high = middle - 1;
    }
    return logIndex(low);
  }

  /**
   * Appends an entry. Its index must follow the last one, and its term must not
   * be lower.
   */
  append(entry: PersistEntry): void {
    const { index, term } = entry;
    const lastTerm = this.#termRuns.at(-1)?.term ?? this.lastTerm;
    if (index !== this.#lastIndex + 1 || term < lastTerm) {
      failAssertion(
        `Cannot append entry ${index} of term ${term} after ${this.#lastIndex} of term ${lastTerm}`,
      );
    }
    this.#tail.push(entry);
    this.#lastIndex = index;
    if (this.#termRuns.at(-1)?.term === term) return;
    this.#termRuns.push({ from: index, term });
    if (this.#termRuns.length > TERM_RUNS_MAX) this.#termRuns.shift();
  }

  /**
   * Reports whether the runtime can remove the entries at and after `index`. It
   * cannot if their position in the file is unknown because of damage.
   */
  mayTruncateFrom(index: LogIndex): boolean {
    if (index > this.#writtenIndex) return true;
    const last = logIndex(index - 1);
    const lastTerm = this.termAt(last);
    return lastTerm !== undefined &&
      this.#view.mayEndAt?.({ index: last, term: lastTerm }) !== false;
  }

  /**
   * Asks the runtime to save the entries at and after `index` before the next
   * truncation or reset. Entries that it has not written were never acknowledged
   * by this node, and are not saved.
   */
  saveFrom(index: LogIndex): void {
    if (this.#reset !== undefined || index > this.#writtenIndex) return;
    this.#saveFrom = logIndex(Math.min(index, this.#saveFrom ?? index));
  }

  /** Removes the entries at and after `index`. */
  truncateFrom(index: LogIndex): void {
    assert(
      index > this.start.index && index <= this.#lastIndex,
      `Cannot truncate from ${index} in a log of ${this.start.index}..${this.#lastIndex}`,
    );
    const writtenIndex = this.#writtenIndex;
    this.#discardFrom(index);
    if (index > writtenIndex) {
      this.#tail.length = index - writtenIndex - 1;
      return;
    }
    this.#tail = [];
    this.#truncateFrom = index;
  }

  #discardFrom(index: LogIndex): void {
    const last = logIndex(index - 1);
    this.#lastIndex = last;
    this.#termRuns = this.#termRuns.filter((run) => run.from < index);
    if (this.#durableIndex > last) this.#durableIndex = last;
    for (const write of this.#pendingWrites) {
      if (write.lastIndex > last) write.lastIndex = last;
    }
  }

  /** Discards the entire log and restarts it after `reset.start`. */
  resetTo(reset: Reset): void {
    this.#reset = reset;
    this.#truncateFrom = undefined;
    this.#tail = [];
    this.#discardFrom(logIndex(1));
    this.#lastIndex = reset.start.index;
  }

  /**
   * Discards the entries that the runtime failed to write, so that the log
   * matches the view again.
   */
  discardUnwritten(): void {
    this.#discardFrom(logIndex(this.#view.lastIndex + 1));
  }

  /**
   * Returns the last index and total size of the longest run of entries from
   * `range.from` that fits the limits. The run has at least one entry, unless
   * the first one is damaged.
   */
  measure(
    range: {
      from: LogIndex;
      to: LogIndex;
      bytesMax: number;
      entriesMax: number;
    },
  ): { to: LogIndex; sizeBytes: number } {
    const to = logIndex(Math.min(range.to, range.from + range.entriesMax - 1));
    const writtenIndex = this.#writtenIndex;
    let last = logIndex(range.from - 1);
    let sizeBytes = 0;
    if (range.from <= writtenIndex) {
      const lastWrittenIndex = logIndex(Math.min(to, writtenIndex));
      const measured = this.#view.measure({ ...range, to: lastWrittenIndex });
      if (measured.to < lastWrittenIndex) return measured;
      ({ to: last, sizeBytes } = measured);
    }
    while (last < to) {
      const next = this.#tail[last - writtenIndex];
      if (next === undefined) {
        failAssertion(`Entry ${last + 1} is not in the log`);
      }
      const nextSizeBytes = getEntrySize(next);
      if (sizeBytes > 0 && sizeBytes + nextSizeBytes > range.bytesMax) break;
      sizeBytes += nextSizeBytes;
      last = next.index;
    }
    return { to: last, sizeBytes };
  }

  /** Whether the log has changes that the runtime has not taken. */
  get hasChanges(): boolean {
    return this.#tail.length > 0 || this.#reset !== undefined ||
      this.#truncateFrom !== undefined;
  }

  /**
   * Takes the pending changes for the `Ready` numbered `readyNumber`, or
   * returns undefined if there are none. The runtime must apply them to the
   * view before it calls Raft again.
   */
  take({ readyNumber, startedAtMs, hardState }: {
    readonly readyNumber: number;
    readonly startedAtMs: number;
    readonly hardState: HardState | undefined;
  }): Persist | undefined {
    if (hardState === undefined && !this.hasChanges) return undefined;
    const reset = this.#reset;
    const truncateFrom = this.#truncateFrom;
    const entries = this.#tail;
    const saveFrom = this.#saveFrom;
    this.#saveFrom = undefined;
    this.#reset = undefined;
    this.#truncateFrom = undefined;
    this.#tail = [];
    this.#pendingWrites.push({
      readyNumber,
      startedAtMs,
      lastIndex: this.#lastIndex,
    });
    if (hardState !== undefined) this.#hardStateReadyNumber = readyNumber;
    const persist = { hardState, reset, truncateFrom, entries };
    return saveFrom === undefined ? persist : { ...persist, saveFrom };
  }

  /** Marks the writes of every `Ready` up to `readyNumber` as durable. */
  markPersisted(readyNumber: number): void {
    if (readyNumber > this.#persistedReadyNumber) {
      this.#persistedReadyNumber = readyNumber;
    }
    while ((this.#pendingWrites[0]?.readyNumber ?? Infinity) <= readyNumber) {
      const { lastIndex = this.#durableIndex } = this.#pendingWrites.shift() ??
        {};
      if (lastIndex > this.#durableIndex) this.#durableIndex = lastIndex;
    }
  }

  /** Whether the last hard state handed to the runtime is durable. */
  get isHardStateDurable(): boolean {
    return this.#persistedReadyNumber >= this.#hardStateReadyNumber;
  }

  /**
   * The time at which the oldest write that is not yet durable was handed to
   * the runtime.
   */
  get oldestPendingWriteAtMs(): number | undefined {
    return this.#pendingWrites[0]?.startedAtMs;
  }

  /** Like `oldestPendingWriteAtMs`, for the writes of the entries from `index` on. */
  getPendingWriteAtMs(index: LogIndex): number | undefined {
    return this.#pendingWrites.find(({ lastIndex }) => lastIndex >= index)
      ?.startedAtMs;
  }

  /**
   * The index of the last entry that the runtime keeps after any pending reset
   * or truncation.
   */
  get #writtenIndex(): LogIndex {
    return logIndex(this.#lastIndex - this.#tail.length);
  }
}

/** Returns the size of an entry in bytes, as used for size limits. */
export function getEntrySize(entry: PersistEntry): number {
  switch (entry.kind) {
    case "data":
      return entry.proposal.sizeBytes;
    case "raw":
      return entry.raw.length;
    default:
      return NOMINAL_ENTRY_BYTES;
  }
}
