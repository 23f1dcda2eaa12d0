/**
 * Formats server-sent events: a data event for each batch of messages, and a
 * control event with the next offset.
 */
import { toBase64 } from "../../../core/bytes/base64.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { mediaType } from "../../service/streams/stream_labels.ts";
import { joinMessages } from "./bodies.ts";
import { formatOffset, isJson } from "./headers.ts";

const utf8 = new TextEncoder();

/**
 * Reports whether a content type is sent as text. All others are sent as
 * base64.
 */
export function isText(contentType: string): boolean {
  return isJson(contentType) || mediaType(contentType).startsWith("text/");
}

/** Returns the data of an event for the messages of a JSON or a binary stream. */
export function encodeMessages(
  messages: readonly Uint8Array[],
  format: "json" | "base64",
): string {
  if (messages.length === 0) return "";
  if (format === "base64") return toBase64(concatBytes(messages));
  return new TextDecoder().decode(joinMessages(messages, "application/json"));
}

/** Returns a data event that carries `text`. */
export function encodeDataEvent(text: string): Uint8Array {
  // Split at every kind of line break, so that the data cannot inject an event.
  const lines = text.split(/\r\n|\r|\n/).map((line) =>
    `data:${protectLeadingSpace(line)}\n`
  );
  return utf8.encode(`event: data\n${lines.join("")}\n`);
}

/**
 * Doubles a leading space, because readers remove one after the colon (HTML
 * standard, "Interpreting an event stream"). The conformance suite requires
 * that other lines have no space there.
 */
function protectLeadingSpace(line: string): string {
  return line.startsWith(" ") ? ` ${line}` : line;
}

/**
 * Returns a control event, which carries the offset at which the reader
 * resumes.
 */
export function encodeControlEvent(state: {
  readonly nextOffset: number;
  readonly cursor: string;
  readonly isUpToDate: boolean;
  readonly isClosed: boolean;
}): Uint8Array {
  const { nextOffset, cursor, isUpToDate, isClosed } = state;
  const control = {
    streamNextOffset: formatOffset(nextOffset),
    ...(isClosed ? { streamClosed: true } : { streamCursor: cursor }),
    ...(isUpToDate ? { upToDate: true } : {}),
  };
  return utf8.encode(`event: control\ndata:${JSON.stringify(control)}\n\n`);
}
