/**
 * Computes the size of one log's records in a segment, and finds where the
 * newest N bytes of them start. The segment's sparse index gives the size up to
 * the nearest sample (an indexed entry), and the rest is scanned. If only some
 * of an entry's records are in range, its size is prorated by their number.
 * A compressed batch counts with its decoded size.
 */
import type { LogId, Offset } from "../../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../../limits.ts";
import { type EntryHeader, getEntrySourceBytes } from "../entry.ts";
import type {
  IndexRange,
  RunSample,
  RunSearch,
} from "../index/index_search.ts";
import { createScanner, startAtSample } from "./read_cursor.ts";
import {
  type LogScanState,
  matchesSample,
  nextLogHeader,
} from "./run_search.ts";
import { getFirstIndex, type SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";

/**
 * The records of a log from `fromOffset` up to but excluding `endOffset`,
 * within an index range in which their offsets ascend.
 */
export interface RecordSpan extends IndexRange {
  readonly logId: LogId;
  readonly fromOffset: Offset;
  readonly endOffset: Offset;
}

/** The position at which a scan stopped. */
interface ScanStop {
  /** The size of the log's entries in the segment before this position. */
  readonly bytesBefore: number;
  /** The entry at this position, or undefined at the end of the segment. */
  readonly header: EntryHeader | undefined;
  /** Whether the scan skipped damaged entries, which are not counted. */
  readonly isDamaged: boolean;
}

/** Returns the size of the part of `span` that is in `segment`. */
export function measureSpan(
  segments: SegmentSet,
  segment: SegmentInfo,
  span: RecordSpan,
): number {
  const { logId, fromOffset, endOffset, fromIndex = 0 } = span;
  const spansSegment = fromIndex <= getFirstIndex(segment) &&
    (span.limitIndex ?? Infinity) > segments.getEndPoint(segment).index &&
    segment !== segments.active.info;
  const key = `${logId}:${getFirstIndex(segment)}`;
  const cached = spansSegment ? segments.logSizeCache.get(key) : undefined;
  const isCovered = cached !== undefined && cached.fromOffset >= fromOffset &&
    cached.endOffset <= endOffset;
  if (isCovered) return cached.bytes;
  const bytesBeforeEnd = measureBytesBefore(segments, segment, {
    span,
    offset: endOffset,
  });
  const bytesBeforeStart = measureBytesBefore(segments, segment, {
    span,
    offset: fromOffset,
  });
  const bytes = Math.max(0, bytesBeforeEnd - bytesBeforeStart);
  const { runs } = segments.getIndex(segment);
  if (spansSegment && bytes === runs.getLogBytes(logId)) {
    segments.logSizeCache.set(key, {
      fromOffset: runs.first(logId)?.offset ?? Infinity,
      endOffset: runs.getEndOffset(logId),
      bytes,
    });
  }
  return bytes;
}

/**
 * Returns the offset at which the newest `bytes` bytes of `span` in this
 * segment start, rounded down to the start of an entry. The segment must hold
 * at least that many bytes of `span`. If damage hides the entry, it returns the
 * start of the span.
 */
export function findNewestBytesStart(
  segments: SegmentSet,
  segment: SegmentInfo,
  { span, bytes }: { readonly span: RecordSpan; readonly bytes: number },
): Offset {
  const { logId, fromOffset, endOffset } = span;
  const bytesBeforeEnd = measureBytesBefore(segments, segment, {
    span,
    offset: endOffset,
  });
  const { header, isDamaged } = scanUntil(segments, segment, {
    logId,
    selectSample: (runs) =>
      runs.floorBySize(logId, bytesBeforeEnd - bytes, span),
    isTarget: (header, precedingBytes) =>
      precedingBytes + getEntrySourceBytes(header) > bytesBeforeEnd - bytes,
  });
  if (header === undefined || isDamaged) return fromOffset;
  return Math.max(fromOffset, header.baseOffset) as Offset;
}

/** Returns the size of the log's entries in the segment before `offset`. */
function measureBytesBefore(
  segments: SegmentSet,
  segment: SegmentInfo,
  { span, offset }: { readonly span: RecordSpan; readonly offset: Offset },
): number {
  const { logId, fromIndex = 0, limitIndex = Infinity } = span;
  const { runs } = segments.getIndex(segment);
  const firstSample = runs.first(logId, span);
  if (firstSample === undefined) return 0;
  const coversSegment = offset >= runs.getEndOffset(logId) &&
    limitIndex > segments.getEndPoint(segment).index;
  if (coversSegment) return runs.getLogBytes(logId);
  if (offset <= firstSample.offset && firstSample.index >= fromIndex) {
    return firstSample.bytesBefore;
  }
  const stop = scanUntil(segments, segment, {
    logId,
    selectSample: (runs) =>
      runs.floor(logId, offset, span) ?? runs.first(logId, span),
    isTarget: ({ index, baseOffset, recordCount }) =>
      index >= limitIndex ||
      (index >= fromIndex && baseOffset + recordCount > offset),
  });
  const { header } = stop;
  if (header === undefined || header.index >= limitIndex) {
    return stop.bytesBefore;
  }
  const { baseOffset, recordCount } = header;
  const fraction = Math.max(0, offset - baseOffset) / recordCount;
  return stop.bytesBefore + Math.floor(getEntrySourceBytes(header) * fraction);
}

/**
 * Scans from the sample that `selectSample` returns to the log's first entry
 * that satisfies `isTarget`.
 */
function scanUntil(
  segments: SegmentSet,
  segment: SegmentInfo,
  query: {
    readonly logId: LogId;
    readonly selectSample: (runs: RunSearch) => RunSample | undefined;
    readonly isTarget: (header: EntryHeader, bytesBefore: number) => boolean;
  },
): ScanStop {
  const { logId } = query;
  const { runs } = segments.getIndex(segment);
  const sample = query.selectSample(runs);
  if (sample === undefined) {
    return { bytesBefore: 0, header: undefined, isDamaged: false };
  }
  const state: LogScanState = { logId, isInterleaved: true, sample };
  const bufferBytes = 2 * INDEX_INTERVAL_BYTES;
  const scanner = createScanner(segments, startAtSample(segment, sample), {
    bufferBytes,
    isScattered: true,
  });
  let { bytesBefore } = sample;
  let isDamaged = false;
  for (;;) {
    const step = nextLogHeader(segments, state, { segment, scanner });
    if (step.kind === "end") {
      return { bytesBefore, header: undefined, isDamaged };
    }
    if (!matchesSample(segments, state, { segment, step })) {
      segments.rebuildIndex(segment);
      return scanUntil(segments, segment, query);
    }
    if (step.kind === "damaged") {
      segments.skipDamage(segment, scanner, step.reason);
      isDamaged = true;
      continue;
    }
    const { header } = step;
    if (header.logId !== logId) continue;
    if (query.isTarget(header, bytesBefore)) {
      return { bytesBefore, header, isDamaged };
    }
    bytesBefore += getEntrySourceBytes(header);
  }
}
