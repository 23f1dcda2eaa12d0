/** Protects the cursors of consumer groups from the native cursor and queue APIs. */
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import type {
  GroupIdentity,
  StoredGroup,
} from "../../../../core/cluster/groups/consumer_group_types.ts";
import { isShareGroup } from "../../../../core/cluster/groups/generation_changes.ts";
import { resolvesLetters } from "../../../../core/cluster/queues/dead_letter_log.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { quoteName } from "../../../../core/names.ts";
import {
  createAccessPredicate,
  type Resource,
} from "../../access/ownership.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Caller } from "../../types.ts";
import { currentMembers } from "./group_access.ts";

/** Throws `conflict` if a cursor belongs to a consumer group that has members. */
export function checkNoGroupMembers(
  raftGroup: RaftGroup,
  cursor: CursorRef,
): void {
  const stored = findOwningGroup(raftGroup, cursor);
  if (stored === undefined) return;
  if (currentMembers(raftGroup, stored.id).length === 0) return;
  throw conflictError(cursor, stored, "stop its members first");
}

/** Throws `conflict` if the commit of an open transaction would move a cursor. */
export function checkNoPendingOffset(
  raftGroup: RaftGroup,
  cursor: CursorRef,
): void {
  const stored = findOwningGroup(raftGroup, cursor);
  if (stored === undefined) return;
  if (
    !raftGroup.replica.transactions.hasPendingOffset(stored.id, cursor.logId)
  ) {
    return;
  }
  throw conflictError(
    cursor,
    stored,
    "wait until its open transaction ends, or abort that",
  );
}

/**
 * Returns the creator to record for a new cursor. For a cursor of a consumer group
 * that is the group's owner, so that the group can adopt it.
 */
export function resolveCursorCreator(
  raftGroup: RaftGroup,
  caller: Caller,
  cursor: CursorRef,
): string | undefined {
  return findOwningGroup(raftGroup, cursor)?.owner ?? caller.subject;
}

/** Throws `conflict` if a cursor belongs to a consumer group other than a share group. */
export function checkNotGroupCursor(
  raftGroup: RaftGroup,
  cursor: CursorRef,
): void {
  const stored = findOwningGroup(raftGroup, cursor);
  if (stored === undefined || isShareGroup(stored)) return;
  throw conflictError(cursor, stored, "it cannot be a queue");
}

/**
 * Returns the group that uses a cursor, or would create it. A cursor that only has
 * the name of a group's cursors belongs to its native readers, unless the group is a
 * share group: see `authorizeAdoption`.
 */
export function findOwningGroup(
  { replica }: RaftGroup,
  cursor: CursorRef,
): StoredGroup | undefined {
  const stored = replica.consumerGroups.findByCursorName(cursor.name);
  if (stored === undefined || stored.offsets.has(cursor.logId)) return stored;
  return isShareGroup(stored) || !replica.cursors.get(cursor)
    ? stored
    : undefined;
}

/**
 * Throws `permission_denied` unless a new share group may adopt the cursors and queues
 * of its name. Its owner can then reset and delete them, so the caller must already be
 * permitted to manage each, or its creator must be permitted to use the group.
 */
export function authorizeAdoption(
  raftGroup: RaftGroup,
  caller: Caller,
  { id, cursorName, owner }: GroupIdentity,
): void {
  const { guard, replica } = raftGroup;
  const group: Resource = { kind: "group", name: id, createdBy: owner };
  for (const cursor of replica.cursors.values()) {
    if (cursor.name !== cursorName) continue;
    const { createdBy: subject } = cursor;
    const resource = toResource(raftGroup, cursor);
    const kind = replica.queues.get(cursor) ? "queue" : "cursor";
    if (
      createAccessPredicate(guard, caller)({ ...resource, kind }, "manage") ||
      createAccessPredicate(guard, { ...caller, subject })(group, "use")
    ) continue;
    throw new ProglogError(
      "permission_denied",
      `Cannot create share group ${
        quoteName(id)
      }: another user has created a ${kind} with its name, and needs the permission consume on the group to share it`,
    );
  }
}

/** Returns a cursor as a resource whose access can be decided. */
export function toResource(
  { replica }: RaftGroup,
  cursor: CursorRef,
): Resource {
  const log = replica.logs.get(cursor.logId)?.name;
  return {
    kind: "cursor",
    name: cursor.name,
    log,
    resolvesDeadJobs: resolvesLetters(log ?? "", cursor),
    topic: replica.topics.findByLog(cursor.logId)?.topic.name,
    createdBy: replica.cursors.get(cursor)?.createdBy,
  };
}

function conflictError(
  { name }: CursorRef,
  { id }: StoredGroup,
  advice: string,
): ProglogError {
  return new ProglogError(
    "conflict",
    `The position belongs to consumer group ${quoteName(id)}: ${advice}`,
    { details: { cursor: name } },
  );
}
