/**
 * The retry rules shared by clients and by nodes that forward requests to the
 * leader:
 *
 *   outcome   condition             action
 *   not done  transient error       retry
 *   not done  any other error       return the error
 *   unknown   idempotent request    treat it as not done
 *   unknown   any other request     return `outcome_unknown`
 *
 * The error code determines whether an error is transient, and `outcomeOf`
 * determines whether the request may have taken effect.
 */
import type { ErrorKind } from "./error_kinds.ts";
import {
  type ErrorCode,
  isProglogError,
  omitUnknownOutcome,
  outcomeOf,
  ProglogError,
  unknownOutcomeError,
} from "./errors.ts";

/**
 * Whether a request is idempotent, so that it can be retried after an unknown
 * outcome.
 */
export type Repeatable = "yes" | "no";

/** The component that would retry a request. */
type Sender = "client" | "node";

/** The transient error codes, and which senders retry each one. */
const RETRIED_BY: Readonly<Partial<Record<ErrorCode, readonly Sender[]>>> = {
  not_leader: ["client", "node"],
  unavailable: ["client", "node"],
  // The address now belongs to another cluster, so the server list is stale.
  wrong_cluster: ["client", "node"],
  // Only the client retries these, because only it knows how long it is willing
  // to wait for free capacity.
  disk_full: ["client"],
  overloaded: ["client"],
};

/**
 * Reports whether an error is transient, so that a retry later or on another
 * server may succeed.
 */
export function isRetriable(
  { code, details }: ProglogError,
  sender: Sender,
): boolean {
  // Only the client can stamp its write again.
  if (sender === "node" && details["kind"] === "stale_stamp") return false;
  return RETRIED_BY[code]?.includes(sender) ?? false;
}

/**
 * Reports whether combined requests were rejected for a reason that may concern only
 * one of them, or their total size. They can then be sent again separately.
 */
export function isInvalidRequest(error: unknown): boolean {
  return isProglogError(error) && outcomeOf(error) === "not_done" &&
    (error.code === "invalid_argument" || error.code === "too_large");
}

/** The kinds of errors that arise in the caller's own process or its schema registry. */
const LOCAL_KINDS: ReadonlySet<unknown> = new Set<ErrorKind>([
  "client_closed",
  "input_file",
  "output",
  "producer_full",
  "schema_registry",
  "schema_undecodable",
  "spawn",
]);

/**
 * Reports whether an error is an outage: a failure that is caused by the state of the
 * cluster, such as a missing leader, a full disk or a quota, and not by the request.
 * Long-running operations wait for an outage to end. The failed request may have
 * taken effect.
 */
export function isOutage(error: unknown): boolean {
  if (!(error instanceof ProglogError)) return false;
  const { code, details } = error;
  if (LOCAL_KINDS.has(details["kind"])) return false;
  switch (code) {
    case "deadline_exceeded":
    case "not_leader":
    case "outcome_unknown":
    case "overloaded":
    case "unavailable":
      return true;
    case "disk_failed":
    case "disk_full":
      // A path identifies one of the caller's own files.
      return !("path" in details);
    default:
      return false;
  }
}

/**
 * Reports whether a failed request can be retried safely, because it is
 * idempotent or is known not to have taken effect.
 */
export function isSafeToRepeat(
  error: ProglogError,
  repeatable: Repeatable,
): boolean {
  return repeatable === "yes" || outcomeOf(error) === "not_done";
}

/**
 * Returns the error for a failed request that the leader may have applied. `cause` may be
 * the leader's own response, so the message does not claim that a connection was lost.
 */
export function leaderRequestError(cause: ProglogError): ProglogError {
  const reason = `the request to the leader failed: ${
    omitUnknownOutcome(cause.message)
  }`;
  return unknownOutcomeError(reason, { details: cause.details, cause });
}

/**
 * Returns the error to report to the caller of a write. A non-idempotent write
 * with an unknown outcome becomes `outcome_unknown`, because gRPC retry
 * policies retry UNAVAILABLE automatically.
 */
export function toCallerError(
  error: ProglogError,
  repeatable: Repeatable,
): ProglogError {
  if (error.code !== "unavailable") return error;
  if (isSafeToRepeat(error, repeatable)) return error;
  const { message, details } = error;
  const outcome = "unknown";
  const options = { details, outcome, cause: error } as const;
  return new ProglogError("outcome_unknown", message, options);
}
