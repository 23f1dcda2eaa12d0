/**
 * Finds a log by its name, for every operation and protocol. A log that has expired
 * is treated as missing (live_logs.ts).
 */
import type { Action } from "../../../core/actions.ts";
import { ProglogError } from "../../../core/errors.ts";
import { findClosestMatch } from "../../../core/text/closest_match.ts";
import { logNameBarrier } from "../barriers.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { ServedLog } from "../replica.ts";
import { hasPartitionName } from "../access/topic_guard.ts";
import type { Call, Caller } from "../types.ts";
import { findLogState, getLogId, isLogExpired } from "./live_logs.ts";
import { type Guard, isDenial } from "../access/guard.ts";

/** The parsed name of a log, and the action that was authorized for that name. */
export interface LogAccess {
  readonly name: string;
  readonly action: Action;
}

/**
 * Returns a log from the local state. Throws `not_found`, or `permission_denied` if
 * the caller was authorized through a topic that the log does not belong to.
 */
export function findLog(
  raftGroup: RaftGroup,
  access: LogAccess,
  caller: Caller,
): ServedLog {
  const log = tryFindLog(raftGroup, access, caller);
  if (log !== undefined) return log;
  throw noSuchLogError(raftGroup, access.name, caller);
}

/** Like `findLog`, but returns undefined if the log is missing or has expired. */
export function tryFindLog(
  raftGroup: RaftGroup,
  access: LogAccess,
  caller: Caller,
): ServedLog | undefined {
  const log = raftGroup.log(access.name);
  if (log === undefined || isLogExpired(raftGroup.replica, getLogId(log))) {
    return undefined;
  }
  confirmAccess(raftGroup, access, caller);
  return log;
}

/**
 * Like `findLog`, but waits at a barrier before throwing `not_found`, because the
 * log may have just been created or used.
 */
export async function findLogAfterBarrier(
  raftGroup: RaftGroup,
  access: LogAccess,
  { peer, signal }: Pick<Call, "peer" | "signal">,
): Promise<ServedLog> {
  const known = tryFindLog(raftGroup, access, peer);
  if (known !== undefined) return known;
  await logNameBarrier(raftGroup, signal);
  if (
    raftGroup.replica.isSkippingCommands && !tryFindLog(raftGroup, access, peer)
  ) {
    throw possiblyHiddenLogError(access.name);
  }
  return findLog(raftGroup, access, peer);
}

/** Repeats an authorization that may have been provisional (topic_guard.ts). */
export function confirmAccess(
  { guard }: Pick<RaftGroup, "guard">,
  { name, action }: LogAccess,
  caller: Caller,
): void {
  if (hasPartitionName(name)) guard.authorize(caller, name, action);
}

/**
 * Returns the error for an unknown log on a node that has skipped damaged
 * entries, one of which may have created the log.
 */
export function possiblyHiddenLogError(name: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot tell whether topic "${name}" exists: damaged entries on this node may hide it`,
    { outcome: "not_done" },
  );
}

/** Returns the error for a request that expects a different log ID. */
export function wrongLogIdError(name: string, id: number): ProglogError {
  return new ProglogError(
    "not_found",
    `There is no topic "${name}" with the ID ${id}: it was deleted or renamed`,
    { details: { kind: "unknown_log", log: name }, outcome: "not_done" },
  );
}

/**
 * Limits on the number and length of the names that are searched for a
 * suggestion.
 */
const COMPARED_NAMES_MAX = 500;
const COMPARED_CHARS_MAX = 40;

/**
 * Returns the error for an unknown log. It suggests the most similar name if
 * the caller may read that log.
 */
export function noSuchLogError(
  { replica, guard }: RaftGroup,
  name: string,
  caller: Caller,
): ProglogError {
  const candidates: string[] = [];
  const names = name.length > COMPARED_CHARS_MAX ? [] : replica.logs.names();
  let visitedCount = 0;
  for (const existing of names) {
    if (existing.length <= COMPARED_CHARS_MAX) candidates.push(existing);
    if (++visitedCount === COMPARED_NAMES_MAX) break;
  }
  const similar = findClosestMatch(name, candidates);
  const hint =
    similar !== undefined && findLogState(replica, similar) !== undefined &&
      isVisible(guard, similar, caller)
      ? `: did you mean "${similar}"?`
      : "";
  return new ProglogError("not_found", `There is no topic "${name}"${hint}`, {
    details: { kind: "unknown_log", log: name },
  });
}

/** Reports whether the caller may read a log, and therefore learn its name. */
export function isVisible(guard: Guard, name: string, caller: Caller): boolean {
  try {
    guard.authorize(caller, name, "consume");
    return true;
  } catch (error) {
    if (isDenial(error)) return false;
    throw error;
  }
}
