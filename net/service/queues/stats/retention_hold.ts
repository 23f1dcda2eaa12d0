/**
 * Measures how long a queue's unfinished jobs have delayed age-based retention.
 */
import { effectiveLimits } from "../../../../core/cluster/retention/retention.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { getAgeMinMs, measureAge } from "../../../../core/timing/age.ts";
import { findAppendTime } from "../../append_times.ts";
import type { QueueStatsInput } from "./queue_stats.ts";

/**
 * Returns how long the first open job has been kept beyond the age limit, or 0. For an
 * archived job, that is a lower bound. Throws if that job is unreadable.
 */
export function retentionHeldMs(
  { replica: { logs, retention }, state, log, nowMs }: Omit<
    QueueStatsInput,
    "queue"
  >,
): number | Cold {
  const logState = logs.get(state.logId);
  const ageMaxMs = logState
    ? effectiveLimits(logState, retention).ageMaxMs
    : Infinity;
  if (ageMaxMs === Infinity || state.isPrivate) return 0;
  const time = findAppendTime(
    log,
    state.finished.nextOpenOffset(log.lowestOffset),
    nowMs,
  );
  if (time === undefined) return 0;
  if (isCold(time)) return time;
  return Math.max(0, getAgeMinMs(measureAge(time, nowMs)) - ageMaxMs);
}
