/**
 * The gRPC status codes, the error that carries one, and its encoding in the
 * trailers `grpc-status`, `grpc-message` and `grpc-status-details-bin`. Details
 * are treated as opaque bytes.
 */
import type { Outcome } from "../../../core/errors.ts";
import type { HeaderField, HeaderList } from "../http2/mod.ts";
import { Metadata } from "./metadata.ts";

/**
 * The gRPC status codes
 * (https://github.com/grpc/grpc/blob/master/doc/statuscodes.md).
 */
export const STATUS = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;

/** The name of a status code, such as "NOT_FOUND". */
export type StatusName = keyof typeof STATUS;
/** The numeric value of a status code. */
export type StatusCode = (typeof STATUS)[StatusName];

const CODE_MAX = 16;
/**
 * Maximum length of an outgoing status message before percent-encoding, in
 * UTF-16 code units. A limit is needed because messages may echo the caller's
 * input, trailers are not flow-controlled, and receivers reject large trailers.
 */
export const MESSAGE_CHARS_MAX = 1_024;
/**
 * Maximum size of status details. Larger details are omitted, so that the
 * receiver does not reject the trailers and lose the status.
 */
const DETAILS_BYTES_MAX = 16 * 1_024;
const STATUS_NAMES = Object.keys(STATUS) as StatusName[];

/**
 * Whether a failed call took effect.
 *
 * - "answered": the server sent a status, which describes the effect.
 * - "not_done": the server never processed the call, so a retry is safe.
 * - "unknown": the call may have taken effect.
 */
export type CallOutcome = "answered" | Outcome;

/** Optional properties of a `StatusError`. */
export interface StatusOptions {
  /** Whether the call may have taken effect. Defaults to "answered". */
  readonly outcome?: CallOutcome;
  /** A serialized `google.rpc.Status`. */
  readonly details?: Uint8Array | undefined;
  /** The trailing metadata that accompanies the status. */
  readonly trailers?: Metadata;
  /** The code on the wire if it is not a standard gRPC code, such as 404. */
  readonly wireCode?: number;
  readonly cause?: unknown;
}

/**
 * A status other than OK. Handlers throw it, and the client rejects with it.
 */
export class StatusError extends Error {
  override readonly name = "StatusError";
  readonly code: StatusCode;
  readonly wireCode: number;
  readonly trailers: Metadata;
  readonly outcome: CallOutcome;
  readonly #details: Uint8Array | undefined;

  constructor(code: StatusCode, message: string, options: StatusOptions = {}) {
    super(message, "cause" in options ? { cause: options.cause } : undefined);
    this.code = code;
    this.wireCode = options.wireCode ?? code;
    this.#details = options.details;
    this.trailers = options.trailers ?? new Metadata();
    this.outcome = options.outcome ?? "answered";
  }

  /** The encoded details. A getter keeps these bytes out of the report of an uncaught error. */
  get details(): Uint8Array | undefined {
    return this.#details;
  }
}

/** Returns the name of a status code, such as "OUT_OF_RANGE" for 11. */
export function statusName(code: StatusCode): StatusName {
  return STATUS_NAMES[code] ?? "UNKNOWN";
}

/** Encodes a status as trailer fields, excluding its trailing metadata. */
export function encodeStatus(error: StatusError): HeaderField[] {
  const fields: HeaderField[] = [["grpc-status", String(error.wireCode)]];
  if (error.message !== "") {
    const message = error.message.slice(0, MESSAGE_CHARS_MAX);
    fields.push(["grpc-message", encodeMessage(message)]);
  }
  const { details: bytes } = error;
  if (bytes !== undefined && bytes.length <= DETAILS_BYTES_MAX) {
    const details = bytes.toBase64({ omitPadding: true });
    fields.push(["grpc-status-details-bin", details]);
  }
  return fields;
}

/**
 * Parses the status in trailers. Returns undefined for OK, and "missing" if
 * there is no `grpc-status`.
 */
