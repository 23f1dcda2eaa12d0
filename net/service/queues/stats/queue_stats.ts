/** Computes the statistics of a work queue, for listings and metrics. */
import type {
  OldestJob,
  QueueStats,
} from "../../../../core/cluster/queues/queue_stats.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import { readSingleRecord, type ServedLog } from "../../replica.ts";
import type { LeaderQueue } from "../leader_queue.ts";

/** The inputs of `computeQueueStats`. */
export interface QueueStatsInput {
  readonly state: QueueState;
  readonly log: ServedLog;
  /**
   * The live state, or undefined if the leader has not opened the queue yet.
   */
  readonly queue: LeaderQueue | undefined;
  readonly nowMs: number;
}

/**
 * Returns the statistics of a queue on the leader, or `Cold`. Throws if the
 * oldest job is unreadable.
 */
export function computeQueueStats(input: QueueStatsInput): QueueStats | Cold {
  const counts = countJobs(input);
  const oldest = counts.open === 0 ? undefined : findOldest(input);
  return isCold(oldest) ? oldest : { ...counts, oldest };
}

/** The statistics of a queue that do not depend on its records. */
export type JobCounts = Omit<QueueStats, "oldest">;

/** Returns the numbers of jobs and workers of a queue. It reads no records. */
export function countJobs({ state, log, queue }: QueueStatsInput): JobCounts {
  const { finished } = state;
  const running = queue?.listRunningJobs().map(({ offset }) => offset) ?? [];
  const trimmedCount = finished.countOpenBelow(log.lowestOffset);
  // A gap is finished when it is scanned, which is before any later job is.
  const gapCount = countGapOffsets(
    log,
    Math.max(finished.end, log.lowestOffset),
  );
  const open = Math.max(
    0,
    finished.countOpenBelow(log.stableOffset) - trimmedCount - gapCount,
  );
  // These jobs are deleted from the log, but may still complete or get a dead
  // letter.
  const recoverableCount = [...running, ...state.deadOffsets]
    .filter((offset) => offset < log.lowestOffset && !finished.has(offset))
    .length;
  return {
    workers: queue?.workerCount ?? state.workers.size,
    open,
    running: running.length,
    failed: state.failed.size,
    delayed: queue?.delayedCount ?? 0,
    ...(open > 0 && !queue?.isScanned && { isDelayedPartial: true }),
    dead: state.deadLetterCount,
    deleted: state.deletedCount + trimmedCount - recoverableCount,
    ...(queue?.pump.isThrottled && { isThrottled: true }),
    isAtLimit: queue?.isAtLimit ?? false,
    ...(queue?.letterError !== undefined && {
      unwrittenLetters: { count: state.dead.length, reason: queue.letterError },
    }),
  };
}

/** Returns a lower bound on the number of offsets without a record, from `from` on. */
function countGapOffsets(log: ServedLog, from: number): number {
  if (!log.mayHaveGaps || from >= log.stableOffset) return 0;
  return log.stableOffset - from - log.countRecords(from);
}

/**
 * Returns the job that has been due longest, among the first running, failed
 * and ready ones. A job that waits for an earlier one with the same key need
 * not be considered, since it always follows one of those.
 */
function findOldest(input: QueueStatsInput): OldestJob | undefined | Cold {
  const { state, log, queue, nowMs } = input;
  const running = queue?.listRunningJobs().map(({ offset }) => offset) ?? [];
  const findLowest = (offsets: Iterable<number>): number => {
    let lowest = Infinity;
    for (const offset of offsets) {
      if (offset >= log.lowestOffset) lowest = Math.min(lowest, offset);
    }
    return lowest;
  };
  const dueOffsets = [
    findLowest(running),
    findLowest(state.failed.keys()),
    queue?.firstReady?.offset ?? Infinity,
  ].filter((offset) => offset < Infinity);
  const candidates = dueOffsets.length > 0
    ? dueOffsets
    : [state.finished.nextOpenOffset(log.lowestOffset)];
  const jobs: OldestJob[] = [];
  for (const offset of candidates) {
    const dueMs = readDueTime(input, offset);
    if (isCold(dueMs)) return dueMs;
    const job = queue?.describe(offset);
    jobs.push({
      offset,
      attempts: state.failed.get(offset)?.attempts ?? 0,
      ageMs: Math.max(0, nowMs - (dueMs ?? nowMs)),
      worker: job?.worker ?? job?.lease?.worker,
    });
  }
  return jobs.sort((a, b) => b.ageMs - a.ageMs || a.offset - b.offset)[0];
}

/** Returns the time at which a job first became due. It reads no pack. */
function readDueTime(
  { log, queue }: QueueStatsInput,
  offset: number,
): number | undefined | Cold {
  const packedTimeMs = log.estimatePackedTimeMs(offset);
  if (packedTimeMs !== undefined) {
    return Math.max(packedTimeMs, queue?.estimateDueMs(offset) ?? 0);
  }
  const batch = readSingleRecord(log, offset);
  if (batch === undefined || isCold(batch)) return batch;
  const { headers } = decodeRecord(batch.buffer, batch.recordsStart);
  return Math.max(batch.appendTimeMs, parseNotBefore(headers));
}
