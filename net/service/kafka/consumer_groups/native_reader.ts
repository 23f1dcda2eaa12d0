/** Prepares the offset of a consumer group for a native subscription. */
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { quoteName } from "../../../../core/names.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import { commitOffsets, NO_MEMBER } from "./commit_offsets.ts";

/**
 * Commits the first offset of a group in a log, so that the cursor belongs to the
 * group. It creates the group if necessary. An existing cursor keeps its position,
 * and a new one starts at `offset`. Throws `conflict` if the group has members.
 */
export async function ensureGroupOffset(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, offset, ...cursor }: CursorRef & {
    readonly groupId: string;
    readonly offset: number;
  },
): Promise<void> {
  const { consumerGroups, cursors, topics } = raftGroup.replica;
  if (consumerGroups.getOffset(groupId, cursor.logId) !== undefined) return;
  const action = `Cannot read as consumer group ${quoteName(groupId)}`;
  const found = topics.findByLog(cursor.logId);
  if (found === undefined) {
    throw new ProglogError("not_found", `${action}: the topic was deleted`);
  }
  const [failure] = await commitOffsets(raftGroup, call, {
    groupId,
    claim: NO_MEMBER,
    offsets: [{
      topic: found.topic.name,
      partition: found.partition,
      offset: cursors.get(cursor)?.offset ?? offset,
      metadata: "",
    }],
  });
  if (failure === undefined) return;
  if (failure instanceof ProglogError) throw failure;
  const reason = failure === "group_not_found"
    ? "it is a share group"
    : "it has members";
  throw failure === "not_coordinator"
    ? new ProglogError("not_leader", `${action}: this node is not the leader`)
    : new ProglogError("conflict", `${action}: ${reason}`);
}
