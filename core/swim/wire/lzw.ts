/**
 * Implements LZW compression compatible with Go's compress/lzw, as memberlist
 * uses it: least significant bit first, 8-bit literals, codes of 9 to 12 bits,
 * 256 = clear, 257 = end, and no leading clear code.
 */

const CLEAR_CODE = 256;
const END_CODE = 257;
const FIRST_FREE_CODE = 258;
const INITIAL_WIDTH = 9;
const WIDTH_MAX = 12;
const CODES_MAX = 1 << WIDTH_MAX;
const LAST_CODE = CODES_MAX - 1;

const TABLE_SLOTS = 1 << 14;
const TABLE_MASK = TABLE_SLOTS - 1;

/** Compresses `input`. */
export function lzwCompress(input: Uint8Array): Uint8Array {
  const out = new BitWriter(input.length);
  const table = new Uint32Array(TABLE_SLOTS);
  let width = INITIAL_WIDTH;
  let lastCode = END_CODE;

  /**
   * Allocates the next code. Returns true if the table was full and has been
   * cleared.
   */
  function allocateCode(): boolean {
    lastCode++;
    if (lastCode === 1 << width) width++;
    if (lastCode !== LAST_CODE) return false;
    out.write(CLEAR_CODE, width);
    width = INITIAL_WIDTH;
    lastCode = END_CODE;
    table.fill(0);
    return true;
  }

  if (input.length === 0) {
    // For empty input, Go writes only the end code.
    out.write(END_CODE, width);
    return out.finish();
  }
  let code = input[0]!;
  for (let i = 1; i < input.length; i++) {
    const literal = input[i]!;
    const key = (code << 8) | literal;
    const slot = findSlot(table, key);
    const entry = table[slot]!;
    if (entry !== 0) {
      code = entry & LAST_CODE;
      continue;
    }
    out.write(code, width);
    code = literal;
    if (!allocateCode()) table[slot] = ((key + 1) << WIDTH_MAX) | lastCode;
  }
  out.write(code, width);
  allocateCode();
  out.write(END_CODE, width);
  return out.finish();
}

/**
 * Decompresses `input`. Returns undefined if it is malformed, is truncated, or
 * expands to more than `lengthMax` bytes.
 */
export function lzwDecompress(
  input: Uint8Array,
  lengthMax: number,
): Uint8Array | undefined {
  const codes = new BitReader(input);
  const decoder = new Decoder(lengthMax, input.length);
  while (true) {
    const code = codes.read(decoder.width);
    if (code === undefined) return undefined;
    if (code === END_CODE) return decoder.finish();
    if (code === CLEAR_CODE) decoder.clear();
    else if (!decoder.decode(code)) return undefined;
  }
}

/**
 * The decompressor's dictionary and output. Each entry is a prefix code plus
 * one byte.
 */
class Decoder {
  width = INITIAL_WIDTH;
  readonly #prefix = new Uint16Array(CODES_MAX);
  readonly #suffix = new Uint8Array(CODES_MAX);
  readonly #stack = new Uint8Array(CODES_MAX);
  readonly #lengthMax: number;
  #out: Uint8Array<ArrayBuffer>;
  #length = 0;
  /** The code of the next dictionary entry. */
  #nextCode = FIRST_FREE_CODE;
  #previousCode = -1;

  constructor(lengthMax: number, inputLength: number) {
    this.#lengthMax = lengthMax;
    this.#out = new Uint8Array(Math.min(lengthMax, 64 + 4 * inputLength));
  }

  finish(): Uint8Array {
    return this.#out.subarray(0, this.#length);
  }

  clear(): void {
    this.width = INITIAL_WIDTH;
    this.#nextCode = FIRST_FREE_CODE;
    this.#previousCode = -1;
  }

