/**
 * Parses the head of an HTTP/1.1 request: the request line, the header fields
 * and the body length (RFC 9112 sections 3, 5 and 6). It also defines the
 * limits of an HTTP/1.1 connection.
 */
import { Buffer } from "node:buffer";
import { trimBlanks } from "../../../core/text/field_text.ts";
import type { HeaderField, HeaderList } from "../http2/types.ts";

// The limits that apply to every HTTP version are in net/protocol/grpc.

/**
 * Maximum size of the request line and headers. Trailers have the same limit.
 */
export const HEAD_BYTES_MAX = 16 * 1024;
const FIELDS_MAX = 100;
/**
 * Maximum length of a trailer line or a chunk-size line, including extensions.
 */
export const LINE_BYTES_MAX = 4 * 1024;
/**
 * Maximum pipelined input that may arrive before the current response is
 * complete. Exceeding it closes the connection.
 */
export const PIPELINED_BYTES_MAX = 64 * 1024;
/**
 * High watermark of the output queue, above which handlers get back-pressure.
 */
export const QUEUE_HIGH_BYTES = 256 * 1024;
/**
 * The number of consecutive keepalive checks, 30 s apart, after which an idle
 * connection is closed. The total idle time exceeds both
 * `ADVERTISED_IDLE_SECONDS` and the 60 s for which proxies usually keep an idle
 * connection.
 */
export const IDLE_CHECKS_MAX = 4;
/** The idle timeout that the Keep-Alive header advertises. */
export const ADVERTISED_IDLE_SECONDS = 75;

/**
 * The HTTP version of a request. With "1.0", there is no chunked coding, there
 * are no interim responses, and a connection serves only one request.
 */
export type Version = "1.0" | "1.1";

/** The parsed head of a request. */
export interface RequestHead {
  readonly method: string;
  readonly version: Version;
  /** The fields in HTTP/2 form, with all pseudo-headers except ":scheme". */
  readonly headers: HeaderList;
  /** The length of the body in bytes, or "chunked". */
  readonly bodyLength: "chunked" | number;
  /** Whether the connection must close after the response. */
  readonly closesConnection: boolean;
}

/**
 * The response to a malformed request, after which the connection is closed.
 */
export interface RequestError {
  readonly status: number;
  readonly message: string;
}

type HeadResult =
  | { readonly ok: true; readonly head: RequestHead }
  | { readonly ok: false; readonly error: RequestError };

const END_OF_HEAD = "\r\n\r\n";
const REQUEST_LINE = /^([A-Z]{1,16}) ([!-~]+) HTTP\/(\d)\.(\d)$/;
/** A field line: a token, a colon, and a value without control characters. */
const FIELD_LINE = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):([\t -~\x80-\xff]*)$/;
/** Fields that describe the connection and are not passed to handlers. */
const HOP_BY_HOP_FIELDS = new Set([
  "connection",
  "host",
  "keep-alive",
  "proxy-connection",
  "te",
  "transfer-encoding",
  "upgrade",
]);

/** Parses a request head. `bytes` includes the empty line that ends it. */
export function parseHead(bytes: Uint8Array): HeadResult {
  const text = decodeLatin1(bytes);
  // Require the exact terminator. Otherwise removing it below would truncate
  // the last field, which could be the Content-Length.
  if (!text.endsWith(END_OF_HEAD)) {
    return errorResult(400, "A line ends without a carriage return");
  }
  const lines = text.slice(0, -END_OF_HEAD.length).split("\r\n");
  const [, method, target, major, minor] = REQUEST_LINE.exec(lines[0] ?? "") ??
    [];
  if (method === undefined || target === undefined) {
    return errorResult(400, "Malformed request line");
  }
  if (major !== "1") {
    return errorResult(505, "Unsupported HTTP version: use HTTP/1.1 or HTTP/2");
  }
  const parsedTarget = parseTarget(method, target);
  if (parsedTarget === undefined) {
    return errorResult(400, "Invalid request target");
  }
  if (lines.length > FIELDS_MAX + 1) {
    return errorResult(431, "Too many header fields");
  }
  const fields: HeaderField[] = [];
  for (const line of lines.slice(1)) {
    const [, name, value = ""] = FIELD_LINE.exec(line) ?? [];
    if (name === undefined) return errorResult(400, "Malformed header field");
    fields.push([name.toLowerCase(), trimBlanks(value)]);
  }
  // A higher minor version is treated as 1.1 (RFC 9110 section 2.5).
  const version = minor === "0" ? "1.0" : "1.1";
  return buildHead({ method, version, parsedTarget, fields });
}

