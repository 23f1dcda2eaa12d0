/** Selects consumer groups by name, owner, idle time or topic, on the leader. */
import type { GroupDescription } from "../../../core/kafka/types.ts";
import type * as api from "../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import { type Access, createAccessPredicate } from "../ownership.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call, Caller } from "../types.ts";
import {
  type Assignment,
  CONSUMER_PROTOCOL,
  decodeAssignment,
} from "../../../core/kafka/consumer_protocol.ts";
import { currentMembers, pauseScan } from "./group_access.ts";
import { findOwner, toGroupResource } from "./group_store.ts";

/** The conditions that a group must meet. Empty fields match every group. */
export type GroupFilter = Plain<api.GroupFilter>;

/** The filter that matches every group. */
export const ALL_GROUPS: GroupFilter = {
  names: [],
  prefix: "",
  owner: "",
  idleMs: 0,
  topic: "",
};

/** Returns the IDs of the groups that a caller may access, in no particular order. */
export function listUsableGroups(
  raftGroup: RaftGroup,
  caller: Caller,
  access: Access = "describe",
): string[] {
  const mayAccess = createAccessPredicate(raftGroup.guard, caller);
  const groupIds = new Set(raftGroup.coordinator.groupIds());
  for (const { id } of raftGroup.replica.consumerGroups.values()) {
    groupIds.add(id);
  }
  return [...groupIds].filter((groupId) =>
    mayAccess(toGroupResource(raftGroup, groupId), access)
  );
}

/** Yields the IDs of the matching groups that a caller may access, in order, starting at `from`. */
export async function* selectGroups(
  raftGroup: RaftGroup,
  call: Call,
  { filter, from = "", access }: {
    readonly filter: GroupFilter;
    readonly from?: string;
    readonly access?: Access;
  },
): AsyncGenerator<string> {
  const matches = createMatcher(raftGroup, filter);
  const groupIds = listUsableGroups(raftGroup, call.peer, access);
  for (const groupId of groupIds.filter((id) => id >= from).sort()) {
    await pauseScan(raftGroup, call);
    if (matches(groupId)) yield groupId;
  }
}

/** Returns a function that reports whether a group currently meets the conditions of a filter. */
export function createMatcher(
  raftGroup: RaftGroup,
  { names, prefix, owner, idleMs, topic }: GroupFilter,
): (groupId: string) => boolean {
  const selectedNames = new Set(names);
  return (groupId) =>
    (names.length === 0 || selectedNames.has(groupId)) &&
    groupId.startsWith(prefix) &&
    (owner === "" || findOwner(raftGroup, groupId) === owner) &&
    (idleMs === 0 || isIdle(raftGroup, groupId, idleMs)) &&
    (topic === "" || usesTopic(raftGroup, groupId, topic));
}

/** Returns the assignments of each member, which are empty unless they are consumers. */
export function listAssignments(
  { protocolType, members }: Pick<GroupDescription, "protocolType" | "members">,
): Assignment[][] {
  return members.map(({ assignment }) =>
    protocolType === CONSUMER_PROTOCOL ? decodeAssignment(assignment) : []
  );
}

function isIdle(
  raftGroup: RaftGroup,
  groupId: string,
  idleMs: number,
): boolean {
  const { consumerGroups, expiryClock } = raftGroup.replica;
  const stored = consumerGroups.get(groupId);
  // The idle time of a restored group has not started yet.
  if (stored === undefined || stored.activeMs === 0) return false;
  return consumerGroups.isIdle(stored, expiryClock.nowMs(idleMs) - idleMs) &&
    raftGroup.offsetWriter.pending(groupId) === undefined &&
    currentMembers(raftGroup, groupId).length === 0;
}

function usesTopic(
  raftGroup: RaftGroup,
  groupId: string,
  name: string,
): boolean {
  const { consumerGroups, topics } = raftGroup.replica;
  const logIds = consumerGroups.get(groupId)?.offsets.keys() ?? [];
  for (const logId of logIds) {
    if (topics.findByLog(logId)?.topic.name === name) return true;
  }
  const description = raftGroup.coordinator.describe(groupId);
  return description !== undefined &&
    listAssignments(description).flat().some(({ topic }) => topic === name);
}
