/**
 * Finds the records of one log by append time, tolerating damaged entries and
 * timestamps from incorrect clocks.
 */
import type { LogId, Offset } from "../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../limits.ts";
import type { EntryLimits } from "./segment_index.ts";
import { scanFrom, search } from "./read_cursor.ts";
import { matchesSample, type Search, skipOtherLogs } from "./run_search.ts";
import type { SegmentInfo } from "./segment.ts";
import type { SegmentSet } from "./segment_set.ts";

/** A search for records appended from `fromMs` to `nowMs`, inclusive. */
export interface TimeSpan {
  readonly logId: LogId;
  readonly fromMs: number;
  readonly nowMs: number;
  /**
   * The index ranges that hold the log's records, in offset order. By default,
   * all entries are searched.
   */
  readonly places?: Iterable<EntryLimits>;
}

interface SegmentSpan extends TimeSpan {
  readonly segment: SegmentInfo;
  readonly range: EntryLimits;
  /**
   * The first of the records directly before the segment whose age is
   * undetermined.
   */
  readonly candidate: Offset | undefined;
  /**
   * The latest timestamp before the segment that is not in the future, or 0 if
   * there is none.
   */
  readonly reliableMs: number;
}

/**
 * Maximum clock skew between leaders. A timestamp that precedes an earlier
 * entry's by more than this is considered wrong.
 */
const CLOCK_SKEW_MAX_MS = 60_000;

/**
 * The progress of a search. Unless `isFinal` is set, `offset` is only a
 * candidate whose age is undetermined.
 */
interface TimeSearch {
  readonly isFinal: boolean;
  readonly offset: Offset | undefined;
}

const NOT_FOUND: TimeSearch = { isFinal: false, offset: undefined };

/**
 * Returns the offset of a log's first record appended from `fromMs` to `nowMs`.
 * An entry has no reliable time if it is damaged, is stamped in the future, or
 * is stamped long before its predecessors; it is treated as being as recent as
 * the next reliable entry. A timestamp far in the future forces a scan of its
 * segment.
 */
export function offsetAtTime(
  segments: SegmentSet,
  span: TimeSpan,
): Offset | undefined {
  if (span.fromMs > span.nowMs) return undefined;
  let found = NOT_FOUND;
  let endIndex = 0;
  for (const range of span.places ?? [{}]) {
    found = searchRange(segments, { ...span, range }, found);
    if (found.isFinal) return found.offset;
    endIndex = Math.max(endIndex, range.limitIndex ?? Infinity);
  }
  // Later entries of other logs may prove that the candidate is too old.
  const isOld = segments.between({ fromIndex: endIndex }).slice(1)
    .some((segment) => {
      const timeMaxMs = segments.timeMaxOf(segment);
      return timeMaxMs < span.fromMs &&
        timeMaxMs >= segment.header.previousTimeMaxMs - CLOCK_SKEW_MAX_MS;
    });
  return isOld ? undefined : found.offset;
}

function searchRange(
  segments: SegmentSet,
  span: TimeSpan & { readonly range: EntryLimits },
  before: TimeSearch,
): TimeSearch {
  const { logId, fromMs, nowMs, range } = span;
  let found = before;
  let reliableMs = 0;
  const updateReliableTime = (timeMs: number) => {
    if (timeMs <= nowMs) reliableMs = Math.max(reliableMs, timeMs);
  };
  for (const segment of segments.between(range)) {
    updateReliableTime(segment.header.previousTimeMaxMs);
    const timeMaxMs = segments.timeMaxOf(segment);
    const candidate = found.offset;
    if (timeMaxMs >= fromMs) {
      found = searchSegment(segments, {
        ...span,
        segment,
        candidate,
        reliableMs,
      });
    } else if (timeMaxMs < reliableMs - CLOCK_SKEW_MAX_MS) {
      const { runs } = segments.indexOf(segment);
      const offset = candidate ?? runs.first(logId, range)?.offset;
      found = { isFinal: false, offset };
    } else if (candidate !== undefined) {
      const { runs } = segments.indexOf(segment);
      if (runs.first(logId, range) !== undefined) found = NOT_FOUND;
    }
    if (found.isFinal) break;
  }
  return found;
}

function searchSegment(segments: SegmentSet, span: SegmentSpan): TimeSearch {
  const { logId, fromMs, nowMs, segment, candidate } = span;
  const { fromIndex = 0, limitIndex = Infinity } = span.range;
  let { reliableMs } = span;
  const start = search(segments, segment, (index) => {
    const beforeMs = index.floorOfTime(fromMs)?.timeMaxBeforeMs ?? 0;
    if (beforeMs < reliableMs - CLOCK_SKEW_MAX_MS) return undefined;
    reliableMs = Math.max(reliableMs, beforeMs);
    // Start at the latest reliable timestamp, because entries with wrongly
    // early timestamps may follow it.
    return index.floorOfTime(beforeMs);
  });
  const scanner = scanFrom(segments, start, {
    bytes: 2 * INDEX_INTERVAL_BYTES,
  });
  const logSearch: Search = { logId, isMixed: true, sample: undefined };
  const first = segments.indexOf(segment).runs.first(logId, span.range);
  // Records before the start position are known to be too old.
  const isOlder = first !== undefined && first.position < start.position;
  let offset = isOlder ? undefined : candidate;
  let next = first?.offset;
  while (true) {
    skipOtherLogs(segments, logSearch, { segment, scanner });
    const step = scanner.next();
    if (step.kind === "end") return { isFinal: false, offset };
    if (!matchesSample(segments, logSearch, { segment, step })) {
      segments.rebuildIndex(segment);
      return searchSegment(segments, span);
    }
    if (step.kind === "damaged") {
      segments.skipDamage(segment, scanner, step.reason);
      offset ??= next;
      continue;
    }
    const { header } = step;
    if (header.index >= limitIndex) return { isFinal: false, offset };
    if (header.logId !== logId || header.index < fromIndex) continue;
    const { appendTimeMs, baseOffset, recordCount } = header;
    // Carried entries are legitimately older than the entries before them.
    const isTooEarly = !header.isCarried &&
      appendTimeMs < reliableMs - CLOCK_SKEW_MAX_MS;
    if (appendTimeMs < fromMs && !isTooEarly) offset = undefined;
    else offset ??= baseOffset;
    if (appendTimeMs <= nowMs) reliableMs = Math.max(reliableMs, appendTimeMs);
    if (appendTimeMs >= fromMs && appendTimeMs <= nowMs) {
      return { isFinal: true, offset };
    }
    next = baseOffset + recordCount as Offset;
  }
}
