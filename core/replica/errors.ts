/**
 * The errors with which a replica rejects requests. After `unavailable`, the
 * outcome of a write is unknown unless the error's outcome is "not_done". After
 * any other code, the records were not appended and never will be.
 */
import type { CommandResult } from "../cluster/replicated_state.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import { STOP_PREFIXES } from "../text/stopped_replicas.ts";
import type { NodeId } from "../raft/configuration.ts";

/**
 * Returns the error for a request that needs the leader. It names the leader,
 * if known.
 */
export function notLeaderError(
  leader: NodeId | undefined,
  action: "append" | "read" = "append",
): ProglogError {
  return new ProglogError(
    "not_leader",
    leader === undefined
      ? `Cannot ${action} here: no leader is known`
      : `Cannot ${action} here: the leader is ${leader}`,
    { outcome: "not_done", details: leader === undefined ? {} : { leader } },
  );
}

/** Reports whether `error` means that stored data is corrupt or unreadable. */
export function isDamageError(error: unknown): error is ProglogError {
  return isProglogError(error, "corrupt") ||
    isProglogError(error, "disk_failed");
}

/**
 * Returns the error for an entry that was committed but rejected by the state
 * machine.
 */
export function rejectedError(
  { reason, message }: Extract<CommandResult, { ok: false }>,
): ProglogError {
  return new ProglogError(reason, message, { outcome: "not_done" });
}

/**
 * Returns the error for a request that was not started because the replica is
 * stopping.
 */
export function stoppingError(): ProglogError {
  return new ProglogError("unavailable", STOP_PREFIXES.stopping, {
    outcome: "not_done",
  });
}

/** Returns the error for requests to a replica that has failed with `cause`. */
export function replicaFailedError(cause: Error): ProglogError {
  return new ProglogError(
    "unavailable",
    `${STOP_PREFIXES.failed}: ${cause.message}`,
    { cause },
  );
}

/** Returns the error for a consistent read on a follower that skipped damaged entries. */
export function incompleteStateError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot confirm that a read on this node is fresh: it has damaged entries that are not repaired yet",
  );
}
