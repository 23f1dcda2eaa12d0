/**
 * Implements the set of finished offsets of a work queue as a floor, below
 * which all offsets are finished, and runs of finished offsets above it. Memory
 * use is proportional to the number of gaps.
 */
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import type { Steps } from "../../timing/steps.ts";

/** The half-open range of offsets `[start, end)`. */
export interface OffsetRun {
  readonly start: number;
  readonly end: number;
}

/**
 * A set of finished offsets. An offset that is not in the set is called open.
 */
export class OffsetRuns {
  #floor: number;
  /**
   * The runs in ascending order. No run is adjacent to another run or to the
   * floor.
   */
  #runs: OffsetRun[] = [];
  #countAboveFloor = 0;

  constructor(floor: number) {
    this.#floor = floor;
  }

  /** The lowest offset that is not finished. */
  get floor(): number {
    return this.#floor;
  }

  /** The number of finished offsets above the floor. */
  get countAboveFloor(): number {
    return this.#countAboveFloor;
  }

  /** The offset after the highest finished offset. */
  get end(): number {
    return this.#runs.at(-1)?.end ?? this.#floor;
  }

  /** Reports whether an offset is finished. */
  has(offset: number): boolean {
    return offset < this.#floor || this.findRun(offset) !== undefined;
  }

  /** Returns the run above the floor that contains `offset`, if any. */
  findRun(offset: number): OffsetRun | undefined {
    const run = this.#runs[this.#findFirstRunEndingAfter(offset)];
    return run !== undefined && run.start <= offset ? run : undefined;
  }

  /** The finished runs above the floor, in order. */
  get runs(): readonly OffsetRun[] {
    return this.#runs;
  }

  /** Returns the lowest open offset at or after `from`. */
  nextOpenOffset(from: number): number {
    return this.findRun(from)?.end ?? Math.max(from, this.#floor);
  }

  /** Returns the number of open offsets below `end`. */
  countOpenBelow(end: number): number {
    if (end >= this.end) return end - this.#floor - this.#countAboveFloor;
    let count = Math.max(0, end - this.#floor);
    for (const run of this.#runs) {
      if (run.start >= end) break;
      count -= Math.min(run.end, end) - run.start;
    }
    return count;
  }

  /**
   * Marks a range as finished. It may overlap offsets that are already
   * finished.
   */
  add({ start, end }: OffsetRun): void {
    if (end <= this.#floor || end <= start) return;
    let merged = { start: Math.max(start, this.#floor), end };
    const from = this.#findFirstRunEndingAfter(merged.start - 1);
    let to = from;
    for (; to < this.#runs.length; to++) {
      const run = this.#runs[to];
      if (run === undefined || run.start > merged.end) break;
      this.#countAboveFloor -= run.end - run.start;
      merged = {
        start: Math.min(merged.start, run.start),
        end: Math.max(merged.end, run.end),
      };
    }
    if (merged.start === this.#floor) {
      this.#floor = merged.end;
      this.#runs.splice(from, to - from);
      return;
    }
    this.#countAboveFloor += merged.end - merged.start;
    this.#runs.splice(from, to - from, merged);
  }

  /**
   * Returns the position of the first run whose end is greater than `offset`.
   */
  #findFirstRunEndingAfter(offset: number): number {
    let low = 0;
    let high = this.#runs.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const run = this.#runs[middle];
      if (run !== undefined && run.end <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Writes the set as varints. The layout is permanent:
   * ```
   * floor | count | count x { preceding gap | length }
   * ```
   */
  *write(writer: ByteWriter): Steps {
    writer.varint(this.#floor);
    writer.varint(this.#runs.length);
    let previousEnd = this.#floor;
    for (const { start, end } of this.#runs) {
      writer.varint(start - previousEnd);
      writer.varint(end - start);
      previousEnd = end;
      yield;
    }
  }

  /** Reads a set written by `write`. Throws `corrupt` if it is malformed. */
  static *read(reader: ByteReader): Steps<OffsetRuns> {
    const runs = new OffsetRuns(reader.varint());
    let previousEnd = runs.#floor;
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const start = previousEnd + reader.varint();
      const end = start + reader.varint();
      if (start === previousEnd || end === start) reader.fail("a run is empty");
      runs.#runs.push({ start, end });
      runs.#countAboveFloor += end - start;
      previousEnd = end;
      yield;
    }
    return runs;
  }
}
