/**
 * Bounds the age of records that a wrong clock has stamped in the future, which
 * would otherwise hold the compaction lag open until that time. Such a record is
 * at least as old as the next record with a plausible time. If none follows, its
 * age counts from the first job that stopped at it.
 */
import { CLOCK_SKEW_MAX_MS } from "../../log/read/time_search.ts";
import { type Extent, isLost } from "../manifest.ts";
import type { PackReader } from "../pack_reader.ts";
import type { OffsetRange, Pause } from "../run.ts";

/** Reports whether a time is too far ahead of `nowMs` to be correct. */
export function isFutureTime(timeMs: number, nowMs: number): boolean {
  return timeMs > nowMs + CLOCK_SKEW_MAX_MS;
}

/** The input of `findLagBoundary`. */
export interface LagSearch {
  readonly reader: PackReader;
  readonly pause: Pause;
  /** The packed records that are not compacted, and their extents. */
  readonly range: OffsetRange;
  readonly extents: readonly Extent[];
  /** The time after which a record is too young to be compacted. */
  readonly cutoffMs: number;
  readonly nowMs: number;
  /** An upper bound on the true time of the first record, or 0 if there is none. */
  readonly firstTimeMs: number;
}

/** The first record that the compaction lag protects. */
export interface LagBoundary {
  readonly offset: number;
  /** An upper bound on its true time, or 0 if the lag protects no record. */
  readonly timeMs: number;
}

/** Returns the first record of a range that is not known to be older than the lag. */
export async function findLagBoundary(search: LagSearch): Promise<LagBoundary> {
  const { reader, pause, range, cutoffMs, nowMs } = search;
  const estimateTimeMs = createEstimator(search);
  let boundary: LagBoundary | undefined;
  for (const extent of search.extents) {
    if (isLost(extent)) continue;
    for await (const runs of reader.scan(extent, range)) {
      for (const { baseOffset: offset, searchTimeMs } of runs) {
        const timeMs = estimateTimeMs(searchTimeMs);
        boundary = timeMs <= cutoffMs ? undefined : {
          offset: boundary?.offset ?? offset,
          timeMs: Math.min(boundary?.timeMs ?? Infinity, timeMs),
        };
        if (boundary && !isFutureTime(searchTimeMs, nowMs)) return boundary;
      }
      await pause();
    }
  }
  return boundary ?? { offset: range.endOffset, timeMs: 0 };
}

/**
 * Returns a function that maps the times of consecutive runs to upper bounds on
 * their true times. The error of the first run also applies to the following ones,
 * until the clock steps back.
 */
function createEstimator(
  { firstTimeMs, nowMs }: LagSearch,
): (timeMs: number) => number {
  let errorMs = firstTimeMs === 0 ? 0 : undefined;
  let previousMs = 0;
  return (timeMs) => {
    const isFuture = isFutureTime(timeMs, nowMs);
    if (!isFuture || timeMs < previousMs) errorMs = 0;
    errorMs ??= timeMs - firstTimeMs;
    previousMs = timeMs;
    return isFuture ? Math.min(nowMs, timeMs - errorMs) : timeMs;
  };
}
