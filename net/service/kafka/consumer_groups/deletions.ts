/** Deletes consumer groups and their offsets on the leader, on request or by expiry. */
import {
  type CursorRef,
  encodeCursorCommand,
} from "../../../../core/cluster/cursors/cursor_commands.ts";
import { isShareQueue } from "../../../../core/cluster/queues/queue_limits.ts";
import { countOpenJobs } from "../../../../core/cluster/queues/queues.ts";
import { countStoredJobs } from "../../../../core/cluster/queues/store_state.ts";
import { CURSORS } from "../../../../core/cluster/section_tags.ts";
import {
  isProglogError,
  ProglogError,
  withOutcome,
} from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { EMPTY_GROUP_EXPIRY_MS } from "../../../../core/limits.ts";
import { quoteName } from "../../../../core/names.ts";
import { filterInSteps } from "../../../../core/timing/steps.ts";
import type * as api from "../../../rpc/gen/proglog/v1/groups_pb.ts";
import type { Fields, Plain } from "../../../rpc/types.ts";
import { isPermitted } from "../../logs/log_access.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { executeCommand } from "../../replica.ts";
import type { Call } from "../../types.ts";
import {
  CONSUMER_PROTOCOL,
  findSubscribedTopics,
} from "../../../../core/kafka/consumer_protocol.ts";
import {
  currentMembers,
  groupBarrier,
  noSuchGroupError,
  type PartitionRef,
  PartitionResolver,
} from "./group_access.ts";
import {
  ALL_GROUPS,
  createMatcher,
  type GroupFilter,
  selectGroups,
} from "./group_filter.ts";
import { toCursorName } from "../../../group_cursor_names.ts";
import { authorizeGroup, changeGroups, findOwner } from "./group_store.ts";
import {
  checkConfirmed,
  getScope,
  hashGroupName,
} from "../../../../core/cluster/retention/plan_scope.ts";
import {
  NO_EFFECT,
  type Plan,
} from "../../../../core/cluster/retention/plan.ts";

/** The number of groups that fit in one "expire" command. */
const EXPIRED_GROUPS_PER_COMMAND = 256;
/** The number of logs that fit in one "delete_offsets" command. */
const DELETED_OFFSETS_PER_COMMAND = 2_048;
/** The number of deletions of one request that are in flight. */
const CONCURRENT_DELETIONS_MAX = 256;
/** The number of names that a response lists. Further groups are only counted. */
const LISTED_GROUPS_MAX = 100;

/** The numbers of jobs that the deletion of share groups drops. */
interface JobCounts {
  readonly openCount: number;
  /** The part of `openCount` that is in the stores of the queues. */
  readonly waitingCount: number;
  readonly deadCount: number;
}

const NO_JOBS: JobCounts = { openCount: 0, waitingCount: 0, deadCount: 0 };

/** A request to delete some offsets of a group. */
export interface DeleteOffsetsRequest {
  readonly groupId: string;
  readonly partitions: readonly PartitionRef[];
}

/** The reason why an offset was not deleted, or undefined if it is gone. */
export type DeletionFailure = ProglogError | "subscribed" | undefined;

/** Deletes a group and its offsets. Throws `not_found`, or `conflict` if it has members. */
export async function deleteGroup(
  raftGroup: RaftGroup,
  call: Call,
  { groupId }: { readonly groupId: string },
): Promise<void> {
  await groupBarrier(raftGroup, call, [groupId]);
  authorizeGroup(raftGroup, call.peer, groupId, "delete");
  const description = raftGroup.coordinator.describe(groupId);
  if (description === undefined) throw noSuchGroupError(groupId);
  if (description.members.length > 0) throw hasMembersError(groupId);
  await removeGroup(raftGroup, call, groupId);
}

/**
 * Deletes the groups that match a filter and have no members. It deletes nothing if
 * a named group does not exist, or if the caller may not delete it.
 */
