/**
 * The one table between our errors and gRPC status codes, with the details that
 * a client may show: LocalizedMessage (as the reference) and ErrorInfo.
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

/** `ErrorInfo.domain` of every error of ours. */
const ERROR_DOMAIN = "proglog";

const STATUS_NAMES: Readonly<Record<ErrorCode, StatusName>> = {
  already_exists: "ALREADY_EXISTS",
  cancelled: "CANCELLED",
  // It is to be decided anew, with what is there now.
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
  // The usual retry policies repeat UNAVAILABLE, some ABORTED: never this one.
  outcome_unknown: "UNKNOWN",
  overloaded: "RESOURCE_EXHAUSTED",
  permission_denied: "PERMISSION_DENIED",
  too_large: "RESOURCE_EXHAUSTED",
  unauthenticated: "UNAUTHENTICATED",
  unavailable: "UNAVAILABLE",
  wrong_cluster: "FAILED_PRECONDITION",
};

export const ERROR_CODES = Object.keys(STATUS_NAMES) as readonly ErrorCode[];

/** Codes for a status without our ErrorInfo, from other servers or the transport. */
const CODES_BY_STATUS: ReadonlyMap<number, ErrorCode> = new Map([
  [1, "cancelled"],
  [3, "invalid_argument"],
  [4, "deadline_exceeded"],
  [5, "not_found"],
  [7, "permission_denied"],
  // Ours names itself: without our ErrorInfo it is a message over a size limit.
  [8, "too_large"],
  [11, "offset_out_of_range"],
  [15, "corrupt"],
  [16, "unauthenticated"],
  // The Go reference answers an offset outside the log with this number.
  [404, "offset_out_of_range"],
]);

/** For the gRPC server: the status of an error of ours, undefined for others. */
export function statusOf(error: unknown): StatusError | undefined {
  return error instanceof ProglogError ? toStatusError(error) : undefined;
}

export function toStatusError(error: ProglogError): StatusError {
  const code = STATUS[STATUS_NAMES[error.code]];
  const message = cut(error.message);
  const status = create(StatusSchema, {
    code,
    message,
    details: [
      anyPack(
        LocalizedMessageSchema,
        create(LocalizedMessageSchema, {
          locale: "en-US",
          message: cut(localized(error)),
        }),
      ),
      anyPack(
        ErrorInfoSchema,
        create(ErrorInfoSchema, {
          reason: error.code.toUpperCase(),
          domain: ERROR_DOMAIN,
          metadata: textValues({
            ...error.details,
            ...(error.outcome !== undefined && { outcome: error.outcome }),
          }),
        }),
      ),
      ...retryInfo(error),
    ],
  });
  return new StatusError(code, message, {
    details: toBinary(StatusSchema, status),
    cause: error,
  });
}

/** For clients that know nothing of ours. */
function retryInfo({ details }: ProglogError) {
  const afterMs = Number(details.retry_after_ms);
  if (!(afterMs > 0)) return [];
  const retryDelay = durationFromMs(Math.ceil(afterMs));
  return [anyPack(RetryInfoSchema, create(RetryInfoSchema, { retryDelay }))];
}

/** Converts the failure of a call to a `ProglogError`. Rethrows any other error. */
export function asProglogError(error: unknown): ProglogError {
  if (error instanceof ProglogError) return error;
  if (error instanceof StatusError) return fromStatusError(error);
  throw error;
}

/** What a client throws for a status from the wire. */
export function fromStatusError(status: StatusError): ProglogError {
  const info = errorInfo(status.details);
  if (info === undefined) {
    const [, path] = UNKNOWN_METHOD.exec(status.message) ?? [];
    if (path !== undefined) return missingCall(path, status);
  }
  const isAnswered = status.outcome === "answered";
  // Without an answer it is the connection that takes no more calls.
  const isFull = !isAnswered && status.code === STATUS.RESOURCE_EXHAUSTED;
  const code = info?.code ??
    (isFull ? "overloaded" : CODES_BY_STATUS.get(status.wireCode)) ??
    "unavailable";
  return new ProglogError(code, status.message, {
    details: info?.details ?? {},
    outcome: isAnswered ? info?.outcome : status.outcome,
    cause: status,
  });
}

/** Of every agent since 0.1.0 (net/protocol/grpc/server_connection.ts). */
const UNKNOWN_METHOD = /^Unknown method \/(\S+)$/;

/** Another try, there or at an agent of the same version, does no better. */
function missingCall(path: string, cause: StatusError): ProglogError {
  return new ProglogError(
    "not_found",
    `The agent does not have the call ${path}: it runs an older version`,
    { details: { kind: "older_agent" }, outcome: "not_done", cause },
  );
}

/** The reference's words for the one error that it gives a text for. */
function localized(error: ProglogError): string {
  if (error.code !== "offset_out_of_range") return error.message;
  return `The requested offset is outside of the log: ${error.details.offset}`;
}

interface KnownInfo {
  readonly code: ErrorCode;
  readonly details: ErrorDetails;
  readonly outcome: Outcome | undefined;
}

function errorInfo(details: Uint8Array | undefined): KnownInfo | undefined {
  for (const any of parseStatus(details)?.details ?? []) {
    const info = anyUnpack(any, ErrorInfoSchema);
    if (info?.domain !== ERROR_DOMAIN) continue;
    const code = info.reason.toLowerCase();
    if (!isErrorCode(code)) continue;
    const { outcome, ...others } = info.metadata;
    return { code, details: others, outcome: readOutcome(outcome) };
  }
  return undefined;
}

function readOutcome(text: string | undefined): Outcome | undefined {
  return text === "not_done" || text === "unknown" ? text : undefined;
}

function parseStatus(details: Uint8Array | undefined): Status | undefined {
  if (details === undefined) return undefined;
  try {
    return fromBinary(StatusSchema, details);
  } catch (_) {
    return undefined; // Details are a courtesy; the code and message stand.
  }
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(STATUS_NAMES, code);
}

function textValues(details: ErrorDetails): Record<string, string> {
  return Object.fromEntries(
    Object.entries(details).map(([key, value]) => [key, cut(String(value))]),
  );
}

/** Messages and details may repeat what the caller sent. */
function cut(text: string): string {
  return text.slice(0, MESSAGE_CHARS_MAX);
}
