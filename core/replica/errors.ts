/**
 * The refusals of a replica, in one place so that their wording is one. After
 * `unavailable` nobody knows whether the records were appended, unless its
 * outcome is "not_done"; after any other code they were not and will not be.
 */
import type { CommandResult } from "../cluster/replicated_state.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import type { NodeId } from "../raft/configuration.ts";

/** `leader` is where to go instead, while it is known. */
export function notLeader(
  leader: NodeId | undefined,
  action: "append" | "read" = "append",
): ProglogError {
  return new ProglogError(
    "not_leader",
    leader === undefined
      ? `Cannot ${action} here: no leader of the log is known`
      : `Cannot ${action} here: ${leader} leads the log`,
    { outcome: "not_done", details: leader === undefined ? {} : { leader } },
  );
}

/** What is on the disk cannot be read, or is not to be believed. */
export function isDamage(error: unknown): error is ProglogError {
  return isProglogError(error, "corrupt") ||
    isProglogError(error, "disk_failed");
}

/** What is committed was refused by the state of all replicas. */
export function refused(
  { reason, message }: Extract<CommandResult, { ok: false }>,
): ProglogError {
  return new ProglogError(reason, message, { outcome: "not_done" });
}

/** For what was not begun: nothing was appended, and nothing will be. */
export function stopping(): ProglogError {
  return new ProglogError("unavailable", "The agent is stopping", {
    outcome: "not_done",
  });
}

export function failed(cause: Error): ProglogError {
  return new ProglogError(
    "unavailable",
    `The log on this node has failed: ${cause.message}`,
    { cause },
  );
}
