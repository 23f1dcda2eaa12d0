/**
 * Which offsets of a log are finished: all below `floor`, and runs above it. It
 * takes as much memory as there are gaps.
 */
import type { ByteReader, ByteWriter } from "../byte_codec.ts";

/** From `start` on, up to `end`, which is not one of them. */
export interface OffsetRun {
  readonly start: number;
  readonly end: number;
}

export class OffsetRuns {
  #floor: number;
  /** Sorted; they neither touch each other nor the floor. */
  #runs: OffsetRun[] = [];
  #finishedAbove = 0;

  constructor(floor: number) {
    this.#floor = floor;
  }

  /** The first offset that is not finished. */
  get floor(): number {
    return this.#floor;
  }

  /** How many are finished above the floor. */
  get finishedAbove(): number {
    return this.#finishedAbove;
  }

  /** Behind the last finished offset. */
  get end(): number {
    return this.#runs.at(-1)?.end ?? this.#floor;
  }

  has(offset: number): boolean {
    return offset < this.#floor || this.runAt(offset) !== undefined;
  }

  /** The run above the floor that holds an offset. */
  runAt(offset: number): OffsetRun | undefined {
    const run = this.#runs[this.#firstEndingAfter(offset)];
    return run !== undefined && run.start <= offset ? run : undefined;
  }

  /** The finished runs above the floor, in order. */
  get runs(): readonly OffsetRun[] {
    return this.#runs;
  }

  /** Returns the first offset from `from` on that is not finished. */
  firstOpenFrom(from: number): number {
    return this.runAt(from)?.end ?? Math.max(from, this.#floor);
  }

  /** Returns how many offsets below `end` are not finished. */
  countOpenBelow(end: number): number {
    if (end >= this.end) return end - this.#floor - this.#finishedAbove;
    let count = Math.max(0, end - this.#floor);
    for (const run of this.#runs) {
      if (run.start >= end) break;
      count -= Math.min(run.end, end) - run.start;
    }
    return count;
  }

  /** Finished offsets may be added again. */
  add({ start, end }: OffsetRun): void {
    if (end <= this.#floor || end <= start) return;
    let merged = { start: Math.max(start, this.#floor), end };
    const from = this.#firstEndingAfter(merged.start - 1);
    let to = from;
    for (; to < this.#runs.length; to++) {
      const run = this.#runs[to];
      if (run === undefined || run.start > merged.end) break;
      this.#finishedAbove -= run.end - run.start;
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
    this.#finishedAbove += merged.end - merged.start;
    this.#runs.splice(from, to - from, merged);
  }

  /** Position of the first run that ends behind an offset. */
  #firstEndingAfter(offset: number): number {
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

  /** `floor | count | count x { gap before it | length }`, varints. Permanent. */
  write(writer: ByteWriter): void {
    writer.varint(this.#floor);
    writer.varint(this.#runs.length);
    let last = this.#floor;
    for (const { start, end } of this.#runs) {
      writer.varint(start - last);
      writer.varint(end - start);
      last = end;
    }
  }

  static read(reader: ByteReader): OffsetRuns {
    const runs = new OffsetRuns(reader.varint());
    let last = runs.#floor;
    for (let left = reader.varint(); left > 0; left--) {
      const start = last + reader.varint();
      const end = start + reader.varint();
      if (start === last || end === start) reader.fail("a run is empty");
      runs.#runs.push({ start, end });
      runs.#finishedAbove += end - start;
      last = end;
    }
    return runs;
  }
}
