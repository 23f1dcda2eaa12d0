/**
 * A set of offsets, stored as sorted ranges that neither overlap nor touch.
 * Transactions interleave and abort in any order, so the ranges are divided into
 * blocks, and an insertion moves the contents of only one block.
 */
import { binarySearch } from "../../collections/binary_search.ts";
import type { Range } from "./types.ts";

/** The number of ranges above which a block is split. */
const BLOCK_RANGES_MAX = 1_024;

/** Consecutive ranges of a set. A block is never empty. */
interface Block {
  readonly ranges: Range[];
  /** The total length of the ranges, or undefined if it must be computed again. */
  offsetCount: number | undefined;
}

/** The read-only form of `RangeSet`. */
export type ReadonlyRangeSet = Omit<RangeSet, "add" | "dropUpTo">;

/** A set of offsets in one log. */
export class RangeSet {
  readonly #blocks: Block[] = [];
  #size = 0;

  /** The number of ranges. */
  get size(): number {
    return this.#size;
  }

  /** Returns the first range that ends after an offset, if there is one. */
  findFrom(offset: number): Range | undefined {
    const ranges = this.#blocks[this.#findBlock(offset)]?.ranges;
    return ranges?.[findRange(ranges, offset)];
  }

  /** Returns all ranges in ascending order. */
  toArray(): Range[] {
    return ([] as Range[]).concat(...this.#blocks.map(({ ranges }) => ranges));
  }

  /** Yields the ranges in order. The set must not change meanwhile. */
  *values(): Generator<Range> {
    for (const { ranges } of this.#blocks) yield* ranges;
  }

  /** Returns the number of offsets of the set that are within a range. */
  countOffsets(within: Range): number {
    let count = 0;
    for (const block of this.#blocks.slice(this.#findBlock(within.from))) {
      const { ranges } = block;
      if (ranges[0]!.from >= within.end) break;
      const isContained = ranges[0]!.from >= within.from &&
        ranges.at(-1)!.end <= within.end;
      count += isContained
        ? block.offsetCount ??= sumOverlap(ranges, within)
        : sumOverlap(ranges, within);
    }
    return count;
  }

  /** Adds a range, and merges it with the ranges that it overlaps or touches. */
  add(range: Range): void {
    let neighbor = this.findFrom(range.from - 1);
    while (neighbor !== undefined && neighbor.from <= range.end) {
      this.#remove(neighbor);
      range = {
        from: Math.min(range.from, neighbor.from),
        end: Math.max(range.end, neighbor.end),
      };
      neighbor = this.findFrom(range.from - 1);
    }
    this.#insert(range);
  }

  /**
   * Removes the ranges that end at or before an offset. Returns the end of the last
   * of them, or 0 if there is none.
   */
  dropUpTo(offset: number): number {
    const dropped = this.#blocks.splice(0, this.#findBlock(offset))
      .map(({ ranges }) => ranges);
    const [first] = this.#blocks;
    if (first !== undefined && first.ranges[0]!.end <= offset) {
      dropped.push(first.ranges.splice(0, findRange(first.ranges, offset)));
      first.offsetCount = undefined;
    }
    for (const ranges of dropped) this.#size -= ranges.length;
    return dropped.at(-1)?.at(-1)?.end ?? 0;
  }

  #insert(range: Range): void {
    const blocks = this.#blocks;
    const position = Math.min(this.#findBlock(range.from), blocks.length - 1);
    this.#size += 1;
    if (position < 0) {
      blocks.push({ ranges: [range], offsetCount: undefined });
      return;
    }
    const block = blocks[position]!;
    block.ranges.splice(findRange(block.ranges, range.from), 0, range);
    block.offsetCount = undefined;
    if (block.ranges.length <= BLOCK_RANGES_MAX) return;
    const ranges = block.ranges.splice(BLOCK_RANGES_MAX / 2);
    blocks.splice(position + 1, 0, { ranges, offsetCount: undefined });
  }

  #remove({ from }: Range): void {
    const position = this.#findBlock(from);
    const block = this.#blocks[position]!;
    block.ranges.splice(findRange(block.ranges, from), 1);
    block.offsetCount = undefined;
    if (block.ranges.length === 0) this.#blocks.splice(position, 1);
    this.#size -= 1;
  }

  /** Returns the position of the first block that ends after an offset. */
  #findBlock(offset: number): number {
    return binarySearch(
      this.#blocks,
      ({ ranges }) => ranges.at(-1)!.end > offset,
    );
  }
}

/** Returns the position of the first of the sorted ranges that ends after an offset. */
function findRange(ranges: readonly Range[], offset: number): number {
  return binarySearch(ranges, ({ end }) => end > offset);
}

function sumOverlap(ranges: readonly Range[], within: Range): number {
  let sum = 0;
  for (const { from, end } of ranges) {
    sum += Math.max(0, Math.min(end, within.end) - Math.max(from, within.from));
  }
  return sum;
}
