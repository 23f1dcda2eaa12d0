/**
 * What a node knows may not be all that was acknowledged: a follower lags, a new
 * leader has yet to apply what the one before it committed, and a leader that was
 * replaced may not know it. So a node waits before it answers from the state of logs
 * and cursors, or says that there is none.
 */
import {
  isProglogError,
  ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { findClosestMatch } from "../../core/closest_match.ts";
import type { Call, Caller, Consistency } from "./types.ts";
import type { Guard } from "./guard.ts";
import type { ServedLog } from "./replica.ts";
import type { Group } from "./group.ts";

/**
 * Resolves when this leader knows all that was acknowledged before. Rejects with
 * `not_leader` where another one leads.
 */
export async function leaderBarrier(
  group: Pick<Group, "log" | "replica">,
  { signal }: Pick<Call, "signal">,
): Promise<void> {
  // Operators may inspect a fenced leader. It rejects changes, and the dispatcher rejects reads.
  if (group.replica.isFencedLeader) return;
  await group.log(DEFAULT_LOG)?.readBarrier("leader", signal)
    .catch(notBegun);
}

/** Resolves when the log has all that was acknowledged; the error names missing voters. */
export async function readBarrier(
  log: ServedLog,
  consistency: Exclude<Consistency, "local">,
  { forwarder, signal }: Pick<Group, "forwarder"> & Pick<Call, "signal">,
): Promise<void> {
  try {
    await log.readBarrier(consistency, signal);
  } catch (cause) {
    const why = isProglogError(cause, "unavailable")
      ? forwarder.leaders.whyLeaderless?.()
      : undefined;
    if (why === undefined) throw cause;
    throw new ProglogError(
      "unavailable",
      `Cannot say whether a read here is fresh: ${why}`,
      { details: { kind: "no_quorum" }, cause },
    );
  }
}

/** Throws `not_found` only where it is certain. */
export async function findLogAfterBarrier(
  group: Group,
  name: string,
  { peer, signal }: Pick<Call, "peer" | "signal">,
): Promise<ServedLog> {
  const known = group.log(name);
  if (known !== undefined) return known;
  await namesBarrier(group, signal);
  if (group.replica.isHeld && group.log(name) === undefined) {
    throw maybeHiddenError(name);
  }
  return findLog(group, name, peer);
}

/** Resolves when this node has applied every acknowledged change to a log's name. */
export async function namesBarrier(
  group: Group,
  signal: AbortSignal,
): Promise<void> {
  const any = group.log(DEFAULT_LOG);
  if (any === undefined) return;
  const { forwarder } = group;
  await readBarrier(any, "linearizable", { forwarder, signal }).catch(notBegun);
}

/** Returns the error of a node that has skipped commands because of damage. */
export function maybeHiddenError(name: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot tell whether the log "${name}" exists: damaged entries on this node may hide it`,
    { outcome: "not_done" },
  );
}

function notBegun(error: unknown): never {
  throw isProglogError(error) ? withOutcome(error, "not_done") : error;
}

/** `name` is as `parseLogName` gives it, and the caller may do something with it. */
export function findLog(
  group: Group,
  name: string,
  caller: Caller,
): ServedLog {
  const log = group.log(name);
  if (log !== undefined) return log;
  throw noSuchLogError(group, name, caller);
}

/** Returns the error for a request whose `expect_log_id` does not match. */
export function wrongLogIdError(name: string, id: number): ProglogError {
  return new ProglogError(
    "not_found",
    `There is no log "${name}" with the id ${id}: it was deleted or renamed`,
    { details: { kind: "unknown_log", log: name }, outcome: "not_done" },
  );
}

/** Names that a misspelt one is compared with, letter by letter. */
const COMPARED_NAMES_MAX = 500;
const COMPARED_CHARS_MAX = 40;

/** Names the most similar log that the caller may read. */
export function noSuchLogError(
  { replica, guard }: Group,
  name: string,
  caller: Caller,
): ProglogError {
  const compared: string[] = [];
  const names = name.length > COMPARED_CHARS_MAX ? [] : replica.logs.names();
  let seen = 0;
  for (const known of names) {
    if (known.length <= COMPARED_CHARS_MAX) compared.push(known);
    if (++seen === COMPARED_NAMES_MAX) break;
  }
  const near = findClosestMatch(name, compared);
  const hint = near !== undefined && isVisible(guard, near, caller)
    ? `: did you mean "${near}"?`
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
