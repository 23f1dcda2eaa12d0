/** Recreates the work queues of one restored log, with their settings and progress. */
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import { hasStoredJobs } from "../../../core/cluster/queues/store_state.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { OffsetRange } from "../../../core/pack/run.ts";
import type { JobDiscard } from "../../../net/client/jobs.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { ImportedJob } from "../../../net/service/queues/setup/store_import.ts";
import { describeTopicQueue } from "../../shared/queue_names.ts";
import { printNotice } from "../../terminal/output.ts";
import type { EndedJob, EndedJobs } from "./ended_jobs.ts";
import type { BackupLog } from "./read_backup.ts";
import type { StoredJobs } from "./stored_jobs.ts";

/**
 * Maximum number of finished ranges in one import request. The same limit
 * applies separately to failed jobs.
 */
const ITEMS_PER_REQUEST = 150;
/** The size of the stored jobs at which an import request is full. */
const REQUEST_BYTES_MAX = 256 * 1024;
/** An upper bound on the size of a stored job without its record and its reason. */
const JOB_OVERHEAD_BYTES = 64;
/** Maximum number of jobs in one request that discards them. */
const DISCARDED_JOBS_MAX = 1_000;
/** The due time of a job that the restore is about to end. */
const NEVER_MS = Number.MAX_SAFE_INTEGER;

/**
 * Recreates the queues of a log whose records and cursors are already restored.
 * Calling it again has no further effect.
 */
export async function restoreQueues(
  client: ProglogClient,
  { log, name, range, sections, stored, ended, hasCopiedLetters }: {
    readonly log: BackupLog;
    /** Name of the restored log. */
    readonly name: string;
    readonly range: OffsetRange;
    readonly sections: Sections;
    readonly stored: StoredJobs;
    readonly ended: EndedJobs;
    /** Whether its dead-letter log is restored with it. */
    readonly hasCopiedLetters: boolean;
  },
): Promise<void> {
  const queues = sections.queues.listByLog(log.id);
  if (queues.length === 0) return;
  const existing = new Set(
    await Array.fromAsync(client.queues.list({ log: name }), (it) => it.queue),
  );
  for (const queue of queues) {
    const { attemptsMax, retryMs, isByKey } = queue;
    const options = {
      log: name,
      queue: queue.name,
      attemptsMax,
      retryMs,
      byKey: isByKey,
    };
    const endedJobs = (ended.get(queue) ?? [])
      .filter((job) => isRestorable(job, queue, range));
    const target = { log: name, queue: queue.name };
    const isNew = !existing.has(queue.name);
    if (isNew) {
      // Unless it imports progress, a new queue resolves the letters of its log's jobs.
      await client.queues.import({ options, keepsStored: hasCopiedLetters });
    }
    await resolveOldLetters(client, target, { jobs: endedJobs, isNew });
    const { finished, failed } = listProgress(queue, range, endedJobs);
    do {
      await client.queues.import({
        options,
        finished: finished.splice(0, ITEMS_PER_REQUEST),
        failed: failed.splice(0, ITEMS_PER_REQUEST),
        keepsStored: true,
      });
    } while (finished.length + failed.length > 0);
    const storedJobs = [...stored.get(queue) ?? [], ...toStoredJobs(endedJobs)];
    for (const jobs of toRequests(storedJobs, range)) {
      await client.queues.import({ options, stored: jobs });
    }
    await endJobs(client, target, endedJobs);
    if (sections.queues.pauses.has(queue)) {
      await client.queues.pause(target);
    }
  }
}

/**
 * Resolves the letters that dead jobs already have in the target, because new ones replace
 * them. They were restored too, or have outlived the topic. Unless the queue is new, an
 * earlier run may have written its letters, so only those of another topic are resolved.
 */
async function resolveOldLetters(
  client: ProglogClient,
  target: { readonly log: string; readonly queue: string },
  { jobs, isNew }: {
    readonly jobs: readonly EndedJob[];
    readonly isNew: boolean;
  },
): Promise<void> {
  const jobsByLetter = new Map(
    jobs.flatMap((job) =>
      job.letter === undefined ? [] : [[job.letter, job] as const]
    ),
  );
  if (jobsByLetter.size === 0) return;
  const offsets: number[] = [];
  for await (const dead of client.queues.jobs({ ...target, state: "dead" })) {
    const { letter, offset, reason = "", isForeign } = dead;
    if (letter === undefined || !(isNew || isForeign)) continue;
    const job = jobsByLetter.get(letter);
    if (job?.offset === offset && job.reason === reason) offsets.push(letter);
  }
  await discardJobs(client, { ...target, offsets, isLetter: true });
}

