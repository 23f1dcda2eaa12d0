/** Authorizes the log names that the new partitions of a topic take. */
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { authorizeResource } from "../access/ownership.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Caller } from "../types.ts";

/**
 * Throws `permission_denied` unless a caller may create the partitions of a topic
 * from `from` up to, but not including, `end`.
 */
export function authorizeNewPartitions(
  { guard }: RaftGroup,
  caller: Caller,
  { topic, from, end }: {
    readonly topic: string;
    readonly from: number;
    readonly end: number;
  },
): void {
  for (let partition = from; partition < end; partition++) {
    const name = partitionLogName(topic, partition);
    authorizeResource(guard, caller, {
      resource: { kind: "partition", name, topic, createdBy: undefined },
      access: "use",
    });
  }
}
