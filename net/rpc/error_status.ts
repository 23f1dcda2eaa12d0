/**
 * Converts between `ProglogError` and gRPC statuses. A status carries up to
 * three details: ErrorInfo with the exact error code, RetryInfo if there is a
 * retry delay, and LocalizedMessage for clients written for the book
 * "Distributed Services with Go".
 */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { anyPack, anyUnpack, durationFromMs } from "@bufbuild/protobuf/wkt";
import {
  type ErrorCode,
  type ErrorDetails,
  type Outcome,
  ProglogError,
} from "../../core/errors.ts";
import {
  ErrorInfoSchema,
  LocalizedMessageSchema,
  RetryInfoSchema,
} from "./gen/google/rpc/error_details_pb.ts";
import {
  MESSAGE_CHARS_MAX,
  STATUS,
  StatusError,
  type StatusName,
} from "../protocol/grpc/status.ts";
import { type Status, StatusSchema } from "./gen/google/rpc/status_pb.ts";

/** The `ErrorInfo.domain` of all proglog errors. */
const ERROR_DOMAIN = "proglog";

const STATUS_NAMES: Readonly<Record<ErrorCode, StatusName>> = {
  already_exists: "ALREADY_EXISTS",
  cancelled: "CANCELLED",
  // The caller must read the current state before it retries.
  conflict: "ABORTED",
  corrupt: "DATA_LOSS",
  deadline_exceeded: "DEADLINE_EXCEEDED",
  disk_failed: "UNAVAILABLE",
  disk_full: "UNAVAILABLE",
  fenced: "FAILED_PRECONDITION",
  invalid_argument: "INVALID_ARGUMENT",
  locked: "FAILED_PRECONDITION",
  not_found: "NOT_FOUND",
  not_leader: "UNAVAILABLE",
  offset_out_of_range: "OUT_OF_RANGE",
  out_of_order: "ABORTED",
  // Common retry policies retry UNAVAILABLE and sometimes ABORTED, but never
  // UNKNOWN.
  outcome_unknown: "UNKNOWN",
  overloaded: "RESOURCE_EXHAUSTED",
  permission_denied: "PERMISSION_DENIED",
  too_large: "RESOURCE_EXHAUSTED",
  unauthenticated: "UNAUTHENTICATED",
  unavailable: "UNAVAILABLE",
  wrong_cluster: "FAILED_PRECONDITION",
};

/** All error codes. */
export const ERROR_CODES = Object.keys(STATUS_NAMES) as readonly ErrorCode[];

/**
 * The error codes for statuses without a proglog ErrorInfo, which come from
 * other servers or the transport.
 */
const CODES_BY_STATUS: ReadonlyMap<number, ErrorCode> = new Map([
  [1, "cancelled"],
  [3, "invalid_argument"],
  [4, "deadline_exceeded"],
  [5, "not_found"],
  [7, "permission_denied"],
  // An overloaded agent always sends an ErrorInfo, so without one this status
  // means that a message exceeded a size limit.
  [8, "too_large"],
  [11, "offset_out_of_range"],
  [15, "corrupt"],
  [16, "unauthenticated"],
  // The book's Go server uses this code for an offset outside the log.
  [404, "offset_out_of_range"],
]);

/** Returns the status of a `ProglogError`, or undefined for any other error. */
export function tryToStatusError(error: unknown): StatusError | undefined {
  return error instanceof ProglogError ? toStatusError(error) : undefined;
}

/** Converts an error to a gRPC status with details. */
export function toStatusError(error: ProglogError): StatusError {
  const code = STATUS[getStatusName(error)];
  const message = truncate(error.message);
  const status = create(StatusSchema, {
    code,
    message,
    details: [
      anyPack(
        LocalizedMessageSchema,
        create(LocalizedMessageSchema, {
          locale: "en-US",
          message: truncate(formatLocalizedMessage(error)),
        }),
      ),
      anyPack(
        ErrorInfoSchema,
        create(ErrorInfoSchema, {
          reason: error.code.toUpperCase(),
          domain: ERROR_DOMAIN,
          metadata: toStringValues({
            ...error.details,
            ...(error.outcome !== undefined && { outcome: error.outcome }),
          }),
        }),
      ),
      ...buildRetryInfo(error),
    ],
  });
  return new StatusError(code, message, {
    details: toBinary(StatusSchema, status),
    cause: error,
  });
}

