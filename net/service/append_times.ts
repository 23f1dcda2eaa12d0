/**
 * Finds append times for statistics. The times of packed records are estimated
 * from the manifest, so that a status, a listing or a scrape never reads from the
 * archive or waits for it.
 */
import { type Cold, isCold } from "../../core/cold_read.ts";
import { readNextRecord, type ServedLog } from "./replica.ts";

/**
 * Returns the append time of the first record at or after an offset, undefined
 * if there is none, or `Cold`. Throws like `ServedLog.read`.
 */
export function estimateAppendTimeMs(
  log: Pick<ServedLog, "read" | "estimatePackedTimeMs">,
  from: number,
): number | undefined | Cold {
  const packedTimeMs = log.estimatePackedTimeMs(from);
  if (packedTimeMs !== undefined) return packedTimeMs;
  const batch = readNextRecord(log, from);
  return isCold(batch) ? batch : batch?.appendTimeMs;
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
