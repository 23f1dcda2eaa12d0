/**
 * How far behind a cursor is, and when retention will take what it has not done.
 * Estimates: of bytes by the average record of the log, of time by the rate of
 * the last minutes.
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

/** The rate of a log is that of so long a time. */
const RATE_SPAN_MS = 5 * 60_000;

export interface LagFacts {
  readonly records: number;
  readonly bytes: number;
  /** Since the first of them was appended. */
  readonly ms: number;
  /** Undefined where nothing will take them. */
  readonly timeToLossMs: number | undefined;
  /** Went before they were done. */
  readonly lostRecords: number;
}

export interface LagQuestion {
  readonly cursor: CursorState;
  /** Its work queue, if it is one. */
  readonly queue: QueueState | undefined;
  readonly state: LogState;
  readonly log: ServedLog;
  readonly retention: GroupReplica["retention"];
  /** Since the epoch. */
  readonly nowMs: number;
}

export function lagOf(question: LagQuestion): LagFacts {
  const { cursor, queue, log, nowMs } = question;
  const { lowestOffset, nextOffset } = log;
  const from = offset(Math.max(cursor.offset, lowestOffset));
  const records = Math.max(0, nextOffset - from);
  const lostRecords = queue === undefined
    ? from - cursor.offset
    : queue.deletedCount + queue.finished.countOpenBelow(lowestOffset);
  if (records === 0) {
    const none = { records, bytes: 0, ms: 0, timeToLossMs: undefined };
    return { ...none, lostRecords };
  }
  const appendedMs = readSingleRecord(log, from)?.appendTimeMs ?? nowMs;
  const bytes = Math.round(records * averageRecordBytes(question.state));
  const unread = { appendedMs, bytes };
  return {
    records,
    bytes,
    ms: Math.max(0, nowMs - appendedMs),
    timeToLossMs: timeToLoss(question, unread),
    lostRecords,
  };
}

/** By the average record: it may be a little sooner or later. */
function timeToLoss(
  { queue, state, log, retention, nowMs }: LagQuestion,
  unread: { readonly appendedMs: number; readonly bytes: number },
): number | undefined {
  const { ageMaxMs, bytesMax } = effectiveLimits(state, retention);
  const isSpared = queue !== undefined &&
    unread.bytes < QUEUE_EXPIRED_BYTES_MAX;
  const byAgeMs = isSpared ? Infinity : unread.appendedMs + ageMaxMs - nowMs;
  const bytesLeft = Math.max(0, bytesMax - unread.bytes);
  const byBytesMs = bytesMax === Infinity
    ? Infinity
    : bytesLeft / bytesPerMs({ state, log, nowMs });
  const soonestMs = Math.max(0, Math.min(byAgeMs, byBytesMs));
  return Number.isFinite(soonestMs) ? Math.round(soonestMs) : undefined;
}

function bytesPerMs(
  { state, log, nowMs }: Pick<LagQuestion, "state" | "log" | "nowMs">,
): number {
  const since = log.offsetAtTime(nowMs - RATE_SPAN_MS);
  const records = log.nextOffset - since;
  if (records <= 0) return 0;
  // A log that is younger than the span has its rate over its own life.
  const firstMs = readSingleRecord(log, since)?.appendTimeMs ?? nowMs;
  const isYoung = since === log.lowestOffset;
  const spanMs = isYoung
    ? Math.min(RATE_SPAN_MS, nowMs - firstMs)
    : RATE_SPAN_MS;
  return records * averageRecordBytes(state) / Math.max(spanMs, 1_000);
}
