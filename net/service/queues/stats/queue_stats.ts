/** Computes the statistics of a work queue, for listings and metrics. */
import { getCopiedEnd } from "../../../../core/cluster/logs/restore_origin.ts";
import type {
  OldestJob,
  QueueStats,
} from "../../../../core/cluster/queues/queue_stats.ts";
import { findQueueLimits } from "../../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import {
  countStoredJobs,
  countWaitingJobs,
  findEarliest,
} from "../../../../core/cluster/queues/store_state.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { tryCall } from "../../../../core/errors.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import {
  getAgeMinMs,
  measureAge,
  type StartTime,
} from "../../../../core/timing/age.ts";
import { boundFutureTime, readOrEstimateTime } from "../../append_times.ts";
import {
  type GroupReplica,
  readSingleRecord,
  type ServedLog,
} from "../../replica.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import { SUPERSEDED_DUE_MS } from "../outcomes/superseded_jobs.ts";
import { JobStore } from "../store/job_store.ts";

/** The time after which a stored job should have returned if there are workers, and they keep up. */
const OVERDUE_MS = 500;

/** Maximum number of ready jobs, and of blocked ones, whose due times a search for the oldest job compares. */
const COMPARED_JOBS_MAX = 10_000;

/** Maximum number of jobs that a search for the oldest job reads ahead of the leader's scan. */
const UNSCANNED_JOBS_MAX = 32;

/** The time at which a job first became due. */
interface DueTime extends StartTime {
  /**
   * The end of the job's delay, or 0 if it has none. It is undefined if the delay is
   * unknown, and `timeMs` may then lack it.
   */
  readonly notBeforeMs: number | undefined;
}

/** The inputs of `computeQueueStats`. */
export interface QueueStatsInput {
  readonly replica: GroupReplica;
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
  const oldest = counts.open === 0 ? undefined : findOldestJob(input);
  if (isCold(oldest)) return oldest;
  const { fullError } = input.replica.atomicWriter;
  const stall = input.queue?.mover.archiveError ??
    (counts.open > counts.delayed ? fullError : undefined);
  return {
    ...counts,
    oldest,
    ...stall && { stallReason: stall.message },
  };
}

/** The statistics of a queue that do not depend on its records. */
export type JobCounts = Omit<QueueStats, "oldest">;

/** Returns the numbers of jobs and workers of a queue. It reads no records. */
export function countJobs(
  { state, log, queue, nowMs }: QueueStatsInput,
): JobCounts {
  const { finished, store } = state;
  const running = queue?.listRunningJobs().map(({ offset }) => offset) ?? [];
  const trimmedCount = finished.countOpenBelow(log.lowestOffset);
  // A gap is finished when it is scanned, which is before any later job is.
  const gapCount = countGapOffsets(
    log,
    Math.max(finished.end, log.lowestOffset),
  );
  const open = countStoredJobs(store) + Math.max(
    0,
    finished.countOpenBelow(log.stableOffset) - trimmedCount - gapCount,
  );
  // These jobs are deleted from the log, but may still complete or get a dead
  // letter.
  const recoverableCount = [...running, ...state.deadOffsets]
    .filter((offset) => offset < log.lowestOffset && !finished.has(offset))
    .length;
  // Each timer of a run that is overdue may be due, and only its pages could tell.
  const overdueAtMs = queue?.workerCount ? nowMs - OVERDUE_MS : nowMs;
  const maybeDueCount = store.summary.runs
    .reduce((sum, run) => run.dueMs <= overdueAtMs ? sum + run.count : sum, 0);
  const storedDelayedCount = Math.max(0, store.summary.delayed - maybeDueCount);
  const postponedCount = state.failed.values().reduce(
    (sum, { attempts, dueMs }) => sum + Number(attempts === 0 && dueMs > nowMs),
    0,
  );
  const isPartial = !queue?.isScanned ||
    storedDelayedCount < store.summary.delayed;
  return {
    workers: queue?.workerCount ?? 0,
    ...(hasAbsentWorkers(state, queue) && { hasAbsentWorkers: true }),
    open,
    running: running.length,
    failed: store.summary.retrying +
      state.failed.values().reduce(
        (sum, { attempts }) => sum + Math.min(attempts, 1),
        0,
      ) - running.filter((it) => state.failed.get(it)?.attempts).length,
    delayed: (queue?.delayedCount ?? 0) + storedDelayedCount + postponedCount,
    ...(open > 0 && isPartial && { isDelayedPartial: true }),
    dead: state.deadLetterCount,
    deleted: state.deletedCount + trimmedCount - recoverableCount,
    ...(queue?.pump.isThrottled && { isThrottled: true }),
    isAtLimit: queue?.isAtLimit ?? false,
    ...(queue?.letterError !== undefined && {
      unwrittenLetters: { count: state.dead.length, reason: queue.letterError },
    }),
  };
}

/**
 * Reports whether a registered worker has not reconnected to this leader. No worker is
 * connected to a queue that the leader has not opened.
 */
