/**
 * Finds the records of one log by append time, tolerating damaged entries and
 * timestamps from incorrect clocks. A record without a reliable timestamp is a
 * candidate: it is a match unless a later, reliable timestamp shows that it is
 * too old.
 */
import type { LogId, LogIndex, Offset } from "../../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../../limits.ts";
import type { IndexRange } from "../index/index_search.ts";
import { NeighborTimes } from "./neighbor_times.ts";
import { createScanner, findReadStart, type ReadStart } from "./read_cursor.ts";
import {
  type LogScanState,
  matchesSample,
  nextLogHeader,
} from "./run_search.ts";
import type { SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";

/** A search for records appended from `fromMs` to `nowMs`, inclusive. */
export interface TimeQuery {
  readonly logId: LogId;
  readonly fromMs: number;
  readonly nowMs: number;
  /**
   * The index ranges that hold the log's records, in offset order. By default,
   * all entries are searched. The name is part of the released API.
   */
  readonly places?: Iterable<IndexRange>;
  /** Whether a record before these ranges is a candidate. */
  readonly followsCandidate?: boolean;
  /**
   * Whether the entries were restored from a backup file. A restore appends one log
   * after another with the original times, so only the times within a log are ordered.
   */
  readonly isRestored?: boolean;
  /** Called when imported entries up to an index have proved too old. It may throw. */
  readonly onProgress?: (index: number, scannedBytes: number) => void;
}

/** A search restricted to one segment. */
interface SegmentQuery extends TimeQuery {
  readonly segment: SegmentInfo;
  readonly range: IndexRange;
  /** The offset of the candidate found in earlier segments, if any. */
  readonly candidate: Offset | undefined;
  /**
   * The latest timestamp before the segment that is not in the future, or 0 if
   * there is none.
   */
  readonly reliableTimeMs: number;
}

/**
 * Maximum clock skew between leaders. A timestamp that precedes an earlier
 * entry's by more than this is considered wrong.
 */
export const CLOCK_SKEW_MAX_MS = 60_000;

/**
 * The progress of a search. Unless `isFinal` is set, `offset` is only a
 * candidate.
 */
interface SearchProgress {
  readonly isFinal: boolean;
  readonly offset: Offset | undefined;
}

const NOT_FOUND: SearchProgress = { isFinal: false, offset: undefined };

/**
 * Returns the offset of a log's first record appended from `fromMs` to `nowMs`.
 * An entry has no reliable time if it is damaged, is stamped in the future, or
 * is stamped long before its predecessors in any log; it is treated as being as
 * recent as the next reliable entry. A timestamp far in the future forces a scan
 * of its segment.
 */
export function findOffsetAtTime(
  segments: SegmentSet,
  query: TimeQuery,
): Offset | undefined {
  if (query.fromMs > query.nowMs) return undefined;
  let progress = NOT_FOUND;
  let endIndex = 0;
  for (const range of query.places ?? [{}]) {
    progress = searchRange(segments, { ...query, range }, progress);
    if (progress.isFinal) return progress.offset;
    endIndex = Math.max(endIndex, range.limitIndex ?? Infinity);
  }
  // Later entries of other logs may prove that the candidate is too old.
  const laterSegments = segments.findInRange({ fromIndex: endIndex }).slice(1);
  const isCandidateTooOld = laterSegments.some((segment) => {
    const timeMaxMs = segments.getTimeMaxMs(segment);
    return timeMaxMs < query.fromMs &&
      timeMaxMs >= segment.header.previousTimeMaxMs - CLOCK_SKEW_MAX_MS;
  });
  return isCandidateTooOld ? undefined : progress.offset;
}

/** Continues a search through the segments of one index range. */
function searchRange(
  segments: SegmentSet,
  query: TimeQuery & { readonly range: IndexRange },
  initialProgress: SearchProgress,
): SearchProgress {
  const { logId, fromMs, nowMs, range } = query;
  let progress = initialProgress;
  let reliableTimeMs = 0;
  const updateReliableTime = (timeMs: number) => {
    if (timeMs <= nowMs) reliableTimeMs = Math.max(reliableTimeMs, timeMs);
  };
  for (const segment of segments.findInRange(range)) {
    updateReliableTime(segment.header.previousTimeMaxMs);
    const timeMaxMs = segments.getTimeMaxMs(segment);
    const candidate = progress.offset;
    if (timeMaxMs >= fromMs || endsTooEarly(segments, { ...query, segment })) {
      progress = searchSegment(segments, {
        ...query,
        segment,
        candidate,
        reliableTimeMs,
      });
    } else if (timeMaxMs < reliableTimeMs - CLOCK_SKEW_MAX_MS) {
      const { runs } = segments.getIndex(segment);
      const offset = candidate ?? runs.first(logId, range)?.offset;
      progress = { isFinal: false, offset };
    } else if (candidate !== undefined) {
      const { runs } = segments.getIndex(segment);
      if (runs.first(logId, range) !== undefined) progress = NOT_FOUND;
    }
    if (progress.isFinal) break;
  }
  return progress;
}

/**
 * Reports whether a segment ends the log with a timestamp from a clock that is still
 * behind. Its latest time is then no upper bound on the true times of its records.
 */
function endsTooEarly(
  segments: SegmentSet,
  { segment, isRestored }: TimeQuery & { readonly segment: SegmentInfo },
): boolean {
  if (isRestored || segment !== segments.active.info) return false;
  const [last] = segments.summariesFrom(segments.getEndPoint(segment).index, 1);
  return last !== undefined && !last.isCarried &&
    last.appendTimeMs < segments.getTimeMaxMs(segment) - CLOCK_SKEW_MAX_MS;
}

/** Continues a search by scanning one segment. */
function searchSegment(
  segments: SegmentSet,
  query: SegmentQuery,
): SearchProgress {
  const { logId, fromMs, nowMs, segment, candidate } = query;
  const { fromIndex = 0, limitIndex = Infinity } = query.range;
  const { start, indexedTimeMs } = findSearchStart(segments, query);
  // The indexed time may follow the first entries, so `neighbors` is more exact.
  let reliableTimeMs = query.isRestored ? indexedTimeMs : query.reliableTimeMs;
  const scanner = createScanner(segments, start, {
    bufferBytes: 2 * INDEX_INTERVAL_BYTES,
    isScattered: true,
  });
  const scanState: LogScanState = {
    logId,
    isInterleaved: true,
    sample: undefined,
  };
  const firstSample = segments.getIndex(segment).runs.first(logId, query.range);
  // Records before the start position are known to be too old.
  const hasOlderRecords = firstSample !== undefined &&
    firstSample.position < start.position;
  let offset = hasOlderRecords ? undefined : candidate;
  let nextOffset = firstSample?.offset;
  let isBackdated = false;
  const neighbors = query.isRestored
    ? undefined
    : new NeighborTimes(segments, segment, nowMs);
  /** The index of the log's last entry so far, if its timestamp is too early. */
  let tooEarlyIndex: LogIndex | undefined;
  /** Returns the candidate, unless another log shows that it is too old. */
  const confirmCandidate = (): Offset | undefined => {
    if (tooEarlyIndex === undefined) return offset;
    const nextMs = neighbors?.findNextMs({
      index: tooEarlyIndex,
      fromMs: reliableTimeMs - CLOCK_SKEW_MAX_MS,
    });
    return (nextMs ?? Infinity) < fromMs ? undefined : offset;
  };
  while (true) {
    const step = nextLogHeader(segments, scanState, { segment, scanner });
    if (step.kind === "end") {
      const index = Math.min(scanner.point.index, limitIndex - 1);
      if (isBackdated && offset === undefined) {
        query.onProgress?.(index, scanner.position);
      }
      return { isFinal: false, offset: confirmCandidate() };
    }
    if (!matchesSample(segments, scanState, { segment, step })) {
      segments.rebuildIndex(segment);
      return searchSegment(segments, query);
    }
    if (step.kind === "damaged") {
      segments.skipDamage(segment, scanner, step.reason);
      offset ??= nextOffset;
      tooEarlyIndex = undefined;
      continue;
    }
    const { header } = step;
    if (header.index >= limitIndex) {
      return { isFinal: false, offset: confirmCandidate() };
    }
    if (header.logId !== logId || header.index < fromIndex) continue;
    const { appendTimeMs, baseOffset, recordCount, imported } = header;
    if (neighbors && appendTimeMs < fromMs) {
      const latestMs = neighbors.findLatestMs(header.index);
      reliableTimeMs = Math.max(reliableTimeMs, latestMs);
    }
    // A carried entry is a copy of an old entry and keeps its append time, so
    // it may be older than the entries before it.
    const isTooEarly = !header.isCarried &&
      appendTimeMs < reliableTimeMs - CLOCK_SKEW_MAX_MS;
    if (!isTooEarly) offset = confirmCandidate();
    tooEarlyIndex = isTooEarly ? header.index : undefined;
    // An original time says nothing about the age of an earlier candidate.
    isBackdated = offset === undefined && !query.followsCandidate &&
      (imported?.originalTimeMs || Infinity) < fromMs;
    if (isBackdated || (appendTimeMs < fromMs && !isTooEarly)) {
      offset = undefined;
    } else offset ??= baseOffset - (imported?.skipCount ?? 0) as Offset;
    if (appendTimeMs <= nowMs) {
      reliableTimeMs = Math.max(reliableTimeMs, appendTimeMs);
    }
    if (!isBackdated && appendTimeMs >= fromMs && appendTimeMs <= nowMs) {
      return { isFinal: true, offset };
    }
    nextOffset = baseOffset + recordCount as Offset;
  }
}

/**
 * Returns where the scan of a segment starts, and the latest reliable time that the
 * index shows to be too old.
 */
function findSearchStart(
  segments: SegmentSet,
  { segment, fromMs, reliableTimeMs }: SegmentQuery,
): { readonly start: ReadStart; readonly indexedTimeMs: number } {
  let indexedTimeMs = reliableTimeMs;
  const start = findReadStart(segments, segment, (index) => {
    const earlierTimeMaxMs = index.floorByTime(fromMs)?.timeMaxBeforeMs ?? 0;
    if (earlierTimeMaxMs < reliableTimeMs - CLOCK_SKEW_MAX_MS) return undefined;
    indexedTimeMs = Math.max(reliableTimeMs, earlierTimeMaxMs);
    // Start at the latest reliable timestamp, because entries with wrongly
    // early timestamps may follow it.
    return index.floorByTime(earlierTimeMaxMs);
  });
  return { start, indexedTimeMs };
}
