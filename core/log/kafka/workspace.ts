/**
 * The buffers in which a batch is transcoded. Copying a field between two buffers
 * allocates a view, so small records are first copied to the output's buffer, where
 * `copyWithin` moves their fields. Large records are read in place.
 */
import { assert } from "../../assert.ts";
import {
  allocateWindow,
  type ByteWindow,
  byteWindow,
} from "../../bytes/bytes.ts";
import {
  allocateReleasable,
  releaseBytes,
} from "../../bytes/releasable_bytes.ts";

const SHARED_BYTES = 4 * 1024 * 1024;
/** Up to this length, a loop is faster than a call of `copyWithin`. */
const LOOP_COPY_BYTES_MAX = 16;
const VARINT_BYTES_MAX = 10;
const TWO_POW_28 = 0x1000_0000;
const TWO_POW_32 = 0x1_0000_0000;

/** The mean size from which records are read in place. */
const LARGE_RECORD_BYTES = 512;

/**
 * The buffer for all batches that fit, allocated on first use. Transcoding is
 * synchronous, and no view of the buffer outlives it.
 */
let shared: ByteWindow | undefined;

/**
 * Returns a workspace that reads the `count` records of `input`, and has room for
 * `outputBytesMax` bytes. It is valid until the next call. Large records are written
 * directly to `target`, if there is one, so the output must then fit in it.
 */
export function openWorkspace(
  input: Uint8Array,
  { count, outputBytesMax, target }: {
    readonly count: number;
    readonly outputBytesMax: number;
    readonly target?: Uint8Array<ArrayBuffer> | undefined;
  },
): Workspace {
  const isInPlace = input.length >= count * LARGE_RECORD_BYTES;
  const outputStart = isInPlace ? 0 : input.length;
  const sizeBytes = outputStart + outputBytesMax;
  const output = isInPlace && target !== undefined
    ? byteWindow(target)
    : sizeBytes <= SHARED_BYTES
    ? shared ??= allocateWindow(SHARED_BYTES)
    : byteWindow(allocateReleasable(sizeBytes));
  if (!isInPlace) output.bytes.set(input);
  // A plain array keeps the reads monomorphic, even if `input` is a Buffer.
  const { buffer, byteOffset } = isInPlace ? input : output.bytes;
  return new Workspace(
    new Uint8Array(buffer, byteOffset, input.length),
    output,
    outputStart,
  );
}

/** Returns a workspace that reads `input` in place, and has no room for output. */
export function wrapInput(input: Uint8Array): Workspace {
  return openWorkspace(input, { count: 0, outputBytesMax: 0 });
}

/**
 * An input and an output, each with a position. Reads are not checked
 * against `inputEnd`: the caller must check `readAt` before it uses the values.
 */
export class Workspace {
  readonly input: Uint8Array;
  readonly inputEnd: number;
  /** The buffer of the output. */
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The start of the output. Any bytes before it are the input. */
  readonly #outputStart: number;
  readonly #inputBuffer: ArrayBufferLike;
  readonly #inputOffset: number;
  readAt = 0;
  writeAt = 0;

  constructor(input: Uint8Array, output: ByteWindow, outputStart: number) {
    this.input = input;
    this.#inputBuffer = input.buffer;
    this.#inputOffset = input.byteOffset;
    this.inputEnd = input.length;
    this.bytes = output.bytes;
    this.view = output.view;
    this.#outputStart = this.writeAt = outputStart;
  }

