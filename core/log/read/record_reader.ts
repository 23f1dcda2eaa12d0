/**
 * Reads the records of one log by offset or time. It uses the segment indexes
 * to skip the entries of other logs, and gathers records from separate entries
 * into one buffer.
 *
 * A sample is an entry listed in a segment's sparse index. A carried entry is a
 * copy of an older entry, appended so that the older segment can be deleted.
 */
import { type LogId, type LogIndex, NO_LOG, type Offset } from "../../ids.ts";
import { INDEX_INTERVAL_BYTES, READ_CURSORS_MAX } from "../../limits.ts";
import { BatchReader } from "./batch_reader.ts";
import type { DamagedRange } from "../damage.ts";
import { ENTRY_HEADER_BYTES } from "../entry.ts";
import type { EntryScanner } from "../segment/entry_scanner.ts";
import { LARGE_ENTRY_BYTES } from "./large_entry.ts";
import {
  copyIfBufferOversized,
  LargeEntryCache,
  type PartialReadRequest,
  tryRead,
} from "./large_entry_cache.ts";
import { damagedRangeError } from "../log_errors.ts";
import { LruCache } from "../lru_cache.ts";
import {
  createScanner,
  type ReadCursor,
  type ReadStart,
  resolveCursor,
  startAtSample,
  startAtSegment,
} from "./read_cursor.ts";
import { type ReadRequest, type ReadResult, RecordRun } from "./record_run.ts";
import {
  type LogScanState,
  matchesSample,
  prefetchRuns,
  skipOtherLogs,
} from "./run_search.ts";
import {
  isOverBudget,
  ScatteredEntries,
  type ScatteredRead,
} from "./scattered_entries.ts";
import { getFirstIndex, type SegmentInfo } from "../segment/segment.ts";
import type { IndexRange, RunSample } from "../index/index_search.ts";
import type { FoundRun, SegmentSet } from "../segment/segment_set.ts";
import {
  findNewestBytesStart,
  measureSpan,
  type RecordSpan,
} from "./size_search.ts";
import { NeighborTimes } from "./neighbor_times.ts";
import { findOffsetAtTime, type TimeQuery } from "./time_search.ts";

/** Extra buffer space for the entry headers between the requested records. */
const HEADER_ALLOWANCE_BYTES = 4 * 1024;
/** The read size when entries of other logs are interleaved. */
const INTERLEAVED_READ_BYTES = 16 * 1024;
/** The size of a log's consecutive entries after which it is read in bulk again. */
const DENSE_BYTES_MIN = 512 * 1024;
/** The number of unread offsets from which a search of the index for scattered entries pays. */
const SCATTERED_OFFSETS_MIN = 4;

/**
 * The records of one log in one segment. It is valid only until the iterator
 * that yielded it advances. Its member names are part of the released API.
 */
export interface SegmentPart {
  /** The size of the records, including entry headers. */
  readonly bytes: number;
  /** The index of the segment's first entry. */
  readonly segmentFirstIndex: LogIndex;
  /**
   * Returns the offset at which the newest `bytes` bytes of these records
   * start.
   */
  newest(bytes: number): Offset;
}

/**
 * The position at which a read of one log ended, with the state needed to
 * resume it.
 */
interface ResumeCursor extends ReadCursor {
  /** Whether entries of other logs are interleaved here. */
  readonly isInterleaved: boolean;
  /** The index of the last entry known to hold only earlier records. */
  readonly lastRuledOutIndex: number;
  /**
   * The number of file bytes that the previous read consumed, used to size the
   * next read.
   */
  readonly consumedBytes: number;
  /** The index sample that led here, if it has not been verified yet. */
  readonly sample?: RunSample | undefined;
  /** The size of the log's last entry that was read. */
  readonly entryBytes?: number;
  /** Whether the previous read contained Kafka batches. */
  readonly followsBatch?: boolean;
}