  /**
   * Appends the string for `code` to the output. Returns false if the code is
   * invalid or the output would exceed its limit.
   */
  decode(code: number): boolean {
    // Only the next code may appear before its entry exists. Its string is the
    // previous string followed by that string's first byte.
    const isNextCode = code === this.#nextCode;
    if (code > this.#nextCode || (isNextCode && this.#previousCode < 0)) {
      return false;
    }
    const depth = this.#pushString(
      isNextCode ? this.#previousCode : code,
      isNextCode ? 1 : 0,
    );
    const firstByte = this.#stack[depth - 1]!;
    if (isNextCode) this.#stack[0] = firstByte;
    if (!this.#flushStack(depth)) return false;
    this.#addEntry(firstByte);
    this.#previousCode = code;
    return true;
  }

  /**
   * Pushes the string for `code` onto the stack, last byte first, and returns
   * the new stack depth.
   */
  #pushString(code: number, initialDepth: number): number {
    let depth = initialDepth;
    let current = code;
    while (current >= FIRST_FREE_CODE) {
      this.#stack[depth++] = this.#suffix[current]!;
      current = this.#prefix[current]!;
    }
    this.#stack[depth++] = current;
    return depth;
  }

  #flushStack(depth: number): boolean {
    const needed = this.#length + depth;
    if (needed > this.#lengthMax) return false;
    if (needed > this.#out.length) {
      this.#out = grow(this.#out, Math.min(this.#lengthMax, 2 * needed));
    }
    for (let i = depth - 1; i >= 0; i--) {
      this.#out[this.#length++] = this.#stack[i]!;
    }
    return true;
  }

  /**
   * Adds a dictionary entry. A full dictionary stays unchanged until a clear
   * code.
   */
  #addEntry(suffix: number): void {
    if (this.#previousCode < 0 || this.#nextCode === CODES_MAX) return;
    this.#prefix[this.#nextCode] = this.#previousCode;
    this.#suffix[this.#nextCode] = suffix;
    this.#nextCode++;
    if (this.#nextCode === 1 << this.width && this.width < WIDTH_MAX) {
      this.width++;
    }
  }
}

/**
 * Returns the hash table slot that holds `key`, or the empty slot where it
 * belongs.
 */
function findSlot(table: Uint32Array, key: number): number {
  let slot = ((key >> 12) ^ key) & TABLE_MASK;
  while (table[slot] !== 0 && table[slot]! >>> WIDTH_MAX !== key + 1) {
    slot = (slot + 1) & TABLE_MASK;
  }
  return slot;
}

function grow(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
  const copy = new Uint8Array(length);
  copy.set(bytes);
  return copy;
}

class BitReader {
  readonly #bytes: Uint8Array;
  #position = 0;
  #bits = 0;
  #bitCount = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Returns the next `width` bits, or undefined at the end of the input. */
  read(width: number): number | undefined {
    while (this.#bitCount < width) {
      if (this.#position === this.#bytes.length) return undefined;
      this.#bits |= this.#bytes[this.#position++]! << this.#bitCount;
      this.#bitCount += 8;
    }
    const code = this.#bits & ((1 << width) - 1);
    this.#bits >>>= width;
    this.#bitCount -= width;
    return code;
  }
}

class BitWriter {
  #bytes: Uint8Array<ArrayBuffer>;
  #length = 0;
  #bits = 0;
  #bitCount = 0;

  constructor(inputLength: number) {
    this.#bytes = new Uint8Array(32 + inputLength);
  }

  write(code: number, width: number): void {
    this.#bits |= code << this.#bitCount;
    this.#bitCount += width;
    while (this.#bitCount >= 8) this.#flushByte();
  }

  finish(): Uint8Array {
    if (this.#bitCount > 0) this.#flushByte();
    return this.#bytes.subarray(0, this.#length);
  }

  #flushByte(): void {
    if (this.#length === this.#bytes.length) {
      this.#bytes = grow(this.#bytes, 2 * this.#length);
    }
    this.#bytes[this.#length++] = this.#bits & 0xff;
    this.#bits >>>= 8;
    this.#bitCount -= 8;
  }
}
