/**
 * Converts between HTTP bodies and the messages of a stream. JSON streams
 * preserve the boundaries of values, and all other streams concatenate bytes.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { byteOrderMarkLength } from "../../../core/text/text_format.ts";
import {
  type BatchOffsets,
  countBelow,
  offsetAfter,
} from "../../../core/log/record/batch_offsets.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { checkElementCount, splitValues } from "../../rpc/json_scanner.ts";
import { HttpError, isJson } from "./headers.ts";
import type { MessagePage } from "./store.ts";

const utf8 = new TextEncoder();
const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const [OPEN_BRACKET, COMMA, CLOSE_BRACKET] = ["[", ",", "]"].map((text) =>
  utf8.encode(text)
);

/** Maximum number of JSON elements in one append. */
const ELEMENTS_MAX = 20_000;

/**
 * Splits a request body into messages. Each element of a JSON array is a
 * message of its own.
 */
export function splitBody(
  body: Uint8Array,
  { contentType, emptyArray }: {
    readonly contentType: string;
    /** Whether an empty JSON array is valid. */
    readonly emptyArray: "allowed" | "rejected";
  },
): Uint8Array[] {
  if (body.length === 0) return [];
  if (!isJson(contentType)) return [body.slice()];
  checkElementCount(body, ELEMENTS_MAX);
  checkJson(body);
  const values = splitValues(body.subarray(byteOrderMarkLength(body)));
  if (values.length === 0 && emptyArray === "rejected") {
    throw new HttpError(400, "Cannot append an empty array");
  }
  return values;
}

function checkJson(body: Uint8Array): void {
  try {
    JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
  } catch (cause) {
    throw new HttpError(400, `Invalid JSON: ${String(cause)}`);
  }
}

/** Returns the messages in the records of a batch, up to the offset `end`. */
export function extractMessages(
  batch: BatchOffsets,
  records: Uint8Array,
  end: number,
): MessagePage {
  const messages = decodeRecords(records).slice(0, countBelow(batch, end))
    .map(({ value }) => value);
  const next = Math.min(offsetAfter(batch), end);
  return { messages, nextOffset: Math.max(next, batch.baseOffset) };
}

/**
 * Joins messages into a response body. The body of a JSON stream is an array.
 */
export function joinMessages(
  messages: readonly Uint8Array[],
  contentType: string,
): Uint8Array {
  if (!isJson(contentType)) return concatBytes(messages);
  const parts = messages.flatMap((message, index) =>
    index === 0 ? [toJsonValue(message)] : [COMMA!, toJsonValue(message)]
  );
  return concatBytes([OPEN_BRACKET!, ...parts, CLOSE_BRACKET!]);
}

/**
 * Returns a message as one JSON value. Other protocols can append any bytes to a
 * stream: an empty message becomes null, and any other that is not JSON a string.
 */
function toJsonValue(message: Uint8Array): Uint8Array {
  if (message.length === 0) return utf8.encode("null");
  const value = message.subarray(byteOrderMarkLength(message));
  try {
    JSON.parse(strictUtf8.decode(value));
    return value;
  } catch {
    return utf8.encode(JSON.stringify(new TextDecoder().decode(value)));
  }
}
