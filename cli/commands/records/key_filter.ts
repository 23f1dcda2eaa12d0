/** The filter of `consume --key`, which matches stored bytes and decoded keys. */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import type { DecodeResult } from "../../schemas/types.ts";
import { parseExactJson } from "./record_json.ts";

/** A key as the user typed it. */
export class KeyFilter {
  readonly #bytes: Uint8Array;
  /** The text as a JSON string, so that a string key needs no quotes. */
  readonly #quoted: string;
  /** The canonical form of the text, if it is JSON. */
  readonly #canonical: string | undefined;

  constructor(text: string) {
    this.#bytes = new TextEncoder().encode(text);
    this.#quoted = JSON.stringify(text);
    this.#canonical = toCanonicalJson(text);
  }

  /** Reports whether a key matches. White space and the order of fields do not matter. */
  matches(stored: Uint8Array, decoded?: DecodeResult): boolean {
    if (decoded?.kind !== "decoded") return equalBytes(stored, this.#bytes);
    const { json } = decoded;
    if (json === this.#quoted || json === this.#canonical) return true;
    // A text that is shorter than the canonical form is a different value.
    return this.#canonical !== undefined &&
      json.length >= this.#canonical.length &&
      toCanonicalJson(json) === this.#canonical;
  }
}

/** Returns JSON without white space and with sorted fields, or undefined if it is invalid. */
function toCanonicalJson(text: string): string | undefined {
  try {
    return JSON.stringify(parseExactJson(text), sortFields);
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof RangeError) {
      return undefined;
    }
    throw error;
  }
}

function sortFields(_name: string, value: unknown): unknown {
  // Arrays and exact numbers have other prototypes.
  const isObject = value instanceof Object && !Array.isArray(value);
  if (!isObject) return value;
  return Object.fromEntries(
    Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1),
  );
}