export function hasAbsentWorkers(
  state: QueueState,
  queue: LeaderQueue | undefined,
): boolean {
  return queue?.hasAbsentWorkers ?? state.workers.size > 0;
}

/** Returns a lower bound on the number of offsets without a record, from `from` on. */
function countGapOffsets(log: ServedLog, from: number): number {
  if (!log.mayHaveGaps || from >= log.stableOffset) return 0;
  return log.stableOffset - from - log.countRecords(from);
}

/** Returns the job that has been due longest. */
export function findOldestJob(
  input: QueueStatsInput,
): OldestJob | undefined | Cold {
  const { state, log, queue, nowMs } = input;
  const dueOffsets = listOldestCandidates(input);
  const firstOpen = state.finished.nextOpenOffset(log.lowestOffset);
  const hasOpen = firstOpen < log.stableOffset;
  const jobs = listOldestStored(input, {
    isAlone: dueOffsets.length === 0 && !hasOpen,
  });
  const waiter = queue?.mover.oldestWaiters.find();
  if (isCold(waiter)) return waiter;
  if (waiter !== undefined) {
    const { offset, attempts, dueMs } = waiter;
    jobs.push({
      offset,
      attempts: state.failed.get(offset)?.attempts ?? attempts,
      ...measureAge({ timeMs: dueMs }, nowMs),
      worker: queue?.describe(offset)?.worker,
    });
  }
  let hasDue = false;
  for (const offset of dueOffsets) {
    const time = readDueTime(input, offset);
    if (isCold(time)) return time;
    // A job that became ready while the clock was ahead may no longer be due.
    const job = describeJob(input, offset, time);
    hasDue ||= !job.mayBeDelayed;
    jobs.push(job);
  }
  if (!hasDue && hasOpen) {
    const isNoneDue = queue?.isScanned && dueOffsets.length === 0;
    const countMax = isNoneDue ? 1 : UNSCANNED_JOBS_MAX;
    const job = findFirstDueJob(input, { firstOpen, countMax });
    if (isCold(job)) return job;
    jobs.push(job);
  }
  const [oldest] = jobs.sort((a, b) =>
    b.ageMs - a.ageMs || Number(!b.mayBeDelayed) - Number(!a.mayBeDelayed) ||
    a.offset - b.offset
  );
  // A restore or a copy gives a record a new append time, so the job may be older.
  const copiedEnd = getCopiedEnd(input.replica.logs.settings(state.logId));
  return oldest !== undefined && oldest.offset < copiedEnd && oldest.ageMs > 0
    ? { ...oldest, ageMinMs: getAgeMinMs(oldest) }
    : oldest;
}

/**
 * Returns the first due job among the first `countMax` open ones. If it finds none, it
 * returns the first open job, with `mayBeDelayed`.
 */
function findFirstDueJob(
  input: QueueStatsInput,
  { firstOpen, countMax }: {
    readonly firstOpen: number;
    readonly countMax: number;
  },
): OldestJob | Cold {
  const { state, log } = input;
  const firstTime = readDueTime(input, firstOpen);
  if (isCold(firstTime)) return firstTime;
  const first = describeJob(input, firstOpen, firstTime);
  if (!first.mayBeDelayed) return first;
  let [offset, time] = [firstOpen, firstTime];
  // A job with an unknown delay ends the search, because it may be the oldest.
  for (let count = 1; count < countMax; count++) {
    offset = state.finished.nextOpenOffset(offset + 1);
    if (time.notBeforeMs === undefined || offset >= log.stableOffset) break;
    // A record that is cold or unreadable must not hold up the statistics.
    const next = tryCall(() => readDueTime(input, offset));
    if (next === undefined || isCold(next)) break;
    time = next;
    const job = describeJob(input, offset, time);
    if (!job.mayBeDelayed) return job;
  }
  return first;
}

/** Returns the statistics of an open job that is not in the store. */
function describeJob(
  { state, log, queue, nowMs }: QueueStatsInput,
  offset: number,
  time: DueTime,
): OldestJob {
  const job = queue?.describe(offset);
  const attempts = state.failed.get(offset)?.attempts ?? 0;
  const worker = job?.state === "held"
    ? queue?.absentWorker
    : job?.worker ?? job?.lease?.worker;
  const hasStarted = attempts > 0 || worker !== undefined;
  if (!hasStarted && (time.notBeforeMs ?? 0) > nowMs) {
    return { offset, attempts, ageMs: 0, mayBeDelayed: true, worker };
  }
  const mayBeDelayed = !hasStarted && time.notBeforeMs === undefined;
  return {
    offset,
    attempts,
    ...measureAge(boundDueTime(log, time, { offset, nowMs }), nowMs),
    ...mayBeDelayed && { mayBeDelayed },
    worker,
  };
}

