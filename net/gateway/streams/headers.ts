/** The protocol's headers and tokens (Durable Streams 1.0), read and written. */
import { getHeader, sendResponse } from "../../protocol/http/response.ts";
import type { HttpHead, HttpResponse } from "../../protocol/http/types.ts";
import { checkDate } from "../../../core/calendar.ts";
import { trimBlanks } from "../../../core/field_text.ts";
import type { HeaderField, HeaderList } from "../../protocol/http2/types.ts";
import type { ProducerMark, StreamInfo, StreamSettings } from "./store.ts";

/** A refused request, with the answer for the client. */
export class Refusal extends Error {
  readonly status: number;
  readonly headers: HeaderList;

  constructor(status: number, message: string, headers: HeaderList = []) {
    super(message);
    this.status = status;
    this.headers = headers;
  }
}

/** So that no browser takes a stream for a page. */
export const GUARDS: HeaderList = [
  ["x-content-type-options", "nosniff"],
  ["cross-origin-resource-policy", "cross-origin"],
];

const OFFSET_DIGITS = 16;

/** Sorts as text as the numbers do. */
export function offsetToken(offset: number): string {
  return String(offset).padStart(OFFSET_DIGITS, "0");
}

/** "-1" is the beginning, "now" the end. Throws for anything else than a token. */
export function offsetIn(text: string, stream: StreamInfo): number {
  if (text === "-1") return stream.lowestOffset;
  if (text === "now") return stream.nextOffset;
  if (!/^\d{16}$/.test(text)) throw new Refusal(400, "The offset is no token");
  const offset = Number(text);
  if (offset < stream.lowestOffset) {
    throw new Refusal(
      410,
      `Cannot read from offset ${text}: trim or retention deleted the messages before ${
        offsetToken(stream.lowestOffset)
      }`,
    );
  }
  return Math.min(offset, stream.nextOffset);
}

export function placeHeaders(stream: StreamInfo): HeaderField[] {
  return [
    ["stream-next-offset", offsetToken(stream.nextOffset)],
    ...closedHeader(stream.isClosed),
  ];
}

function closedHeader(isClosed: boolean): HeaderField[] {
  return isClosed ? [["stream-closed", "true"]] : [];
}

export function settingsIn(head: HttpHead): StreamSettings {
  const ttl = getHeader(head, "stream-ttl");
  const expiresAt = getHeader(head, "stream-expires-at");
  if (ttl !== undefined && expiresAt !== undefined) {
    throw new Refusal(400, "Either Stream-TTL or Stream-Expires-At");
  }
  if (ttl !== undefined && !/^(0|[1-9]\d{0,9})$/.test(ttl)) {
    throw new Refusal(400, "Stream-TTL is no number of seconds");
  }
  if (expiresAt !== undefined && !isTime(expiresAt)) {
    throw new Refusal(400, "Stream-Expires-At is no time as of RFC 3339");
  }
  const problem = checkDate(expiresAt ?? "");
  if (problem !== undefined) {
    throw new Refusal(400, `Stream-Expires-At: ${problem}`);
  }
  return {
    contentType: typeIn(head) ?? "application/octet-stream",
    ttlSeconds: ttl === undefined ? undefined : Number(ttl),
    expiresAt,
  };
}

const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)?$/i;

/** Accepts days such as February 30, which streams of earlier versions may have. */
export function isTime(text: string): boolean {
  return TIME.test(text) && !Number.isNaN(Date.parse(text));
}

export function isSameSettings(a: StreamSettings, b: StreamSettings): boolean {
  const [left, right] = [a, b].map(({ expiresAt }) =>
    expiresAt === undefined ? undefined : Date.parse(expiresAt)
  );
  return isSameType(a.contentType, b.contentType) &&
    a.ttlSeconds === b.ttlSeconds && left === right;
}

/** Parameters say how to read the bytes, not what they are. */
export function isSameType(a: string, b: string): boolean {
  return mediaType(a) === mediaType(b);
}

export function mediaType(contentType: string): string {
  return trimBlanks(contentType.split(";")[0]!).toLowerCase();
}

export function isJson(contentType: string): boolean {
  return mediaType(contentType) === "application/json";
}

export function typeIn(head: HttpHead): string | undefined {
  return getHeader(head, "content-type") || undefined;
}

export function closesIn(head: HttpHead): boolean {
  return getHeader(head, "stream-closed")?.toLowerCase() === "true";
}

/** Reports whether `text` is a valid generation token of a resumable answer. */
export function isGeneration(text: string): boolean {
  return /^[0-9a-z]{1,64}$/.test(text);
}

/** All three headers or none. */
export function producerIn(head: HttpHead): ProducerMark | undefined {
  const id = getHeader(head, "producer-id");
  const epoch = getHeader(head, "producer-epoch");
  const sequence = getHeader(head, "producer-seq");
  if ([id, epoch, sequence].every((one) => one === undefined)) return undefined;
  const numbers = [epoch, sequence].map((text) =>
    /^\d{1,16}$/.test(text ?? "") ? Number(text) : NaN
  );
  if (!id || !numbers.every(Number.isSafeInteger)) {
    throw new Refusal(
      400,
      "Producer-Id, Producer-Epoch and Producer-Seq are a text and two numbers",
    );
  }
  return { id, epoch: numbers[0]!, sequence: numbers[1]! };
}

/**
 * Whether the client has what `etag` names (RFC 9110 section 13.1.2). A proxy that
 * compresses marks the tag as weak, which makes no difference here.
 */
export function hasTag(head: HttpHead, etag: string): boolean {
  const given = head.headers.filter(([name]) => name === "if-none-match")
    .map(([, value]) => value).join(",");
  const tags: readonly string[] = given.match(/"[^"]*"/g) ?? [];
  return given === "*" || tags.includes(etag);
}

export function refuse(answer: HttpResponse, refusal: Refusal): void {
  // The client gets the reason when it asks again.
  if (answer.isStarted) return answer.end();
  const { status, headers, message } = refusal;
  sendResponse(answer, {
    status,
    headers: [
      ["content-type", "text/plain; charset=utf-8"],
      ["cache-control", "no-store"],
      ...GUARDS,
      ...headers,
    ],
    body: new TextEncoder().encode(`${message}\n`),
  });
}
