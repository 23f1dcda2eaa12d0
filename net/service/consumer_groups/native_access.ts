/** Protects the cursors of consumer groups from the native cursor and queue APIs. */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import type { StoredGroup } from "../../../core/cluster/consumer_group_types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type { Group } from "../group.ts";
import { authorizeOwner } from "../guard.ts";
import type { Caller } from "../types.ts";
import { currentMembers } from "./group_access.ts";

/**
 * Throws if a cursor belongs to a consumer group and the caller may not create,
 * lease, move or delete it: `permission_denied` if another subject owns the group,
 * and `conflict` while it has members.
 */
export function checkGroupCursorAccess(
  group: Group,
  caller: Caller,
  cursor: CursorRef,
): void {
  const owner = findOwningGroup(group, cursor);
  if (owner === undefined) return;
  authorizeOwner(group.guard, caller, {
    log: group.replica.logs.get(cursor.logId)?.name ?? "",
    description: `cursor "${cursor.name}"`,
    createdBy: owner.owner,
  });
  if (currentMembers(group, owner.id).length === 0) return;
  throw conflictError(cursor, owner, "stop its members first");
}

/** Throws `conflict` if a cursor belongs to a consumer group. */
export function checkNotGroupCursor(group: Group, cursor: CursorRef): void {
  const owner = findOwningGroup(group, cursor);
  if (owner === undefined) return;
  throw conflictError(cursor, owner, "it cannot be a work queue");
}

/**
 * Returns the group that uses a cursor, or would create it. A cursor that only has
 * the name of a group's cursors belongs to its native readers.
 */
function findOwningGroup(
  { replica }: Group,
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
