/**
 * Caches windows of segments, so that the readers of interleaved logs share their file
 * reads. A window is an aligned range of a segment file. Its bytes are not verified.
 *
 * A window is loaded once its entries have cost as many separate reads as the load does.
 * One reader of a sparse log therefore loads none, and readers that evict each other's
 * windows at most double their cost.
 */
import { allocateWindow, type ByteWindow } from "../../bytes/bytes.ts";
import { isCold } from "../../cold_read.ts";
import { READ_AHEAD_BYTES_MAX } from "../../limits.ts";
import { getCacheBytesMax } from "../../node_budget.ts";
import { LruCache } from "../lru_cache.ts";
import { getFirstIndex, type SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";
import { tryRead } from "./large_entry_cache.ts";

/** The size of a window, unless the pool is small. Loading one takes under a millisecond. */
const WINDOW_BYTES_MAX = 2 * 1024 * 1024;
/** The number of windows for which even a small pool has room. */
const WINDOWS_MIN = 4;
/** The number of bytes whose copy costs as much as one further file read. */
const READ_COST_BYTES = 16 * 1024;
/** Maximum number of windows whose separate reads are counted. */
const COUNTED_WINDOWS_MAX = 256;

/** A range of a segment file that is in memory. */
export interface FileWindow {
  readonly buffer: ByteWindow;
  /** The file position of the buffer's first byte. */
  readonly start: number;
  /** The file position at which the valid bytes end. */
  end: number;
}

/** The cached windows of the segments of one `Log`. */
export class WindowCache {
  /** The size of each window. */
  readonly windowBytes: number;
  readonly #segments: SegmentSet;
  readonly #windows: LruCache<string, FileWindow>;
  /** The number of separate reads in each window since its last load. */
  readonly #readCounts = new LruCache<string, number>(COUNTED_WINDOWS_MAX);
  /** The buffer of the last evicted window. */
  #spare: ByteWindow | undefined;

  constructor(segments: SegmentSet) {
    const { budget } = segments;
    const bytesMax = getCacheBytesMax(budget, "windows");
    this.#segments = segments;
    this.windowBytes = Math.min(
      WINDOW_BYTES_MAX,
      Math.floor(bytesMax / WINDOWS_MIN),
    );
    this.#windows = new LruCache(
      // The spare buffer counts too.
      Math.floor(bytesMax / this.windowBytes) - 1,
      ({ buffer }) => this.#spare = buffer,
    );
    budget.track(
      "batch_cache",
      () => (this.#windows.size + (this.#spare ? 1 : 0)) * this.windowBytes,
    );
  }

  /** Discards all windows. Call it when the bytes of a segment change or are deleted. */
  clear(): void {
    this.#windows.clear();
    this.#readCounts.clear();
    this.#spare = undefined;
  }

  /** Returns the start of the window that contains a position. */
  getStart(position: number): number {
    return position - position % this.windowBytes;
  }

  /**
   * Returns the window that has the byte at `position`, or undefined if the caller must
   * read the file. It never waits for the device.
   */
  find(segment: SegmentInfo, position: number): FileWindow | undefined {
    const start = this.getStart(position);
    const key = `${getFirstIndex(segment)}:${start}`;
    const cached = this.#windows.get(key);
    if (cached !== undefined && position < cached.end) return cached;
    const readCount = (this.#readCounts.get(key) ?? 0) + 1;
    const isDue = readCount * READ_COST_BYTES > this.windowBytes;
    this.#readCounts.set(key, isDue ? 0 : readCount);
    if (!isDue) return undefined;
    const window = cached ?? { buffer: this.#takeBuffer(), start, end: start };
    this.#fill(segment, window);
    if (window.end === start) this.#spare = window.buffer;
    else if (cached === undefined) this.#windows.set(key, window);
    return position < window.end ? window : undefined;
  }

  #takeBuffer(): ByteWindow {
    const buffer = this.#spare ?? allocateWindow(this.windowBytes);
    this.#spare = undefined;
    return buffer;
  }

  /** Extends a window by the bytes that are in the page cache, and prefetches the next ones. */
  #fill(segment: SegmentInfo, window: FileWindow): void {
    const { buffer: { bytes }, start } = window;
    const segmentEnd = this.#segments.getEndPosition(segment);
    const file = this.#segments.getFile(segment);
    const rest = bytes.subarray(window.end - start, segmentEnd - start);
    const count = this.#segments.disk.withoutBlocking(() =>
      tryRead(() => file.readAt(rest, window.end, 1))
    );
    if (!isCold(count)) window.end += count ?? 0;
    const aheadEnd = Math.min(segmentEnd, start + 2 * this.windowBytes);
    const from = start + this.windowBytes;
    for (let at = from; at < aheadEnd; at += READ_AHEAD_BYTES_MAX) {
      const end = Math.min(aheadEnd, at + READ_AHEAD_BYTES_MAX);
      file.prefetch?.({ start: at, end });
    }
  }
}
