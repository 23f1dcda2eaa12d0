/**
 * Finds the segments that are worth packing early because their records are
 * scattered: they consist of many short runs of different logs. A reader of one log
 * then makes a small read for each run, or reads the other logs too. In a pack, the
 * records of each log are adjacent.
 */
import { whenWarm } from "../../cold_read.ts";
import type { Log, SegmentStats } from "../../log/log.ts";
import type { PackLimits } from "../../pack/limits.ts";
import type { Pause } from "../../pack/run.ts";

/** Maximum average size of the runs. A longer run fills the pages that it is read from. */
const RUN_BYTES_MAX = 4 * 1024;
/** Minimum number of logs. With fewer, a reader can afford to read them all. */
const LOG_COUNT_MIN = 8;
/** Minimum average number of runs per log. Fewer cost no more than a block of a pack. */
const RUNS_PER_LOG_MIN = 16;
/** Minimum share of scattered segments in the bytes that are packed early. */
const SCATTERED_FRACTION_MIN = 1 / 2;

/** The dependencies of `findScatteredEnd`. */
export interface ScatteredSearch {
  readonly log: Pick<Log, "countRuns" | "withoutBlocking">;
  readonly limits: Pick<PackLimits, "scatteredRunCount">;
  /** The pause before each read. It must throw while the log may not be read. */
  readonly pause: Pause;
}

/**
 * Returns the last entry of the last scattered segment that is worth packing, or 0.
 * Segments are packed in order, so that segment must also justify packing those
 * before it. `segments` are the sealed ones that are not packed, oldest first.
 */
export async function findScatteredEnd(
  segments: readonly SegmentStats[],
  search: ScatteredSearch,
): Promise<number> {
  let [endIndex, totalBytes, scatteredBytes] = [0, 0, 0];
  for (const segment of segments) {
    totalBytes += segment.sizeBytes;
    if (!await isScattered(segment, search)) continue;
    scatteredBytes += segment.sizeBytes;
    if (scatteredBytes >= SCATTERED_FRACTION_MIN * totalBytes) {
      endIndex = segment.lastIndex;
    }
  }
  return endIndex;
}

async function isScattered(
  { firstIndex, lastIndex, sizeBytes }: SegmentStats,
  { log, limits: { scatteredRunCount = Infinity }, pause }: ScatteredSearch,
): Promise<boolean> {
  const runCountMin = Math.max(scatteredRunCount, sizeBytes / RUN_BYTES_MAX);
  // A run has at least one entry, so most segments need no look at their index.
  if (lastIndex - firstIndex + 1 < runCountMin) return false;
  const counts = await whenWarm(() => {
    const wait = pause();
    if (wait !== undefined) return { cold: wait };
    return log.withoutBlocking(() => log.countRuns(firstIndex));
  });
  if (counts === undefined) return false;
  const { logCount, runCount } = counts;
  return logCount >= LOG_COUNT_MIN &&
    runCount >= Math.max(runCountMin, RUNS_PER_LOG_MIN * logCount);
}
