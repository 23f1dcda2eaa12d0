/**
 * Computes the lag of a cursor, and when retention will delete its unprocessed
 * records. Sizes are estimated from the log's average record, and times from
 * its recent append rate.
 */
import type { CursorState } from "../../../core/cluster/cursors/cursors.ts";
import {
  averageRecordBytes,
  effectiveLimits,
} from "../../../core/cluster/retention/retention.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { getCopiedEnd } from "../../../core/cluster/logs/restore_origin.ts";
import { isRetentionPaused } from "../../../core/cluster/logs/retention_pause.ts";
import {
  countOpenJobs,
  type QueueState,
} from "../../../core/cluster/queues/queues.ts";
import { countStoredJobs } from "../../../core/cluster/queues/store_state.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { QUEUE_EXPIRED_BYTES_MAX } from "../../../core/limits.ts";
import {
  type Age,
  getAgeMinMs,
  maxAge,
  measureAge,
} from "../../../core/timing/age.ts";
import {
  boundFutureTime,
  estimateOffsetAtTime,
  findAppendTime,
} from "../append_times.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";

/** The window over which a log's append rate is measured. */
const RATE_WINDOW_MS = 5 * 60_000;
/** The number of searches that date a record whose append time is wrong. */
const AGE_BISECTIONS = 6;

/** The part of a cursor's lag that follows from the replicated state. */
export interface LagCounts {
  /**
   * The number of unprocessed records. In a log with gaps it is an upper bound,
   * which is 0 exactly if there are none.
   */
  readonly records: number;
  readonly bytes: number;
  /** The number of records that were deleted before they were processed. */
  readonly lostRecords: number;
}

/** The part of a cursor's lag that is computed from records. Its age is that of the oldest one. */
export interface LagTimes extends Age {
  /**
   * The estimated time until retention deletes an unprocessed record. Undefined
   * if no limit will be reached, or if retention is paused.
   */
  readonly timeToLossMs: number | undefined;
}

/** The unprocessed records of a cursor. */
export type LagStats = LagCounts & LagTimes;

/** The unprocessed records of a cursor: the offset and time of the first, and their size. */
interface UnreadRecords {
  readonly offset: number;
  readonly appendTimeMs: number;
  readonly bytes: number;
}

/** The inputs of `computeLag`. */
export interface LagInput {
  readonly cursor: Pick<CursorState, "offset">;
  /** The state of the cursor's work queue, if it is one. */
  readonly queue: QueueState | undefined;
  readonly state: LogState;
  readonly log: ServedLog;
  readonly replica: Pick<GroupReplica, "logs" | "retention">;
  /** The current time, in milliseconds since the epoch. */
  readonly nowMs: number;
}

/** Returns the lag of a cursor, or `Cold`. */
export function computeLag(input: LagInput): LagStats | Cold {
  const { cursor, state, log, replica, nowMs } = input;
  const counts = countLag(input);
  if (counts.records === 0) {
    return { ...counts, ageMs: 0, timeToLossMs: undefined };
  }
  const firstOffset = Math.max(cursor.offset, log.lowestOffset);
  const first = findAppendTime(log, firstOffset, nowMs);
  if (isCold(first)) return first;
  const time = first ?? { timeMs: nowMs };
  const timeToLossMs = estimateTimeToLoss(input, {
    offset: firstOffset,
    appendTimeMs: time.timeMs,
    bytes: counts.bytes,
  });
  if (isCold(timeToLossMs)) return timeToLossMs;
  const start = boundFutureTime(log, time, { offset: firstOffset, nowMs });
  const age = measureAge(start, nowMs);
  const lag = { ...counts, ...age, timeToLossMs };
  // A restore or a copy gives a record a new append time, so the record may be older.
  return firstOffset < getCopiedEnd(replica.logs.settings(state.id))
    ? { ...lag, ageMinMs: getAgeMinMs(age) }
    : lag;
}

/**
 * Like `computeLag`, but the records of a queue are its open jobs. These include the jobs
 * in its store, whose age counts from their due time.
 */
export function computeListedLag(
  { consumers }: RaftGroup,
  input: LagInput,
): LagStats | Cold {
  const { queue, log } = input;
  const lag = computeLag(input);
  if (isCold(lag) || queue === undefined) return lag;
  const overdue = countStoredJobs(queue.store) > 0
    ? consumers.queues.measureOverdue(queue, log)
    : { ageMs: 0 };
  if (isCold(overdue)) return overdue;
  const records = countOpenJobs(queue, lag.records);
  return { ...lag, records, ...maxAge(lag, overdue) };
}

