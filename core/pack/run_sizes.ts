/**
 * Holds the sizes of a block's runs without their records. Retention by size returns
 * to the same blocks in every check, and needs nothing else from them.
 */
import type { LogId } from "../ids.ts";
import type { Block } from "./block.ts";
import { getSourceBytes, type OffsetRange, type Run } from "./run.ts";

// The columns of a row.
const LOG_ID = 0;
const BASE_OFFSET = 1;
const END_OFFSET = 2;
const SOURCE_BYTES = 3;
const ROW_FIELDS = 4;

/** The approximate memory used by an empty table and its entry in a cache. */
const OVERHEAD_BYTES = 512;

/** The first offset and the source size of a run. */
export interface RunSize {
  readonly baseOffset: number;
  readonly sourceBytes: number;
}

/** Returns the size of a run. */
export function getRunSize(run: Run): RunSize {
  return { baseOffset: run.baseOffset, sourceBytes: getSourceBytes(run) };
}

/** The sizes of the runs of one block. */
export class RunSizes {
  readonly #rows: Float64Array;

  constructor(block: Block) {
    this.#rows = new Float64Array(block.runCount * ROW_FIELDS);
    for (let n = 0; n < block.runCount; n++) {
      const run = block.getRun(n);
      const at = n * ROW_FIELDS;
      this.#rows[at + LOG_ID] = run.logId;
      this.#rows[at + BASE_OFFSET] = run.baseOffset;
      this.#rows[at + END_OFFSET] = run.baseOffset + run.count;
      this.#rows[at + SOURCE_BYTES] = getSourceBytes(run);
    }
  }

  /** The memory that the sizes occupy. */
  get sizeBytes(): number {
    return OVERHEAD_BYTES + this.#rows.byteLength;
  }

  /**
   * Returns the sizes of a log's runs in a range, in order. Returns undefined if the
   * range divides a run, because the size of a part depends on its records.
   */
  list(logId: LogId, range: OffsetRange): RunSize[] | undefined {
    const rows = this.#rows;
    const sizes: RunSize[] = [];
    for (let at = 0; at < rows.length; at += ROW_FIELDS) {
      const baseOffset = rows[at + BASE_OFFSET]!;
      const endOffset = rows[at + END_OFFSET]!;
      const overlaps = rows[at + LOG_ID] === logId &&
        endOffset > range.fromOffset && baseOffset < range.endOffset;
      if (!overlaps) continue;
      if (baseOffset < range.fromOffset || endOffset > range.endOffset) {
        return undefined;
      }
      sizes.push({ baseOffset, sourceBytes: rows[at + SOURCE_BYTES]! });
    }
    return sizes;
  }
}