function buildHead(
  { method, version, parsedTarget, fields }: {
    readonly method: string;
    readonly version: Version;
    readonly parsedTarget: RequestTarget;
    readonly fields: readonly HeaderField[];
  },
): HeadResult {
  const getAll = (name: string) =>
    fields.filter((field) => field[0] === name).map((field) => field[1]);
  const hosts = getAll("host");
  const isHttp10 = version === "1.0";
  if (hosts.length > 1 || (hosts.length === 0 && !isHttp10)) {
    return errorResult(400, "Exactly one Host header is required");
  }
  const encodings = getAll("transfer-encoding");
  const bodyLength = parseBodyLength(encodings, getAll("content-length"));
  // An HTTP/1.0 sender may have forwarded chunks without parsing them (RFC 9112
  // section 6.1).
  if (bodyLength === undefined || (isHttp10 && encodings.length > 0)) {
    return errorResult(
      400,
      "Invalid or conflicting Content-Length or Transfer-Encoding",
    );
  }
  const connectionOptions = getAll("connection").join(",").split(",");
  const authority = parsedTarget.authority ?? hosts[0];
  const endToEndFields = fields.filter(([name]) =>
    !HOP_BY_HOP_FIELDS.has(name) && !(isHttp10 && name === "expect")
  );
  const head: RequestHead = {
    method,
    version,
    headers: [
      [":method", method],
      [":path", parsedTarget.path],
      ...(authority === undefined ? [] : [[":authority", authority] as const]),
      ...endToEndFields,
    ],
    bodyLength,
    closesConnection: isHttp10 ||
      connectionOptions.some((option) =>
        trimBlanks(option).toLowerCase() === "close"
      ),
  };
  return { ok: true, head };
}

/**
 * Returns the body length, or undefined if it is ambiguous and could allow
 * request smuggling (RFC 9112 section 6.3).
 */
function parseBodyLength(
  encodings: readonly string[],
  lengths: readonly string[],
): "chunked" | number | undefined {
  if (encodings.length > 0) {
    const isChunked = encodings.length === 1 && lengths.length === 0 &&
      encodings[0]!.toLowerCase() === "chunked";
    return isChunked ? "chunked" : undefined;
  }
  const [length] = lengths;
  if (length === undefined) return 0;
  const isNumber = lengths.length === 1 && /^\d{1,15}$/.test(length);
  return isNumber ? Number(length) : undefined;
}

interface RequestTarget {
  readonly path: string;
  /**
   * The authority of an absolute-form target, which overrides the Host header.
   */
  readonly authority?: string | undefined;
}

/**
 * Parses a request target, including the absolute form that servers must accept
 * (section 3.2). Returns undefined if it is invalid.
 */
function parseTarget(
  method: string,
  target: string,
): RequestTarget | undefined {
  if (target.startsWith("/")) return { path: target };
  const isOptions = method === "OPTIONS";
  if (target === "*") return isOptions ? { path: target } : undefined;
  const [match, authority, rest = ""] =
    /^https?:\/\/([^/?#@]+)([/?].*)?$/i.exec(target) ?? [];
  if (match === undefined) return undefined;
  if (rest.startsWith("/")) return { path: rest, authority };
  return { path: isOptions && rest === "" ? "*" : `/${rest}`, authority };
}

function errorResult(status: number, message: string): HeadResult {
  return { ok: false, error: { status, message } };
}

/** Decodes bytes as Latin-1, with one character per byte. */
export function decodeLatin1(
  { buffer, byteOffset, length }: Uint8Array,
): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}
