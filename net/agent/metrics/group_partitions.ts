/** Enumerates the partitions that consumer groups read, from the replicated state. */
import type { StoredGroup } from "../../../core/cluster/groups/consumer_group_types.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  CONSUMER_PROTOCOL,
  findSubscribedTopics,
} from "../../../core/kafka/consumer_protocol.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import { listAssignments } from "../../service/kafka/consumer_groups/group_filter.ts";
import { findCommittedOffset } from "../../service/groups/uncommitted_lag.ts";
import type { GroupReplica } from "../../service/replica.ts";

/** The number of partitions that are visited in one step. */
const PARTITIONS_PER_STEP = 32;

/** Visits the partitions without a committed offset in the topics of every group. */
export function* visitUncommitted(
  replica: GroupReplica,
  visit: (logId: LogId, groupId: string) => void,
): Steps {
  let count = 0;
  for (const group of [...replica.consumerGroups.values()]) {
    const visited = new Set<string>();
    yield;
    for (const topic of scanTopics(replica, group)) {
      yield;
      if (topic === undefined || visited.has(topic.name)) continue;
      visited.add(topic.name);
      for (const logId of topic.logIds) {
        if (findCommittedOffset(replica, group.id, logId) === undefined) {
          visit(logId, group.id);
        }
        if (++count % PARTITIONS_PER_STEP === 0) yield;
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
