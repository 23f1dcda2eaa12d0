/** Deletes consumer groups and their offsets on the leader, on request or by expiry. */
import { ByteReader } from "../../../core/bytes/byte_codec.ts";
import type { StoredMember } from "../../../core/cluster/consumer_group_types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import {
  currentMembers,
  groupBarrier,
  noSuchGroupError,
  type PartitionRef,
  PartitionResolver,
} from "./group_access.ts";
import { authorizeGroup, changeGroups } from "./group_store.ts";

/** The time after which a group without members and commits is deleted. */
export const GROUP_RETENTION_MS = 7 * DAY_MS;
/** The number of groups that fit in one "expire" command. */
const EXPIRED_GROUPS_PER_COMMAND = 256;
/** The number of logs that fit in one "delete_offsets" command. */
const DELETED_OFFSETS_PER_COMMAND = 2_048;
/** The protocol type of the groups whose members' metadata lists their topics. */
const CONSUMER_PROTOCOL = "consumer";

/** A request to delete some offsets of a group. */
export interface DeleteOffsetsRequest {
  readonly groupId: string;
  readonly partitions: readonly PartitionRef[];
}

/** The reason why an offset was not deleted, or undefined if it is gone. */
export type DeletionFailure = ProglogError | "subscribed" | undefined;

/** Deletes a group and its offsets. Throws `not_found`, or `conflict` if it has members. */
export async function deleteGroup(
  group: RaftGroup,
  call: Call,
  groupId: string,
): Promise<void> {
  await groupBarrier(group, call, [groupId]);
  authorizeGroup(group, call.peer, groupId);
  const description = group.coordinator.describe(groupId);
  if (description === undefined) throw noSuchGroupError(groupId);
  if (description.members.length > 0) throw hasMembersError(groupId);
  const logIds = group.replica.consumerGroups.get(groupId)?.offsets.keys();
  if (logIds !== undefined) {
    const notifyReaders = prepareNotification(group, groupId, [...logIds]);
    await changeGroups(group.replica, { kind: "delete", groupId });
    notifyReaders();
  }
  forgetIfDeleted(group, groupId);
}

/**
 * Deletes offsets, except in topics to which a member subscribes. Returns the
 * outcome of each. Throws `not_found`, or `conflict` if the group has members that
 * are not consumers.
 */
export async function deleteOffsets(
  group: RaftGroup,
  call: Call,
  { groupId, partitions }: DeleteOffsetsRequest,
): Promise<readonly DeletionFailure[]> {
  await groupBarrier(group, call, [groupId]);
  authorizeGroup(group, call.peer, groupId);
  const description = group.coordinator.describe(groupId);
  if (description === undefined) throw noSuchGroupError(groupId);
  const { members, protocolType } = description;
  if (members.length > 0 && protocolType !== CONSUMER_PROTOCOL) {
    throw hasMembersError(groupId);
  }
  const subscribed = findSubscribedTopics(members);
  const resolver = new PartitionResolver(group, call.peer);
  const stored = group.replica.consumerGroups.get(groupId)?.offsets;
  const logIds = new Set<LogId>();
  const failures = partitions.map((ref): DeletionFailure => {
    const logId = resolver.resolve(ref);
    if (logId instanceof ProglogError) return logId;
    if (subscribed?.has(ref.topic) ?? true) return "subscribed";
    if (stored?.has(logId)) logIds.add(logId);
    return undefined;
  });
  await removeOffsets(group, groupId, [...logIds]);
  return failures;
}

/**
 * Deletes the groups that have been idle for `GROUP_RETENTION_MS`, and returns
 * their IDs. It does nothing on a follower. Rejects like `GroupReplica.execute`.
 */
export async function expireGroups(
  group: RaftGroup,
): Promise<readonly string[]> {
  const { replica, timeSlicer } = group;
  const { consumerGroups, expiryClock } = replica;
  if (consumerGroups.size === 0 || !replica.isLeader) return [];
  const leaderTerm = await group.leaderTerm.confirm();
  const nowMs = Math.floor(expiryClock.nowMs(GROUP_RETENTION_MS));
  const idleBeforeMs = Math.max(1, nowMs - GROUP_RETENTION_MS);
  const expiredIds: string[] = [];
  const all = [...consumerGroups.values()];
  for (const chunk of toChunks(all, EXPIRED_GROUPS_PER_COMMAND)) {
    await timeSlicer.yieldIfDue();
    leaderTerm.throwIfAborted();
    const idle = chunk.filter((stored) =>
      consumerGroups.isIdle(stored, idleBeforeMs) &&
      currentMembers(group, stored.id).length === 0
    );
    if (idle.length === 0) continue;
    const cursorNames = idle.map(({ cursorName }) => cursorName);
    await changeGroups(replica, { kind: "expire", idleBeforeMs, cursorNames });
    for (const { id } of idle) {
      if (consumerGroups.get(id) === undefined) expiredIds.push(id);
      forgetIfDeleted(group, id);
    }
  }
  return expiredIds;
}

async function removeOffsets(
  group: RaftGroup,
  groupId: string,
  allLogIds: readonly LogId[],
): Promise<void> {
  const notifyReaders = prepareNotification(group, groupId, allLogIds);
  const writes = toChunks(allLogIds, DELETED_OFFSETS_PER_COMMAND).map((
    logIds,
  ) =>
    changeGroups(group.replica, { kind: "delete_offsets", groupId, logIds })
  );
  await Promise.all(writes);
  notifyReaders();
}

/** Returns a function that ends the native leases on cursors after their deletion. */
function prepareNotification(
  { replica, consumers }: RaftGroup,
  groupId: string,
  logIds: readonly LogId[],
): () => void {
  const name = replica.consumerGroups.get(groupId)?.cursorName ?? "";
  return () => {
    for (const logId of logIds) consumers.leases.cursorChanged({ logId, name });
  };
}

/** Removes a deleted group from the coordinator, unless a member has joined since. */
function forgetIfDeleted(group: RaftGroup, groupId: string): void {
  if (group.replica.consumerGroups.get(groupId) !== undefined) return;
  group.coordinator.forget(groupId);
}

/**
 * Returns the topics to which consumers subscribe, or undefined if the metadata of
 * one is unreadable. Every version of Kafka's `ConsumerProtocolSubscription` starts
 * with `version i16 | count i32 | count x { length i16 | topic }`.
 */
function findSubscribedTopics(
  members: readonly StoredMember[],
): ReadonlySet<string> | undefined {
  const topics = new Set<string>();
  const decoder = new TextDecoder();
  try {
    for (const { metadata } of members) {
      const reader = new ByteReader(metadata, "a subscription");
      reader.u16();
      for (let remaining = reader.u32(); remaining > 0; remaining--) {
        topics.add(decoder.decode(reader.raw(reader.u16())));
      }
    }
    return topics;
  } catch (error) {
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}

function hasMembersError(groupId: string): ProglogError {
  const message = `Consumer group ${quoteName(groupId)} has members`;
  return new ProglogError("conflict", message);
}

function toChunks<T>(items: readonly T[], size: number): T[][] {
  return Array.from(
    { length: Math.ceil(items.length / size) },
    (_, index) => items.slice(index * size, (index + 1) * size),
  );
}