export async function deleteGroups(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<api.DeleteGroupsRequest>,
): Promise<Fields<api.DeleteGroupsResponse>> {
  const { filter = ALL_GROUPS, dryRun, confirmed } = request;
  await groupBarrier(raftGroup, call, filter.names);
  checkDeletionFilter(raftGroup, call, filter);
  const matching = await Array.fromAsync(
    selectGroups(raftGroup, call, { filter, access: "delete" }),
  );
  const hashes = confirmed && new Set(confirmed.groups);
  const isConfirmed = (id: string): boolean =>
    hashes?.has(hashGroupName(id)) ?? true;
  const isEmpty = (id: string): boolean =>
    currentMembers(raftGroup, id).length === 0;
  // A confirmed filter leaves out the groups that have come to match it since.
  const selected = matching.filter((id) =>
    isConfirmed(id) || !isEmpty(id) || filter.names.length > 0
  );
  const names = { deleted: [] as string[], active: [] as string[] };
  const jobCounts = countShareJobs(raftGroup);
  checkConfirmed(planDeletion(selected.filter(isEmpty), jobCounts), request);
  try {
    for (const chunk of toChunks(selected, CONCURRENT_DELETIONS_MAX)) {
      await groupBarrier(raftGroup, call, chunk);
      // A group may have changed, or been created by another subject, since the scan.
      const current = chunk.filter(createMatcher(raftGroup, filter))
        .filter((id) => findOwner(raftGroup, id) !== undefined);
      for (const id of current) {
        authorizeGroup(raftGroup, call.peer, id, "delete");
      }
      const removals = await Promise.all(
        current.map((id) =>
          isConfirmed(id) && isEmpty(id) &&
          (dryRun || removeUnlessJoined(raftGroup, call, id))
        ),
      );
      for (const [index, id] of current.entries()) {
        names[removals[index] ? "deleted" : "active"].push(id);
      }
    }
  } catch (error) {
    // The failure of one deletion says nothing about the others.
    const isPartial = !dryRun && selected.length > 1 && isProglogError(error);
    throw isPartial ? withOutcome(error, "unknown") : error;
  }
  return {
    deletedCount: names.deleted.length,
    deleted: names.deleted.slice(0, LISTED_GROUPS_MAX),
    activeCount: names.active.length,
    active: names.active.slice(0, LISTED_GROUPS_MAX),
    ...sumJobCounts(names.deleted, jobCounts),
    ...(dryRun && { scope: getScope(planDeletion(names.deleted, jobCounts)) }),
  };
}

/** Returns the plan for deleting groups. */
function planDeletion(
  groups: readonly string[],
  jobCounts: ReadonlyMap<string, JobCounts>,
): Plan {
  const { openCount, deadCount } = sumJobCounts(groups, jobCounts);
  return {
    ...NO_EFFECT,
    change: "delete the groups",
    jobs: openCount,
    letters: deadCount,
    targets: { groups },
    isOpenEnded: true,
  };
}

function sumJobCounts(
  groups: readonly string[],
  jobCounts: ReadonlyMap<string, JobCounts>,
): JobCounts {
  return groups.flatMap((id) => jobCounts.get(toCursorName(id)) ?? [])
    .reduce(addJobCounts, NO_JOBS);
}

/** Returns the numbers of jobs of each share group, by the name of its queues. It reads no records. */
function countShareJobs({ replica }: RaftGroup): Map<string, JobCounts> {
  const counts = new Map<string, JobCounts>();
  for (const queue of replica.queues.values()) {
    if (!isShareQueue(replica, queue)) continue;
    const { name, logId, finished, store } = queue;
    const log = replica.logById(logId);
    const from = Math.max(finished.floor, log.lowestOffset);
    const recordCount = from < log.stableOffset ? log.countRecords(from) : 0;
    const total = addJobCounts(counts.get(name) ?? NO_JOBS, {
      openCount: countOpenJobs(queue, recordCount),
      waitingCount: countStoredJobs(store),
      deadCount: store.summary.dead,
    });
    counts.set(name, total);
  }
  return counts;
}

/** Returns the sum of two sets of counts. */
function addJobCounts(a: JobCounts, b: JobCounts): JobCounts {
  return {
    openCount: a.openCount + b.openCount,
    waitingCount: a.waitingCount + b.waitingCount,
    deadCount: a.deadCount + b.deadCount,
  };
}

