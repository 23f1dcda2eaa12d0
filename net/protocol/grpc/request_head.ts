/**
 * Parses and validates the request headers of a gRPC call, including
 * `grpc-timeout` (gRPC over HTTP/2 protocol, "Requests").
 */
import type { HeaderList } from "../http2/mod.ts";
import {
  ACCEPT_ENCODING,
  type Compression,
  isCompression,
} from "./compression.ts";
import { STATUS, StatusError } from "./status.ts";

/** The parsed request headers of a call. */
export interface RequestHead {
  readonly path: string;
  readonly timeoutMs: number | undefined;
  /** The algorithm for request messages that have the compressed flag. */
  readonly compression: Compression;
  readonly acceptsGzip: boolean;
  /**
   * The size of the header list, as SETTINGS_MAX_HEADER_LIST_SIZE defines it.
   */
  readonly headerListBytes: number;
}

/** The reason why a request cannot start a gRPC call. */
export type HeadRejection =
  /** The request is not gRPC, so it gets an HTTP status. */
  | { readonly kind: "http"; readonly httpStatus: "405" | "415" }
  | { readonly kind: "status"; readonly error: StatusError };

/** The result of `parseRequestHead`. */
export type HeadResult =
  | { readonly ok: true; readonly head: RequestHead }
  | { readonly ok: false; readonly rejection: HeadRejection };

/**
 * Parses the headers of a request, or returns why it is not a valid gRPC call.
 */
export function parseRequestHead(headers: HeaderList): HeadResult {
  const fields = pickFields(headers);
  if (fields.method !== "POST") return rejectWithHttpStatus("405");
  if (!isGrpc(fields.contentType)) return rejectWithHttpStatus("415");
  const { path, timeout, encoding } = fields;
  if (!isCompression(encoding)) return reject(unknownEncodingError(encoding));
  const timeoutMs = timeout === undefined ? undefined : parseTimeout(timeout);
  if (timeout !== undefined && timeoutMs === undefined) {
    return reject(invalidTimeoutError(timeout));
  }
  const acceptsGzip = fields.acceptEncoding.includes("gzip");
  return {
    ok: true,
    head: {
      path,
      timeoutMs,
      compression: encoding,
      acceptsGzip,
      headerListBytes: getHeaderListSize(headers),
    },
  };
}

/**
 * The overhead that each field adds to the size of a header list (RFC 9113
 * section 6.5.2).
 */
const FIELD_OVERHEAD_BYTES = 32;

/**
 * Returns the size of a header list as SETTINGS_MAX_HEADER_LIST_SIZE defines
 * it.
 */
export function getHeaderListSize(headers: HeaderList): number {
  let bytes = 0;
  for (const [name, value] of headers) {
    bytes += name.length + value.length + FIELD_OVERHEAD_BYTES;
  }
  return bytes;
}

/** Extracts the relevant fields in a single pass. */
function pickFields(headers: HeaderList) {
  let method = "", path = "", contentType = "", acceptEncoding = "";
  let timeout: string | undefined;
  let encoding = "identity";
  for (const [name, value] of headers) {
    if (name === ":method") method = value;
    else if (name === ":path") path = value;
    else if (name === "content-type") contentType = value;
    else if (name === "grpc-timeout") timeout = value;
    else if (name === "grpc-encoding") encoding = value;
    else if (name === "grpc-accept-encoding") acceptEncoding = value;
  }
  return {
    method,
    path,
    contentType,
    timeout,
    encoding,
    acceptEncoding,
  };
}

/**
 * Reports whether a content type is "application/grpc", optionally with
 * "+proto" or parameters.
 */
function isGrpc(contentType: string): boolean {
  if (contentType === "application/grpc") return true;
  return /^application\/grpc(?:\+proto)?(?:\s*;|$)/i.test(contentType);
}

function rejectWithHttpStatus(httpStatus: "405" | "415"): HeadResult {
  return { ok: false, rejection: { kind: "http", httpStatus } };
}

function reject(error: StatusError): HeadResult {
  return { ok: false, rejection: { kind: "status", error } };
}

function unknownEncodingError(encoding: string): StatusError {
  return new StatusError(
    STATUS.UNIMPLEMENTED,
    `Unsupported grpc-encoding "${encoding}": use one of ${ACCEPT_ENCODING}`,
  );
}

function invalidTimeoutError(timeout: string): StatusError {
  return new StatusError(
    STATUS.INTERNAL,
    `Invalid grpc-timeout "${timeout}": expected up to 8 digits and a unit`,
  );
}

/** The syntax of `grpc-timeout` (gRPC over HTTP/2 protocol, "Timeout"). */
const TIMEOUT_PATTERN = /^(\d{1,8})([HMSmun])$/;
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};
const TIMEOUT_VALUE_LIMIT = 100_000_000;

/**
 * Parses a `grpc-timeout` value into milliseconds, possibly fractional. Returns
 * undefined if it is malformed.
 */
export function parseTimeout(value: string): number | undefined {
  const match = TIMEOUT_PATTERN.exec(value);
  if (match === null) return undefined;
  return Number(match[1]) * (UNIT_MS[match[2] ?? ""] ?? 1);
}

/**
 * Formats a `grpc-timeout` value in the finest unit, from milliseconds to
 * hours, that fits in 8 digits. It rounds up, to at least 1 millisecond.
 */
export function formatTimeout(timeoutMs: number): string {
  for (const unit of ["m", "S", "M"]) {
    const count = Math.max(1, Math.ceil(timeoutMs / (UNIT_MS[unit] ?? 1)));
    if (count < TIMEOUT_VALUE_LIMIT) return `${count}${unit}`;
  }
  const hours = Math.ceil(timeoutMs / 3_600_000);
  return `${Math.min(hours, TIMEOUT_VALUE_LIMIT - 1)}H`;
}
