/** Recreates the work queues of one restored log, with their settings and progress. */
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import type { OffsetRange } from "../../../core/pack/run.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { ImportedJob } from "../../../net/service/queues/setup/store_import.ts";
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

/** The offsets of a log in the backup, and where they are in the restored log. */
export interface OffsetMapping extends OffsetRange {
  /**
   * The offsets below `fromOffset` whose jobs are still open, in order. They become the
   * offsets from 0 on, and `fromOffset` becomes the next.
   */
  readonly expired: readonly number[];
}

/** Returns the offsets below `fromOffset` at which the given queues have open jobs. */
export function listExpiredJobs(
  queues: readonly QueueState[],
  { stored, fromOffset }: {
    readonly stored: StoredJobs;
    readonly fromOffset: number;
  },
): number[] {
  const offsets = queues.flatMap((queue) => stored.get(queue) ?? [])
    .filter(({ offset, isDead }) => offset < fromOffset && !isDead)
    .map(({ offset }) => offset);
  return [...new Set(offsets)].sort((a, b) => a - b);
}

/**
 * Recreates the queues of a log whose records and cursors are already restored.
 * Job offsets are shifted to match the records. Calling it again has no
 * further effect.
 */
export async function restoreQueues(
  client: ProglogClient,
  { log, name, range, sections, stored }: {
    readonly log: BackupLog;
    /** Name of the restored log. */
    readonly name: string;
    readonly range: OffsetMapping;
    readonly sections: Sections;
    readonly stored: StoredJobs;
  },
): Promise<void> {
  for (const queue of sections.queues.listByLog(log.id)) {
    const { attemptsMax, retryMs, isByKey } = queue;
    const options = {
      log: name,
      queue: queue.name,
      attemptsMax,
      retryMs,
      byKey: isByKey,
    };
    const { finished, failed } = shiftProgress(queue, range);
    do {
      await client.queues.import({
        options,
        finished: finished.splice(0, ITEMS_PER_REQUEST),
        failed: failed.splice(0, ITEMS_PER_REQUEST),
        keepsStored: true,
      });
    } while (finished.length + failed.length > 0);
    for (const jobs of toRequests(stored.get(queue) ?? [], range)) {
      await client.queues.import({ options, stored: jobs });
    }
    if (sections.queues.pauses.has(queue)) {
      await client.queues.pause({ log: name, queue: queue.name });
    }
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
  }
}

/** Yields the jobs of a store with their new offsets, in parts that fit into a request. */
function* toRequests(
  jobs: readonly ImportedJob[],
  { fromOffset, expired }: OffsetMapping,
) {
  const expiredOffsets = new Map(expired.map((offset, n) => [offset, n]));
  let [part, sizeBytes] = [[] as ReturnType<typeof toMessage>[], 0];
  for (const job of jobs) {
    // A dead job ends with its record.
    if (job.offset < fromOffset && job.isDead) continue;
    const jobBytes = job.record.length + 3 * job.reason.length +
      JOB_OVERHEAD_BYTES;
    if (part.length > 0 && sizeBytes + jobBytes > REQUEST_BYTES_MAX) {
      yield part;
      [part, sizeBytes] = [[], 0];
    }
    const offset = expiredOffsets.get(job.offset) ??
      job.offset - fromOffset + expired.length;
    part.push(toMessage({ ...job, offset }));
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

/** Returns the finished ranges and failed jobs of a queue's main line, with their new offsets. */
function shiftProgress(
  queue: QueueState,
  { fromOffset, endOffset, expired }: OffsetMapping,
) {
  const shift = fromOffset - expired.length;
  const { floor, runs } = queue.finished;
  const finished = [{ start: queue.store.startOffset, end: floor }, ...runs]
    .filter(({ start, end }) =>
      Math.max(start, fromOffset) < Math.min(end, endOffset)
    )
    .map(({ start, end }) => {
      const from = Math.max(start, fromOffset);
      return {
        offset: BigInt(from - shift),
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
  ).map((job) => ({
    offset: BigInt(job.offset - shift),
    attempts: job.attempts,
    dueMs: BigInt(job.dueMs),
    reason: job.reason,
    isDead: job.isDead,
  }));
  return { finished, failed };
}
