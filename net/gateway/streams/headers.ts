/** Parses and formats the headers and offset tokens of Durable Streams 1.0. */
import { getHeader, sendResponse } from "../../protocol/http/response.ts";
import type { HttpHead, HttpResponse } from "../../protocol/http/types.ts";
import { checkDate } from "../../../core/text/iso_time.ts";
import {
  isSameMediaType,
  mediaType,
} from "../../service/streams/stream_labels.ts";
import type { HeaderField, HeaderList } from "../../protocol/http2/types.ts";
import type {
  ProducerSequence,
  StreamEnd,
  StreamInfo,
  StreamSettings,
} from "./store.ts";

/** An error that is sent to the client as an HTTP response. */
export class HttpError extends Error {
  readonly status: number;
  readonly headers: HeaderList;

  constructor(status: number, message: string, headers: HeaderList = []) {
    super(message);
    this.status = status;
    this.headers = headers;
  }
}

/**
 * The security headers of responses with stored data. A writer chooses the content
 * type, so a browser must not run a stream's scripts or give it the API's origin.
 */
export const SECURITY_HEADERS: HeaderList = [
  ["x-content-type-options", "nosniff"],
  ["content-security-policy", "sandbox"],
  ["cross-origin-resource-policy", "cross-origin"],
];

const OFFSET_DIGITS = 16;

/**
 * Returns the token of an offset. Tokens sort lexicographically in offset
 * order.
 */
export function formatOffset(offset: number): string {
  return String(offset).padStart(OFFSET_DIGITS, "0");
}

/**
 * Parses an offset token, "-1" for the start or "now" for the end. Throws an
 * `HttpError` if it is malformed or the offset was deleted.
 */
export function parseOffset(text: string, stream: StreamInfo): number {
  if (text === "-1") return stream.lowestOffset;
  if (text === "now") return stream.stableOffset;
  if (!/^\d{16}$/.test(text)) {
    throw new HttpError(
      400,
      'Invalid offset: expected "-1", "now", or the offset of an earlier response',
    );
  }
  const offset = Number(text);
  if (offset < stream.lowestOffset) {
    throw new HttpError(
      410,
      `Cannot read from offset ${text}: trim or retention deleted the messages before ${
        formatOffset(stream.lowestOffset)
      }`,
    );
  }
  return Math.min(offset, stream.endOffset);
}

/**
 * Returns the headers that report a stream's next offset and whether it is
 * closed.
 */
export function positionHeaders(stream: StreamEnd): HeaderField[] {
  return [
    ["stream-next-offset", formatOffset(stream.nextOffset)],
    ...closedHeader(stream.isClosed),
  ];
}

function closedHeader(isClosed: boolean): HeaderField[] {
  return isClosed ? [["stream-closed", "true"]] : [];
}

/**
 * Returns the settings in the headers of a request. Throws an `HttpError` if
 * they are invalid.
 */
export function parseSettings(head: HttpHead): StreamSettings {
  const ttl = getHeader(head, "stream-ttl");
  const expiresAt = getHeader(head, "stream-expires-at");
  if (ttl !== undefined && expiresAt !== undefined) {
    throw new HttpError(
      400,
      "Stream-TTL and Stream-Expires-At cannot be combined",
    );
  }
  if (ttl !== undefined && !/^(0|[1-9]\d{0,9})$/.test(ttl)) {
    throw new HttpError(
      400,
      "Invalid Stream-TTL: expected a number of seconds",
    );
  }
  if (expiresAt !== undefined && !isRfc3339Time(expiresAt)) {
    throw new HttpError(
      400,
      "Invalid Stream-Expires-At: expected an RFC 3339 time",
    );
  }
  const problem = checkDate(expiresAt ?? "");
  if (problem !== undefined) {
    throw new HttpError(400, `Stream-Expires-At: ${problem}`);
  }
  return {
    contentType: parseContentType(head) ?? "application/octet-stream",
    ttlSeconds: ttl === undefined ? undefined : Number(ttl),
    expiresAt,
  };
}

const RFC3339_TIME =
  /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)?$/i;

/**
 * Reports whether a text is an RFC 3339 time. It accepts dates such as February
 * 30, which stored streams may have.
 */
export function isRfc3339Time(text: string): boolean {
  return RFC3339_TIME.test(text) && !Number.isNaN(Date.parse(text));
}

/** Reports whether two sets of settings are equivalent. */
export function isSameSettings(a: StreamSettings, b: StreamSettings): boolean {
  const [expiryA, expiryB] = [a, b].map(({ expiresAt }) =>
    expiresAt === undefined ? undefined : Date.parse(expiresAt)
  );
  return isSameMediaType(a.contentType, b.contentType) &&
    a.ttlSeconds === b.ttlSeconds && expiryA === expiryB;
}

/** Reports whether a content type is JSON. */
export function isJson(contentType: string): boolean {
  return mediaType(contentType) === "application/json";
}

/**
 * Returns the content type of a request, or undefined if it is absent or empty.
 */
export function parseContentType(head: HttpHead): string | undefined {
  return getHeader(head, "content-type") || undefined;
}

/** Reports whether a request closes its stream. */
export function isCloseRequested(head: HttpHead): boolean {
  return getHeader(head, "stream-closed")?.toLowerCase() === "true";
}

/**
 * Parses the three producer headers, or returns undefined if all are absent.
 * Throws an `HttpError` if any is missing or invalid.
 */
export function parseProducer(head: HttpHead): ProducerSequence | undefined {
  const id = getHeader(head, "producer-id");
  const epoch = getHeader(head, "producer-epoch");
  const sequence = getHeader(head, "producer-seq");
  if ([id, epoch, sequence].every((value) => value === undefined)) {
    return undefined;
  }
  const numbers = [epoch, sequence].map((text) =>
    /^\d{1,16}$/.test(text ?? "") ? Number(text) : NaN
  );
  if (!id || !numbers.every(Number.isSafeInteger)) {
    throw new HttpError(
      400,
      "Invalid producer headers: Producer-Id must be a string, and Producer-Epoch and Producer-Seq must be numbers",
    );
  }
  return { id, epoch: numbers[0]!, sequence: numbers[1]! };
}

/**
 * Reports whether If-None-Match matches `etag` (RFC 9110 section 13.1.2). The
 * comparison is weak, since a compressing proxy may mark the tag as weak.
 */
export function matchesIfNoneMatch(head: HttpHead, etag: string): boolean {
  const headerValue = head.headers.filter(([name]) => name === "if-none-match")
    .map(([, value]) => value).join(",");
  const tags: readonly string[] = headerValue.match(/"[^"]*"/g) ?? [];
  return headerValue === "*" || tags.includes(etag);
}

/** Sends an error as a plain-text response. */
export function sendError(response: HttpResponse, error: HttpError): void {
  // The status is already sent. The client gets the error when it reconnects.
  if (response.isStarted) return response.end();
  const { status, headers, message } = error;
  sendResponse(response, {
    status,
    headers: [
      ["content-type", "text/plain; charset=utf-8"],
      ["cache-control", "no-store"],
      ...SECURITY_HEADERS,
      ...headers,
    ],
    body: new TextEncoder().encode(`${message}\n`),
  });
}
