/** Replaces the partitions of a topic in a listing of logs with one entry. */
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import type { GroupReplica } from "../replica.ts";

/**
 * Returns a function that maps a log to its entry in a listing. Partition 0 gets
 * the totals of its topic, and the other partitions map to undefined. If
 * `isListed` rejects the name of the topic, its partitions keep their own entries.
 */
export function createPartitionMerger(
  { logs, topics }: Pick<GroupReplica, "logs" | "topics">,
  isListed: (topicName: string) => boolean,
): (log: LogState) => LogState | undefined {
  const listedTopics = new Map<Topic, boolean>();
  return (log) => {
    const found = topics.findByLog(log.id);
    if (found === undefined || found.topic.logIds.length === 1) return log;
    const { topic, partition } = found;
    if (!listedTopics.has(topic)) listedTopics.set(topic, isListed(topic.name));
    if (!listedTopics.get(topic)) return log;
    if (partition > 0) return undefined;
    const total = { startOffset: 0, nextOffset: 0, sizeBytes: 0 };
    let appendedMs = 0;
    for (const id of topic.logIds) {
      const state = logs.get(id)!;
      total.startOffset += state.startOffset;
      total.nextOffset += state.nextOffset;
      total.sizeBytes += state.sizeBytes;
      appendedMs = Math.max(appendedMs, state.appendedMs);
    }
    return { ...log, ...total, appendedMs };
  };
}