/** Reports whether the restored queue can have a job that has ended without success. */
export function isRestorable(
  { offset, record, isStored = false }: EndedJob,
  { store }: QueueState,
  { fromOffset, endOffset }: OffsetRange,
): boolean {
  if (isStored) return true;
  return offset < endOffset &&
    (record !== undefined || offset >= Math.max(fromOffset, store.startOffset));
}

/** Reports whether the restore of a queue imports finished, failed or stored jobs. */
export function hasProgress(
  queue: QueueState,
  range: OffsetRange,
  ended: readonly EndedJob[],
): boolean {
  const jobs = ended.filter((job) => isRestorable(job, queue, range));
  const { finished, failed } = listProgress(queue, range, jobs);
  return finished.length + failed.length + toStoredJobs(jobs).length > 0 ||
    hasStoredJobs(queue.store);
}

/** Returns the dead jobs that bring their own record, as waiting jobs that `endJobs` ends. */
function toStoredJobs(jobs: readonly EndedJob[]): ImportedJob[] {
  return jobs.flatMap(({ offset, attempts, reason, record, isCorrected }) =>
    record === undefined ? [] : {
      offset,
      attempts,
      reason,
      record,
      dueMs: NEVER_MS,
      appendTimeMs: Date.now(),
      isAdmitted: false,
      isDead: false,
      isCorrected: isCorrected ?? false,
    }
  );
}

/**
 * Gives imported jobs their endings, as an operator would. Each request selects the jobs
 * by their state or skips those that have ended, so it can be repeated.
 */
async function endJobs(
  client: ProglogClient,
  target: Pick<JobDiscard, "log" | "queue">,
  jobs: readonly EndedJob[],
): Promise<void> {
  const toOffsets = (group: readonly EndedJob[]) =>
    group.map(({ offset }) => offset);
  const toDiscard = ({ state, reason, attempts, record }: EndedJob) => {
    if (state === "canceled") return { reason, drop: true };
    // The import has made this job dead, unless the leader had parked it for its delay.
    if (record === undefined) return { state: "delayed" } as const;
    return { reason, state: attempts > 0 ? "retrying" : "delayed" } as const;
  };
  const groups = Map.groupBy(jobs, (job) => JSON.stringify(toDiscard(job)));
  for (const group of groups.values()) {
    const offsets = toOffsets(group);
    await discardJobs(client, { ...target, ...toDiscard(group[0]!), offsets });
  }
  const offsets = toOffsets(jobs.filter(({ state }) => state === "resolved"));
  await discardJobs(client, { ...target, offsets, state: "dead" });
}

/** Discards any number of jobs. */
async function discardJobs(
  client: ProglogClient,
  selection: JobDiscard,
): Promise<void> {
  const { length } = selection.offsets;
  for (let from = 0; from < length; from += DISCARDED_JOBS_MAX) {
    const offsets = selection.offsets.slice(from, from + DISCARDED_JOBS_MAX);
    await client.queues.discardJobs({ ...selection, offsets });
  }
}

/**
 * Restores the limits of the queues of a topic, given its first log. Call it after the
 * queues of all partitions are restored, because it creates those that are missing.
 */
export async function restoreQueueLimits(
  client: ProglogClient,
  { log, name, sections }: {
    readonly log: BackupLog;
    readonly name: string;
    readonly sections: Sections;
  },
): Promise<void> {
  const logIds = sections.topics.find(log.name)?.logIds ?? [];
  const queues = logIds.flatMap((id) => sections.queues.listByLog(id));
  for (const queue of new Set(queues.map(({ name }) => name))) {
    const limits = findQueueLimits(sections, { logId: log.id, name: queue });
    if (limits === undefined) continue;
    await client.queues.import({
      options: { log: name, queue },
      isTopic: true,
      limits: { ...limits, resultTtlMs: BigInt(limits.resultTtlMs ?? 0) },
    });
    if (limits.ignoresDelays) await ignoreDelays(client, { log: name, queue });
  }
}

