/**
 * Extends the queues of a topic to the partitions that were added after them, on the
 * leader. It runs when the topic grows. It also runs before jobs are added, which
 * completes an extension that a failure has interrupted.
 */
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { describeLogQueue } from "../../../core/cluster/logs/log_descriptions.ts";
import { findLiveTopic } from "../logs/live_topics.ts";
import type { RaftGroup } from "../raft_group.ts";
import { executeCommand, type GroupReplica } from "../replica.ts";

/**
 * Creates the queues that the new partitions of a topic lack. Each has the settings, the
 * pause and the creator of its queue in partition 0, and starts at the first record.
 * Returns the first failure, if a queue could not be extended.
 */
export async function extendQueues(
  raftGroup: RaftGroup,
  name: string,
): Promise<ProglogError | undefined> {
  const { replica, queueExtensions } = raftGroup;
  for (;;) {
    const topic = findLiveTopic(raftGroup, name);
    if (topic === undefined || topic.logIds.length === 1) return undefined;
    const topicId = topic.logIds[0]!;
    const inFlight = queueExtensions.get(topicId);
    if (inFlight !== undefined) {
      await inFlight;
      continue;
    }
    const extensions = replica.queues.listByLog(topicId).flatMap((model) => {
      const logIds = listNewPartitions(replica, topic, model);
      return logIds.length > 0 ? [extendQueue(replica, model, logIds)] : [];
    });
    if (extensions.length === 0) return undefined;
    const errors = Promise.all(extensions)
      .finally(() => queueExtensions.delete(topicId));
    queueExtensions.set(topicId, errors);
    return (await errors).find((error) => error !== undefined);
  }
}

/**
 * Returns the last partitions of a topic if they lack a queue of partition 0 and are
 * younger than it. A queue that an older partition lacks belongs to single logs.
 */
function listNewPartitions(
  { cursors, logs, queues }: GroupReplica,
  { logIds }: Topic,
  model: QueueState,
): readonly LogId[] {
  const { name } = model;
  const isMissing = (logId: LogId): boolean =>
    queues.get({ logId, name }) === undefined;
  if (isInternalCursor(model) || !isMissing(logIds.at(-1)!)) return [];
  const sinceMs = cursors.get(model)?.createdMs ?? Infinity;
  const added = logIds.slice(logIds.findIndex(isMissing));
  const areNew = added.every((logId) =>
    cursors.get({ logId, name }) === undefined &&
    (logs.get(logId)?.createdMs ?? 0) >= sinceMs
  );
  return areNew ? added : [];
}

/** Copies a queue to other logs. Returns the failure, if there is one. */
async function extendQueue(
  replica: GroupReplica,
  model: QueueState,
  logIds: readonly LogId[],
): Promise<ProglogError | undefined> {
  const { name, attemptsMax, retryMs, isByKey, isPrivate } = model;
  const { createdBy } = replica.cursors.get(model)!;
  try {
    replica.tables.check([{
      table: "queues",
      subject: createdBy,
      count: logIds.length,
      key: `${logIds[0]} ${name}`,
      action: `extend ${
        describeLogQueue(replica, model)
      } to the new partitions`,
    }]);
    await Promise.all(logIds.map((logId) => {
      const bytes = encodeQueueCommand({
        ...{ kind: "open", logId, name, offset: 0, createdBy },
        ...{ attemptsMax, retryMs, isByKey, isPrivate },
      });
      return executeCommand(replica, { section: QUEUES, bytes });
    }));
    return undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return error;
  }
}
