/** Helpers for the client's unary gRPC calls. */
import {
  type ErrorCode,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import type { Repeatable } from "../../core/outcomes.ts";
import type {
  DescMessage,
  DescMethodUnary,
  MessageInitShape,
  MessageShape,
} from "../rpc/protobuf.ts";
import type { CallKind } from "./endpoints.ts";

/**
 * Makes `$typeName` non-enumerable in a protobuf message and its nested
 * messages, so that it does not appear when the message is printed or converted
 * to JSON. Modifies and returns `message`.
 */
export function hideTypeNames<T extends object>(message: T): T {
  // Listing the entries of a byte array would take about a microsecond per byte.
  if (ArrayBuffer.isView(message)) return message;
  for (const [name, value] of Object.entries(message)) {
    if (name === "$typeName") {
      Object.defineProperty(message, name, { enumerable: false });
    } else if (typeof value === "object" && value !== null) {
      hideTypeNames(value);
    }
  }
  return message;
}

/**
 * Makes a unary call to the leader, and retries it when that is safe. Rejects
 * with a `ProglogError`.
 */
export type LeaderCall = <I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  request: MessageInitShape<I>,
) => Promise<MessageShape<O>>;

/** How a unary call is routed, and whether it may be retried. */
export interface CallPolicy {
  readonly kind: CallKind;
  readonly isRepeatable: Repeatable;
  /** Whether to keep retrying while every server refuses the connection. */
  readonly waitsForRestart?: boolean;
  /**
   * Whether the call moves to the leader if its first attempt fails, or has taken
   * half of the timeout on another agent.
   */
  readonly failsOverToLeader?: boolean;
  /** The monotonic time from which the timeout counts. Defaults to now. */
  readonly startedMs?: number | undefined;
  /** Called with the address of the agent before each attempt. */
  readonly onAttempt?: (address: string) => void;
  /** Called with the error of each attempt that was sent. */
  readonly onFailure?: (failure: ProglogError) => void;
}

/** A call to the leader that must not be applied twice. */
export const LEADER_ONCE: CallPolicy = { kind: "write", isRepeatable: "no" };
/** A call to the leader that has the same effect if it is applied twice. */
export const LEADER_REPEATABLE: CallPolicy = {
  kind: "write",
  isRepeatable: "yes",
};
/** A read that any server can serve. */
export const READ: CallPolicy = { kind: "read", isRepeatable: "yes" };
/** A call to an agent in `addresses` that must not be applied twice. */
export const NODE_ONCE: CallPolicy = { kind: "node", isRepeatable: "no" };
/** A call to an agent in `addresses` that is safe to repeat. */
export const NODE_REPEATABLE: CallPolicy = {
  kind: "node",
  isRepeatable: "yes",
};

/** An encoded unary request and its deadline. */
export interface UnaryCall {
  readonly path: string;
  readonly request: Uint8Array;
  readonly deadlineMs: number;
  /** The stamp of a write. */
  readonly sharedHeader: readonly [name: string, value: string] | undefined;
}

/** Returns the error for a call that was abandoned because its agent seems to hang. */
export function unresponsiveError(address: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `The node ${address} has not answered the request: it may hang, or be unable to reach the leader`,
    { outcome: "unknown", details: { kind: "forwarding" } },
  );
}

/** The names of the methods that fail if their change has already been made. */
const ONE_TIME_CHANGE_PATTERN = /^(Adopt|Create|Delete|Grow|Rename)/;
/** The codes with which those methods then fail. */
const ALREADY_CHANGED_CODES: readonly ErrorCode[] = [
  "already_exists",
  "conflict",
  "not_found",
];

/**
 * Returns the error for a call of which one attempt may have been applied. It
 * keeps the code of `error`, the failure of the last attempt.
 */
export function withUnknownOutcome(
  error: ProglogError,
  method: Pick<DescMethodUnary, "name">,
): ProglogError {
  if (outcomeOf(error) === "unknown") return error;
  const { code, message, details } = error;
  const mayBeOwnChange = ONE_TIME_CHANGE_PATTERN.test(method.name) &&
    ALREADY_CHANGED_CODES.includes(code);
  if (!mayBeOwnChange) return withOutcome(error, "unknown");
  return new ProglogError(
    code,
    `${message} (an earlier attempt of this request got no response, and may have made the change)`,
    { details, outcome: "unknown", cause: error },
  );
}

/**
 * The names of the repeatable methods whose response says what they have changed. A change
 * of access is not among them, because the leader recognizes its repetition.
 */
const REPORTED_CHANGE_PATTERN =
  /^(Alter|Configure|Delete|Grow|Pause|PutSchedule|Reset|Resume|Trim)/;

/** Reports whether the response to a request depends on whether it was applied before. */
export function reportsChange(
  method: Pick<DescMethodUnary, "name">,
  request: object,
): boolean {
  return isChange(method, request) && REPORTED_CHANGE_PATTERN.test(method.name);
}

/** The names of the other methods with which an operator changes the cluster. */
const OTHER_CHANGE_PATTERN =
  /^(Abort|Accept|Change|Claim|Create|Discard|Dismiss|Drain|Enable|Force|Fork|Leave|Pin|Raise|Remove|Rename|Requeue|Retry|Run|SetLogLevel|Shift|Transfer|Unpin)/;

/** Reports whether a request is an operator's change, and not a dry run. */
export function isChange(
  { name }: Pick<DescMethodUnary, "name">,
  request: object,
): boolean {
  if ("dryRun" in request && request.dryRun === true) return false;
  return REPORTED_CHANGE_PATTERN.test(name) || OTHER_CHANGE_PATTERN.test(name);
}

/**
 * Returns a copy of an error whose detail `possible_change` names the method. An unknown
 * outcome alone does not say that anything may have changed, because a failed read has one too.
 */
export function withPossibleChange(
  error: ProglogError,
  method: Pick<DescMethodUnary, "name">,
): ProglogError {
  return new ProglogError(error.code, error.message, {
    details: { ...error.details, possible_change: method.name },
    outcome: "unknown",
    cause: error,
  });
}