/** The state of one read. */
interface ReadState extends LogScanState {
  readonly request: ReadRequest;
  readonly run: RecordRun;
  /**
   * The index of the last entry known to hold only records before the requested
   * offset.
   */
  lastRuledOutIndex: number;
  /** The size of the log's last entry that was read, used to size prefetches. */
  entryBytes: number;
  /** The number of entries that were added to the run. */
  entryCount: number;
  /** The number of file reads, except those of the scanner. */
  fileReadCount: number;
}

/** The reason why a scan of one segment stopped. */
type StopReason =
  | "enough"
  | "segment_end"
  /**
   * The next record of the log is after the requested offset, and no gap marker
   * accounts for that offset.
   */
  | "gap"
  /** The index file does not match the segment. */
  | "wrong_index";

/** Reads the records of the logs stored in one `Log`. */
export class RecordReader {
  readonly #segments: SegmentSet;
  /**
   * The positions at which earlier reads ended, keyed by log ID and next
   * offset.
   */
  readonly #cursors = new LruCache<string, ResumeCursor>(READ_CURSORS_MAX);
  readonly #largeEntries = new LargeEntryCache();
  readonly #batches: BatchReader;
  readonly #scattered: ScatteredEntries;
  /** The number of times that segments were truncated, dropped or replaced. */
  generation = 0;

  constructor(segments: SegmentSet) {
    this.#segments = segments;
    this.#batches = new BatchReader(segments.budget);
    this.#scattered = new ScatteredEntries(segments);
  }

  /**
   * Discards cached positions. Call it after truncating, dropping or replacing
   * segments.
   */
  clearCursors(): void {
    this.generation += 1;
    this.#largeEntries.clear();
    this.#batches.clear();
    this.#scattered.clear();
    this.#cursors.clear();
  }

  /**
   * Reads consecutive records of one log, starting at `request.offset`. Throws
   * `corrupt` if the first record may be in a damaged range.
   */
  read(request: ReadRequest): ReadResult {
    const endOffset = request.limitOffset ?? Infinity as Offset;
    if (request.offset >= endOffset) return { ok: false, reason: "at_end" };
    const bounded = { ...request, endOffset };
    const partialResult = this.#readFromLargeEntry(bounded) ??
      this.#batches.readCached(bounded);
    if (partialResult !== undefined) return partialResult;
    const run = new RecordRun(bounded);
    const stopReason = this.#collect(request, run);
    const result = run.result();
    if (result !== undefined && result.ok) {
      const decoded = this.#batches.decode(run, result, bounded);
      return copyIfBufferOversized(decoded, request);
    }
    return {
      ok: false,
      reason: stopReason === "gap" ? "before_start" : "at_end",
    };
  }

  /** Reports whether `read` would find a record, without decoding it. Throws like `read`. */
  has(
    query: Pick<
      ReadRequest,
      "logId" | "offset" | "fromIndex" | "limitIndex" | "gaps"
    >,
  ): boolean {
    const request = { ...query, bytesMax: 1, endOffset: Infinity as Offset };
    const run = new RecordRun(request);
    this.#collect(request, run);
    return !run.isEmpty;
  }

