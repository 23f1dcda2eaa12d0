/**
 * Decompresses LZ4 frames (lz4_Frame_format.md and lz4_Block_format.md of the
 * LZ4 project). Integers are little-endian. The checksums are skipped, because
 * the CRC of the record batch covers the same data.
 *
 *   magic (4), flags (1), block size code (1), [content size (8)], checksum (1),
 *   { size (4), block, [checksum (4)] }..., 0 (4), [checksum (4)]
 */
import { invalidBatchError } from "./batch_format.ts";
import {
  chargeBudget,
  checkBudget,
  type DecompressionBudget,
} from "./budget.ts";

const FRAME_MAGIC = 0x184d2204;
/** The magic number of a skippable frame, whose low four bits are arbitrary. */
const SKIPPABLE_MAGIC = 0x184d2a50;
/** The flags for the version, a reserved bit and a dictionary. */
const FIXED_FLAGS_MASK = 0xc3;
const VERSION_1 = 0x40;
const BLOCK_CHECKSUM_BIT = 0x10;
const CONTENT_SIZE_BIT = 0x08;
const CONTENT_CHECKSUM_BIT = 0x04;
const UNCOMPRESSED_BIT = 0x8000_0000;
const MATCH_BYTES_MIN = 4;
/** Up to this length, a loop is faster than a bulk copy. */
const LOOP_COPY_BYTES_MAX = 48;

/** Decompresses one or more LZ4 frames. */
export function decompressLz4(
  input: Uint8Array,
  budget: DecompressionBudget,
): Uint8Array {
  const output = new Lz4Decoder(input, budget).readFrames();
  chargeBudget(budget, output.length);
  return output;
}

class Lz4Decoder {
  readonly #input: Uint8Array;
  readonly #budget: DecompressionBudget;
  #output: Uint8Array;
  #readAt = 0;
  #writeAt = 0;
  /** The start of the current frame's output. No match may precede it. */
  #frameStart = 0;

  constructor(input: Uint8Array, budget: DecompressionBudget) {
    this.#input = input;
    this.#budget = budget;
    this.#output = new Uint8Array(
      Math.min(4 * input.length, budget.remainingBytes),
    );
  }

  readFrames(): Uint8Array {
    while (this.#readAt < this.#input.length) {
      const magic = this.#readInteger(4);
      if (magic === FRAME_MAGIC) this.#readFrame();
      else if ((magic & ~0xf) === SKIPPABLE_MAGIC) {
        this.#skip(this.#readInteger(4));
      } else throw malformedError("has the wrong magic number");
    }
    return this.#output.subarray(0, this.#writeAt);
  }

  #readFrame(): void {
    const flags = this.#readInteger(1);
    if ((flags & FIXED_FLAGS_MASK) !== VERSION_1) {
      throw malformedError("has an unknown version or needs a dictionary");
    }
    this.#skip(1);
    const contentBytes = flags & CONTENT_SIZE_BIT ? this.#readInteger(8) : 0;
    this.#skip(1);
    this.#frameStart = this.#writeAt;
    for (let size; (size = this.#readInteger(4)) !== 0;) {
      if (size >= UNCOMPRESSED_BIT) this.#copyLiterals(size - UNCOMPRESSED_BIT);
      else this.#readBlock(this.#readAt + size);
      if (flags & BLOCK_CHECKSUM_BIT) this.#skip(4);
    }
    if (flags & CONTENT_CHECKSUM_BIT) this.#skip(4);
    if (contentBytes > 0 && contentBytes !== this.#writeAt - this.#frameStart) {
      throw malformedError("does not have its stated size");
    }
  }

  /** Reads sequences of literals and a match. The last one has no match. */
  #readBlock(end: number): void {
    const input = this.#input;
    if (end > input.length) throw malformedError("is truncated");
    while (this.#readAt < end) {
      const token = input[this.#readAt++] ?? 0;
      this.#copyLiterals(this.#readLength(token >> 4));
      if (this.#readAt === end) return;
      const distance = (input[this.#readAt++] ?? 0) |
        (input[this.#readAt++] ?? 0) << 8;
      this.#copyMatch(distance, this.#readLength(token & 15) + MATCH_BYTES_MIN);
    }
    throw malformedError("has a block that does not end with literals");
  }

  /** Returns a length from a token, plus the bytes that extend it. */
  #readLength(nibble: number): number {
    if (nibble < 15) return nibble;
    let length = nibble;
    while (true) {
      const byte = this.#input[this.#readAt++] ?? 0;
      length += byte;
      if (byte < 255) return length;
    }
  }

  #copyLiterals(length: number): void {
    const input = this.#input;
    const from = this.#skip(length);
    const to = this.#extendOutput(length);
    const output = this.#output;
    if (length > LOOP_COPY_BYTES_MAX) {
      output.set(input.subarray(from, from + length), to);
    } else {
      for (let i = 0; i < length; i++) output[to + i] = input[from + i] ?? 0;
    }
  }

  #copyMatch(distance: number, length: number): void {
    const from = this.#writeAt - distance;
    if (distance === 0 || from < this.#frameStart) {
      throw malformedError("has a match outside its output");
    }
    const to = this.#extendOutput(length);
    const output = this.#output;
    if (length > LOOP_COPY_BYTES_MAX && length <= distance) {
      output.copyWithin(to, from, from + length);
    } else {
      for (let i = 0; i < length; i++) output[to + i] = output[from + i] ?? 0;
    }
  }

  /** Adds `length` bytes to the output, and returns the position of the first. */
  #extendOutput(length: number): number {
    const start = this.#writeAt;
    const end = this.#writeAt = start + length;
    if (end > this.#output.length) {
      checkBudget(this.#budget, end);
      const larger = new Uint8Array(
        Math.min(2 * end, this.#budget.remainingBytes),
      );
      larger.set(this.#output);
      this.#output = larger;
    }
    return start;
  }

  #readInteger(sizeBytes: number): number {
    const start = this.#skip(sizeBytes);
    let value = 0;
    for (let i = sizeBytes - 1; i >= 0; i--) {
      value = value * 256 + (this.#input[start + i] ?? 0);
    }
    return value;
  }

  /** Skips `length` bytes of input, and returns the position of the first. */
  #skip(length: number): number {
    const start = this.#readAt;
    if (start + length > this.#input.length) {
      throw malformedError("is truncated");
    }
    this.#readAt = start + length;
    return start;
  }
}

function malformedError(problem: string): Error {
  return invalidBatchError(`an LZ4 frame ${problem}`);
}
