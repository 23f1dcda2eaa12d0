/**
 * Converts gRPC statuses to Connect errors. Connect's codes are the gRPC names
 * in lower case, and each maps to an HTTP status (Connect protocol, "Error
 * Codes").
 */
import {
  MESSAGE_CHARS_MAX,
  STATUS,
  type StatusCode,
  type StatusError,
  statusName,
} from "../../protocol/grpc/status.ts";
import { fromStatusError } from "../../rpc/error_status.ts";
import type { JsonCodec, JsonDetail } from "../../rpc/json_codec.ts";

const HTTP_STATUS: Readonly<Record<StatusCode, number>> = {
  [STATUS.OK]: 200,
  [STATUS.CANCELLED]: 499,
  [STATUS.UNKNOWN]: 500,
  [STATUS.INVALID_ARGUMENT]: 400,
  [STATUS.DEADLINE_EXCEEDED]: 504,
  [STATUS.NOT_FOUND]: 404,
  [STATUS.ALREADY_EXISTS]: 409,
  [STATUS.PERMISSION_DENIED]: 403,
  [STATUS.RESOURCE_EXHAUSTED]: 429,
  [STATUS.FAILED_PRECONDITION]: 400,
  [STATUS.ABORTED]: 409,
  [STATUS.OUT_OF_RANGE]: 400,
  [STATUS.UNIMPLEMENTED]: 501,
  [STATUS.INTERNAL]: 500,
  [STATUS.UNAVAILABLE]: 503,
  [STATUS.DATA_LOSS]: 500,
  [STATUS.UNAUTHENTICATED]: 401,
};

/**
 * Returns the HTTP status of an error. gRPC uses RESOURCE_EXHAUSTED both for
 * overload and for an oversized request. Clients retry on 429, so an oversized
 * request maps to 413 instead.
 */
export function grpcToHttpStatus(error: StatusError): number {
  const isTooLarge = error.code === STATUS.RESOURCE_EXHAUSTED &&
    fromStatusError(error).code === "too_large";
  if (isTooLarge) return 413;
  return HTTP_STATUS[error.code];
}

/** An error in the JSON form of the Connect protocol. */
export interface JsonError {
  readonly code: string;
  readonly message: string;
  readonly details?: readonly JsonDetail[];
}

/** Converts a status to a Connect error. */
export function toJsonError(error: StatusError, codec: JsonCodec): JsonError {
  const details = codec.decodeDetails(error.details);
  const code = error.code === STATUS.CANCELLED
    ? "canceled"
    : statusName(error.code).toLowerCase();
  const message = error.message.slice(0, MESSAGE_CHARS_MAX);
  return details.length === 0 ? { code, message } : { code, message, details };
}
