/**
 * Finds the records of one log by append time, tolerating damaged entries and
 * timestamps from incorrect clocks.
 */
import type { LogId, Offset } from "../ids.ts";
import { INDEX_INTERVAL_BYTES } from "../limits.ts";
import type { EntryLimits } from "./segment_index.ts";
import { scanFrom, search } from "./read_cursor.ts";
import { isAsSampled, type Search, skipOthers } from "./run_search.ts";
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
  readonly place: EntryLimits;
  /**
   * The first of the records directly before the segment whose age is
   * undetermined.
   */
  readonly open: Offset | undefined;
  /**
   * The latest timestamp before the segment that is not in the future, or 0 if
   * there is none.
   */
  readonly soundMs: number;
}

/**
 * Maximum clock skew between leaders. A timestamp that precedes an earlier
 * entry's by more than this is considered wrong.
 */
const CLOCKS_APART_MS = 60_000;

/**
 * The progress of a search. Unless `isSure` is set, `offset` is only a
 * candidate whose age is undetermined.
 */
interface TimeSearch {
  readonly isSure: boolean;
  readonly offset: Offset | undefined;
}

const NOT_FOUND: TimeSearch = { isSure: false, offset: undefined };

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
  for (const place of span.places ?? [{}]) {
    found = searchPlace(segments, { ...span, place }, found);
    if (found.isSure) return found.offset;
    endIndex = Math.max(endIndex, place.limitIndex ?? Infinity);
  }
  // Later entries of other logs may prove that the candidate is too old.
  const isOld = segments.between({ fromIndex: endIndex }).slice(1)
    .some((segment) => {
      const timeMaxMs = segments.timeMaxOf(segment);
      return timeMaxMs < span.fromMs &&
        timeMaxMs >= segment.header.previousTimeMaxMs - CLOCKS_APART_MS;
    });
  return isOld ? undefined : found.offset;
}

function searchPlace(
  segments: SegmentSet,
  span: TimeSpan & { readonly place: EntryLimits },
  before: TimeSearch,
): TimeSearch {
  const { logId, fromMs, nowMs, place } = span;
  let found = before;
  let soundMs = 0;
  const noteSound = (timeMs: number) => {
    if (timeMs <= nowMs) soundMs = Math.max(soundMs, timeMs);
  };
  for (const segment of segments.between(place)) {
    noteSound(segment.header.previousTimeMaxMs);
    const timeMaxMs = segments.timeMaxOf(segment);
    const open = found.offset;
    if (timeMaxMs >= fromMs) {
      found = searchSegment(segments, { ...span, segment, open, soundMs });
    } else if (timeMaxMs < soundMs - CLOCKS_APART_MS) {
      const { runs } = segments.indexOf(segment);
      const offset = open ?? runs.first(logId, place)?.offset;
      found = { isSure: false, offset };
    } else if (open !== undefined) {
      const { runs } = segments.indexOf(segment);
      if (runs.first(logId, place) !== undefined) found = NOT_FOUND;
    }
    if (found.isSure) break;
  }
  return found;
}

function searchSegment(segments: SegmentSet, span: SegmentSpan): TimeSearch {
  const { logId, fromMs, nowMs, segment, open } = span;
  const { fromIndex = 0, limitIndex = Infinity } = span.place;
  let { soundMs } = span;
  const start = search(segments, segment, (index) => {
    const beforeMs = index.floorOfTime(fromMs)?.timeMaxBeforeMs ?? 0;
    if (beforeMs < soundMs - CLOCKS_APART_MS) return undefined;
    soundMs = Math.max(soundMs, beforeMs);
    // Start at the latest reliable timestamp, because entries with wrongly
    // early timestamps may follow it.
    return index.floorOfTime(beforeMs);
  });
  const scanner = scanFrom(segments, start, {
    bytes: 2 * INDEX_INTERVAL_BYTES,
  });
  const way: Search = { logId, isMixed: true, sample: undefined };
  const first = segments.indexOf(segment).runs.first(logId, span.place);
  // Records before the start position are known to be too old.
  const isOlder = first !== undefined && first.position < start.position;
  let offset = isOlder ? undefined : open;
  let next = first?.offset;
  while (true) {
    skipOthers(segments, way, { segment, scanner });
    const step = scanner.next();
    if (step.kind === "end") return { isSure: false, offset };
    if (!isAsSampled(segments, way, { segment, step })) {
      segments.rebuildIndex(segment);
      return searchSegment(segments, span);
    }
    if (step.kind === "damaged") {
      segments.passDamage(segment, scanner, step.reason);
      offset ??= next;
      continue;
    }
    const { header } = step;
    if (header.index >= limitIndex) return { isSure: false, offset };
    if (header.logId !== logId || header.index < fromIndex) continue;
    const { appendTimeMs, baseOffset, recordCount } = header;
    // Carried entries are legitimately older than the entries before them.
    const isBehind = !header.isCarried &&
      appendTimeMs < soundMs - CLOCKS_APART_MS;
    if (appendTimeMs < fromMs && !isBehind) offset = undefined;
    else offset ??= baseOffset;
    if (appendTimeMs <= nowMs) soundMs = Math.max(soundMs, appendTimeMs);
    if (appendTimeMs >= fromMs && appendTimeMs <= nowMs) {
      return { isSure: true, offset };
    }
    next = baseOffset + recordCount as Offset;
  }
}
