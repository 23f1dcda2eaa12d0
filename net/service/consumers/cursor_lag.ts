/**
 * Computes the lag of a cursor, and when retention will delete its unprocessed
 * records. Sizes are estimated from the log's average record, and times from
 * its recent append rate.
 */
import type { CursorState } from "../../../core/cluster/cursors.ts";
import {
  averageRecordBytes,
  effectiveLimits,
} from "../../../core/cluster/retention.ts";
import type { LogState } from "../../../core/cluster/logs.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import { offset } from "../../../core/ids.ts";
import { QUEUE_EXPIRED_BYTES_MAX } from "../../../core/limits.ts";
import {
  type GroupReplica,
  readSingleRecord,
  type ServedLog,
} from "../replica.ts";

/** The period over which a log's append rate is measured. */
const RATE_WINDOW_MS = 5 * 60_000;

/** The unprocessed records of a cursor. */
export interface LagStats {
  readonly records: number;
  readonly bytes: number;
  /** The age of the oldest unprocessed record. */
  readonly ageMs: number;
  /**
   * The estimated time until retention deletes an unprocessed record. Undefined
   * if no limit will be reached.
   */
  readonly timeToLossMs: number | undefined;
  /** The number of records that were deleted before they were processed. */
  readonly lostRecords: number;
}

/** The inputs of `computeLag`. */
export interface LagInput {
  readonly cursor: CursorState;
  /** The state of the cursor's work queue, if it is one. */
  readonly queue: QueueState | undefined;
  readonly state: LogState;
  readonly log: ServedLog;
  readonly retention: GroupReplica["retention"];
  /** The current time, in milliseconds since the epoch. */
  readonly nowMs: number;
}

/** Returns the lag of a cursor. */
export function computeLag(input: LagInput): LagStats {
  const { cursor, queue, log, nowMs } = input;
  const { lowestOffset, nextOffset } = log;
  const from = offset(Math.max(cursor.offset, lowestOffset));
  const records = Math.max(0, nextOffset - from);
  const lostRecords = queue === undefined
    ? from - cursor.offset
    : queue.deletedCount + queue.finished.countOpenBelow(lowestOffset);
  if (records === 0) {
    const noLag = { records, bytes: 0, ageMs: 0, timeToLossMs: undefined };
    return { ...noLag, lostRecords };
  }
  const appendedMs = readSingleRecord(log, from)?.appendTimeMs ?? nowMs;
  const bytes = Math.round(records * averageRecordBytes(input.state));
  const unread = { appendedMs, bytes };
  return {
    records,
    bytes,
    ageMs: Math.max(0, nowMs - appendedMs),
    timeToLossMs: estimateTimeToLoss(input, unread),
    lostRecords,
  };
}

/**
 * Estimates the time until the age or size limit deletes the first unprocessed
 * record.
 */
function estimateTimeToLoss(
  { queue, state, log, retention, nowMs }: LagInput,
  unread: { readonly appendedMs: number; readonly bytes: number },
): number | undefined {
  const { ageMaxMs, bytesMax } = effectiveLimits(state, retention);
  const isExemptFromAgeLimit = queue !== undefined &&
    unread.bytes < QUEUE_EXPIRED_BYTES_MAX;
  const untilAgeLimitMs = isExemptFromAgeLimit
    ? Infinity
    : unread.appendedMs + ageMaxMs - nowMs;
  const bytesLeft = Math.max(0, bytesMax - unread.bytes);
  const untilSizeLimitMs = bytesMax === Infinity
    ? Infinity
    : bytesLeft / estimateBytesPerMs({ state, log, nowMs });
  const soonestMs = Math.max(0, Math.min(untilAgeLimitMs, untilSizeLimitMs));
  return Number.isFinite(soonestMs) ? Math.round(soonestMs) : undefined;
}

/** Estimates the recent append rate of a log, in bytes per millisecond. */
function estimateBytesPerMs(
  { state, log, nowMs }: Pick<LagInput, "state" | "log" | "nowMs">,
): number {
  const windowStartOffset = log.offsetAtTime(nowMs - RATE_WINDOW_MS);
  const records = log.nextOffset - windowStartOffset;
  if (records <= 0) return 0;
  // If the log is younger than the period, the rate is measured over its
  // lifetime.
  const firstAppendMs =
    readSingleRecord(log, windowStartOffset)?.appendTimeMs ?? nowMs;
  const isShorterThanWindow = windowStartOffset === log.lowestOffset;
  const windowMs = isShorterThanWindow
    ? Math.min(RATE_WINDOW_MS, nowMs - firstAppendMs)
    : RATE_WINDOW_MS;
  return records * averageRecordBytes(state) / Math.max(windowMs, 1_000);
}
