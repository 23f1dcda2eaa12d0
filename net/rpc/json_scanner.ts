/**
 * Scans JSON at the byte level, for two purposes. It bounds the number of
 * elements before parsing, because parsing runs before the caller is authorized
 * and blocks the event loop for about a microsecond per element. It also
 * extracts values exactly as they were written, whereas `JSON.parse` rounds
 * numbers, drops duplicate keys and reorders keys.
 */
import { ProglogError } from "../../core/errors.ts";

const [QUOTE, ESCAPE, COMMA, ARRAY_START, OBJECT_START, ARRAY_END, OBJECT_END] =
  [
    ...'"\\,[{]}',
  ].map((character) => character.charCodeAt(0));
const SPACE = 0x20;
const COLON = 0x3a;

/**
 * Throws `invalid_argument` if the text has more than `countMax` arrays,
 * objects and commas.
 */
export function checkElementCount(json: Uint8Array, countMax: number): void {
  if (json.length <= countMax || !exceedsElementCount(json, countMax)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot read more than ${countMax} JSON elements: send less at once`,
  );
}

/** Reports whether the text has more than `countMax` arrays, objects and commas. */
export function exceedsElementCount(
  json: Uint8Array,
  countMax: number,
): boolean {
  let count = 0;
  for (let position = 0; position < json.length; position++) {
    const byte = json[position];
    if (byte === QUOTE) position = findStringEnd(json, position + 1);
    else if (byte === COMMA || byte === ARRAY_START || byte === OBJECT_START) {
      count += 1;
    }
    if (count > countMax) return true;
  }
  return false;
}

/**
 * Returns the position of the closing quote of the string whose content starts
 * at `position`.
 */
function findStringEnd(json: Uint8Array, position: number): number {
  while (position < json.length && json[position] !== QUOTE) {
    position += json[position] === ESCAPE ? 2 : 1;
  }
  return position;
}

/** The number of decimal digits that a JavaScript number always preserves. */
const DIGITS_MAX = 15;

/**
 * Returns the first integer that parsing would round, or undefined if there is
 * none. `json` must be valid.
 */
export function findImpreciseInteger(json: Uint8Array): string | undefined {
  for (let position = 0; position < json.length; position++) {
    if (json[position] === QUOTE) position = findStringEnd(json, position + 1);
    if (!isDigit(json[position])) continue;
    const start = position;
    while (isDigit(json[position])) position++;
    if (position - start <= DIGITS_MAX) continue;
    const digits = String.fromCharCode(...json.subarray(start, position));
    if (String(BigInt(Number(digits))) !== digits) return digits;
  }
  return undefined;
}

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= 0x30 && byte <= 0x39;
}

/**
 * Returns the first key that occurs twice in one object, or undefined if there is
 * none. `json` must be valid.
 */
export function findDuplicateKey(json: Uint8Array): string | undefined {
  const decoder = new TextDecoder();
  const openObjects: Set<string>[] = [];
  let stringStart = 0;
  for (let position = 0; position < json.length; position++) {
    const byte = json[position];
    if (byte === OBJECT_START) openObjects.push(new Set());
    else if (byte === OBJECT_END) openObjects.pop();
    else if (byte === QUOTE) {
      stringStart = position;
      position = findStringEnd(json, position + 1);
    } else if (byte === COLON) {
      const key: string = JSON.parse(
        decoder.decode(json.subarray(stringStart, position)),
      );
      const keys = openObjects.at(-1)!;
      if (keys.has(key)) return key;
      keys.add(key);
    }
  }
  return undefined;
}

/**
 * Splits a JSON array into its elements. Any other JSON value is returned as
 * the only element. Whitespace between tokens is removed, and all other bytes
 * are preserved. `json` must be valid.
 */
export function splitValues(json: Uint8Array): Uint8Array[] {
  const compact = json.slice();
  const values: Uint8Array[] = [];
  let [start, end] = [0, 0];
  const finishValue = () => {
    if (end > start) values.push(compact.subarray(start, end));
    start = end;
  };
  // The brackets of the outer array are at depth 0, and its elements at depth
  // 1.
  const firstToken = json.find((byte) => byte > SPACE);
  let depth = firstToken === ARRAY_START ? 0 : 1;
  for (let position = 0; position < json.length; position++) {
    const byte = json[position]!;
    if (byte === QUOTE) {
      const stringEnd = findStringEnd(json, position + 1) + 1;
      compact.copyWithin(end, position, stringEnd);
      end += stringEnd - position;
      position = stringEnd - 1;
      continue;
    }
    if (byte <= SPACE) continue;
    if (byte === ARRAY_END || byte === OBJECT_END) depth -= 1;
    if (depth === 0 || (depth === 1 && byte === COMMA)) finishValue();
    else compact[end++] = byte;
    if (byte === ARRAY_START || byte === OBJECT_START) depth += 1;
  }
  finishValue();
  return values;
}
