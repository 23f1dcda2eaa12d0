/**
 * The head of a request: line, fields, and how long the body is (RFC 9112
 * sections 3, 5 and 6), and the bounds of a connection. Pure.
 */
import { Buffer } from "node:buffer";
import { trimBlanks } from "../../../core/field_text.ts";
import type { HeaderField, HeaderList } from "../http2/types.ts";

// The bounds of HTTP/1.1; those of calls and answers are in net/protocol/grpc.

/** Request line and fields, and trailers again. */
export const HEAD_BYTES_MAX = 16 * 1024;
const FIELDS_MAX = 100;
/** The line of a chunk's size, with its extensions. */
export const LINE_BYTES_MAX = 4 * 1024;
/** Sent before the answer to the request before it; a client that sends more is closed. */
export const PIPELINED_BYTES_MAX = 64 * 1024;
/** Queued for the client: above this a handler waits. */
export const QUEUE_HIGH_BYTES = 256 * 1024;
/**
 * An idle connection ends after this many pings in a row, one every 30 s: later
 * than it says, and later than proxies keep theirs (60 s).
 */
export const IDLE_PINGS_MAX = 4;
export const IDLE_SAID_S = 75;

/** "1.0": no chunks, no interim answers, one request a connection. */
export type Version = "1.0" | "1.1";

export interface RequestHead {
  readonly method: string;
  readonly version: Version;
  /** With pseudo fields, as HTTP/2 has them, but for the scheme. */
  readonly headers: HeaderList;
  readonly body: "chunked" | number;
  readonly isLast: boolean;
}

/** How a request that cannot be read is answered, before the connection ends. */
export interface HeadProblem {
  readonly status: number;
  readonly message: string;
}

type HeadResult =
  | { readonly ok: true; readonly head: RequestHead }
  | { readonly ok: false; readonly problem: HeadProblem };

const END_OF_HEAD = "\r\n\r\n";
const REQUEST_LINE = /^([A-Z]{1,16}) ([!-~]+) HTTP\/(\d)\.(\d)$/;
/** A token, a colon, and a value without control characters. */
const FIELD = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):([\t -~\x80-\xff]*)$/;
/** Of the connection, not of the request. */
const HOP_BY_HOP = new Set([
  "connection",
  "host",
  "keep-alive",
  "proxy-connection",
  "te",
  "transfer-encoding",
  "upgrade",
]);

/** `bytes`: up to the empty line, and with it. */
export function readHead(bytes: Uint8Array): HeadResult {
  const text = latin1(bytes);
  // Cutting another end off would cut into a field, as into a length.
  if (!text.endsWith(END_OF_HEAD)) {
    return problem(400, "A line ends without a carriage return");
  }
  const lines = text.slice(0, -END_OF_HEAD.length).split("\r\n");
  const [, method, target, major, minor] = REQUEST_LINE.exec(lines[0] ?? "") ??
    [];
  if (method === undefined || target === undefined) {
    return problem(400, "The request line cannot be read");
  }
  if (major !== "1") return problem(505, "HTTP/1.1 is spoken here, or HTTP/2");
  const place = placeOf(method, target);
  if (place === undefined) return problem(400, "The target is no path");
  if (lines.length > FIELDS_MAX + 1) return problem(431, "Too many fields");
  const fields: HeaderField[] = [];
  for (const line of lines.slice(1)) {
    const [, name, value = ""] = FIELD.exec(line) ?? [];
    if (name === undefined) return problem(400, "A field cannot be read");
    fields.push([name.toLowerCase(), trimBlanks(value)]);
  }
  // A later minor version is read as 1.1 (RFC 9110 section 2.5).
  const version = minor === "0" ? "1.0" : "1.1";
  return withBody({ method, version, place, fields });
}

function withBody(
  { method, version, place, fields }: {
    readonly method: string;
    readonly version: Version;
    readonly place: Place;
    readonly fields: readonly HeaderField[];
  },
): HeadResult {
  const all = (name: string) =>
    fields.filter((field) => field[0] === name).map((field) => field[1]);
  const hosts = all("host");
  const isOld = version === "1.0";
  if (hosts.length > 1 || (hosts.length === 0 && !isOld)) {
    return problem(400, "One Host is needed");
  }
  const encodings = all("transfer-encoding");
  const body = bodyLength(encodings, all("content-length"));
  // Who speaks HTTP/1.0 may have passed chunks on unread (RFC 9112 section 6.1).
  if (body === undefined || (isOld && encodings.length > 0)) {
    return problem(400, "How long the body is cannot be told");
  }
  const connection = all("connection").join(",").split(",");
  const authority = place.authority ?? hosts[0];
  const own = fields.filter(([name]) =>
    !HOP_BY_HOP.has(name) && !(isOld && name === "expect")
  );
  const head: RequestHead = {
    method,
    version,
    headers: [
      [":method", method],
      [":path", place.path],
      ...(authority === undefined ? [] : [[":authority", authority] as const]),
      ...own,
    ],
    body,
    isLast: isOld ||
      connection.some((one) => trimBlanks(one).toLowerCase() === "close"),
  };
  return { ok: true, head };
}

/** Undefined where two readers could differ (RFC 9112 section 6.3). */
function bodyLength(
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

interface Place {
  readonly path: string;
  /** Where the target names one, it counts and not the Host. */
  readonly authority?: string | undefined;
}

/** Also of the form that is for proxies, which a server has to read (section 3.2). */
function placeOf(method: string, target: string): Place | undefined {
  if (target.startsWith("/")) return { path: target };
  const isOptions = method === "OPTIONS";
  if (target === "*") return isOptions ? { path: target } : undefined;
  const [whole, authority, rest = ""] =
    /^https?:\/\/([^/?#@]+)([/?].*)?$/i.exec(target) ?? [];
  if (whole === undefined) return undefined;
  if (rest.startsWith("/")) return { path: rest, authority };
  return { path: isOptions && rest === "" ? "*" : `/${rest}`, authority };
}

function problem(status: number, message: string): HeadResult {
  return { ok: false, problem: { status, message } };
}

/** Bytes as text, one character each: what heads are made of. */
export function latin1({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}