/** Like `boundFutureTime`, for the due time of a job, which is never before the end of its delay. */
function boundDueTime(
  log: ServedLog,
  time: DueTime,
  position: { readonly offset: number; readonly nowMs: number },
): StartTime {
  const { notBeforeMs } = time;
  if (notBeforeMs === undefined || notBeforeMs > position.nowMs) return time;
  const bound = boundFutureTime(log, time, position);
  if (bound === time) return time;
  const timeMs = Math.max(bound.timeMs, notBeforeMs);
  return { timeMs, timeMaxMs: timeMs };
}

/**
 * Returns the active jobs that may have been due longest. That includes blocked ones, because
 * the first job of their key may be postponed.
 */
function listOldestCandidates(
  { state, log, queue }: QueueStatsInput,
): number[] {
  const exists = (offset: number): boolean =>
    offset >= log.lowestOffset || state.store.returned.has(offset);
  const live = [
    ...queue?.listRunningJobs() ?? [],
    ...queue?.listDue(COMPARED_JOBS_MAX) ?? [],
  ].filter(({ offset, attempts }) => attempts === 0 && exists(offset));
  // Only its record tells when a job without a delay, or one that has failed, was first due.
  let [plain, delayed] = [Infinity, { offset: Infinity, dueMs: Infinity }];
  for (const job of live) {
    if (job.dueMs === 0) plain = Math.min(plain, job.offset);
    else if (job.dueMs < delayed.dueMs) delayed = job;
  }
  let failed = Infinity;
  for (const [offset, { attempts }] of state.failed) {
    if (attempts > 0 && exists(offset)) failed = Math.min(failed, offset);
  }
  const offsets = new Set([
    plain,
    delayed.offset,
    failed,
    queue?.firstReady?.offset ?? Infinity,
    queue?.firstHeld?.offset ?? Infinity,
    queue?.isScanned ? Infinity : findFirstReturned(state),
  ]);
  return [...offsets].filter((offset) => offset < Infinity);
}

/** Returns the offset of the open job that has returned first, or Infinity. */
function findFirstReturned({ store }: QueueState): number {
  return store.returned.entries().find(([, { isOpen }]) => isOpen)?.[0] ??
    Infinity;
}

/** Returns the first job of the store if it is due, or if the main line has no open job. */
function listOldestStored(
  { state: { store }, nowMs }: QueueStatsInput,
  { isAlone }: { readonly isAlone: boolean },
): OldestJob[] {
  const { summary } = store;
  const timer = findEarliest(summary.runs);
  if (timer === undefined || countWaitingJobs(summary) === 0) return [];
  const ageMs = Math.max(0, nowMs - timer.dueMs);
  const job = { offset: timer.offset, attempts: 0, ageMs, worker: undefined };
  if (timer.dueMs <= nowMs) return [job];
  return isAlone ? [{ ...job, mayBeDelayed: true }] : [];
}

/** Returns the time at which a job first became due. It never reads the archive. */
function readDueTime(
  { replica, state, log, queue, nowMs }: QueueStatsInput,
  offset: number,
): DueTime | Cold {
  const { attempts, dueMs = 0 } = state.failed.get(offset) ?? {};
  // A job that was postponed, and has never failed, is like a delayed one.
  if (attempts === 0 && dueMs > SUPERSEDED_DUE_MS) {
    return { timeMs: dueMs, notBeforeMs: dueMs };
  }
  // `OldestWaiters` knows when a job that has failed in the store was first due.
  if (state.store.returned.has(offset)) {
    const job = queue?.describe(offset) ??
      new JobStore(replica, state, log).readReturned(offset);
    if (isCold(job)) return job;
    const timeMs = Math.max(job.dueMs, job.appendTimeMs) || nowMs;
    return { timeMs, notBeforeMs: job.dueMs };
  }
  const ignoresDelays = findQueueLimits(replica, state)?.ignoresDelays === 1;
  let notBeforeMs = ignoresDelays ? 0 : undefined;
  const time = readOrEstimateTime(log, { offset, nowMs }, () => {
    const batch = readSingleRecord(log, offset);
    if (batch === undefined || isCold(batch)) return batch;
    notBeforeMs ??= parseNotBefore(
      decodeRecord(batch.buffer, batch.recordsStart).headers,
    );
    return Math.max(batch.appendTimeMs, notBeforeMs);
  });
  if (isCold(time)) return time;
  // An offset without a record is no job, so it is never due.
  if (time === undefined) return { timeMs: nowMs, notBeforeMs: Infinity };
  if (time.timeMaxMs === undefined) return { ...time, notBeforeMs };
  // An estimate lacks the delay that the header of the record sets. The leader knows it
  // for a job in memory, and has a lower bound for any other job that it has scanned.
  const scannedDueMs = queue?.estimateDueMs(offset) ?? 0;
  if (queue?.describe(offset) !== undefined || scannedDueMs > nowMs) {
    notBeforeMs = scannedDueMs;
  }
  return {
    timeMs: Math.max(time.timeMs, scannedDueMs),
    timeMaxMs: Math.max(time.timeMaxMs, scannedDueMs),
    notBeforeMs,
  };
}
