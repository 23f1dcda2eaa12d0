/** Resolves a cursor to the resource that it stands for, and authorizes access to it. */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { isShareGroup } from "../../../core/cluster/groups/generation_changes.ts";
import { parseCursorName } from "../../../core/text/vocabulary.ts";
import {
  findOwningGroup,
  toResource,
} from "../kafka/consumer_groups/native_access.ts";
import {
  type Access,
  authorizeResource,
  decideAccess,
  type Resource,
} from "../access/ownership.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Caller } from "../types.ts";
import { checkNotDenied } from "../access/rules/indirect_access.ts";

/**
 * Throws `permission_denied` unless a caller may access a cursor, or create it if it
 * does not exist. The cursor of a queue or consumer group has the rules of that resource.
 */
export function authorizeCursor(
  raftGroup: RaftGroup,
  caller: Caller,
  { cursor, access }: { readonly cursor: CursorRef; readonly access: Access },
): void {
  for (const resource of resolveResources(raftGroup, cursor)) {
    authorizeResource(raftGroup.guard, caller, { resource, access });
  }
}

/** Throws `permission_denied` unless a caller may create a queue. */
export function authorizeNewQueue(
  raftGroup: RaftGroup,
  caller: Caller,
  cursor: CursorRef,
): void {
  for (const resource of resolveNewQueue(raftGroup, cursor)) {
    authorizeResource(raftGroup.guard, caller, { resource, access: "use" });
  }
}

/**
 * Returns the resources whose rules apply to the creation of a queue. The queue is last.
 * It takes over the cursor of the same name, so the rules of that cursor apply too. In a
 * further partition, it has the owner of the topic's queue.
 */
export function resolveNewQueue(
  raftGroup: RaftGroup,
  cursor: CursorRef,
): Resource[] {
  const taken = resolveResources(raftGroup, cursor).map((resource) => ({
    ...resource,
    isImplied: resource.kind === "cursor" && resource.createdBy === undefined,
  }));
  if (isShareGroup(findOwningGroup(raftGroup, cursor))) return taken;
  const createdBy = findTopicQueueOwner(raftGroup, cursor);
  const queue = { ...toResource(raftGroup, cursor), createdBy };
  return [...taken, resolveQueue(raftGroup, { ...queue, kind: "queue" })[0]!];
}

/** Returns the owner of the queue of this name in the first partition, if it exists. */
export function findTopicQueueOwner(
  { replica }: RaftGroup,
  { logId, name }: CursorRef,
): string | undefined {
  const firstId = replica.topics.findByLog(logId)?.topic.logIds[0] ?? logId;
  const first = { logId: firstId, name };
  return replica.queues.get(first) && replica.cursors.get(first)?.createdBy;
}

/**
 * Throws `permission_denied` unless a caller may open an existing queue. A producer
 * opens the queue to which it adds jobs, which changes nothing and needs no grant.
 */
export function authorizeOpenQueue(
  raftGroup: RaftGroup,
  caller: Caller,
  { cursor, purpose }: {
    readonly cursor: CursorRef;
    readonly purpose: "find" | "use" | "manage";
  },
): void {
  const isShared = isShareGroup(findOwningGroup(raftGroup, cursor));
  if (purpose === "find" && !isShared) {
    checkCursorNotDenied(raftGroup, caller, cursor, "consume");
  } else {
    const access = purpose === "manage" ? purpose : "use";
    authorizeCursor(raftGroup, caller, { cursor, access });
  }
}

/**
 * Throws `permission_denied` if an action that is open to all readers is denied on a
 * cursor. With the setting "grants-only", no action is open, so it needs a grant.
 */
export function checkCursorNotDenied(
  raftGroup: RaftGroup,
  caller: Caller,
  cursor: CursorRef,
  action: "describe" | "consume",
): void {
  for (const resource of resolveResources(raftGroup, cursor)) {
    checkNotDenied(raftGroup.guard, caller, resource, action);
    if (!raftGroup.guard.rules?.view.isGrantsOnly) continue;
    const access = action === "consume" ? "use" : action;
    authorizeResource(raftGroup.guard, caller, { resource, access });
  }
}

/** Reports whether a denial, or the setting "grants-only", hides a cursor or queue from a caller. */
export function isCursorHidden(
  raftGroup: RaftGroup,
  { subject = "" }: Caller,
  cursor: CursorRef,
): boolean {
  const { rules } = raftGroup.guard;
  if (rules?.view.isGrantsOnly) {
    return resolveResources(raftGroup, cursor).some((resource) =>
      !decideAccess(rules, subject, resource, "describe").isAllowed
    );
  }
  if (!rules?.getSubject(subject).deny.length) return false;
  return resolveResources(raftGroup, cursor).some((resource) =>
    rules.findDenial(subject, resource, "describe")
  );
}

/** Returns the resources whose rules apply to a cursor. */
export function resolveResources(
  raftGroup: RaftGroup,
  cursor: CursorRef,
): Resource[] {
  const resource = toResource(raftGroup, cursor);
  const stored = findOwningGroup(raftGroup, cursor);
  if (raftGroup.replica.queues.get(cursor) && !isShareGroup(stored)) {
    return resolveQueue(raftGroup, { ...resource, kind: "queue" });
  }
  if (stored !== undefined) {
    const { id: name, owner: createdBy } = stored;
    return [{ ...resource, kind: "group", name, createdBy }];
  }
  // A new cursor with the name of a future group's cursors would block its commits.
  const groupId = resource.createdBy === undefined
    ? parseCursorName(cursor.name)
    : undefined;
  return groupId === undefined ? [resource] : [
    { ...resource, isImplied: true },
    { ...resource, kind: "group", name: groupId },
  ];
}

/**
 * Returns the resources whose rules apply to a queue that belongs to no group. With
 * "grants-only", the queue of a future share group needs the grant on that group.
 */
function resolveQueue({ guard }: RaftGroup, queue: Resource): Resource[] {
  const name = guard.rules?.view.isGrantsOnly && parseCursorName(queue.name);
  return name
    ? [{ ...queue, isImplied: true }, { ...queue, kind: "group", name }]
    : [queue];
}
