/**
 * Scans JSON at the byte level, for two purposes. It bounds the number of
 * elements before parsing, because each costs about a microsecond of the event
 * loop before the caller is authorized. And it extracts values exactly as they
 * were written, whereas `JSON.parse` rounds numbers, drops duplicate keys and
 * reorders keys.
 */
import { ProglogError } from "../../core/errors.ts";

const [QUOTE, ESCAPE, COMMA, ARRAY, OBJECT, ARRAY_END, OBJECT_END] = [
  ...'"\\,[{]}',
].map((character) => character.charCodeAt(0));
const SPACE = 0x20;

/**
 * Throws `invalid_argument` if the text has more than `countMax` arrays,
 * objects and commas.
 */
export function checkElementCount(json: Uint8Array, countMax: number): void {
  if (json.length <= countMax || !hasMoreElements(json, countMax)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot read more than ${countMax} JSON elements: send less at once`,
  );
}

function hasMoreElements(json: Uint8Array, countMax: number): boolean {
  let count = 0;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = findStringEnd(json, at + 1);
    else if (byte === COMMA || byte === ARRAY || byte === OBJECT) count += 1;
    if (count > countMax) return true;
  }
  return false;
}

/**
 * Returns the position of the closing quote of the string whose content starts
 * at `at`.
 */
function findStringEnd(json: Uint8Array, at: number): number {
  while (at < json.length && json[at] !== QUOTE) {
    at += json[at] === ESCAPE ? 2 : 1;
  }
  return at;
}

/** The number of decimal digits that a JavaScript number always preserves. */
const DIGITS_MAX = 15;

/**
 * Returns the first integer that parsing would round, or undefined if there is
 * none. `json` must be valid.
 */
export function findRoundedNumber(json: Uint8Array): string | undefined {
  for (let at = 0; at < json.length; at++) {
    if (json[at] === QUOTE) at = findStringEnd(json, at + 1);
    if (!isDigit(json[at])) continue;
    const start = at;
    while (isDigit(json[at])) at++;
    if (at - start <= DIGITS_MAX) continue;
    const number = String.fromCharCode(...json.subarray(start, at));
    if (String(BigInt(Number(number))) !== number) return number;
  }
  return undefined;
}

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= 0x30 && byte <= 0x39;
}

/**
 * Returns the elements of an array, or else the single value. Whitespace
 * between tokens is removed, and all other bytes are preserved. `json` must be
 * valid.
 */
export function splitValues(json: Uint8Array): Uint8Array[] {
  const compact = json.slice();
  const values: Uint8Array[] = [];
  let [start, end] = [0, 0];
  const endValue = () => {
    if (end > start) values.push(compact.subarray(start, end));
    start = end;
  };
  // The brackets of the outer array are at depth 0, and its elements at depth
  // 1.
  const first = json.find((byte) => byte > SPACE);
  let depth = first === ARRAY ? 0 : 1;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]!;
    if (byte === QUOTE) {
      const next = findStringEnd(json, at + 1) + 1;
      compact.copyWithin(end, at, next);
      end += next - at;
      at = next - 1;
      continue;
    }
    if (byte <= SPACE) continue;
    if (byte === ARRAY_END || byte === OBJECT_END) depth -= 1;
    if (depth === 0 || (depth === 1 && byte === COMMA)) endValue();
    else compact[end++] = byte;
    if (byte === ARRAY || byte === OBJECT) depth += 1;
  }
  endValue();
  return values;
}
