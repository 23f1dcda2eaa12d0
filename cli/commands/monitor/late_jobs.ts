/**
 * Finds the waiting jobs whose due time may come from a clock that was ahead. A job stores
 * only its due time, not the delay that was requested, so the leader cannot correct it.
 */
import { isRestored } from "../../../core/cluster/logs/restore_origin.ts";
import { isProglogError } from "../../../core/errors.ts";
import { JOB_BACKOFF_MAX_MS } from "../../../core/limits.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import type {
  JobInfo,
  LogInfo,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { listLogsIfPossible } from "../../shared/partitions.ts";
import {
  describeNamedQueue,
  formatQueueCommand,
  type NamedQueue,
} from "../../shared/queue_names.ts";
import type { Diagnosis } from "./diagnoses.ts";
import { searchJobs, type SearchScope } from "./job_search.ts";

/** Maximum number of jobs that are examined for each queue and state. */
const JOBS_MAX = 1_000;
/** Maximum number of jobs that a remedy names. The next run of `doctor` names further ones. */
const NAMED_JOBS_MAX = 20;

/** The jobs of one queue to examine. */
interface Search {
  readonly queue: NamedQueue;
  readonly state: "retrying" | "delayed";
}

/**
 * Reports the first late job of each queue and state. It reports none while the leader's
 * clock is wrong, or if the user may not read all topics.
 */
export function checkLateJobs(
  queues: readonly NamedQueue[],
  scope: SearchScope,
): Promise<Diagnosis[]> {
  // The snapshot is a few seconds old, which the tolerance of a minute covers.
  return searchJobs(listSearches(queues), findLateJob, scope);
}

/** Lists the failed jobs first, because a search for delayed ones may read a backlog. */
function listSearches(queues: readonly NamedQueue[]): Search[] {
  return [
    ...queues.filter(({ failed }) => failed > 0)
      .map((queue): Search => ({ queue, state: "retrying" })),
    ...queues.filter(({ delayed, isDelayedPartial }) =>
      delayed > 0 || isDelayedPartial
    )
      .map((queue): Search => ({ queue, state: "delayed" })),
  ];
}

/** Returns a notice for the first late job, which counts the others that it has seen. */
async function findLateJob(
  client: ProglogClient,
  { queue, state }: Search,
  nowMs: number,
): Promise<Diagnosis | undefined> {
  let firstProblem: string | undefined;
  const offsets: number[] = [];
  let count = 0;
  let labels: LogInfo["labels"] | undefined;
  try {
    const filter = { log: queue.log, queue: queue.queue, state };
    for await (const job of client.queues.jobs(filter)) {
      if (hasFutureTimestamp(job, nowMs)) {
        labels ??= await readLabels(client, queue.log);
      }
      const problem = findProblem(job, { queue, labels, nowMs });
      if (problem !== undefined) offsets.push(job.offset);
      firstProblem ??= problem;
      if (++count === JOBS_MAX) break;
    }
  } catch (error) {
    // The time is up, or the queue was deleted or is denied to the user.
    if (!isProglogError(error)) throw error;
  }
  if (firstProblem === undefined) return undefined;
  return toDiagnosis({ queue, state }, offsets, firstProblem);
}

/** Reports whether the timestamp of a job's record is more than a minute after `nowMs`. */
function hasFutureTimestamp({ record }: JobInfo, nowMs: number): boolean {
  return (record?.timestampMs ?? 0) > nowMs + MINUTE_MS;
}

/** Returns the labels of a log, or none if it is not visible. */
async function readLabels(
  client: ProglogClient,
  log: string,
): Promise<LogInfo["labels"]> {
  const logs = await listLogsIfPossible(client, log);
  return logs.find(({ name }) => name === log)?.labels ?? {};
}

/** Returns why a job is suspect, if it is. A producer or a worker may have chosen its due time. */
function findProblem(
  job: JobInfo,
  { queue, labels, nowMs }: {
    readonly queue: NamedQueue;
    /** The labels of the queue's log. They are needed only for a future timestamp. */
    readonly labels: LogInfo["labels"] | undefined;
    readonly nowMs: number;
  },
): string | undefined {
  const { offset, state, appendTimeMs, dueMs = 0 } = job;
  const waitMs = dueMs - nowMs;
  if (waitMs <= MINUTE_MS) return undefined;
  const wait = formatDuration(waitMs);
  if (appendTimeMs > nowMs + MINUTE_MS) {
    return `was added by a clock that was ahead of the leader's, and is due in ${wait}`;
  }
  const backoffMaxMs = Math.max(queue.retryMs, JOB_BACKOFF_MAX_MS);
  if (state === "retrying" && waitMs > backoffMaxMs + MINUTE_MS) {
    return `has failed, and is next due in ${wait}, which exceeds the queue's backoff: its worker asked for that, or a clock was wrong`;
  }
  // A restore replaces the append time. It keeps the original one as the timestamp,
  // unless the producer has set a timestamp, and the two cases look the same.
  if (hasFutureTimestamp(job, nowMs) && isRestored(labels, offset)) {
    return `was restored with a timestamp in the future, and is due in ${wait}: its producer set that timestamp, or a clock was ahead when it was added`;
  }
  return undefined;
}

/** Returns the notice about the suspect jobs of a search. `problem` is that of the first. */
function toDiagnosis(
  { queue, state }: Search,
  offsets: readonly number[],
  problem: string,
): Diagnosis {
  const named = offsets.slice(0, NAMED_JOBS_MAX).map(String);
  const retry = formatQueueCommand("retry", queue, named);
  const otherCount = offsets.length - 1;
  const noun = otherCount === 1 ? "job is" : "jobs are";
  const others = otherCount === 0
    ? ""
    : `. At least ${otherCount} more ${state} ${noun} affected`;
  return {
    observation: `${describeNamedQueue(queue)}: job ${
      offsets[0]
    } ${problem}${others}`,
    remedy: `If that is too late, run ${
      otherCount === 0 ? "it" : "them"
    } now with \`${retry}\`, and look for others with \`${
      formatQueueCommand("jobs", queue)
    }\``,
    isNotice: true,
  };
}
