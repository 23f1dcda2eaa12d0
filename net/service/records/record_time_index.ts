/**
 * An in-memory index of the largest record timestamp in each range of a log's
 * offsets. Searches build it as they read, so it can be discarded at any time.
 *
 * Trims and compaction only remove records, so they need not update the index:
 * the timestamp of a range remains an upper bound, which the next search that
 * reads the range corrects.
 */
import type { LogId } from "../../../core/ids.ts";
import { LruCache } from "../../../core/log/lru_cache.ts";
import { ScratchBuffer } from "./scratch_buffer.ts";

/** The size of records at which a new range is complete. */
export const RANGE_BYTES = 16 * 1024;
/** Maximum number of ranges per log. Beyond it, adjacent ranges are merged. */
const LOG_RANGES_MAX = 4096;
/** The number of ranges per log below which indexes are evicted instead of merged. */
const LOG_RANGES_MIN = 4;
/** Maximum number of ranges of all logs. A range takes about 100 bytes. */
const RANGES_MAX = 65_536;
/** The fixed memory cost of an index, as a number of ranges. */
const INDEX_OVERHEAD_RANGES = 2;

/** The offset and timestamp of a record. */
export interface TimedOffset {
  readonly offset: number;
  readonly timeMs: number;
}

/** A summary of the records in a range of offsets, as of when they were read. */
export interface TimeRange {
  readonly fromOffset: number;
  readonly endOffset: number;
  /** The size of the records as they are stored. */
  readonly bytes: number;
  /** The largest timestamp, or -Infinity if no record has one. */
  readonly timeMaxMs: number;
}

/** Returns the summary of two ranges, of which the second follows the first. */
export function joinRanges(first: TimeRange, second: TimeRange): TimeRange {
  return {
    fromOffset: first.fromOffset,
    endOffset: second.endOffset,
    bytes: first.bytes + second.bytes,
    timeMaxMs: Math.max(first.timeMaxMs, second.timeMaxMs),
  };
}

/** The index of one log. It covers every live record below `endOffset`. */
export class RecordTimeIndex {
  #ranges: TimeRange[] = [];

  /** The number of ranges. */
  get size(): number {
    return this.#ranges.length;
  }

  /** The offset after the last range, or 0 if there is none. */
  get endOffset(): number {
    return this.#ranges.at(-1)?.endOffset ?? 0;
  }

  /** Adds the records that follow the last range. */
  append(range: TimeRange): void {
    const last = this.#ranges.at(-1);
    if (last !== undefined && last.bytes < RANGE_BYTES) {
      this.#ranges[this.size - 1] = joinRanges(last, range);
    } else this.#ranges.push(range);
    if (this.size > LOG_RANGES_MAX) this.merge(LOG_RANGES_MAX / 2);
  }

  /** Drops the ranges that end at or before an offset. */
  trim(lowestOffset: number): void {
    if ((this.#ranges[0]?.endOffset ?? Infinity) > lowestOffset) return;
    this.#ranges = this.#ranges.filter(({ endOffset }) =>
      endOffset > lowestOffset
    );
  }

  /** Replaces a range with a newer summary, unless it was merged or dropped. */
  replace(range: TimeRange, summary: TimeRange): void {
    const position = this.#ranges.indexOf(range);
    if (position >= 0) this.#ranges[position] = summary;
  }

  /**
   * Returns the first range that ends after `offset` and may have a timestamp of
   * at least `timeMs`.
   */
  findFirst({ offset, timeMs }: TimedOffset): TimeRange | undefined {
    return this.#ranges.find((range) =>
      range.endOffset > offset && range.timeMaxMs >= timeMs
    );
  }

  /** Returns the first range with the largest timestamp, if any has one. */
  findLatest(): TimeRange | undefined {
    let found: TimeRange | undefined;
    for (const range of this.#ranges) {
      if (range.timeMaxMs > (found?.timeMaxMs ?? -Infinity)) found = range;
    }
    return found;
  }

  /** Merges adjacent ranges until at most about `countMax` remain. */
  merge(countMax: number): void {
    if (this.size <= countMax) return;
    const totalBytes = this.#ranges.reduce((sum, { bytes }) => sum + bytes, 0);
    // Afterwards, any two adjacent ranges together exceed this size.
    const bytesMax = 2 * totalBytes / countMax;
    const merged: TimeRange[] = [];
    for (const range of this.#ranges) {
      const last = merged.at(-1);
      if (last !== undefined && last.bytes + range.bytes <= bytesMax) {
        merged[merged.length - 1] = joinRanges(last, range);
      } else merged.push(range);
    }
    this.#ranges = merged;
  }
}

/** An index in the cache, and the size for which it is charged. */
interface CachedIndex {
  readonly logId: LogId;
  readonly index: RecordTimeIndex;
  readonly size: number;
}

/** The indexes of the most recently searched logs of a group. */
export class RecordTimeIndexes {
  /** The buffers for the reads of searches, which keep no record. */
  readonly buffers: ScratchBuffer = new ScratchBuffer();
  readonly #cache = new LruCache<LogId, CachedIndex>(
    RANGES_MAX,
    undefined,
    ({ size }) => size + INDEX_OVERHEAD_RANGES,
  );
  #restoreId = "";

  /**
   * Returns the index of a log. A new `restoreId` discards all indexes, because
   * a restored backup reuses log IDs and offsets.
   */
  acquire(logId: LogId, restoreId: string): RecordTimeIndex {
    if (restoreId !== this.#restoreId) this.#cache.clear();
    this.#restoreId = restoreId;
    const index = this.#cache.get(logId)?.index ?? new RecordTimeIndex();
    this.#store(logId, index);
    return index;
  }

  /** Accounts for the growth of a log's index, which may shrink or evict others. */
  release(logId: LogId): void {
    const index = this.#cache.get(logId)?.index;
    if (index !== undefined) this.#store(logId, index);
  }

  #store(logId: LogId, index: RecordTimeIndex): void {
    const growth = index.size -
      (this.#cache.get(logId)?.size ?? -INDEX_OVERHEAD_RANGES);
    if (this.#cache.totalSize + growth > RANGES_MAX) this.#mergeAll();
    this.#cache.set(logId, { logId, index, size: index.size });
  }

  /**
   * Frees about half of the memory by making the indexes coarser. A search of all
   * partitions of a topic would otherwise evict each index before its next use.
   */
  #mergeAll(): void {
    const countMax = RANGES_MAX / 2 / this.#cache.size;
    if (countMax < LOG_RANGES_MIN) return;
    for (const { logId, index } of [...this.#cache.values()]) {
      index.merge(countMax);
      this.#cache.set(logId, { logId, index, size: index.size });
    }
  }
}