function checkDeletionFilter(
  raftGroup: RaftGroup,
  call: Call,
  { names, prefix, owner, idleMs, topic }: GroupFilter,
): void {
  if (names.length === 0 && !prefix && !owner && !idleMs && !topic) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot delete consumer groups: select them by name, prefix, owner, idle time or topic",
    );
  }
  for (const name of names) {
    authorizeGroup(raftGroup, call.peer, name, "delete");
    if (findOwner(raftGroup, name) === undefined) throw noSuchGroupError(name);
  }
}

/** Deletes a group, and resolves to false if a member's generation was stored first. */
async function removeUnlessJoined(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
): Promise<boolean> {
  try {
    await removeGroup(raftGroup, call, groupId);
    return true;
  } catch (error) {
    if (isProglogError(error, "conflict")) return false;
    throw error;
  }
}

async function removeGroup(
  raftGroup: RaftGroup,
  call: Call,
  groupId: string,
): Promise<void> {
  if (raftGroup.coordinator.isShareGroup(groupId)) {
    const remove = () => removeShareGroup(raftGroup, groupId);
    return await raftGroup.coordinator.shareMembers.lock(groupId, remove);
  }
  const adoptable = listAdoptableCursors(raftGroup, call, groupId);
  const logIds = raftGroup.replica.consumerGroups.get(groupId)?.offsets.keys();
  if (logIds !== undefined) {
    const notifyReaders = prepareNotification(raftGroup, groupId, [...logIds]);
    await changeGroups(raftGroup.replica, { kind: "delete", groupId });
    notifyReaders();
  }
  forgetIfDeleted(raftGroup, groupId);
  // These come last, because a member that joins meanwhile resumes at them.
  if (adoptable.length > 0 && findOwner(raftGroup, groupId) === undefined) {
    await deleteCursors(raftGroup, adoptable);
  }
}

/**
 * Returns the native cursors at which a group would resume, such as those that a restore
 * has left. The group does not own them yet, so the caller needs a grant on their topics.
 */
function listAdoptableCursors(
  { replica: { consumerGroups, logs }, guard }: RaftGroup,
  { peer }: Call,
  groupId: string,
): CursorRef[] {
  const group = consumerGroups.get(groupId);
  if (group === undefined) return [];
  const actions = ["consume", "admin"] as const;
  return consumerGroups.listAdoptableLogs(group)
    .filter((id) => isPermitted(guard, peer, { log: logs.name(id)!, actions }))
    .map((logId) => ({ logId, name: group.cursorName }));
}

/** Deletes a share group last, so that a repeated request completes a partial deletion. */
async function removeShareGroup(
  raftGroup: RaftGroup,
  groupId: string,
): Promise<void> {
  const { replica, timeSlicer } = raftGroup;
  const term = await raftGroup.leaderTerm.confirm();
  const name = toCursorName(groupId);
  const scan = filterInSteps(
    replica.cursors.values(),
    (it) => it.name === name,
  );
  await deleteCursors(raftGroup, await timeSlicer.run(scan));
  // Another leader may have created queues in the meantime.
  term.throwIfAborted();
  await changeGroups(replica, { kind: "delete", groupId });
}

/** Deletes cursors with their queues, and ends their readers. It skips missing ones. */
export async function deleteCursors(
  { replica, consumers, leaderTerm }: RaftGroup,
  refs: readonly CursorRef[],
): Promise<void> {
  const term = await leaderTerm.confirm();
  for (const chunk of toChunks(refs, CONCURRENT_DELETIONS_MAX)) {
    term.throwIfAborted();
    await Promise.all(chunk.map(async (ref) => {
      if (replica.cursors.get(ref) === undefined) return;
      const bytes = encodeCursorCommand({ ...ref, kind: "delete" });
      await executeCommand(replica, { section: CURSORS, bytes });
      consumers.leases.cursorChanged(ref);
      consumers.queues.cursorChanged(ref);
    }));
  }
}

/**
 * Deletes offsets, except in topics to which a member subscribes. Returns the
 * outcome of each. Throws `not_found`, or `conflict` if the group has members that
 * are not consumers.
 */