/**
 * Makes the restored queue of a share group ignore delays, as the original did. It only
 * warns if the caller may not manage the group, because the rest needs no such permission.
 */
async function ignoreDelays(
  { queues }: ProglogClient,
  options: { readonly log: string; readonly queue: string },
): Promise<void> {
  try {
    await queues.import({ options, isTopic: true, ignoresDelays: true });
  } catch (error) {
    if (!isProglogError(error, "permission_denied")) throw error;
    const subject = describeTopicQueue(options.log, options.queue);
    printNotice(
      `warning: ${subject} applies the delays of records until proglog.delays.enable=false is set with \`proglog groups set\`: ${error.message}`,
    );
  }
}

/** Reports whether a job outlasts its record in the log. */
function hasOwnRecord({ isDead, record }: ImportedJob): boolean {
  return !isDead || record.length > 0;
}

/** Yields the jobs of a store in parts that fit into a request. */
function* toRequests(
  jobs: readonly ImportedJob[],
  range: OffsetRange,
) {
  let [part, sizeBytes] = [[] as ReturnType<typeof toMessage>[], 0];
  for (const job of jobs) {
    if (job.offset < range.fromOffset && !hasOwnRecord(job)) continue;
    const jobBytes = job.record.length + 3 * job.reason.length +
      JOB_OVERHEAD_BYTES;
    if (part.length > 0 && sizeBytes + jobBytes > REQUEST_BYTES_MAX) {
      yield part;
      [part, sizeBytes] = [[], 0];
    }
    part.push(toMessage(job));
    sizeBytes += jobBytes;
  }
  if (part.length > 0) yield part;
}

function toMessage(job: ImportedJob) {
  return {
    ...job,
    offset: BigInt(job.offset),
    dueMs: BigInt(job.dueMs),
    appendTimeMs: BigInt(job.appendTimeMs),
  };
}

/**
 * Returns the finished ranges and failed jobs of a queue's main line.
 * The ranges omit the jobs that are to end in another way than as done.
 */
function listProgress(
  queue: QueueState,
  { fromOffset, endOffset }: OffsetRange,
  endedJobs: readonly EndedJob[],
) {
  const ended = endedJobs.filter(({ record, isStored }) =>
    record === undefined && !isStored
  );
  const { floor, runs } = queue.finished;
  const finished = omitJobs([
    { start: queue.store.startOffset, end: floor },
    ...runs,
  ], ended)
    .filter(({ start, end }) =>
      Math.max(start, fromOffset) < Math.min(end, endOffset)
    )
    .map(({ start, end }) => {
      const from = Math.max(start, fromOffset);
      return {
        offset: BigInt(from),
        count: BigInt(Math.min(end, endOffset) - from),
      };
    });
  const failed = [
    ...[...queue.failed].map(([offset, job]) => ({
      ...job,
      offset,
      isDead: false,
    })),
    ...queue.dead.map((job) => ({ ...job, dueMs: 0, isDead: true })),
  ].filter(({ offset }) =>
    offset >= fromOffset && !queue.store.returned.has(offset)
  ).concat(
    ended.filter(({ state, attempts }) => state !== "canceled" || attempts > 0)
      .map((job) => ({
        ...job,
        dueMs: NEVER_MS,
        isDead: job.state !== "canceled",
      })),
  ).map((job) => ({
    offset: BigInt(job.offset),
    attempts: job.attempts,
    dueMs: BigInt(job.dueMs),
    reason: job.reason,
    isDead: job.isDead,
  }));
  return { finished, failed };
}

/** Returns ranges without the offsets of some jobs. Both are sorted. A range may be empty. */
function omitJobs(
  ranges: readonly { readonly start: number; readonly end: number }[],
  jobs: readonly EndedJob[],
) {
  const remaining = [];
  let index = 0;
  for (let { start, end } of ranges) {
    for (; (jobs[index]?.offset ?? Infinity) < end; index++) {
      const { offset } = jobs[index]!;
      remaining.push({ start, end: offset });
      start = Math.max(start, offset + 1);
    }
    remaining.push({ start, end });
  }
  return remaining;
}
