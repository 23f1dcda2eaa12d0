/**
 * Finds append times for statistics. The times of archived records are estimated
 * from the manifest, so that a status, a listing or a scrape never reads from the
 * archive or waits for it.
 */
import { type Cold, isCold } from "../../core/cold_read.ts";
import { tryCall } from "../../core/errors.ts";
import { readNextRecord, type ServedLog } from "./replica.ts";

/** The part of a log that append times are found with. */
export type TimedLog = Pick<
  ServedLog,
  "read" | "estimatePackedTimeMs" | "isInLocalPack"
>;

/**
 * Returns the append time of the first record at or after an offset, undefined
 * if there is none, or `Cold`. Throws like `ServedLog.read`.
 */
export function estimateAppendTimeMs(
  log: TimedLog,
  from: number,
  nowMs?: number,
): number | undefined | Cold {
  return readOrEstimateTimeMs(log, { offset: from, nowMs }, () => {
    const batch = readNextRecord(log, from);
    return isCold(batch) ? batch : batch?.appendTimeMs;
  });
}

/**
 * Returns the time that `read` finds in the record at an offset. If the record is
 * archived, or its pack is unreadable, it returns an estimate of the append time
 * instead. That can be far off, because records arrive in bursts.
 */
export function readOrEstimateTimeMs(
  log: TimedLog,
  { offset, nowMs }: {
    readonly offset: number;
    readonly nowMs: number | undefined;
  },
  read: () => number | undefined | Cold,
): number | undefined | Cold {
  const estimateMs = log.estimatePackedTimeMs(offset, nowMs);
  if (estimateMs === undefined) return read();
  return (log.isInLocalPack(offset) ? tryCall(read) : undefined) ?? estimateMs;
}

/** Like `ServedLog.offsetAtTime`, but estimates an offset that is in a pack. */
export function estimateOffsetAtTime(
  log: ServedLog,
  timeMs: number,
): number | Cold {
  const isAtOrAfter = (offset: number): boolean =>
    (log.estimatePackedTimeMs(offset) ?? -Infinity) >= timeMs;
  let low: number = log.lowestOffset;
  let high = log.packedOffset - 1;
  if (high < low || !isAtOrAfter(high)) return log.offsetAtTime(timeMs);
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (isAtOrAfter(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
