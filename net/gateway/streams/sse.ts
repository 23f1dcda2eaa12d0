/** Messages as Server-Sent Events, each batch with the place where it ends. */
import { toBase64 } from "../../../core/base64.ts";
import { bodyOf } from "./bodies.ts";
import { isJson, mediaType, offsetToken } from "./headers.ts";

const utf8 = new TextEncoder();

/** What is no text travels as base64. */
export function isText(contentType: string): boolean {
  return isJson(contentType) || mediaType(contentType).startsWith("text/");
}

/** Returns the data of an event for the messages of a JSON or a binary stream. */
export function encodeMessages(
  messages: readonly Uint8Array[],
  contentType: string,
): string {
  if (messages.length === 0) return "";
  const body = bodyOf(messages, contentType);
  return isJson(contentType) ? new TextDecoder().decode(body) : toBase64(body);
}

export function dataEvent(text: string): Uint8Array {
  // Every line end of the protocol, so that no data can pass for an event.
  const lines = text.split(/\r\n|\r|\n/).map((line) =>
    `data:${shielded(line)}\n`
  );
  return utf8.encode(`event: data\n${lines.join("")}\n`);
}

/**
 * Readers remove one space behind the colon (HTML standard, "Interpreting an event
 * stream"): a line that begins with one gets another. The protocol's suite wants no
 * space before other lines.
 */
function shielded(line: string): string {
  return line.startsWith(" ") ? ` ${line}` : line;
}

export function controlEvent(state: {
  readonly nextOffset: number;
  readonly cursor: string;
  readonly isUpToDate: boolean;
  readonly isClosed: boolean;
}): Uint8Array {
  const { nextOffset, cursor, isUpToDate, isClosed } = state;
  const control = {
    streamNextOffset: offsetToken(nextOffset),
    ...(isClosed ? { streamClosed: true } : { streamCursor: cursor }),
    ...(isUpToDate ? { upToDate: true } : {}),
  };
  return utf8.encode(`event: control\ndata:${JSON.stringify(control)}\n\n`);
}
