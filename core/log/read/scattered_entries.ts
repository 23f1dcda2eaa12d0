/**
 * Continues a read through small entries that lie between those of other logs. It follows
 * the segment's index, and takes each entry from a shared window or with one small file read.
 *
 * It relies neither on the index nor on the entries that it skips: `RecordRun` accepts only
 * an entry that continues the offsets. It stops before anything unusual, such as damage or a
 * large entry, and leaves that to the scan of record_reader.ts.
 */
import { allocateWindow } from "../../bytes/bytes.ts";
import type { LogId } from "../../ids.ts";
import { ENTRIES_PER_READ_MAX, FILE_READS_PER_READ_MAX } from "../../limits.ts";
import {
  checkStoredEntry,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  peekLogId,
} from "../entry.ts";
import type { RunExtent } from "../index/index_search.ts";
import type { SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";
import { tryRead } from "./large_entry_cache.ts";
import type { RecordRun } from "./record_run.ts";
import { type FileWindow, WindowCache } from "./window_cache.ts";

/** The size of the largest run that counts as small. */
const RUN_BYTES_MAX = 8 * 1024;
/** The number of runs from which a read stops at the end of a window. */
const RUNS_MIN = 32;

/** The progress of one read through scattered entries. It stays valid if a file read throws. */
export interface ScatteredRead {
  readonly logId: LogId;
  readonly segment: SegmentInfo;
  readonly run: RecordRun;
  /** The file position after the last entry that was added. */
  position: number;
  /** The last entry that was added, if any. */
  last: EntryHeader | undefined;
  entryCount: number;
  fileReadCount: number;
}

/** Reads the scattered entries of the logs in one `Log`. */
export class ScatteredEntries {
  readonly #segments: SegmentSet;
  readonly #windows: WindowCache;
  /** The buffer for a run that is in no cached window. */
  readonly #scratch = allocateWindow(RUN_BYTES_MAX);

  constructor(segments: SegmentSet) {
    this.#segments = segments;
    this.#windows = new WindowCache(segments);
  }

  /** Discards the cached bytes. */
  clear(): void {
    this.#windows.clear();
  }

  /**
   * Adds the log's next entries to a run that has records. Returns "paused" if it has done
   * the work of one read, and "stopped" if the scan must decide about the next entry.
   */
  collect(read: ScatteredRead): "paused" | "stopped" {
    const { extents, isPaused } = this.#listRuns(read);
    let window: FileWindow | undefined;
    for (const extent of extents) {
      const end = extent.position + extent.sizeBytes;
      if (window === undefined || end > window.end) {
        window = this.#windows.find(read.segment, extent.position);
      }
      const isCached = window !== undefined && end <= window.end;
      const source = isCached ? window : this.#readRun(read, extent);
      if (source === undefined || !addEntries(read, source, extent.position)) {
        return "stopped";
      }
      if (isOverBudget(read)) return "paused";
    }
    return isPaused ? "paused" : "stopped";
  }

  /**
   * Lists the small runs that follow. The list ends with a window, so that readers which
   * take turns, such as the partitions of a fetch, stay within the same windows.
   */
  #listRuns(
    { logId, segment, run, position }: ScatteredRead,
  ): { extents: RunExtent[]; isPaused: boolean } {
    const windows = this.#windows;
    const countMax = Math.min(run.missingCount, ENTRIES_PER_READ_MAX);
    let isPaused = false;
    const { runs } = this.#segments.getIndex(segment);
    const extents = runs.listFrom(logId, position, (next, listed) => {
      if (listed.length >= countMax) return false;
      isPaused = listed.length >= RUNS_MIN &&
        windows.getStart(next.position) > listed.at(-1)!.position;
      return !isPaused && next.sizeBytes <= RUN_BYTES_MAX;
    });
    return { extents, isPaused };
  }

  /** Reads one run from the file. Returns undefined if it is unreadable. */
  #readRun(
    read: ScatteredRead,
    { position, sizeBytes }: RunExtent,
  ): FileWindow | undefined {
    const { segment } = read;
    const buffer = this.#scratch;
    // The index counts decoded bytes, which may be fewer than those of a small batch.
    const length = Math.min(
      2 * sizeBytes + ENTRY_HEADER_BYTES,
      this.#segments.getEndPosition(segment) - position,
    );
    const file = this.#segments.getFile(segment);
    const into = buffer.bytes.subarray(0, Math.max(0, length));
    read.fileReadCount += 1;
    const count = tryRead(() => file.readAt(into, position));
    if (count === undefined) return undefined;
    return { buffer, start: position, end: position + count };
  }
}

/** Reports whether a read has reached a limit on the work that it may do at once. */
export function isOverBudget(
  { entryCount, fileReadCount }: Pick<
    ScatteredRead,
    "entryCount" | "fileReadCount"
  >,
): boolean {
  return entryCount >= ENTRIES_PER_READ_MAX ||
    fileReadCount >= FILE_READS_PER_READ_MAX;
}

/** Adds the log's consecutive entries from `position` on. Returns false if one is refused. */
function addEntries(
  read: ScatteredRead,
  { buffer: window, start, end: fileEnd }: FileWindow,
  position: number,
): boolean {
  const { logId, run, segment: { header: { salt } } } = read;
  const end = fileEnd - start;
  // The entries of the previous run may have led up to this one, or beyond it.
  if (position < read.position) return true;
  for (let at = position - start;;) {
    const check = checkStoredEntry(window, { at, end }, { salt, position });
    if (!check.ok) return false;
    const { header } = check;
    const isNext = header.logId === logId && !header.isCarried &&
      header.baseOffset >= run.nextOffset;
    if (!isNext) return false;
    const step = { kind: "entry", header, position, window, at } as const;
    if (run.addEntry(step) !== "all") return false;
    read.position = position += header.lengthBytes;
    read.last = header;
    read.entryCount += 1;
    at += header.lengthBytes;
    const hasHeader = at + ENTRY_HEADER_BYTES <= end;
    if (!hasHeader || peekLogId(window, at) !== logId) return true;
    if (isOverBudget(read)) return true;
  }
}
