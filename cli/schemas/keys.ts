/** Encodes the keys that people type, in the commands and the console. */
import { isProglogError } from "../../core/errors.ts";
import type { Encoder, Schemas, SubjectSelector } from "./types.ts";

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

/**
 * Returns an encoder for each version of a subject of keys, the oldest first. It includes
 * the deleted versions, because their records remain.
 */
export async function listKeyEncoders(
  schemas: Schemas,
  topic: string,
  { subject: name, message }: SubjectSelector,
): Promise<Encoder[]> {
  const { subject, versions } = await schemas.listVersions(name, {
    includesDeleted: true,
  });
  const use = { topic, role: "key", isLookup: true } as const;
  const encoders: Encoder[] = [];
  for (const version of versions) {
    const encoder = await schemas.findEncoder(
      { subject, version, message },
      use,
    );
    if (encoder !== undefined) encoders.push(encoder);
  }
  return encoders;
}

/** Reports whether a typed key fits the schema of an encoder. */
export function fitsKey(encoder: Encoder, text: string): boolean {
  try {
    encodeKey(encoder, text);
    return true;
  } catch (error) {
    if (isProglogError(error, "invalid_argument")) return false;
    throw error;
  }
}
