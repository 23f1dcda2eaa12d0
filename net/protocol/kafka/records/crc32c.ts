/**
 * Computes the checksum of record batches. Only this file imports crc-32.
 *
 * The Castagnoli polynomial divides y^209 + y^144 + y^54 + y^39 + y^14 + 1 for
 * y = x^32. A 32-bit word can therefore be removed from a message without changing
 * the CRC, by XORing it into five later words. This folding needs no table, so
 * crc32c_fold.wat does it with SIMD. A table is used for the last 209 words.
 *
 * The SIMD code is 7 times as fast as `crc-32` and 5 times as fast as `hash-wasm`, and
 * needs no native addon.
 */
import { Buffer } from "node:buffer";
import castagnoli from "crc-32/crc32c.js";
import { FOLD_MODULE_BASE64 } from "./gen/crc32c_fold.ts";

/** The distances from a word to the words that it is folded into. */
const DISTANCES = [65, 155, 170, 195, 209];
/** The number of words at the end of a message that cannot be folded. */
const TAIL_WORDS = 209;
const TAIL_BYTES = 4 * TAIL_WORDS;
/** The number of words that are folded at a time. They fit in the L1 cache. */
const STEP_WORDS = 4096;
/** The size below which the table is faster than folding. */
const FOLDED_BYTES_MIN = 3072;
/** The Castagnoli polynomial without its leading term. The highest bit is x^0. */
const POLYNOMIAL = 0x82f63b78;
/** The polynomial x^8. A byte that is appended to a message multiplies it by this. */
const BYTE_SHIFT = 1 << 23;

/** An instance of crc32c_fold.wat, with two views of its memory. */
interface Folder {
  readonly fold: (lengthBytes: number) => void;
  readonly words: Int32Array;
  readonly bytes: Uint8Array;
}

/** The instance, created on first use. It is null if the system cannot run it. */
let folder: Folder | null | undefined;

/** Returns the CRC-32C (Castagnoli) of `bytes` as a signed 32-bit integer. */
export function crc32c(bytes: Uint8Array): number {
  if (bytes.length < FOLDED_BYTES_MIN) return castagnoli.buf(bytes);
  if (folder === undefined) folder = createFolder();
  if (folder === null) return castagnoli.buf(bytes);
  // The seed cancels the initial value, which the folded message includes.
  return castagnoli.buf(foldMessage(folder, bytes), -1);
}

/**
 * Given the XOR of the CRCs of two prefixes of one length, returns that XOR after the
 * same suffix has been added to both. A CRC is linear, so this is a multiplication by
 * x^(8 * suffixBytes), whatever the suffix contains.
 */
export function extendCrcDifference(xor: number, suffixBytes: number): number {
  let difference = xor;
  let factor = BYTE_SHIFT;
  for (let exponent = suffixBytes; exponent > 0; exponent >>>= 1) {
    if (exponent & 1) difference = multiply(factor, difference);
    factor = multiply(factor, factor);
  }
  return difference;
}

/** Multiplies two polynomials modulo the Castagnoli polynomial. */
function multiply(left: number, right: number): number {
  let product = 0;
  let term = right;
  for (let bits = left; bits !== 0; bits <<= 1) {
    // The masks avoid branches that the processor cannot predict.
    product ^= term & bits >> 31;
    term = term >>> 1 ^ POLYNOMIAL & -(term & 1);
  }
  return product;
}

/**
 * Instantiates the module. Returns null if the processor lacks SIMD, or if a limit
 * on the address space prevents the reservation of WebAssembly memory.
 */
function createFolder(): Folder | null {
  const binary = Buffer.from(FOLD_MODULE_BASE64, "base64");
  if (!WebAssembly.validate(binary)) return null;
  try {
    const module = new WebAssembly.Module(binary);
    const { exports } = new WebAssembly.Instance(module);
    const { buffer } = exports["memory"] as WebAssembly.Memory;
    return {
      fold: exports["fold"] as Folder["fold"],
      words: new Int32Array(buffer),
      bytes: new Uint8Array(buffer),
    };
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

/** Returns the tail of a message, into which all earlier words have been folded. */
function foldMessage(
  { fold, words, bytes }: Folder,
  message: Uint8Array,
): Uint8Array {
  const foldedWords = (message.length >>> 2) - TAIL_WORDS;
  words.fill(0, 0, TAIL_WORDS);
  for (let at = 0; at < foldedWords; at += STEP_WORDS) {
    const count = Math.min(STEP_WORDS, foldedWords - at);
    bytes.set(message.subarray(4 * at, 4 * (at + count)), TAIL_BYTES);
    // The initial value of the CRC has all bits set.
    if (at === 0) words[TAIL_WORDS] = ~words[TAIL_WORDS]!;
    fold(4 * count);
    words.copyWithin(0, count, count + TAIL_WORDS);
  }
  const tail = message.subarray(4 * foldedWords);
  bytes.set(tail, TAIL_BYTES);
  for (const distance of DISTANCES) {
    for (let at = TAIL_WORDS; at < TAIL_WORDS + distance; at++) {
      words[at]! ^= words[at - distance]!;
    }
  }
  return bytes.subarray(TAIL_BYTES, TAIL_BYTES + tail.length);
}
