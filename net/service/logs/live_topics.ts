/** Finds and removes topics, which a request on one of their logs may also do. */
import { encodeTopicCommand } from "../../../core/cluster/topics/topic_commands.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isLogExpired } from "./live_logs.ts";
import type { RaftGroup } from "../raft_group.ts";
import { executeCommand } from "../replica.ts";

/** Returns a topic. Throws `not_found` if it is missing or has expired. */
export function requireTopic(raftGroup: RaftGroup, name: string): Topic {
  const topic = findLiveTopic(raftGroup, name);
  if (topic === undefined) throw noSuchTopicError(name);
  return topic;
}

/** Returns a topic, or undefined if it is missing or has expired. */
export function findLiveTopic(
  raftGroup: RaftGroup,
  name: string,
): Topic | undefined {
  const topic = raftGroup.replica.topics.find(name);
  return topic && hasTopicExpired(raftGroup, topic) ? undefined : topic;
}

export function hasTopicExpired({ replica }: RaftGroup, topic: Topic): boolean {
  return isLogExpired(replica, topic.logIds[0]!);
}

/** Returns the error for a topic that does not exist. */
export function noSuchTopicError(name: string): ProglogError {
  return new ProglogError("not_found", `There is no topic "${name}"`, {
    details: { kind: "unknown_topic" },
  });
}

/** Deletes the logs of a topic, and ends the leases and queues of their consumers. */
export async function removeTopic(
  { replica, consumers }: RaftGroup,
  { logIds }: Topic,
): Promise<void> {
  const ids = new Set(logIds);
  const cursors = [...replica.cursors.values()]
    .filter(({ logId }) => ids.has(logId));
  await executeCommand(replica, encodeTopicCommand({ kind: "delete", logIds }));
  for (const id of new Set(cursors.map(({ logId }) => logId))) {
    consumers.queues.logChanged(id);
  }
  for (const cursor of cursors) consumers.leases.cursorChanged(cursor);
}
