/**
 * Computes the size of one log's records in a segment, and finds where the
 * newest N bytes of them start. The segment index gives the size up to the
 * nearest sample, and the rest is scanned. An entry that is partly in range
 * counts in proportion.
 */
import type { LogId, Offset } from "../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../limits.ts";
import type { EntryHeader } from "./entry.ts";
import type { EntryLimits, LogRuns, RunSample } from "./segment_index.ts";
import { scanFrom, startAt } from "./read_cursor.ts";
import { matchesSample, type Search, skipOtherLogs } from "./run_search.ts";
import { firstIndexOf, type SegmentInfo } from "./segment.ts";
import type { SegmentSet } from "./segment_set.ts";

/**
 * The records of a log from `fromOffset` up to but excluding `endOffset`,
 * within an index range in which their offsets ascend.
 */
export interface RecordSpan extends EntryLimits {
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
  const isInside = fromIndex <= firstIndexOf(segment) &&
    (span.limitIndex ?? Infinity) > segments.endPointOf(segment).index &&
    segment !== segments.active.info;
  const key = `${logId}:${firstIndexOf(segment)}`;
  const known = isInside ? segments.knownSizes.get(key) : undefined;
  const isCovered = known !== undefined && known.fromOffset >= fromOffset &&
    known.endOffset <= endOffset;
  if (isCovered) return known.bytes;
  const to = bytesBefore(segments, segment, { span, offset: endOffset });
  const from = bytesBefore(segments, segment, { span, offset: fromOffset });
  const bytes = Math.max(0, to - from);
  const { runs } = segments.indexOf(segment);
  if (isInside && bytes === runs.sizeOf(logId)) {
    segments.knownSizes.set(key, {
      fromOffset: runs.first(logId)?.offset ?? Infinity,
      endOffset: runs.endOf(logId),
      bytes,
    });
  }
  return bytes;
}

/**
 * Returns the offset of the last entry from which the segment holds at least
 * `bytes` bytes of `span`. The segment must hold that many. If damage hides the
 * entry, it returns the start of the span.
 */
export function findNewestOffset(
  segments: SegmentSet,
  segment: SegmentInfo,
  { span, bytes }: { readonly span: RecordSpan; readonly bytes: number },
): Offset {
  const { logId, fromOffset, endOffset } = span;
  const end = bytesBefore(segments, segment, { span, offset: endOffset });
  const { header, isDamaged } = scanUntil(segments, segment, {
    logId,
    find: (runs) => runs.floorOfSize(logId, end - bytes, span),
    isTarget: ({ lengthBytes }, before) => before + lengthBytes > end - bytes,
  });
  if (header === undefined || isDamaged) return fromOffset;
  return Math.max(fromOffset, header.baseOffset) as Offset;
}

/** Returns the size of the log's entries in the segment before `offset`. */
function bytesBefore(
  segments: SegmentSet,
  segment: SegmentInfo,
  { span, offset }: { readonly span: RecordSpan; readonly offset: Offset },
): number {
  const { logId, fromIndex = 0, limitIndex = Infinity } = span;
  const { runs } = segments.indexOf(segment);
  const first = runs.first(logId, span);
  if (first === undefined) return 0;
  const coversSegment = offset >= runs.endOf(logId) &&
    limitIndex > segments.endPointOf(segment).index;
  if (coversSegment) return runs.sizeOf(logId);
  if (offset <= first.offset && first.index >= fromIndex) {
    return first.bytesBefore;
  }
  const stop = scanUntil(segments, segment, {
    logId,
    find: (runs) => runs.floor(logId, offset, span) ?? runs.first(logId, span),
    isTarget: ({ index, baseOffset, recordCount }) =>
      index >= limitIndex ||
      (index >= fromIndex && baseOffset + recordCount > offset),
  });
  const { header } = stop;
  if (header === undefined || header.index >= limitIndex) {
    return stop.bytesBefore;
  }
  const { baseOffset, recordCount, lengthBytes } = header;
  const fraction = Math.max(0, offset - baseOffset) / recordCount;
  return stop.bytesBefore + Math.floor(lengthBytes * fraction);
}

/**
 * Scans from the sample that `find` selects to the log's first entry that
 * satisfies `isTarget`.
 */
function scanUntil(
  segments: SegmentSet,
  segment: SegmentInfo,
  query: {
    readonly logId: LogId;
    readonly find: (runs: LogRuns) => RunSample | undefined;
    readonly isTarget: (header: EntryHeader, bytesBefore: number) => boolean;
  },
): ScanStop {
  const { logId } = query;
  const { runs } = segments.indexOf(segment);
  const sample = query.find(runs);
  if (sample === undefined) {
    return { bytesBefore: 0, header: undefined, isDamaged: false };
  }
  const search: Search = { logId, isMixed: true, sample };
  const bytes = 2 * INDEX_INTERVAL_BYTES;
  const scanner = scanFrom(segments, startAt(segment, sample), { bytes });
  let { bytesBefore } = sample;
  let isDamaged = false;
  for (;;) {
    skipOtherLogs(segments, search, { segment, scanner });
    const step = scanner.next();
    if (step.kind === "end") {
      return { bytesBefore, header: undefined, isDamaged };
    }
    if (!matchesSample(segments, search, { segment, step })) {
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
    bytesBefore += header.lengthBytes;
  }
}