  /**
   * Serves a request from a cached large entry. Returns undefined if none
   * applies.
   */
  #readFromLargeEntry(request: PartialReadRequest): ReadResult | undefined {
    const entry = this.#largeEntries.find(request);
    if (entry === undefined) return undefined;
    const segment = this.#segments.findByIndex(entry.segmentFirstIndex);
    const file = this.#segments.getFile(segment);
    const result = tryRead(() => entry.read(file, request));
    if (result === undefined) {
      // Fall back to reading the full entry, which diagnoses the damage.
      this.#largeEntries.delete(entry);
      return undefined;
    }
    const nextOffset = result.baseOffset + result.count as Offset;
    if (nextOffset === entry.endOffset) {
      this.#cursors.set(cursorKey(request.logId, nextOffset), {
        ...entry.cursorAfter,
        isInterleaved: false,
        lastRuledOutIndex: entry.header.index,
        consumedBytes: entry.header.lengthBytes,
        entryBytes: entry.header.lengthBytes,
      });
    }
    return copyIfBufferOversized(result, request);
  }

  /**
   * Adds the requested records to `run`. It moves on to the next segment only
   * while the run is empty.
   */
  #collect(request: ReadRequest, run: RecordRun): StopReason {
    const cachedCursor = this.#cursors.get(
      cursorKey(request.logId, request.offset),
    );
    const cursor = cachedCursor && isCursorInRange(cachedCursor, request)
      ? cachedCursor
      : undefined;
    // If this read would be deferred after reading the file, defer it now.
    if (cursor?.followsBatch && !request.keepsBatch) request.beforeDecode?.(0);
    const resumed = cursor && resolveCursor(this.#segments, cursor);
    const state: ReadState = {
      logId: request.logId,
      request,
      run,
      isInterleaved: resumed !== undefined && cursor?.isInterleaved === true,
      sample: resumed && cursor?.sample,
      lastRuledOutIndex: cursor?.lastRuledOutIndex ?? 0,
      entryBytes: cursor?.entryBytes ?? ENTRY_HEADER_BYTES,
      entryCount: 0,
      fileReadCount: 0,
    };
    let start = resumed ?? this.#findStart(state);
    state.lastRuledOutIndex = Math.max(
      state.lastRuledOutIndex,
      (request.fromIndex ?? 0) - 1,
    );
    const spareBytes = resumed ? HEADER_ALLOWANCE_BYTES : INDEX_INTERVAL_BYTES;
    while (start !== undefined) {
      const { segment } = start;
      const scanner = createScanner(this.#segments, start, {
        bufferBytes: request.bytesMax + spareBytes,
        readBytes: chooseReadBytes(state, resumed && cursor),
        isScattered: state.isInterleaved,
        headroomBytes: request.headroomBytes ?? 0,
        buffers: request.buffers,
      });
      const stopReason = this.#collectWithoutBlocking(scanner, state, segment);
      if (stopReason === "enough") {
        this.#saveCursor(state, start, scanner);
        if (scanner.nextLogId === request.logId) {
          run.recordNextEntry(scanner.nextEntryBytes);
        }
        return stopReason;
      }
      if (run.isEmpty) scanner.releaseBuffer();
      if (stopReason === "gap") {
        this.#throwIfDamaged(state, scanner.point.index);
        return stopReason;
      }
      if (stopReason === "wrong_index") {
        this.#cursors.delete(cursorKey(request.logId, request.offset));
        this.#segments.rebuildIndex(segment);
        start = this.#findStart(state);
      } else start = this.#findNextStart(state, segment);
    }
    this.#throwIfDamaged(state, (request.limitIndex ?? Infinity) - 1);
    return "segment_end";
  }

  /**
   * Calls `#collectFromSegment`. If a file read would block, it stops with the
   * records collected so far, and rethrows only if there are none.
   */
  #collectWithoutBlocking(
    scanner: EntryScanner,
    state: ReadState,
    segment: SegmentInfo,
  ): StopReason {
    try {
      return this.#collectFromSegment(scanner, state, segment);
    } catch (error) {
      const { disk } = this.#segments;
      if (!disk.isUnwinding) throw error;
      if (state.isInterleaved) {
        const { position } = scanner;
        const bytesMax = state.run.freeBytes;
        prefetchRuns(this.#segments, { ...state, segment, position, bytesMax });
      }
      if (state.run.isEmpty) {
        scanner.releaseBuffer();
        throw error;
      }
      disk.stopUnwinding();
      return "enough";
    }
  }

  /** Adds records from one segment to the run and returns why it stopped. */
  #collectFromSegment(
    scanner: EntryScanner,
    state: ReadState,
    segment: SegmentInfo,
  ): StopReason {
    const { run, logId, request } = state;
    const { offset, fromIndex = 0, limitIndex = Infinity } = request;
    while (true) {
      if (run.isEmpty) scanner.bufferHeader();
      else run.isPaused = this.#collectScattered(scanner, state, segment);
      if (run.isPaused) return "enough";
      // The entry at an unverified sample must be parsed, whatever its log.
      if (state.sample === undefined && isAtOtherLog(scanner, logId)) {
        state.isInterleaved = true;
        skipOtherLogs(this.#segments, state, { segment, scanner });
      }
      const { position, point } = scanner;
      const step = run.isEmpty ? scanner.next() : scanner.nextInWindow();
      if (step === undefined) {
        const lengthMax = isAtOtherLog(scanner, logId)
          ? Infinity
          : run.freeBytes + ENTRY_HEADER_BYTES;
        if (scanner.readMore(run.end, lengthMax)) continue;
        return "enough";
      }
      if (step.kind === "end") return run.isEmpty ? "segment_end" : "enough";
      if (!matchesSample(this.#segments, state, { segment, step })) {
        scanner.skipTo(position, point);
        return run.isEmpty ? "wrong_index" : "enough";
      }
      if (step.kind === "damaged") {
        if (!run.isEmpty) return "enough";
        this.#segments.skipDamage(segment, scanner, step.reason);
        continue;
      }
      const { header, header: { kind, index } } = step;
      if (run.isEmpty && index >= limitIndex) return "segment_end";
      if (kind === "data" && header.logId !== logId) {
        state.isInterleaved = true;
        continue;
      }
      // This entry was superseded by a later, carried copy.
      if (kind === "data" && index < fromIndex) continue;
      const isPastOffset = header.baseOffset > offset && index < limitIndex;
      if (run.isEmpty && isPastOffset && run.getCoveredOffset(step) > offset) {
        return "gap";
      }
      const wasEmpty = run.isEmpty;
      if (kind === "data") state.entryBytes = header.lengthBytes;
      const consumed = run.addEntry(step);
      // Carried records have lower offsets than the entries before them.
      if (consumed === "all" && kind === "data" && !header.isCarried) {
        state.lastRuledOutIndex = index;
      }
      if (wasEmpty) {
        this.#largeEntries.addIfLarge(step, run, getFirstIndex(segment));
      }
      if (!run.isEmpty) state.entryCount += 1;
      if (consumed === "all") continue;
      scanner.skipTo(position, point);
      return "enough";
    }
  }

  /**
   * Adds the small entries that follow, if the scanner is at another log. Reports whether
   * the read has done enough. One that may block has no limit on its work.
   */
  #collectScattered(
    scanner: EntryScanner,
    state: ReadState,
    segment: SegmentInfo,
  ): boolean {
    const { logId, run, entryCount } = state;
    const { isNonBlocking } = this.#segments.disk;
    const fileReadCount = state.fileReadCount + scanner.readCount;
    if (isNonBlocking && isOverBudget({ entryCount, fileReadCount })) {
      return true;
    }
    const isScattered = state.sample === undefined &&
      run.missingCount >= SCATTERED_OFFSETS_MIN && isAtOtherLog(scanner, logId);
    if (!isScattered) return false;
    state.isInterleaved = true;
    const read: ScatteredRead = {
      logId,
      segment,
      run,
      position: scanner.position,
      last: undefined,
      entryCount: isNonBlocking ? entryCount : 0,
      fileReadCount: isNonBlocking ? fileReadCount : 0,
    };
    try {
      return this.#scattered.collect(read) === "paused" && isNonBlocking;
    } finally {
      // A read that would block keeps the entries that it has added.
      const { last, position } = read;
      state.entryCount = read.entryCount;
      state.fileReadCount = read.fileReadCount - scanner.readCount;
      if (last !== undefined) {
        scanner.seek(position, { index: last.index, term: last.term });
        state.lastRuledOutIndex = last.index;
        state.entryBytes = last.lengthBytes;
      }
    }
  }

  #saveCursor(
    { logId, run, isInterleaved, lastRuledOutIndex, sample, entryBytes }:
      ReadState,
    start: ReadStart,
    { position, point }: EntryScanner,
  ): void {
    const consumedBytes = position - start.position;
    const isDense = run.end >= Math.max(DENSE_BYTES_MIN, 0.9 * consumedBytes);
    this.#cursors.set(cursorKey(logId, run.nextOffset), {
      segmentFirstIndex: getFirstIndex(start.segment),
      position,
      after: point,
      isInterleaved: isInterleaved && !isDense,
      lastRuledOutIndex,
      consumedBytes,
      sample,
      entryBytes,
      followsBatch: run.batches.length > 0,
    });
  }

  /**
   * Throws `corrupt` if a damaged range up to `lastIndex` may contain the
   * record that was not found.
   */
  #throwIfDamaged(
    { lastRuledOutIndex, request }: ReadState,
    lastIndex: number,
  ): void {
    // If a range's entry headers are intact, they show which records it holds.
    const mayHoldRecord = ({ ends }: DamagedRange) =>
      ends === undefined || (ends.get(request.logId) ?? 0) > request.offset;
    const range = this.#segments.damage.ranges.find((range) =>
      range.lastIndex > lastRuledOutIndex && range.firstIndex <= lastIndex &&
      mayHoldRecord(range)
    );
    if (range !== undefined) throw damagedRangeError(range);
  }

  /** Returns where the read continues after `segment`, if anywhere. */
  #findNextStart(
    state: ReadState,
    segment: SegmentInfo,
  ): ReadStart | undefined {
    const { logId, limitIndex = Infinity } = state.request;
    const segments = this.#segments;
    const next = segments.getNext(segment);
    if (next === undefined || getFirstIndex(next) >= limitIndex) {
      return undefined;
    }
    if (!state.isInterleaved) return startAtSegment(next);
    const numbers = segments.findSegmentNumbers({
      fromIndex: getFirstIndex(next),
      limitIndex,
    });
    const found = segments.findFirstRun(logId, numbers, state.request);
    return found && this.#beginAtSample(state, found.segment, found.sample);
  }

  #beginAtSample(
    state: LogScanState,
    segment: SegmentInfo,
    sample: RunSample,
  ): ReadStart {
    state.sample = sample;
    return startAtSample(segment, sample);
  }

  /**
   * Returns the first index of the segment in which a read of the given record
   * starts. For an offset before the log's first record, that is the segment of
   * the first record. Returns undefined if the log has no records in the index
   * range.
   */
  findSegmentFirstIndex(address: RecordAddress): LogIndex | undefined {
    const found = locateRecord(this.#segments, address);
    return found && getFirstIndex(found.segment);
  }

  /**
   * Returns the offset of a log's first record in an index range, which must
   * start at a segment boundary. Returns undefined if there is none or if
   * damage may hide it.
   */
  firstOffset(
    { logId, ...range }: IndexRange & { readonly logId: LogId },
  ): Offset | undefined {
    const segments = this.#segments;
    const found = segments.findFirstRun(
      logId,
      segments.findSegmentNumbers(range),
    );
    if (found === undefined) return undefined;
    const { index, offset } = found.sample;
    const firstDamagedIndex = segments.damage.firstFrom(range.fromIndex ?? 0);
    return firstDamagedIndex < index ? undefined : offset;
  }

  /**
   * Returns a log's first offset and the offset after its last record. It is
   * meant for embedding programs that do not track offsets themselves. The name
   * is part of the released API.
   */
  boundsOf(logId: LogId): { readonly start: Offset; readonly next: Offset } {
    const first = locateRecord(this.#segments, { logId, offset: 0 as Offset });
    const last = locateRecord(this.#segments, {
      logId,
      offset: Infinity as Offset,
    });
    let next = last?.sample.offset ?? 0 as Offset;
    while (true) {
      const result = this.read({ logId, offset: next, bytesMax: 1 });
      if (!result.ok) return { start: first?.sample.offset ?? next, next };
      next = result.baseOffset + result.count as Offset;
    }
  }

  /** Finds where the read starts by searching the segment indexes. */
  #findStart(state: ReadState): ReadStart | undefined {
    const found = locateRecord(this.#segments, state.request);
    if (found === undefined) return undefined;
    const { segment, sample } = found;
    const { offset, fromIndex } = state.request;
    // The entries before the sample can be ruled out only under two conditions.
    // `fromIndex` must be set, because otherwise carried entries may follow
    // entries with higher offsets. And the sample must not be past the offset,
    // which can happen in an index rebuilt from a damaged segment.
    const isTrusted = fromIndex !== undefined && sample.offset <= offset;
    state.lastRuledOutIndex = isTrusted ? sample.index - 1 : 0;
    state.isInterleaved = this.#segments.getIndex(segment).runs.logCount > 1;
    return this.#beginAtSample(state, segment, sample);
  }

  /**
   * Yields the part of `span` that is in each segment, newest segment first.
   * Segments may be added or dropped between steps.
   */
  *partsNewestFirst(span: RecordSpan): Generator<SegmentPart> {
    const segments = this.#segments;
    const { fromIndex = 0, limitIndex = Infinity } = span;
    for (let limit = limitIndex; limit > fromIndex;) {
      const segment = segments.findByIndex(limit - 1 as LogIndex);
      const part = { ...span, limitIndex: limit };
      yield {
        bytes: measureSpan(segments, segment, part),
        segmentFirstIndex: getFirstIndex(segment),
        newest: (bytes) =>
          findNewestBytesStart(segments, segment, { span: part, bytes }),
      };
      if (segment === segments.first) return;
      limit = getFirstIndex(segment);
    }
  }

  /**
   * Returns the offset of the first record that matches `query`, or undefined
   * if there is none.
   */
  offsetAtTime(query: TimeQuery): Offset | undefined {
    return findOffsetAtTime(this.#segments, query);
  }

  /**
   * Returns a lower bound on the latest append time before an entry, in any log, or 0.
   * It ignores the times after `nowMs`.
   */
  findPrecedingTimeMs(index: LogIndex, nowMs: number): number {
    const segment = this.#segments.findByIndex(index);
    return new NeighborTimes(this.#segments, segment, nowMs).findLatestMs(
      index,
    );
  }
}

/** Returns the size of a scan's first file read, or undefined to fill its buffer. */
function chooseReadBytes(
  { isInterleaved, entryBytes }: ReadState,
  cursor: ResumeCursor | undefined,
): number | undefined {
  if (isInterleaved) return INTERLEAVED_READ_BYTES;
  // Large entries are read one by one, because the next may not be needed.
  if (entryBytes >= LARGE_ENTRY_BYTES) return ENTRY_HEADER_BYTES;
  return cursor && cursor.consumedBytes + ENTRY_HEADER_BYTES;
}

/** Reports whether the entry at a cursor is within the index range. */
function isCursorInRange(
  { after: { index } }: ReadCursor,
  { fromIndex = 0, limitIndex = Infinity }: IndexRange,
): boolean {
  return index + 1 >= fromIndex && index < limitIndex;
}

/** Reports whether the next entry's header is buffered and names another log. */
function isAtOtherLog({ nextLogId }: EntryScanner, logId: LogId): boolean {
  return nextLogId !== NO_LOG && nextLogId !== logId;
}

function cursorKey(logId: LogId, offset: Offset): string {
  return `${logId}:${offset}`;
}

/**
 * Identifies a record by log ID and offset, within a range of entry indexes.
 */
interface RecordAddress extends IndexRange {
  readonly logId: LogId;
  readonly offset: Offset;
}

/**
 * Finds the segment and index sample at which to start reading a record: the
 * log's last sample at or before the offset, or else its first sample. The
 * binary search consults the indexes of a few segments.
 */
function locateRecord(
  segments: SegmentSet,
  { logId, offset, ...range }: RecordAddress,
): FoundRun | undefined {
  const numbers = segments.findSegmentNumbers(range);
  let { low, high } = numbers;
  while (high - low > 1) {
    const middle = (low + high) >>> 1;
    const found = segments.findFirstRun(logId, { low: middle, high }, range);
    if (found === undefined || found.sample.offset > offset) high = middle;
    else low = found.segmentNumber;
  }
  const first = segments.findFirstRun(logId, { ...numbers, low }, range);
  if (first === undefined) return undefined;
  const { runs } = segments.getIndex(first.segment);
  return { ...first, sample: runs.floor(logId, offset, range) ?? first.sample };
}