/** Returns the size of a cursor's lag. It reads no records. */
export function countLag({ cursor, queue, state, log }: LagInput): LagCounts {
  const { lowestOffset, stableOffset } = log;
  const from = Math.max(cursor.offset, lowestOffset);
  const offsetCount = Math.max(0, stableOffset - from);
  const records = log.mayHaveGaps ? log.countRecords(from) : offsetCount;
  const lostRecords = queue === undefined
    ? countLostRecords(log, cursor.offset)
    : queue.deletedCount + queue.finished.countOpenBelow(lowestOffset);
  // The average is per offset, so it accounts for gaps.
  const bytes = records === 0
    ? 0
    : Math.round(offsetCount * averageRecordBytes(state));
  return { records, bytes, lostRecords };
}

/**
 * Returns the number of deleted records at or after the offset of a cursor. A reader
 * commits no offset for the aborted records at the end of a log, so they do not count.
 */
export function countLostRecords(log: ServedLog, from: number): number {
  const end = log.lowestOffset;
  return from >= end ? 0 : end - from - log.countAborted({ from, end });
}

/**
 * Estimates the time until the age or size limit deletes the first unprocessed
 * record.
 */
function estimateTimeToLoss(
  { queue, state, log, replica, nowMs }: LagInput,
  unread: UnreadRecords,
): number | undefined | Cold {
  if (isRetentionPaused(replica.logs, state.id)) return undefined;
  const { ageMaxMs, bytesMax } = effectiveLimits(state, replica.retention);
  const isExemptFromAgeLimit = queue !== undefined &&
    unread.bytes < QUEUE_EXPIRED_BYTES_MAX;
  const untilAgeLimitMs = isExemptFromAgeLimit
    ? Infinity
    : estimateTimeToAgeLimit(log, unread, { ageMaxMs, nowMs });
  if (isCold(untilAgeLimitMs)) return untilAgeLimitMs;
  const bytesLeft = Math.max(0, bytesMax - unread.bytes);
  const rate = bytesMax === Infinity
    ? 0
    : estimateBytesPerMs({ state, log, nowMs });
  if (isCold(rate)) return rate;
  const untilSizeLimitMs = bytesLeft === 0 ? 0 : bytesLeft / rate;
  const soonestMs = Math.max(0, Math.min(untilAgeLimitMs, untilSizeLimitMs));
  return Number.isFinite(soonestMs) ? Math.round(soonestMs) : undefined;
}

/**
 * Estimates the time until the first unread record reaches an age limit. Retention ignores
 * the time of a clock that was behind, so a record that seems expired is looked up by time,
 * as retention does. The result errs on the short side.
 */
function estimateTimeToAgeLimit(
  log: ServedLog,
  { offset, appendTimeMs }: UnreadRecords,
  { ageMaxMs, nowMs }: { readonly ageMaxMs: number; readonly nowMs: number },
): number | Cold {
  const cutoffMs = nowMs - ageMaxMs;
  if (appendTimeMs >= cutoffMs) return appendTimeMs - cutoffMs;
  const isKeptAfter = (waitMs: number): boolean | Cold => {
    const start = estimateOffsetAtTime(log, {
      timeMs: cutoffMs + waitMs,
      nowMs,
    });
    return isCold(start) ? start : start <= offset;
  };
  const isKept = isKeptAfter(0);
  if (isKept !== true) return isKept || 0;
  let waitMs = 0;
  for (let n = 1; n <= AGE_BISECTIONS; n++) {
    const nextMs = waitMs + ageMaxMs / 2 ** n;
    const isStillKept = isKeptAfter(nextMs);
    if (isCold(isStillKept)) return isStillKept;
    if (isStillKept) waitMs = nextMs;
  }
  return waitMs;
}

/** Estimates the recent append rate of a log, in bytes per millisecond. */
function estimateBytesPerMs(
  { state, log, nowMs }: Pick<LagInput, "state" | "log" | "nowMs">,
): number | Cold {
  const windowStartOffset = estimateOffsetAtTime(log, {
    timeMs: nowMs - RATE_WINDOW_MS,
    nowMs,
  });
  if (isCold(windowStartOffset)) return windowStartOffset;
  const records = log.stableOffset - windowStartOffset;
  if (records <= 0) return 0;
  const first = findAppendTime(log, windowStartOffset, nowMs);
  if (isCold(first)) return first;
  // If the log is younger than the window, the rate is measured over its
  // lifetime.
  const firstAppendMs = first?.timeMs ?? nowMs;
  const isShorterThanWindow = windowStartOffset === log.lowestOffset;
  const windowMs = isShorterThanWindow
    ? Math.min(RATE_WINDOW_MS, nowMs - firstAppendMs)
    : RATE_WINDOW_MS;
  return records * averageRecordBytes(state) / Math.max(windowMs, 1_000);
}