/**
 * Returns the name of an error's status. The rejection of a reader that does not
 * accept gaps has no error code of its own, because clients treat an
 * unknown code as `unavailable` and would retry it forever.
 */
export function getStatusName({ code, details }: ProglogError): StatusName {
  return details.kind === "gaps_not_accepted"
    ? "FAILED_PRECONDITION"
    : STATUS_NAMES[code];
}

/**
 * Returns the standard RetryInfo detail for generic clients, if the error has a
 * retry delay.
 */
function buildRetryInfo({ details }: ProglogError) {
  const retryAfterMs = Number(details.retry_after_ms);
  if (!(retryAfterMs > 0)) return [];
  const retryDelay = durationFromMs(Math.ceil(retryAfterMs));
  return [anyPack(RetryInfoSchema, create(RetryInfoSchema, { retryDelay }))];
}

/** Converts the failure of a call to a `ProglogError`. Rethrows any other error. */
export function asProglogError(error: unknown): ProglogError {
  if (error instanceof ProglogError) return error;
  if (error instanceof StatusError) return fromStatusError(error);
  throw error;
}

/** Converts a status that a client received to a `ProglogError`. */
export function fromStatusError(status: StatusError): ProglogError {
  const info = parseErrorInfo(status.details);
  if (info === undefined) {
    const [, path] = UNKNOWN_METHOD.exec(status.message) ?? [];
    if (path !== undefined) return unknownMethodError(path, status);
  }
  const hasResponse = status.outcome === "answered";
  // A RESOURCE_EXHAUSTED that the server did not send means that the connection
  // accepts no more calls.
  const isConnectionFull = !hasResponse &&
    status.code === STATUS.RESOURCE_EXHAUSTED;
  const code = info?.code ??
    (isConnectionFull ? "overloaded" : CODES_BY_STATUS.get(status.wireCode)) ??
    "unavailable";
  return new ProglogError(code, status.message, {
    details: info?.details ?? {},
    outcome: hasResponse ? info?.outcome : status.outcome,
    cause: status,
  });
}

/**
 * Matches the message with which an agent rejects an unknown
 * method (net/protocol/grpc/server_stream.ts).
 */
const UNKNOWN_METHOD = /^Unknown method \/(\S+)$/;

/**
 * Returns the error for a method that an older agent lacks. It is not
 * retriable.
 */
function unknownMethodError(path: string, cause: StatusError): ProglogError {
  return new ProglogError(
    "not_found",
    `The node does not have the call ${path}: it runs an older version`,
    { details: { kind: "older_agent" }, outcome: "not_done", cause },
  );
}

/**
 * Returns the text of LocalizedMessage. For an offset out of range, it is the
 * text that the book's server sends.
 */
function formatLocalizedMessage(error: ProglogError): string {
  if (error.code !== "offset_out_of_range") return error.message;
  return `The requested offset is outside of the log: ${error.details.offset}`;
}

interface ParsedErrorInfo {
  readonly code: ErrorCode;
  readonly details: ErrorDetails;
  readonly outcome: Outcome | undefined;
}

function parseErrorInfo(
  details: Uint8Array | undefined,
): ParsedErrorInfo | undefined {
  for (const detail of parseStatus(details)?.details ?? []) {
    const info = anyUnpack(detail, ErrorInfoSchema);
    if (info?.domain !== ERROR_DOMAIN) continue;
    const code = info.reason.toLowerCase();
    if (!isErrorCode(code)) continue;
    const { outcome, ...otherDetails } = info.metadata;
    return { code, details: otherDetails, outcome: parseOutcome(outcome) };
  }
  return undefined;
}

function parseOutcome(text: string | undefined): Outcome | undefined {
  return text === "not_done" || text === "unknown" ? text : undefined;
}

function parseStatus(details: Uint8Array | undefined): Status | undefined {
  if (details === undefined) return undefined;
  try {
    return fromBinary(StatusSchema, details);
  } catch (_) {
    return undefined; // Malformed details are ignored.
  }
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(STATUS_NAMES, code);
}

function toStringValues(details: ErrorDetails): Record<string, string> {
  return Object.fromEntries(
    Object.entries(details).map((
      [key, value],
    ) => [key, truncate(String(value))]),
  );
}

/** Truncates a message or detail, which may echo long input from the caller. */
function truncate(text: string): string {
  return text.slice(0, MESSAGE_CHARS_MAX);
}
