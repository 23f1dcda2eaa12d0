/**
 * Maps the IDs of answers (stored streams of AI model output) to log names. The
 * mapping must never change, because existing answers depend on it.
 */
import { SHORT_NAME_BYTES_MAX } from "../../../core/names.ts";
import { ResumableStoreError } from "./errors.ts";

/** Validates an answer ID and returns it as a string. Throws `invalid-id`. */
export function checkId(id: unknown): string {
  // An ID from a database or from JSON is often a number.
  if (typeof id === "number" || typeof id === "bigint") return String(id);
  if (typeof id === "string" && /^\P{Surrogate}+$/u.test(id)) return id;
  throw new ResumableStoreError(
    "invalid-id",
    "Invalid answer id: expected a non-empty, well-formed string",
  );
}

/**
 * Returns the name of an answer's log. The ID is percent-encoded with "." in
 * place of "%", so "a:b" becomes "a.3Ab". If the name would be too long, the
 * SHA-256 hash of the ID is used instead.
 */
export async function toLogName(prefix: string, id: string): Promise<string> {
  const encoded = encodeURIComponent(id)
    .replace(/[.!'()*~]/g, (char) => `%${toHex(char.charCodeAt(0))}`)
    .replaceAll("%", ".");
  const name = `${prefix}/${encoded}`;
  if (name.length <= SHORT_NAME_BYTES_MAX) return name;
  const bytes = new TextEncoder().encode(id);
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  // This cannot collide with an encoded ID, in which every dot is followed by
  // two hex digits.
  return `${prefix}/${Array.from(hash, toHex).join("")}.sha256`;
}

function toHex(byte: number): string {
  return byte.toString(16).toUpperCase().padStart(2, "0");
}
