/**
 * Decides whether a queue is private (`QueueState.isPrivate`), on the leader. The permission
 * to read a topic must change nothing that others depend on. A queue therefore binds its
 * topic only after a subject with a further permission has opened it, and then for good.
 */
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { toLimitsRow } from "../../../../core/cluster/queues/queue_limits.ts";
import { decideAccess } from "../../access/ownership.ts";
import {
  resolveNewQueue,
  resolveResources,
} from "../../cursors/cursor_access.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Caller } from "../../types.ts";

/** The actions on a topic that let a subject bind it with a queue. */
const BINDING_ACTIONS = ["produce", "alter-configs", "admin"] as const;

/** Reports whether a queue is private after a caller has opened it, or created it. */
export function isPrivateAfterOpen(
  raftGroup: RaftGroup,
  { subject = "" }: Caller,
  ref: CursorRef,
): boolean {
  const { replica, guard: { rules } } = raftGroup;
  const existing = replica.queues.get(ref);
  // A queue in a further partition is a part of the topic's queue.
  const model = existing ?? replica.queues.get(toLimitsRow(replica, ref));
  const log = replica.logs.get(ref.logId);
  if (!rules || !log || model?.isPrivate === false) return false;
  const mayChangeTopic = BINDING_ACTIONS.some((action) =>
    rules.decide(subject, log.name, action).isAllowed
  );
  if (mayChangeTopic) return false;
  const resolve = existing ? resolveResources : resolveNewQueue;
  const resource = resolve(raftGroup, ref).at(-1)!;
  // Only a grant lets a subject use a resource without an owner, or create a reserved one.
  return !["", undefined].some((createdBy) => {
    const unowned = { ...resource, createdBy };
    const decision = decideAccess(rules, subject, unowned, "use");
    return decision.isAllowed && decision.source !== "ownership";
  });
}
