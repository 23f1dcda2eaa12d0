/** Recreates the work queues of one restored log, with their settings and progress. */
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import type { OffsetRange } from "../../../core/pack/run.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { BackupLog } from "./read_backup.ts";

/**
 * Maximum number of finished ranges in one import request. The same limit
 * applies separately to failed jobs.
 */
const ITEMS_PER_REQUEST = 150;

/**
 * Recreates the queues of a log whose records and cursors are already restored.
 * Job offsets are shifted to match the records. Calling it again has no
 * further effect.
 */
export async function restoreQueues(
  client: ProglogClient,
  { log, name, range, sections }: {
    readonly log: BackupLog;
    /** Name of the restored log. */
    readonly name: string;
    /** The offsets in the backup that correspond to 0 and to the end of that log. */
    readonly range: OffsetRange;
    readonly sections: Sections;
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
      });
    } while (finished.length + failed.length > 0);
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

/**
 * Returns the finished ranges and failed jobs of a queue, with offsets relative
 * to `fromOffset`.
 */
function shiftProgress(
  queue: QueueState,
  { fromOffset, endOffset }: OffsetRange,
) {
  const finished = queue.finished.runs
    .filter(({ start, end }) =>
      Math.max(start, fromOffset) < Math.min(end, endOffset)
    )
    .map(({ start, end }) => {
      const from = Math.max(start, fromOffset);
      return {
        offset: BigInt(from - fromOffset),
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
  ].filter(({ offset }) => offset >= fromOffset).map((job) => ({
    offset: BigInt(job.offset - fromOffset),
    attempts: job.attempts,
    dueMs: BigInt(job.dueMs),
    reason: job.reason,
    isDead: job.isDead,
  }));
  return { finished, failed };
}
