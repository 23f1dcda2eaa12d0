/**
 * What a failed call means to a client, and to a node that forwards calls to the
 * leader:
 *
 * | the call was                        | next                              |
 * | ----------------------------------- | --------------------------------- |
 * | not done, for a passing reason      | it is sent again                  |
 * | not done, for another reason        | the caller learns the reason      |
 * | perhaps done, and may be done twice | as if it was not done             |
 * | perhaps done, and has no key        | the caller learns "unknown"       |
 *
 * The code of the error tells a passing reason from others, `outcomeOf` tells
 * whether the call may have been done.
 */
import {
  type ErrorCode,
  outcomeOf,
  outcomeUnknown,
  ProglogError,
} from "./errors.ts";

/** "yes": twice is the same as once, so a call with an unknown outcome is repeated. */
export type Repeatable = "yes" | "no";

/** The part that sends a call again. */
type Sender = "client" | "node";

/** Passing reasons, and who waits until they have passed. */
const RETRIED_BY: Readonly<Partial<Record<ErrorCode, readonly Sender[]>>> = {
  not_leader: ["client", "node"],
  unavailable: ["client", "node"],
  // Another cluster has the address of the server now: the list of servers is old.
  wrong_cluster: ["client", "node"],
  // A client knows how long it can wait for room.
  disk_full: ["client"],
  overloaded: ["client"],
};

/** Another server, or the same one a little later, may do it. */
export function isRetriable(
  { code, details }: ProglogError,
  by: Sender,
): boolean {
  // An upgrade takes long, and the caller must learn of it well before its deadline.
  if (by === "node" && `${details["kind"]}`.startsWith("feature_")) {
    return false;
  }
  return RETRIED_BY[code]?.includes(by) ?? false;
}

/** Whether another try does nothing twice that must be done once. */
export function isSafeToRepeat(
  error: ProglogError,
  isRepeatable: Repeatable,
): boolean {
  return isRepeatable === "yes" || outcomeOf(error) === "not_done";
}

/** Of a call that was sent to a leader, before the connection broke. */
export function leaderConnectionLost(cause: ProglogError): ProglogError {
  const why = `the way to the leader broke: ${cause.message}`;
  return outcomeUnknown(why, { details: cause.details, cause });
}

/**
 * What the caller of a write learns. Where nobody knows whether a write without an
 * idempotency key was done, it gets a code of its own: retry policies repeat
 * UNAVAILABLE by themselves.
 */
export function errorForCaller(
  error: ProglogError,
  isRepeatable: Repeatable,
): ProglogError {
  if (error.code !== "unavailable") return error;
  if (isSafeToRepeat(error, isRepeatable)) return error;
  const { message, details } = error;
  const outcome = "unknown";
  const options = { details, outcome, cause: error } as const;
  return new ProglogError("outcome_unknown", message, options);
}
