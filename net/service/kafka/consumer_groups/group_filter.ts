/** Selects consumer groups by name, owner, idle time or topic, on the leader. */
import type { GroupDescription } from "../../../../core/kafka/types.ts";
import { compareText } from "../../../../core/pack/sorted_list.ts";
import {
  collectInSteps,
  filterInSteps,
  sortInSteps,
  type Steps,
} from "../../../../core/timing/steps.ts";
import type * as api from "../../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import { type Access, createAccessPredicate } from "../../access/ownership.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call, Caller } from "../../types.ts";
import {
  type Assignment,
  CONSUMER_PROTOCOL,
  decodeAssignment,
} from "../../../../core/kafka/consumer_protocol.ts";
import {
  currentMembers,
  listGroupLogs,
  pauseScan,
  runScan,
} from "./group_access.ts";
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
export function* listUsableGroups(
  raftGroup: RaftGroup,
  caller: Caller,
  access: Access = "describe",
): Steps<string[]> {
  const mayAccess = createAccessPredicate(raftGroup.guard, caller);
  // Both lists are copied in one step, so a group that moves between them is listed once.
  const activeIds = raftGroup.coordinator.groupIds();
  const stored = [...raftGroup.replica.consumerGroups.values()];
  const seenIds = new Set<string>();
  const select = (id: string): string | undefined => {
    if (seenIds.has(id)) return undefined;
    seenIds.add(id);
    return mayAccess(toGroupResource(raftGroup, id), access) ? id : undefined;
  };
  const active = yield* collectInSteps(activeIds, select);
  return active.concat(yield* collectInSteps(stored, ({ id }) => select(id)));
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
  function* listSorted(): Steps<string[]> {
    const usable = yield* listUsableGroups(raftGroup, call.peer, access);
    const remaining = yield* filterInSteps(usable, (id) => id >= from);
    return yield* sortInSteps(remaining, compareText);
  }
  for (const groupId of await runScan(raftGroup, call, listSorted())) {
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
  { protocolType, members, consumer }: Pick<
    GroupDescription,
    "protocolType" | "members" | "consumer"
  >,
): Assignment[][] {
  if (consumer && protocolType !== CONSUMER_PROTOCOL) {
    return consumer.members.map((it) => [...it.assignment]);
  }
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
  const { topics } = raftGroup.replica;
  for (const logId of listGroupLogs(raftGroup, groupId)) {
    if (topics.findByLog(logId)?.topic.name === name) return true;
  }
  const description = raftGroup.coordinator.describe(groupId);
  return description !== undefined &&
    listAssignments(description).flat().some(({ topic }) => topic === name);
}
