/** Authorizes and creates share groups, and serves the heartbeats of their members. */
import {
  isShareGroup,
  SHARE_GENERATION,
} from "../../../../core/cluster/groups/generation_changes.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { sortNames } from "../../../../core/kafka/consumer/member_record.ts";
import {
  type HeartbeatResponse,
  JOIN_EPOCH,
} from "../../../../core/kafka/consumer/types.ts";
import { isLogName, quoteName } from "../../../../core/names.ts";
import type { Access } from "../../access/ownership.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import { identifyClient, noSuchGroupError } from "./group_access.ts";
import { readGroupSettings } from "./group_settings.ts";
import {
  authorizeGroup,
  findCreator,
  identifyGroup,
  saveGeneration,
} from "./group_store.ts";
import { authorizeAdoption } from "./native_access.ts";
import { mayConsume } from "./pattern_matches.ts";
import { authorizeTopics, type ClientHeartbeat } from "./subscriptions.ts";

/**
 * Authorizes access to a share group, and reports whether it exists. Throws like
 * `authorizeGroup`, `not_found` if the ID belongs to a group of another type, and
 * `overloaded` while the group is being created, reset or deleted.
 */
export function authorizeShareGroup(
  raftGroup: RaftGroup,
  { peer }: Call,
  groupId: string,
  access: Access = "use",
): boolean {
  authorizeGroup(raftGroup, peer, groupId, access);
  if (groupId === "") {
    throw new ProglogError("invalid_argument", "The group ID is empty");
  }
  const { coordinator, replica, transactions } = raftGroup;
  coordinator.shareMembers.checkUnlocked(groupId);
  if (isShareGroup(replica.consumerGroups.get(groupId))) return true;
  const isTaken = findCreator(raftGroup, groupId) !== undefined ||
    replica.transactions.hasPendingOffset(groupId) ||
    transactions.waitForOffsets(groupId) !== undefined;
  if (!isTaken) return false;
  const message = `Group ${quoteName(groupId)} is not a share group`;
  throw new ProglogError("not_found", message);
}

/** Like `authorizeShareGroup`, but throws `not_found` if the group does not exist. */
export function requireShareGroup(
  ...[raftGroup, call, groupId, access]: Parameters<typeof authorizeShareGroup>
): void {
  if (authorizeShareGroup(raftGroup, call, groupId, access)) return;
  throw noSuchGroupError(groupId);
}

/**
 * Creates a share group unless it exists. The caller must be on the confirmed leader.
 * Throws like `authorizeShareGroup`, `authorizeAdoption` and `saveGeneration`.
 */
export async function ensureShareGroup(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
): Promise<void> {
  const { shareMembers } = raftGroup.coordinator;
  // Consumers that start together wait for the first, instead of backing off.
  const change = shareMembers.findLock(groupId);
  if (change !== undefined) await change;
  if (authorizeShareGroup(raftGroup, call, groupId)) return;
  const identity = identifyGroup(raftGroup, call.peer, groupId);
  authorizeAdoption(raftGroup, call.peer, identity);
  const stored = { ...identity, groupId, generation: SHARE_GENERATION };
  await shareMembers.lock(groupId, () => saveGeneration(raftGroup, stored));
}

/** Serves ShareGroupHeartbeat on the confirmed leader. A join creates the group. */
export async function shareHeartbeat(
  raftGroup: RaftGroup,
  call: Call,
  request: ClientHeartbeat,
): Promise<HeartbeatResponse> {
  const { groupId, memberId, topicNames } = request;
  const { coordinator, leaderTerm, replica } = raftGroup;
  const term = leaderTerm.confirmed;
  const denial = authorizeTopics(raftGroup, call.peer, topicNames);
  if (denial !== undefined) return denial;
  if (request.memberEpoch === JOIN_EPOCH) {
    await ensureShareGroup(raftGroup, call, groupId);
  }
  if (!coordinator.isLoaded || term !== leaderTerm.confirmed) {
    return { ok: false, error: "not_coordinator" };
  }
  requireShareGroup(raftGroup, call, groupId);
  const subscription = sortNames(
    topicNames ?? coordinator.shareMembers.getTopicNames(groupId, memberId) ??
      [],
  );
  const settings = readGroupSettings(replica, groupId);
  return coordinator.shareMembers.heartbeat(groupId, {
    ...request,
    ...identifyClient(call),
    subscription,
    topics: subscription.filter((name) =>
      isLogName(name) && mayConsume(raftGroup, call.peer, name)
    ),
    sessionTimeoutMs: settings.shareSessionMs,
    heartbeatIntervalMs: settings.shareHeartbeatMs,
  });
}
