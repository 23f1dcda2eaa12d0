/**
 * Finds the oldest due job of the queues for which the leader cannot tell it. The listing
 * of queues never reads the archive, so it does not know whether an archived job is delayed.
 */
import { isProglogError } from "../../../core/errors.ts";
import type { JobInfo, ProglogClient } from "../../../net/client/mod.ts";
import { findQueueProblems } from "../../shared/queue_findings.ts";
import type { NamedQueue } from "../../shared/queue_names.ts";
import { searchJobs, type SearchScope } from "./job_search.ts";

/** Maximum number of jobs that are examined for each queue. */
const JOBS_MAX = 500;

/**
 * Returns the queues, each with its oldest due job if a listing of its first jobs shows it.
 * It examines only those without a worker whose jobs would be reported as possibly overdue.
 */
export async function resolveOldestJobs(
  queues: readonly NamedQueue[],
  scope: SearchScope,
): Promise<NamedQueue[]> {
  const uncertain = queues.filter((queue) =>
    queue.workers === 0 && queue.oldest?.mayBeDelayed && hasOldJob(queue)
  );
  const resolved = new Map(await searchJobs(uncertain, resolveQueue, scope));
  return queues.map((queue) => resolved.get(queue) ?? queue);
}

/** Reports whether the oldest job of a queue is a problem. */
function hasOldJob(queue: NamedQueue): boolean {
  return findQueueProblems(queue).some(({ kind }) => kind === "old_job");
}

/** Returns a queue and its replacement, or undefined if its first jobs are inconclusive. */
async function resolveQueue(
  client: ProglogClient,
  queue: NamedQueue,
  nowMs: number,
): Promise<[NamedQueue, NamedQueue] | undefined> {
  const { jobs, isComplete } = await listFirstJobs(client, queue);
  const ages = jobs.filter(({ state }) => state !== "delayed").map((job) => ({
    offset: job.offset,
    attempts: job.attempts,
    worker: job.worker,
    ageMs: Math.max(0, nowMs - getDueMs(job)),
  }));
  const [oldest] = ages.sort((a, b) => b.ageMs - a.ageMs);
  const resolved = { ...queue, oldest };
  // An overdue job is a problem whatever the later jobs are. Its absence needs all of them.
  return isComplete || hasOldJob(resolved) ? [queue, resolved] : undefined;
}

/** Returns a time by which a job was due. For one that has failed, that is its next attempt. */
function getDueMs({ appendTimeMs, dueMs = 0 }: JobInfo): number {
  return Math.max(appendTimeMs, dueMs);
}

/** Returns the first open jobs of a queue, and whether it has no others. */
async function listFirstJobs(
  client: ProglogClient,
  { log, queue }: NamedQueue,
): Promise<{ jobs: JobInfo[]; isComplete: boolean }> {
  const jobs: JobInfo[] = [];
  try {
    for await (const job of client.queues.jobs({ log, queue })) {
      if (jobs.push(job) === JOBS_MAX) return { jobs, isComplete: false };
    }
  } catch (error) {
    // The time is up, the archive is unavailable, or the queue was deleted.
    if (!isProglogError(error)) throw error;
    return { jobs, isComplete: false };
  }
  return { jobs, isComplete: true };
}
