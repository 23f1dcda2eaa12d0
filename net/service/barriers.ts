/**
 * Read barriers and log lookups. A node's state may be stale: a follower lags,
 * a new leader has yet to apply what its predecessor committed, and a deposed
 * leader may not know that it was replaced. A node therefore waits until it has
 * caught up (a read barrier) before it serves the state of logs and cursors, or
 * reports that one does not exist.
 */
import {
  isProglogError,
  ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { findClosestMatch } from "../../core/text/closest_match.ts";
import type { Call, Caller, Consistency } from "./types.ts";
import type { Guard } from "./guard.ts";
import type { ServedLog } from "./replica.ts";
import type { RaftGroup } from "./raft_group.ts";

/**
 * Resolves when this leader has applied everything that was acknowledged before
 * the call. Rejects with `not_leader` on a follower.
 */
export async function leaderBarrier(
  group: Pick<RaftGroup, "log" | "replica">,
  { signal }: Pick<Call, "signal">,
): Promise<void> {
  // A leader is fenced if its identity is in use elsewhere. It skips the
  // barrier so that operators can inspect it. Writes and record reads are
  // rejected by other checks.
  if (group.replica.isFencedLeader) return;
  await group.log(DEFAULT_LOG)?.readBarrier("leader", signal)
    .catch(throwNotDone);
}

/**
 * Resolves when the log satisfies a consistency level. If there is no quorum,
 * the error names the unreachable voters.
 */
export async function readBarrier(
  log: ServedLog,
  consistency: Exclude<Consistency, "local">,
  { forwarder, signal }: Pick<RaftGroup, "forwarder"> & Pick<Call, "signal">,
): Promise<void> {
  try {
    await log.readBarrier(consistency, signal);
  } catch (cause) {
    const reason = isProglogError(cause, "unavailable")
      ? forwarder.leaders.explainMissingLeader?.()
      : undefined;
    if (reason === undefined) throw cause;
    throw new ProglogError(
      "unavailable",
      `Cannot confirm that a read on this node is fresh: ${reason}`,
      { details: { kind: "no_quorum" }, cause },
    );
  }
}

/**
 * Returns a log. If it is unknown, waits at a barrier before throwing
 * `not_found`, because it may have just been created.
 */
export async function findLogAfterBarrier(
  group: RaftGroup,
  name: string,
  { peer, signal }: Pick<Call, "peer" | "signal">,
): Promise<ServedLog> {
  const existing = group.log(name);
  if (existing !== undefined) return existing;
  await logNameBarrier(group, signal);
  if (group.replica.isSkippingCommands && group.log(name) === undefined) {
    throw possiblyHiddenLogError(name);
  }
  return findLog(group, name, peer);
}

/** Resolves when this node has applied every acknowledged change to a log's name. */
export async function logNameBarrier(
  group: RaftGroup,
  signal: AbortSignal,
): Promise<void> {
  const defaultLog = group.log(DEFAULT_LOG);
  if (defaultLog === undefined) return;
  const { forwarder } = group;
  await readBarrier(defaultLog, "linearizable", { forwarder, signal }).catch(
    throwNotDone,
  );
}

/**
 * Returns the error for an unknown log on a node that has skipped damaged
 * entries, one of which may have created the log.
 */
export function possiblyHiddenLogError(name: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot tell whether the log "${name}" exists: damaged entries on this node may hide it`,
    { outcome: "not_done" },
  );
}

function throwNotDone(error: unknown): never {
  throw isProglogError(error) ? withOutcome(error, "not_done") : error;
}

/**
 * Returns a log, or throws `not_found`. The name must already be parsed and
 * authorized.
 */
export function findLog(
  group: RaftGroup,
  name: string,
  caller: Caller,
): ServedLog {
  const log = group.log(name);
  if (log !== undefined) return log;
  throw noSuchLogError(group, name, caller);
}

/** Returns the error for a request that expects a different log ID. */
export function wrongLogIdError(name: string, id: number): ProglogError {
  return new ProglogError(
    "not_found",
    `There is no log "${name}" with the id ${id}: it was deleted or renamed`,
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
  const hint = similar !== undefined && isVisible(guard, similar, caller)
    ? `: did you mean "${similar}"?`
    : "";
  return new ProglogError("not_found", `There is no log "${name}"${hint}`, {
    details: { kind: "unknown_log", log: name },
  });
}

/** Reports whether the caller may read a log, and therefore learn its name. */
export function isVisible(guard: Guard, name: string, caller: Caller): boolean {
  try {
    guard.authorize(caller, name, "consume");
    return true;
  } catch (error) {
    if (isProglogError(error)) return false;
    throw error;
  }
}
