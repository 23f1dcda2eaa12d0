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
import { nearest } from "../../core/nearest.ts";
import type { ServerCall } from "../protocol/grpc/types.ts";
import type { Caller, Guard } from "./guard.ts";
import type { Consistency } from "../rpc/log_messages.ts";
import type { ServedLog } from "./replica.ts";
import type { Node } from "./node.ts";

/**
 * Resolves when this leader knows all that was acknowledged before. Rejects with
 * `not_leader` where another one leads.
 */
export async function leaderBarrier(
  node: Pick<Node, "log" | "group">,
  { signal }: Pick<ServerCall, "signal">,
): Promise<void> {
  // Operators may inspect a fenced leader. It rejects changes, and gate.ts rejects reads.
  if (node.group.isFencedLeader) return;
  await node.log(DEFAULT_LOG)?.readBarrier("leader", signal)
    .catch(notBegun);
}

/** Resolves when the log has all that was acknowledged; the error names missing voters. */
export async function readBarrier(
  log: ServedLog,
  consistency: Exclude<Consistency, "local">,
  { forwarder, signal }: Pick<Node, "forwarder"> & Pick<ServerCall, "signal">,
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
  node: Node,
  name: string,
  { peer, signal }: Pick<ServerCall, "peer" | "signal">,
): Promise<ServedLog> {
  const known = node.log(name);
  if (known !== undefined) return known;
  await namesBarrier(node, signal);
  if (node.group.isHeld && node.log(name) === undefined) {
    throw maybeHiddenError(name);
  }
  return findLog(node, name, peer);
}

/** Resolves when this node has applied every acknowledged change to a log's name. */
export async function namesBarrier(
  node: Node,
  signal: AbortSignal,
): Promise<void> {
  const any = node.log(DEFAULT_LOG);
  if (any === undefined) return;
  const { forwarder } = node;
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
  node: Node,
  name: string,
  caller: Caller,
): ServedLog {
  const log = node.log(name);
  if (log !== undefined) return log;
  throw noSuchLogError(node, name, caller);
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
  { group, guard }: Node,
  name: string,
  caller: Caller,
): ProglogError {
  const compared: string[] = [];
  const names = name.length > COMPARED_CHARS_MAX ? [] : group.logs.names();
  let seen = 0;
  for (const known of names) {
    if (known.length <= COMPARED_CHARS_MAX) compared.push(known);
    if (++seen === COMPARED_NAMES_MAX) break;
  }
  const near = nearest(name, compared);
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
