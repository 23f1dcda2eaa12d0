/** Enumerates the partitions that consumer groups read, from the replicated state. */
import type { StoredGroup } from "../../../core/cluster/consumer_group_types.ts";
import type { Topic } from "../../../core/cluster/topics.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  CONSUMER_PROTOCOL,
  findSubscribedTopics,
} from "../../../core/kafka/consumer_protocol.ts";
import { listAssignments } from "../../service/consumer_groups/group_filter.ts";
import { findCommittedOffset } from "../../service/consumer_groups/uncommitted_lag.ts";
import type { GroupReplica } from "../../service/replica.ts";

/** A partition in which a group has no committed offset. */
export interface UncommittedPartition {
  readonly group: string;
  readonly logId: LogId;
}

/**
 * Yields the partitions without a committed offset in the topics of every group. It
 * yields undefined for each other step, so that the caller can bound its work.
 */
export function* scanUncommitted(
  replica: GroupReplica,
): Generator<UncommittedPartition | undefined> {
  for (const group of [...replica.consumerGroups.values()]) {
    const visited = new Set<string>();
    for (const topic of scanTopics(replica, group)) {
      if (topic === undefined || visited.has(topic.name)) {
        yield undefined;
        continue;
      }
      visited.add(topic.name);
      for (const logId of topic.logIds) {
        yield findCommittedOffset(replica, group.id, logId) === undefined
          ? { group: group.id, logId }
          : undefined;
      }
    }
  }
}

/** Yields the topic of each offset, subscription and assignment of a group. */
function* scanTopics(
  { topics }: GroupReplica,
  { offsets, generation }: StoredGroup,
): Generator<Topic | undefined> {
  for (const logId of offsets.keys()) yield topics.findByLog(logId)?.topic;
  if (generation?.protocolType !== CONSUMER_PROTOCOL) return;
  for (const name of findSubscribedTopics(generation.members) ?? []) {
    yield topics.find(name);
  }
  for (const { topic } of listAssignments(generation).flat()) {
    yield topics.find(topic);
  }
}