  /** Reads an unsigned varint. Returns Infinity if it exceeds 10 bytes. */
  readVarint(): number {
    const { input } = this;
    let at = this.readAt;
    let value = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = input[at++] ?? 0;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        this.readAt = at;
        return value;
      }
    }
    return this.#readLongVarint(value);
  }

  /** Reads the rest of a varint whose first four bytes amount to `low`. */
  #readLongVarint(low: number): number {
    const end = this.readAt + VARINT_BYTES_MAX;
    let value = low;
    this.readAt += 4;
    for (let scale = TWO_POW_28; this.readAt < end; scale *= 0x80) {
      const byte = this.input[this.readAt++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    return Infinity;
  }

  /**
   * Reads a zigzag varint. The sign is split off first, so the result is exact
   * for every safe integer.
   */
  readZigzag(): number {
    const first = this.input[this.readAt++] ?? 0;
    let magnitude = (first & 0x7f) >> 1;
    if (first >= 0x80) magnitude += this.readVarint() * 0x40;
    return first & 1 ? -1 - magnitude : magnitude;
  }

  writeByte(byte: number): void {
    this.bytes[this.writeAt++] = byte;
  }

  /** Writes a non-negative safe integer as a varint. */
  writeVarint(value: number): void {
    const { bytes } = this;
    let at = this.writeAt;
    let rest = value;
    while (rest >= TWO_POW_28) {
      const high = Math.floor(rest / TWO_POW_28);
      const low = rest - high * TWO_POW_28 | 0;
      bytes[at++] = low | 0x80;
      bytes[at++] = low >> 7 | 0x80;
      bytes[at++] = low >> 14 | 0x80;
      bytes[at++] = low >> 21 | 0x80;
      rest = high;
    }
    let small = rest | 0;
    for (; small >= 0x80; small >>= 7) bytes[at++] = small | 0x80;
    bytes[at++] = small;
    this.writeAt = at;
  }

  /** Writes a safe integer as a zigzag varint. */
  writeZigzag(value: number): void {
    const sign = value < 0 ? 1 : 0;
    const magnitude = value < 0 ? -1 - value : value;
    const first = (magnitude & 0x3f) << 1 | sign;
    if (magnitude < 0x40) return this.writeByte(first);
    this.writeByte(first | 0x80);
    this.writeVarint(Math.floor(magnitude / 0x40));
  }

  /** Stores a safe integer as 8 bytes at `at`. */
  setInt64(at: number, value: number): void {
    this.view.setInt32(at, Math.floor(value / TWO_POW_32));
    this.view.setUint32(at + 4, value >>> 0);
  }

  /** Appends `length` bytes of the input, if `length` is positive. */
  copy(from: number, length: number): void {
    if (length <= 0) return;
    const { input, bytes, writeAt } = this;
    if (length <= LOOP_COPY_BYTES_MAX) {
      for (let i = 0; i < length; i++) {
        bytes[writeAt + i] = input[from + i] ?? 0;
      }
    } else if (this.#outputStart > 0) {
      bytes.copyWithin(writeAt, from, from + length);
    } else {
      // This is faster than `subarray`, which looks up the constructor and the buffer.
      const start = this.#inputOffset + from;
      bytes.set(new Uint8Array(this.#inputBuffer, start, length), writeAt);
    }
    this.writeAt = writeAt + length;
  }

  /**
   * Returns the output, and closes the workspace. It is in `target` if it was written
   * there or has that length, and otherwise in an array that `releaseBytes` can free.
   */
  takeOutput(target?: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
    assert(this.writeAt <= this.bytes.length, "The output exceeds its bound");
    const length = this.writeAt - this.#outputStart;
    if (this.bytes === target) return target.subarray(0, length);
    const output = target?.length === length
      ? target
      : allocateReleasable(length);
    output.set(this.bytes.subarray(this.#outputStart, this.writeAt));
    if (this.bytes !== shared?.bytes) releaseBytes(this.bytes);
    return output;
  }
}

/**
 * Returns the size in bytes of an unsigned varint. Unlike `varintLength`, it
 * does not divide, which matters at several calls per record.
 */
export function varintBytes(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  let length = 3;
  for (let limit = 0x20_0000; value >= limit; limit *= 0x80) length += 1;
  return length;
}

/** Returns the size in bytes of a zigzag varint. */
export function zigzagBytes(value: number): number {
  return varintBytes(2 * (value < 0 ? -1 - value : value));
}
