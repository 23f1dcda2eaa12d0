/**
 * The head of a request: what HTTP/2 carries of a call, read once and checked
 * (gRPC over HTTP/2 protocol, "Requests").
 */
import type { HeaderList } from "../http2/mod.ts";
import {
  ACCEPT_ENCODING,
  type Compression,
  isCompression,
} from "./compression.ts";
import { STATUS, StatusError } from "./status.ts";

export interface RequestHead {
  readonly path: string;
  readonly timeoutMs: number | undefined;
  /** How the messages of the client are compressed, where flagged. */
  readonly compression: Compression;
  readonly acceptsGzip: boolean;
  /** Of all fields, as `listBytes` counts them. */
  readonly listBytes: number;
}

/** Why a request is no gRPC call that can be started. */
export type HeadRefusal =
  /** Not gRPC at all: answered in terms of HTTP. */
  | { readonly kind: "http"; readonly httpStatus: "405" | "415" }
  | { readonly kind: "status"; readonly error: StatusError };

export type HeadResult =
  | { readonly ok: true; readonly head: RequestHead }
  | { readonly ok: false; readonly refusal: HeadRefusal };

export function readRequestHead(headers: HeaderList): HeadResult {
  const fields = pickFields(headers);
  if (fields.method !== "POST") return refuseHttp("405");
  if (!isGrpc(fields.contentType)) return refuseHttp("415");
  const { path, timeout, encoding } = fields;
  if (!isCompression(encoding)) return refuse(unknownEncoding(encoding));
  const timeoutMs = timeout === undefined ? undefined : parseTimeout(timeout);
  if (timeout !== undefined && timeoutMs === undefined) {
    return refuse(badTimeout(timeout));
  }
  const acceptsGzip = fields.accepted.includes("gzip");
  return {
    ok: true,
    head: {
      path,
      timeoutMs,
      compression: encoding,
      acceptsGzip,
      listBytes: listBytes(headers),
    },
  };
}

/** RFC 9113 section 6.5.2. */
const FIELD_OVERHEAD_BYTES = 32;

export function listBytes(headers: HeaderList): number {
  let bytes = 0;
  for (const [name, value] of headers) {
    bytes += name.length + value.length + FIELD_OVERHEAD_BYTES;
  }
  return bytes;
}

/** One pass over the list. */
function pickFields(headers: HeaderList) {
  let method = "", path = "", contentType = "", accepted = "";
  let timeout: string | undefined;
  let encoding = "identity";
  for (const [name, value] of headers) {
    if (name === ":method") method = value;
    else if (name === ":path") path = value;
    else if (name === "content-type") contentType = value;
    else if (name === "grpc-timeout") timeout = value;
    else if (name === "grpc-encoding") encoding = value;
    else if (name === "grpc-accept-encoding") accepted = value;
  }
  return { method, path, contentType, timeout, encoding, accepted };
}

/** "application/grpc", "application/grpc+proto", "application/grpc;charset=utf-8". */
function isGrpc(contentType: string): boolean {
  if (contentType === "application/grpc") return true;
  return /^application\/grpc(?:\+proto)?(?:\s*;|$)/i.test(contentType);
}

function refuseHttp(httpStatus: "405" | "415"): HeadResult {
  return { ok: false, refusal: { kind: "http", httpStatus } };
}

function refuse(error: StatusError): HeadResult {
  return { ok: false, refusal: { kind: "status", error } };
}

function unknownEncoding(encoding: string): StatusError {
  return new StatusError(
    STATUS.UNIMPLEMENTED,
    `Cannot read messages in grpc-encoding "${encoding}": only ${ACCEPT_ENCODING} are known`,
  );
}

function badTimeout(timeout: string): StatusError {
  return new StatusError(
    STATUS.INTERNAL,
    `Cannot read grpc-timeout "${timeout}": it is not up to 8 digits and a unit`,
  );
}

/** "grpc-timeout" (gRPC over HTTP/2 protocol, "Timeout"). */
const PATTERN = /^(\d{1,8})([HMSmun])$/;
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};
const DIGITS_LIMIT = 100_000_000;

/** Milliseconds, maybe with a fraction; undefined for a malformed value. */
export function parseTimeout(value: string): number | undefined {
  const match = PATTERN.exec(value);
  if (match === null) return undefined;
  return Number(match[1]) * (UNIT_MS[match[2] ?? ""] ?? 1);
}

/** The finest unit of ms, s, min, h that fits, rounded up; at least "1m". */
export function formatTimeout(timeoutMs: number): string {
  for (const unit of ["m", "S", "M"]) {
    const count = Math.max(1, Math.ceil(timeoutMs / (UNIT_MS[unit] ?? 1)));
    if (count < DIGITS_LIMIT) return `${count}${unit}`;
  }
  const hours = Math.ceil(timeoutMs / 3_600_000);
  return `${Math.min(hours, DIGITS_LIMIT - 1)}H`;
}
