/**
 * The primitive types of HPACK (RFC 7541 section 5): integers, and plain or
 * Huffman-encoded strings. An integer has a prefix of 1 to 8 bits, followed by groups
 * of seven bits, least significant first:
 *
 *     0   1   2   3   4   5   6   7
 *   +---+---+---+---+---+---+---+---+
 *   | ? | ? | ? | 1   1   1   1   1 |   prefix full: the rest is value - 31
 *   +---+---+---+-------------------+
 *   | 1 |  next seven bits          |   top bit: another byte follows
 *   +---+---------------------------+
 */
import { assert } from "../../../../core/assert.ts";

/**
 * The largest integer that is accepted. It far exceeds every table and string
 * size limit.
 */
export const INTEGER_MAX = 2 ** 28 - 1;

/** The read position within a header block. */
export interface Cursor {
  bytes: Uint8Array;
  position: number;
  end: number;
}

/**
 * Reads an integer and advances the cursor. Returns -1 if it is truncated or
 * exceeds `INTEGER_MAX`.
 */
export function readInteger(cursor: Cursor, prefixBits: number): number {
  const { bytes, end } = cursor;
  if (cursor.position >= end) return -1;
  const prefixMax = (1 << prefixBits) - 1;
  let value = bytes[cursor.position++]! & prefixMax;
  if (value < prefixMax) return value;
  for (let shift = 0; shift <= 28; shift += 7) {
    if (cursor.position >= end) return -1;
    const byte = bytes[cursor.position++]!;
    value += (byte & 0x7f) * 2 ** shift;
    if (value > INTEGER_MAX) return -1;
    if (byte < 0x80) return value;
  }
  return -1;
}

/**
 * The layout of an integer's first byte: the size of the prefix, and the bit
 * pattern above it.
 */
export interface IntegerForm {
  readonly prefixBits: number;
  readonly pattern: number;
}

/** Writes `value` at `position`; returns the position after it. */
export function writeInteger(
  target: Uint8Array,
  position: number,
  form: IntegerForm,
  value: number,
): number {
  const prefixMax = (1 << form.prefixBits) - 1;
  if (value < prefixMax) {
    target[position] = form.pattern | value;
    return position + 1;
  }
  target[position++] = form.pattern | prefixMax;
  let rest = value - prefixMax;
  while (rest >= 0x80) {
    target[position++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  target[position++] = rest;
  return position;
}

/**
 * The size of the cache of recent strings. Literals tend to repeat across
 * header blocks.
 */
const CACHE_SLOTS = 256; // a power of two
const CACHED_LENGTH_MAX = 64;

/**
 * Writes Latin-1 text and returns the next position. Any other character fails
 * an assertion.
 */
export function writeLatin1(
  target: Uint8Array,
  position: number,
  text: string,
): number {
  let charCodeBits = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    charCodeBits |= code;
    target[position + i] = code;
  }
  assert(charCodeBits <= 0xff, "Header text must be latin-1");
  return position + text.length;
}

/**
 * Decodes Latin-1 text. It converts eight bytes per `String.fromCharCode` call,
 * which is faster than converting one byte or the entire range.
 */
function readLatin1(
  bytes: Uint8Array,
  start: number,
  end: number,
): string {
  let text = "";
  for (; start + 8 <= end; start += 8) {
    text += String.fromCharCode(
      bytes[start]!,
      bytes[start + 1]!,
      bytes[start + 2]!,
      bytes[start + 3]!,
      bytes[start + 4]!,
      bytes[start + 5]!,
      bytes[start + 6]!,
      bytes[start + 7]!,
    );
  }
  for (; start < end; start++) text += String.fromCharCode(bytes[start]!);
  return text;
}

/**
 * Decodes Latin-1 strings, with a fixed-size cache of recent short ones. Each
 * decoder has its own.
 */
export class StringReader {
  readonly #cache: string[] = new Array(CACHE_SLOTS).fill("");

  /** Returns the string for the bytes from `start` to `end`. */
  read(bytes: Uint8Array, start: number, end: number): string {
    const length = end - start;
    if (length > CACHED_LENGTH_MAX) return readLatin1(bytes, start, end);
    let hash = length;
    for (let i = start; i < end; i++) {
      hash = Math.imul(hash, 31) + bytes[i]! | 0;
    }
    const slot = (hash ^ (hash >>> 16)) & (CACHE_SLOTS - 1);
    const cached = this.#cache[slot]!;
    if (cached.length === length && matchesBytes(cached, bytes, start)) {
      return cached;
    }
    return this.#cache[slot] = readLatin1(bytes, start, end);
  }
}

function matchesBytes(text: string, bytes: Uint8Array, start: number): boolean {
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) !== bytes[start + i]) return false;
  }
  return true;
}

/**
 * The code length in bits of the symbols 0 to 255 and EOS (RFC 7541 appendix
 * B). The Huffman code is canonical, so the lengths determine the codes: codes
 * of one length increase with the symbol, and longer codes start where the
 * shorter ones end.
 */
// deno-fmt-ignore
const CODE_BITS = Uint8Array.of(
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
  28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
  6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
  5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
  15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
  6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
  20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
  24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
  22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
  21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
  26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
  20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
  26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
  30,
);
const END_OF_STRING = 256;
const CODE_BITS_MAX = 30;
/** Maximum length of the codes that are decoded by a single table lookup. */
const SHORT_CODE_BITS = 8;

