/**
 * The error class for all external failures: disk, network, corrupt data and
 * invalid input. Bugs throw `AssertionError` instead, and expected outcomes are
 * returned as union values.
 */

/** The category of a `ProglogError`. The set of codes is closed. */
export type ErrorCode =
  | "already_exists" // the resource already exists
  | "cancelled" // the caller cancelled the request
  | "conflict" // the log has changed since the caller read it
  | "corrupt" // data on disk or on the wire is malformed
  | "deadline_exceeded" // the caller's deadline expired
  | "disk_full" // the disk or a quota is full
  | "disk_failed" // any other disk I/O error
  | "fenced" // a newer epoch replaced the caller
  | "invalid_argument" // the caller's input is invalid
  | "locked" // another process holds the data directory
  | "not_found" // the log, node or file does not exist
  | "not_leader" // this node cannot accept the write
  | "offset_out_of_range" // the log has no record at this offset
  | "out_of_order" // a producer skipped a sequence number
  | "outcome_unknown" // the write may have been applied; a retry may duplicate it
  | "overloaded" // too many requests; retry later
  | "permission_denied" // the ACL policy denies the request
  | "too_large" // a limit, named in the message, was exceeded
  | "unauthenticated" // no valid certificate or token
  | "unavailable" // retry later or on another node
  | "wrong_cluster"; // the peer belongs to another cluster

/**
 * Whether a failed request took effect. "not_done" means that it did not and
 * never will. "unknown" means that it may have, or may later.
 */
export type Outcome = "not_done" | "unknown";

/** Machine-readable context of an error, as plain values. */
export type ErrorDetails =
  & Readonly<Record<string, string | number>>
  & TypedDetails;

/**
 * The details that have a narrower type. Applications see none, because a newer agent
 * may send new values. scripts/check/closed_error_kinds.ts adds `kind` for this source.
 *
 * @internal
 */
// deno-lint-ignore no-empty-interface
export interface TypedDetails {}

/** An error caused by the disk, the network, corrupt data or invalid input. */
export class ProglogError extends Error {
  /** Always "ProglogError". */
  override readonly name = "ProglogError";
  /** The category of the error. Programs should test this, not `message`. */
  readonly code: ErrorCode;
  /** Additional context, such as the file and position of corrupt data. */
  readonly details: ErrorDetails;
  /**
   * Whether the request took effect, if that was known when the error was
   * created. Prefer `outcomeOf`, which falls back on `code`.
   */
  readonly outcome: Outcome | undefined;

  /**
   * Creates an error. `message` should state the failed action, the reason and
   * the offending value, without a final period.
   */
  constructor(
    code: ErrorCode,
    message: string,
    options: {
      details?: ErrorDetails;
      outcome?: Outcome | undefined;
      cause?: unknown;
    } = {},
  ) {
    super(message, "cause" in options ? { cause: options.cause } : undefined);
    this.code = code;
    this.details = options.details ?? {};
    this.outcome = options.outcome;
  }
}

/**
 * Reports whether `error` is a `ProglogError` and, if `code` is given, has that
 * code.
 */
export function isProglogError(
  error: unknown,
  code?: ErrorCode,
): error is ProglogError {
  return error instanceof ProglogError &&
    (code === undefined || error.code === code);
}

/**
 * Returns the outcome of a write that failed with `error`. If the error has no
 * explicit outcome, it is derived from the code: "not_done" for a rejected
 * request and "unknown" for an interrupted one. The name is part of the
 * released API.
 */
export function outcomeOf(error: ProglogError): Outcome {
  return error.outcome ?? getDefaultOutcome(error.code);
}

function getDefaultOutcome(code: ErrorCode): Outcome {
  switch (code) {
    case "unavailable":
    case "outcome_unknown":
    case "deadline_exceeded":
    case "cancelled":
      return "unknown";
    default:
      return "not_done";
  }
}

/** The start of the message of an {@link unknownOutcomeError}. */
const UNKNOWN_OUTCOME_PREFIX = "Outcome unknown: ";

/** Returns a message without the statement that the outcome is unknown. */
export function omitUnknownOutcome(message: string): string {
  return message.replaceAll(UNKNOWN_OUTCOME_PREFIX, "");
}

/**
 * Returns `error`, or a copy of it, with the given outcome. With "not_done", the code
 * and the message of the copy no longer state that the outcome is unknown.
 */
export function withOutcome(
  error: ProglogError,
  outcome: Outcome,
): ProglogError {
  if (error.outcome === outcome) return error;
  let { code, message } = error;
  if (outcome === "not_done") {
    if (code === "outcome_unknown") code = "unavailable";
    message = omitUnknownOutcome(message);
  }
  const { details } = error;
  return new ProglogError(code, message, { details, outcome, cause: error });
}

/**
 * Returns the error of a write. If its outcome is unknown although its code suggests a
 * rejection, as after a retry, it returns a copy whose message says so.
 */
export function stateUnknownOutcome(error: ProglogError): ProglogError {
  const { code, details, outcome } = error;
  if (outcome !== "unknown" || getDefaultOutcome(code) === "unknown") {
    return error;
  }
  const message = UNKNOWN_OUTCOME_PREFIX + omitUnknownOutcome(error.message);
  return new ProglogError(code, message, { details, outcome, cause: error });
}

/** Rethrows an error, with the outcome "not_done" if it is a `ProglogError`. */
export function throwNotDone(error: unknown): never {
  throw isProglogError(error) ? withOutcome(error, "not_done") : error;
}

/**
 * Calls `run`, and returns undefined if it throws a `ProglogError`. With `code`,
 * errors that have another code are rethrown.
 */
export function tryCall<T>(run: () => T, code?: ErrorCode): T | undefined {
  try {
    return run();
  } catch (error) {
    if (isProglogError(error, code)) return undefined;
    throw error;
  }
}

/** Returns the message of an error, or any other thrown value as a string. */
export function getErrorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/**
 * Returns an `unavailable` error with the outcome "unknown". Use it for
 * idempotent writes, which are safe to retry.
 */
export function unknownOutcomeError(
  reason: string,
  options: { details?: ErrorDetails; cause?: unknown } = {},
): ProglogError {
  return new ProglogError(
    "unavailable",
    `${UNKNOWN_OUTCOME_PREFIX}${reason}`,
    { ...options, outcome: "unknown" },
  );
}
