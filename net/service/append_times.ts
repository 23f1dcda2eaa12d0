/**
 * Finds append times for statistics. The times of archived records are estimated
 * from the manifest, so that a status, a listing or a scrape never reads from the
 * archive or waits for it.
 */
import { type Cold, isCold } from "../../core/cold_read.ts";
import { tryCall } from "../../core/errors.ts";
import type { StartTime } from "../../core/timing/age.ts";
import { MINUTE_MS, SECOND_MS } from "../../core/timing/time.ts";
import { readNextRecord, type ServedLog } from "./replica.ts";

/** The part of a log that append times are found with. */
export type TimedLog = Pick<
  ServedLog,
  "read" | "estimatePackedTimeMs" | "getPackedTimeMaxMs" | "isInLocalPack"
>;

/**
 * Returns the append time of the first record at or after an offset, undefined
 * if there is none, or `Cold`. Throws like `ServedLog.read`.
 */
export function findAppendTime(
  log: TimedLog,
  from: number,
  nowMs?: number,
): StartTime | undefined | Cold {
  return readOrEstimateTime(log, { offset: from, nowMs }, () => {
    const batch = readNextRecord(log, from);
    return isCold(batch) ? batch : batch?.appendTimeMs;
  });
}

/**
 * Returns the time that `read` finds in the record at an offset. If the record is
 * archived, or its pack is unreadable, it returns an estimate of the append time and an
 * upper bound instead. The estimate can be far off, because records arrive in bursts.
 */
export function readOrEstimateTime(
  log: TimedLog,
  { offset, nowMs }: {
    readonly offset: number;
    readonly nowMs: number | undefined;
  },
  read: () => number | undefined | Cold,
): StartTime | undefined | Cold {
  const readTime = (): StartTime | undefined | Cold => {
    const timeMs = read();
    return timeMs === undefined || isCold(timeMs) ? timeMs : { timeMs };
  };
  const timeMs = log.estimatePackedTimeMs(offset, nowMs);
  if (timeMs === undefined) return readTime();
  return (log.isInLocalPack(offset) ? tryCall(readTime) : undefined) ??
    { timeMs, timeMaxMs: log.getPackedTimeMaxMs(offset) };
}

/**
 * Returns a bound for the append time of a record if a wrong clock has put that time in the
 * future: the record is at least as old as any later one. It returns `time` if that is
 * plausible, or if it finds no such record without waiting for the disk.
 */
export function boundFutureTime(
  log: ServedLog,
  time: StartTime,
  { offset, nowMs }: { readonly offset: number; readonly nowMs: number },
): StartTime {
  if ((time.timeMaxMs ?? time.timeMs) <= nowMs + SECOND_MS) return time;
  const from = Math.max(offset + 1, log.lowestOffset);
  let timeMaxMs = Infinity;
  findFirst({ from, end: log.stableOffset }, (later) => {
    const found = tryCall(() => findAppendTime(log, later, nowMs));
    if (found === undefined || isCold(found)) return false;
    const foundMaxMs = found.timeMaxMs ?? found.timeMs;
    if (foundMaxMs <= nowMs) timeMaxMs = foundMaxMs;
    return foundMaxMs <= nowMs;
  });
  return timeMaxMs === Infinity ? time : { timeMs: timeMaxMs, timeMaxMs };
}

/**
 * Like `ServedLog.offsetAtTime`, but estimates an offset that is in a pack. A record that
 * a wrong clock has put after `nowMs` counts as earlier than `timeMs`.
 */
export function estimateOffsetAtTime(
  log: ServedLog,
  { timeMs, nowMs }: { readonly timeMs: number; readonly nowMs: number },
): number | Cold {
  const isRecent = (appendTimeMs = -Infinity): boolean =>
    appendTimeMs >= timeMs && appendTimeMs <= nowMs + MINUTE_MS;
  const isPackedRecent = (offset: number): boolean =>
    isRecent(log.estimatePackedTimeMs(offset, nowMs));
  const { lowestOffset, packedOffset } = log;
  const last = packedOffset - 1;
  if (last < lowestOffset) return log.offsetAtTime(timeMs);
  if (isPackedRecent(last)) {
    return findFirst({ from: lowestOffset, end: last }, isPackedRecent);
  }
  const endsBefore = (log.estimatePackedTimeMs(last) ?? -Infinity) < timeMs;
  if (endsBefore) return log.offsetAtTime(timeMs);
  // The last pack ends in the future, so `offsetAtTime` would read it.
  return findFirst({ from: packedOffset, end: log.stableOffset }, (offset) => {
    const batch = readNextRecord(log, offset);
    return isCold(batch) ? batch : isRecent(batch?.appendTimeMs ?? nowMs);
  });
}

/** Finds the first offset that matches by binary search. It returns `end` if none does. */
function findFirst(
  { from, end }: { readonly from: number; readonly end: number },
  matches: (offset: number) => boolean | Cold,
): number | Cold {
  let [low, high] = [from, end];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const result = matches(middle);
    if (isCold(result)) return result;
    if (result) high = middle;
    else low = middle + 1;
  }
  return low;
}
