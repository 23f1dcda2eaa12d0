/**
 * Tracks the ranges of damaged entries found in a log's segments. The ranges
 * are kept only in memory, because reading a damaged entry detects it again. A
 * range extends from the first damaged entry to the next intact entry or the
 * end of the segment; its indexes and terms are inferred from the surrounding
 * entries.
 */
import type { LogId, LogIndex, Term } from "../ids.ts";

/**
 * The anchor of a damaged range: an entry at or after its end whose index and
 * term are known. By Raft's Log Matching property, a node that has this entry
 * also has the same preceding entries, so it can supply replacements.
 */
export interface DamageAnchor {
  readonly index: LogIndex;
  readonly term: Term;
  /** The checksum of the entry, if it is in the same segment as the damage. */
  readonly checksum: number | undefined;
}

/** A run of consecutive damaged entries in one segment. */
export interface DamagedRange {
  /** The path of the segment file. */
  readonly file: string;
  readonly segmentFirstIndex: LogIndex;
  /** The file position of the first damaged entry. */
  readonly position: number;
  /** The file position just after the range. */
  readonly endPosition: number;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /** Inclusive bounds on the terms of the damaged entries. */
  readonly termMin: Term;
  readonly termMax: Term;
  /** The expected checksum of the first entry, if its header is intact. */
  readonly checksum: number | undefined;
  readonly anchor: DamageAnchor;
  /**
   * The offset after each log's last record in the range, by log ID. Logs
   * without records in the range are absent. It is undefined if an entry header
   * is damaged.
   */
  readonly ends: ReadonlyMap<LogId, number> | undefined;
  /**
   * Whether the range may contain a command for the replicated state, that is,
   * an entry of kind "control". It is false only if all entry headers are
   * intact and rule that out. Defaults to true.
   */
  readonly mayHoldCommand?: boolean;
  /** A description of what is wrong with the first entry. */
  readonly reason: string;
}

/** The set of known damaged ranges of a log. */
export class DamageTracker {
  /** Called when a new range is added. */
  onFound: (range: DamagedRange) => void = () => {};
  #ranges: DamagedRange[] = [];

  /** The ranges in index order. They do not overlap. */
  get ranges(): readonly DamagedRange[] {
    return this.#ranges;
  }

  /** Returns the range that contains the entry at `index`, if any. */
  find(index: number): DamagedRange | undefined {
    return this.#ranges.find((range) =>
      range.firstIndex <= index && index <= range.lastIndex
    );
  }

  /**
   * Returns the first damaged index at or after `index`, or Infinity if there
   * is none.
   */
  firstFrom(index: number): number {
    const next = this.#ranges.find((range) => range.lastIndex >= index);
    return next === undefined ? Infinity : Math.max(index, next.firstIndex);
  }

  /**
   * Adds a range, replacing any that overlap it, unless a known range already
   * covers it.
   */
  add(range: DamagedRange): void {
    const coveringRange = this.#ranges.find((other) =>
      other.firstIndex <= range.firstIndex && range.lastIndex <= other.lastIndex
    );
    if (coveringRange !== undefined) return;
    this.#ranges = [...this.#rangesNotOverlapping(range), range]
      .sort((a, b) => a.firstIndex - b.firstIndex);
    this.onFound(range);
  }

  /**
   * Makes the given entry the anchor of every range that starts at or before it
   * and is anchored after it. Call it before replacing the entries that follow.
   */
  anchorAt(anchor: Pick<DamageAnchor, "index" | "term">): void {
    const needsNewAnchor = ({ firstIndex, anchor: current }: DamagedRange) =>
      firstIndex <= anchor.index && anchor.index < current.index;
    const reanchored = this.#ranges.filter(needsNewAnchor)
      .map((range) => ({
        ...range,
        anchor: { ...anchor, checksum: undefined },
      }));
    for (const range of reanchored) {
      this.remove(range);
      this.add(range);
    }
  }

  /**
   * Removes all ranges that overlap `range`, after its entries were repaired or
   * deleted.
   */
  remove(range: { firstIndex: number; lastIndex: number }): void {
    this.#ranges = this.#rangesNotOverlapping(range);
  }

  #rangesNotOverlapping(
    { firstIndex, lastIndex }: { firstIndex: number; lastIndex: number },
  ): DamagedRange[] {
    return this.#ranges.filter((range) =>
      range.lastIndex < firstIndex || range.firstIndex > lastIndex
    );
  }
}

/** Formats a range for log lines, errors and status output. */
export function describeDamage(range: DamagedRange): string {
  const { firstIndex, lastIndex } = range;
  const entries = firstIndex === lastIndex
    ? `entry ${firstIndex}`
    : `entries ${firstIndex} to ${lastIndex}`;
  return `${entries} at position ${range.position} of ${range.file}: ${range.reason}`;
}