interface HuffmanTables {
  /** The code of each symbol, aligned to the least significant bit. */
  readonly codes: Uint32Array;
  /** The symbols, sorted by code. */
  readonly symbols: Uint16Array;
  /**
   * Indexed by code length: the first code, its index in `symbols`, and one
   * past the last code.
   */
  readonly firstCode: Uint32Array;
  readonly firstIndex: Uint16Array;
  readonly limitCode: Uint32Array;
  /**
   * A lookup table for the next eight bits: symbol * 16 + code length, or 0 if
   * the code is longer.
   */
  readonly shortCodes: Uint16Array;
}

const tables = deriveTables();

function deriveTables(): HuffmanTables {
  const codes = new Uint32Array(257);
  const symbols = new Uint16Array(257);
  const firstCode = new Uint32Array(CODE_BITS_MAX + 1);
  const firstIndex = new Uint16Array(CODE_BITS_MAX + 1);
  const limitCode = new Uint32Array(CODE_BITS_MAX + 1);
  const shortCodes = new Uint16Array(1 << SHORT_CODE_BITS);
  let code = 0;
  let index = 0;
  for (let bits = 1; bits <= CODE_BITS_MAX; bits++) {
    code *= 2;
    firstCode[bits] = code;
    firstIndex[bits] = index;
    for (let symbol = 0; symbol <= END_OF_STRING; symbol++) {
      if (CODE_BITS[symbol] !== bits) continue;
      if (bits <= SHORT_CODE_BITS) {
        const spareBits = SHORT_CODE_BITS - bits;
        shortCodes.fill(
          symbol * 16 + bits,
          code << spareBits,
          (code + 1) << spareBits,
        );
      }
      symbols[index++] = symbol;
      codes[symbol] = code++;
    }
    limitCode[bits] = code;
  }
  assert(code === 2 ** CODE_BITS_MAX, "The Huffman code must be complete");
  return { codes, symbols, firstCode, firstIndex, limitCode, shortCodes };
}

/**
 * Returns the Huffman-encoded size of `text` in bytes. Text outside Latin-1
 * fails an assertion.
 */
export function huffmanLength(text: string): number {
  let bits = 0;
  let charCodeBits = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    charCodeBits |= code;
    bits += CODE_BITS[code & 0xff]!;
  }
  assert(charCodeBits <= 0xff, "Header text must be latin-1");
  return (bits + 7) >>> 3;
}

/**
 * Huffman-encodes Latin-1 text, pads the last byte with 1-bits, and returns the
 * next position.
 */
export function writeHuffman(
  target: Uint8Array,
  position: number,
  text: string,
): number {
  // Add at most 16 bits at a time, so that they fit in an int32 with the 7
  // pending bits.
  let pending = 0;
  let pendingBits = 0;
  for (let i = 0; i < text.length; i++) {
    const symbol = text.charCodeAt(i);
    const code = tables.codes[symbol]!;
    let bits = CODE_BITS[symbol]!;
    while (bits > 0) {
      const stepBits = Math.min(bits, 16);
      bits -= stepBits;
      pending = (pending << stepBits) |
        ((code >>> bits) & ((1 << stepBits) - 1));
      pendingBits += stepBits;
      while (pendingBits >= 8) {
        pendingBits -= 8;
        target[position++] = pending >>> pendingBits;
      }
      pending &= (1 << pendingBits) - 1;
    }
  }
  if (pendingBits > 0) {
    const spareBits = 8 - pendingBits;
    target[position++] = (pending << spareBits) | ((1 << spareBits) - 1);
  }
  return position;
}

/**
 * Decodes a range of Huffman-encoded bytes. `target` must hold 8/5 of the input
 * size. Returns the decoded length, or -1 if the input contains EOS or has
 * invalid padding. Valid padding is at most seven bits, all set (RFC 7541
 * section 5.2).
 */
export function readHuffman(
  bytes: Uint8Array,
  range: { start: number; end: number },
  target: Uint8Array,
): number {
  const { end } = range;
  const endBit = end * 8;
  let bit = range.start * 8;
  let count = 0;
  while (bit < endBit) {
    const byteIndex = bit >>> 3;
    const next = byteIndex + 1 < end ? bytes[byteIndex + 1]! : 0xff;
    const window = (((bytes[byteIndex]! << 8) | next) >>> (8 - (bit & 7))) &
      0xff;
    const shortCode = tables.shortCodes[window]!;
    if (shortCode !== 0 && (shortCode & 15) <= endBit - bit) {
      target[count++] = shortCode >>> 4;
      bit += shortCode & 15;
    } else if (endBit - bit < SHORT_CODE_BITS) {
      return window === 0xff ? count : -1;
    } else {
      const longCode = findLongCode(bytes, { bit, endBit, window });
      if (longCode === undefined || longCode.symbol === END_OF_STRING) {
        return -1;
      }
      target[count++] = longCode.symbol;
      bit = longCode.bit;
    }
  }
  return count;
}

/**
 * Decodes a code longer than eight bits, whose first eight are `window`.
 * Returns undefined if it is truncated.
 */
function findLongCode(
  bytes: Uint8Array,
  prefix: { bit: number; endBit: number; window: number },
): { symbol: number; bit: number } | undefined {
  let code = prefix.window;
  let bit = prefix.bit + SHORT_CODE_BITS;
  for (let bits = SHORT_CODE_BITS + 1; bits <= CODE_BITS_MAX; bits++) {
    if (bit >= prefix.endBit) return undefined;
    code = code * 2 + ((bytes[bit >>> 3]! >>> (7 - (bit & 7))) & 1);
    bit += 1;
    if (code < tables.limitCode[bits]!) {
      const index = tables.firstIndex[bits]! + code - tables.firstCode[bits]!;
      return { symbol: tables.symbols[index]!, bit };
    }
  }
  return undefined;
}