export async function deleteOffsets(
  raftGroup: RaftGroup,
  call: Call,
  { groupId, partitions }: DeleteOffsetsRequest,
): Promise<readonly DeletionFailure[]> {
  await groupBarrier(raftGroup, call, [groupId]);
  authorizeGroup(raftGroup, call.peer, groupId, "delete");
  const description = raftGroup.coordinator.describe(groupId);
  if (!description || raftGroup.coordinator.isShareGroup(groupId)) {
    throw noSuchGroupError(groupId);
  }
  const { members, protocolType } = description;
  if (members.length > 0 && protocolType !== CONSUMER_PROTOCOL) {
    throw hasMembersError(groupId);
  }
  const subscribed = findSubscribedTopics(members);
  const resolver = new PartitionResolver(raftGroup, call.peer);
  const stored = raftGroup.replica.consumerGroups.get(groupId)?.offsets;
  const logIds = new Set<LogId>();
  const requested = new Set<LogId>();
  const failures = partitions.map((ref): DeletionFailure => {
    const logId = resolver.resolve(ref);
    if (logId instanceof ProglogError) return logId;
    if (subscribed?.has(ref.topic) ?? true) return "subscribed";
    if (stored?.has(logId)) logIds.add(logId);
    requested.add(logId);
    return undefined;
  });
  const adoptable = listAdoptableCursors(raftGroup, call, groupId)
    .filter(({ logId }) => requested.has(logId));
  await removeOffsets(raftGroup, groupId, [...logIds]);
  if (adoptable.length > 0) await deleteCursors(raftGroup, adoptable);
  return failures;
}

/**
 * Deletes the groups that have been idle for `groupExpiryMs`, and returns their IDs.
 * Without that setting, it keeps every group that has a position. It does nothing on a follower. Rejects like `GroupReplica.execute`.
 */
export async function expireGroups(
  raftGroup: RaftGroup,
): Promise<readonly string[]> {
  const { replica, timeSlicer } = raftGroup;
  const keepsPositions = raftGroup.groupExpiryMs === undefined;
  const groupExpiryMs = raftGroup.groupExpiryMs ?? EMPTY_GROUP_EXPIRY_MS;
  const { consumerGroups, expiryClock } = replica;
  if (consumerGroups.size === 0 || !replica.isLeader) return [];
  const leaderTerm = await raftGroup.leaderTerm.confirm();
  const nowMs = Math.floor(expiryClock.nowMs(groupExpiryMs));
  const idleBeforeMs = Math.max(1, nowMs - groupExpiryMs);
  const expiredIds: string[] = [];
  const all = [...consumerGroups.values()];
  for (const chunk of toChunks(all, EXPIRED_GROUPS_PER_COMMAND)) {
    await timeSlicer.yieldIfDue();
    leaderTerm.throwIfAborted();
    const idle = chunk.filter((stored) =>
      consumerGroups.isIdle(stored, idleBeforeMs) &&
      // Only a commit can give it a position, and the command then finds it active.
      !(keepsPositions && consumerGroups.hasPosition(stored)) &&
      // Imported offsets wait for their consumers, which may still run elsewhere.
      (stored.offsets.size === 0 || consumerGroups.isUsed(stored.id)) &&
      currentMembers(raftGroup, stored.id).length === 0
    );
    if (idle.length === 0) continue;
    const cursorNames = idle.map(({ cursorName }) => cursorName);
    await changeGroups(replica, { kind: "expire", idleBeforeMs, cursorNames });
    for (const { id } of idle) {
      if (consumerGroups.get(id) === undefined) expiredIds.push(id);
      forgetIfDeleted(raftGroup, id);
    }
  }
  return expiredIds;
}

async function removeOffsets(
  raftGroup: RaftGroup,
  groupId: string,
  allLogIds: readonly LogId[],
): Promise<void> {
  const notifyReaders = prepareNotification(raftGroup, groupId, allLogIds);
  const writes = toChunks(allLogIds, DELETED_OFFSETS_PER_COMMAND).map((
    logIds,
  ) =>
    changeGroups(raftGroup.replica, { kind: "delete_offsets", groupId, logIds })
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
function forgetIfDeleted(raftGroup: RaftGroup, groupId: string): void {
  if (raftGroup.replica.consumerGroups.get(groupId) !== undefined) return;
  raftGroup.coordinator.forget(groupId);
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
