/**
 * Which entries of a log are damaged, as far as that was noticed. Kept in memory
 * only: whatever reads a damaged entry finds it again. A range reaches from the
 * first damaged entry to the next whole one, or to the end of the segment; what
 * lies around it tells its indexes and terms.
 */
import type { LogId, LogIndex, Term } from "../ids.ts";

/** An entry behind the damage: a node that has it has the same entries before it. */
export interface DamageAnchor {
  readonly index: LogIndex;
  readonly term: Term;
  /** Of its bytes, where it is in the same segment. */
  readonly checksum: number | undefined;
}

export interface DamagedRange {
  readonly file: string;
  readonly segmentFirstIndex: LogIndex;
  readonly position: number;
  readonly endPosition: number;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /** No entry of the range has a term outside of these. */
  readonly termMin: Term;
  readonly termMax: Term;
  /** The checksum that the first entry must have, where that is still known. */
  readonly checksum: number | undefined;
  readonly anchor: DamageAnchor;
  /**
   * The offset behind the last record of each log that has some here; undefined
   * where a header is damaged too.
   */
  readonly ends: ReadonlyMap<LogId, number> | undefined;
  /** False if intact headers show that no entry is a command; default true. */
  readonly mayHoldCommand?: boolean;
  readonly reason: string;
}

export class DamageBook {
  /** Called when a range is noted that was not known. */
  onFound: (range: DamagedRange) => void = () => {};
  /** In index order, without overlaps. */
  #ranges: DamagedRange[] = [];

  get ranges(): readonly DamagedRange[] {
    return this.#ranges;
  }

  /** The range that holds an entry. */
  holding(index: number): DamagedRange | undefined {
    return this.#ranges.find((range) =>
      range.firstIndex <= index && index <= range.lastIndex
    );
  }

  /** The first damaged entry at or behind `index`. */
  firstFrom(index: number): number {
    const next = this.#ranges.find((range) => range.lastIndex >= index);
    return next === undefined ? Infinity : Math.max(index, next.firstIndex);
  }

  note(range: DamagedRange): void {
    const known = this.#ranges.find((other) =>
      other.firstIndex <= range.firstIndex && range.lastIndex <= other.lastIndex
    );
    if (known !== undefined) return;
    this.#ranges = [...this.#without(range), range]
      .sort((a, b) => a.firstIndex - b.firstIndex);
    this.onFound(range);
  }

  /**
   * What follows `anchor` is about to be replaced: who has that entry has the
   * damaged ones before it.
   */
  anchorAt(anchor: Pick<DamageAnchor, "index" | "term">): void {
    const isFree = ({ firstIndex, anchor: known }: DamagedRange) =>
      firstIndex <= anchor.index && anchor.index < known.index;
    const freed = this.#ranges.filter(isFree)
      .map((range) => ({
        ...range,
        anchor: { ...anchor, checksum: undefined },
      }));
    for (const range of freed) {
      this.forget(range);
      this.note(range);
    }
  }

  /** The entries of a range are whole again, or not there any more. */
  forget(range: { firstIndex: number; lastIndex: number }): void {
    this.#ranges = this.#without(range);
  }

  #without(
    { firstIndex, lastIndex }: { firstIndex: number; lastIndex: number },
  ): DamagedRange[] {
    return this.#ranges.filter((range) =>
      range.lastIndex < firstIndex || range.firstIndex > lastIndex
    );
  }
}

/** For log lines, errors and status. */
export function describeDamage(range: DamagedRange): string {
  const { firstIndex, lastIndex } = range;
  const entries = firstIndex === lastIndex
    ? `entry ${firstIndex}`
    : `entries ${firstIndex} to ${lastIndex}`;
  return `${entries} at position ${range.position} of ${range.file}: ${range.reason}`;
}
