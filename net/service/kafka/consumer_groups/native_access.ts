/** Protects the cursors of consumer groups from the native cursor and queue APIs. */
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import type { StoredGroup } from "../../../../core/cluster/groups/consumer_group_types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { quoteName } from "../../../../core/names.ts";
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

/** Throws `conflict` if a cursor belongs to a consumer group. */
export function checkNotGroupCursor(
  raftGroup: RaftGroup,
  cursor: CursorRef,
): void {
  const stored = findOwningGroup(raftGroup, cursor);
  if (stored === undefined) return;
  throw conflictError(cursor, stored, "it cannot be a work queue");
}

/**
 * Returns the group that uses a cursor, or would create it. A cursor that only has
 * the name of a group's cursors belongs to its native readers.
 */
export function findOwningGroup(
  { replica }: RaftGroup,
  cursor: CursorRef,
): StoredGroup | undefined {
  const stored = replica.consumerGroups.findByCursorName(cursor.name);
  if (stored === undefined || stored.offsets.has(cursor.logId)) return stored;
  return replica.cursors.get(cursor) === undefined ? stored : undefined;
}

function conflictError(
  { name }: CursorRef,
  { id }: StoredGroup,
  advice: string,
): ProglogError {
  return new ProglogError(
    "conflict",
    `Cursor "${name}" belongs to the Kafka consumer group ${
      quoteName(id)
    }: ${advice}`,
    { details: { cursor: name } },
  );
}
