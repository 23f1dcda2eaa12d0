/**
 * How the bytes of a request become messages, and messages a body: JSON keeps its
 * values apart, everything else is bytes one after another.
 */
import { concatBytes } from "../../../core/bytes.ts";
import { byteOrderMarkLength } from "../../../core/text_format.ts";
import { checkParts, valuesIn } from "../../rpc/json_parts.ts";
import { isJson, Refusal } from "./headers.ts";

const utf8 = new TextEncoder();
const [OPEN, COMMA, CLOSE] = ["[", ",", "]"].map((text) => utf8.encode(text));

/** Of what is appended at once. */
const PARTS_MAX = 20_000;

/** Of an array each element is a message of its own. */
export function messagesOf(
  body: Uint8Array,
  { contentType, empty }: {
    readonly contentType: string;
    /** Whether an array without elements says that there is nothing. */
    readonly empty: "allowed" | "refused";
  },
): Uint8Array[] {
  if (body.length === 0) return [];
  if (!isJson(contentType)) return [body.slice()];
  checkParts(body, PARTS_MAX);
  checkJson(body);
  const values = valuesIn(body.subarray(byteOrderMarkLength(body)));
  if (values.length === 0 && empty === "refused") {
    throw new Refusal(400, "An array without elements appends nothing");
  }
  return values;
}

function checkJson(body: Uint8Array): void {
  try {
    JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
  } catch (cause) {
    throw new Refusal(400, `This is no JSON: ${String(cause)}`);
  }
}

export function bodyOf(
  messages: readonly Uint8Array[],
  contentType: string,
): Uint8Array {
  if (!isJson(contentType)) return concatBytes(messages);
  const parts = messages.flatMap((message, index) =>
    index === 0 ? [message] : [COMMA!, message]
  );
  return concatBytes([OPEN!, ...parts, CLOSE!]);
}