export function readStatus(
  headers: HeaderList,
): StatusError | undefined | "missing" {
  const text = headers.find((field) => field[0] === "grpc-status")?.[1];
  if (text === "0") return undefined;
  if (text === undefined) return "missing";
  const wireCode = /^\d{1,6}$/.test(text) ? Number(text) : STATUS.UNKNOWN;
  if (wireCode === 0) return undefined;
  return new StatusError(toStatusCode(wireCode), parseMessage(headers), {
    details: parseDetails(headers),
    trailers: Metadata.fromHeaders(headers),
    wireCode,
  });
}

function toStatusCode(wireCode: number): StatusCode {
  return wireCode <= CODE_MAX ? wireCode as StatusCode : STATUS.UNKNOWN;
}

function parseMessage(headers: HeaderList): string {
  const message = headers.find((field) => field[0] === "grpc-message");
  return decodeMessage(message?.[1] ?? "");
}

/**
 * Parses the status details. Malformed details are ignored, so that the status
 * is still delivered.
 */
function parseDetails(headers: HeaderList): Uint8Array | undefined {
  const name = "grpc-status-details-bin";
  const text = headers.find((field) => field[0] === name)?.[1];
  if (text === undefined || !/^[A-Za-z0-9+/]*={0,2}$/.test(text)) {
    return undefined;
  }
  const unpadded = text.replace(/=+$/, "");
  return unpadded.length % 4 === 1
    ? undefined
    : Uint8Array.fromBase64(unpadded);
}

/**
 * Percent-encodes a status message. It escapes "%", UTF-8 bytes outside
 * printable ASCII, and leading or trailing spaces, which would make the field
 * malformed (RFC 9113 section 8.2.1).
 */
export function encodeMessage(message: string): string {
  return percentEncode(message)
    .replace(/^ +| +$/g, (spaces) => "%20".repeat(spaces.length));
}

function percentEncode(message: string): string {
  if (/^[ -$&-~]*$/.test(message)) return message;
  const encoded: string[] = [];
  for (const byte of new TextEncoder().encode(message)) {
    const isPlain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    encoded.push(
      isPlain
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`,
    );
  }
  return encoded.join("");
}

/**
 * Decodes a percent-encoded status message. Invalid escapes are left unchanged.
 */
export function decodeMessage(encoded: string): string {
  if (!encoded.includes("%")) return encoded;
  const bytes: number[] = [];
  for (let index = 0; index < encoded.length; index++) {
    const hex = encoded.slice(index + 1, index + 3);
    if (encoded[index] === "%" && /^[0-9a-fA-F]{2}$/.test(hex)) {
      bytes.push(Number.parseInt(hex, 16));
      index += 2;
    } else bytes.push(encoded.charCodeAt(index) & 0xff);
  }
  return new TextDecoder().decode(new Uint8Array(bytes));
}

/**
 * Maps the HTTP status of a response without `grpc-status` to a code, as the
 * gRPC document "HTTP to gRPC Status Code Mapping" specifies.
 */
export function httpStatusToCode(httpStatus: string | undefined): StatusCode {
  switch (httpStatus) {
    case "400":
      return STATUS.INTERNAL;
    case "401":
      return STATUS.UNAUTHENTICATED;
    case "403":
      return STATUS.PERMISSION_DENIED;
    case "404":
      return STATUS.UNIMPLEMENTED;
    case "429":
    case "502":
    case "503":
    case "504":
      return STATUS.UNAVAILABLE;
    default:
      return STATUS.UNKNOWN;
  }
}

/**
 * Maps the error code of a RST_STREAM frame to a status code (gRPC over HTTP/2
 * protocol, "Errors").
 */
export function resetErrorToCode(http2ErrorCode: number): StatusCode {
  switch (http2ErrorCode) {
    case 0x7: // REFUSED_STREAM
      return STATUS.UNAVAILABLE;
    case 0x8: // CANCEL
      return STATUS.CANCELLED;
    case 0xb: // ENHANCE_YOUR_CALM
      return STATUS.RESOURCE_EXHAUSTED;
    case 0xc: // INADEQUATE_SECURITY
      return STATUS.PERMISSION_DENIED;
    default:
      return STATUS.INTERNAL;
  }
}
