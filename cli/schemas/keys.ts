/** Encodes the keys that people type, in the commands and the console. */
import { isProglogError } from "../../core/errors.ts";
import type { Encoder } from "./types.ts";

const MAY_BE_JSON = /^\s*(["[{]|(true|false|null|-?\d[\d.eE+-]*)\s*$)/;

/**
 * Encodes a key as it is typed: JSON, or else the content of a string. Throws
 * `invalid_argument` with the reason why it does not fit as JSON.
 */
export function encodeKey(encoder: Encoder, text: string): Uint8Array {
  // A NUL shows a key that was already encoded.
  if (text.includes("\0")) return encoder.encode(text);
  const quoted = JSON.stringify(text);
  // An error is slow to create, so text that cannot be JSON is first tried as a string.
  const attempts = MAY_BE_JSON.test(text) ? [text, quoted] : [quoted];
  for (const json of attempts) {
    try {
      return encoder.encode(json);
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  }
  // Both have failed. This throws the error for the text as it was typed.
  return encoder.encode(text);
}
