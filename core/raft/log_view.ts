/**
 * The interface through which Raft reads the log. The runtime (the code that
 * embeds Raft) owns the log. Raft reads terms and sizes through this view, and
 * requests changes through its batches of output (`Ready`). It holds an entry's
 * bytes only until it has handed them to the runtime.
 */
import type { LogIndex, LogPoint, Term } from "../ids.ts";

/**
 * A read-only view of the log, including writes that are not yet synced.
 * Implementations must maintain these invariants:
 * 1. Terms never decrease from one index to the next.
 * 2. `start.index <= lastIndex`, with equality if the log is empty.
 * 3. The writes of a `Ready` are visible before Raft is called again.
 * 4. `start` advances only over entries that are committed and applied.
 */
export interface LogView {
  /**
   * The index and term of the entry before the first one. The index is 0 if the
   * log was never compacted.
   */
  readonly start: LogPoint;
  /** The index of the last entry. */
  readonly lastIndex: LogIndex;
  /**
   * Returns the term of the entry at `index`, which is within
   * `start.index..lastIndex`. Returns undefined if the entry is damaged and its
   * neighbors do not determine its term.
   */
  termAt(index: LogIndex): Term | undefined;
  /**
   * Behaves like `termAt`, but returns undefined instead of blocking on a disk
   * read. The runtime then calls Raft again when the term is available. If the
   * method is absent, `termAt` is used.
   */
  tryTermAt?(index: LogIndex): Term | undefined;
  /**
   * Reports whether the entries after `last` can be truncated now. They cannot
   * if their position in the file is unknown because of damage. If the method
   * is absent, truncation is always allowed.
   */
  mayEndAt?(last: LogPoint): boolean;
  /**
   * Returns the last index and total size of the longest run of entries within
   * `from..to` that fits in `bytesMax`. The run has at least one entry, however
   * large. If the entry at `from` is damaged or is still being read from disk,
   * the run is empty and ends at `from - 1`.
   */
  measure(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number };
}
