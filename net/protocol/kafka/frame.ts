/**
 * The framing of the Kafka protocol. Every message follows its size:
 *
 *     | size: int32, big-endian | message: `size` bytes |
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import {
  allocateReleasable,
  releaseBytes,
} from "../../../core/bytes/releasable_bytes.ts";
import { ProglogError } from "../../../core/errors.ts";

const SIZE_BYTES = 4;
/** Maximum ratio of the allocated bytes to the received bytes. */
const GROWTH_FACTOR = 4;
/** The approximate size of a socket read. */
const CHUNK_BYTES = 64 * 1024;
/** The fraction of a buffer that a message must fill to become its owner. */
const OWNER_FRACTION_MIN = 3 / 4;
/** The content type of a TLS handshake record. */
const FIRST_BYTE_TLS = 0x16;

/** A message that may be incomplete. */
export interface PartialMessage {
  readonly sizeBytes: number;
  /** The bytes that have arrived. */
  readonly received: Uint8Array;
}

/**
 * Splits a byte stream into messages. Until `preallocate` is called, its memory
 * follows the bytes that have arrived, not the size that a frame announces.
 *
 * 1. The buffer is a borrowed chunk only between `push` and `retain`. Otherwise the
 *    reader owns it, and no message that has been taken is a view of it.
 * 2. A socket may write to the buffer while `getReadBuffer` returns a part of it, so it
 *    is neither replaced nor released until that message is complete.
 */
export class FrameReader {
  #buffer: Uint8Array = EMPTY_BYTES;
  #isBorrowed = false;
  /** The range of `#buffer` that has arrived but has not been taken. */
  #start = 0;
  #end = 0;

  /** The number of bytes that have arrived but have not been taken. */
  get bufferedBytes(): number {
    return this.#end - this.#start;
  }

  /** Adds input, which must not change before the next call of `retain`. */
  push(chunk: Uint8Array): void {
    if (this.bufferedBytes === 0) {
      this.#reset(chunk, chunk.length);
      this.#isBorrowed = true;
      return;
    }
    if (this.#end + chunk.length > this.#buffer.length) {
      this.#grow(this.bufferedBytes + chunk.length);
    }
    const isInPlace = chunk.buffer === this.#buffer.buffer;
    if (!isInPlace) this.#buffer.set(chunk, this.#end);
    this.#end += chunk.length;
  }

  /** Copies the rest of the last chunk, if the reader still refers to it. */
  retain(): void {
    if (this.#isBorrowed) this.#grow(this.bufferedBytes);
  }

  /** Returns the memory for the rest of the next message, if it has been allocated. */
  getReadBuffer(): Uint8Array | undefined {
    const size = this.#readSize() ?? 0;
    const frameEnd = this.#start + SIZE_BYTES + size;
    // One read can end a small message and bring several more.
    const isAllocated = size > CHUNK_BYTES && frameEnd <= this.#buffer.length;
    if (!isAllocated || frameEnd <= this.#end) return undefined;
    return this.#buffer.subarray(this.#end, frameEnd);
  }

  /**
   * Returns the next message without taking it, as soon as its size has arrived.
   * Throws `too_large` if that size is invalid.
   */
  peekPartial(bytesMax: number): PartialMessage | undefined {
    const size = this.#readSize();
    if (size === undefined) return undefined;
    if (size > bytesMax) {
      throw new ProglogError("too_large", explainSize(size, bytesMax));
    }
    const start = this.#start + SIZE_BYTES;
    const end = Math.min(start + size, this.#end);
    return { sizeBytes: size, received: this.#buffer.subarray(start, end) };
  }

  /** Allocates the memory for all of the next message, so that it is not moved again. */
  preallocate({ sizeBytes }: PartialMessage): void {
    const frameBytes = SIZE_BYTES + sizeBytes;
    if (this.#start + frameBytes <= this.#buffer.length) return;
    this.#moveTo(allocateReleasable(frameBytes));
  }

  /**
   * Takes the next message, which is complete, and returns it in memory of its own. Its
   * last user may pass the result to `releaseBytes`.
   */
  take(message: Uint8Array): Uint8Array {
    this.#start += SIZE_BYTES + message.length;
    const fillsBuffer = !this.#isBorrowed &&
      message.length >= OWNER_FRACTION_MIN * this.#buffer.length;
    if (fillsBuffer) {
      const rest = this.#buffer.subarray(this.#start, this.#end);
      this.#reset(rest.length === 0 ? EMPTY_BYTES : rest.slice(), rest.length);
      return message;
    }
    const copy = allocateReleasable(message.length);
    copy.set(message);
    if (this.bufferedBytes === 0) this.#moveTo(EMPTY_BYTES);
    return copy;
  }

  /** Discards the buffered input. It is not released, because a socket may write to it. */
  clear(): void {
    this.#reset(EMPTY_BYTES, 0);
  }

  #reset(buffer: Uint8Array, length: number): void {
    this.#buffer = buffer;
    this.#isBorrowed = false;
    this.#start = 0;
    this.#end = length;
  }

  /** Returns the next size. It is read as unsigned, so a negative one is too large. */
  #readSize(): number | undefined {
    if (this.bufferedBytes < SIZE_BYTES) return undefined;
    const bytes = this.#buffer;
    const at = this.#start;
    return bytes[at]! * 2 ** 24 +
      (bytes[at + 1]! << 16 | bytes[at + 2]! << 8 | bytes[at + 3]!);
  }

  /** Moves the input to a buffer of at least `neededBytes`. */
  #grow(neededBytes: number): void {
    const frameBytes = SIZE_BYTES + (this.#readSize() ?? 0);
    // After its first chunks, `preallocate` moves a large frame again.
    const limitBytes = neededBytes <= 3 * CHUNK_BYTES
      ? 2 * CHUNK_BYTES
      : Infinity;
    // If a complete frame is waiting, more input will pile up behind it.
    const wantedBytes = frameBytes <= this.bufferedBytes && !this.#isBorrowed
      ? 2 * neededBytes
      : Math.min(frameBytes, GROWTH_FACTOR * neededBytes, limitBytes);
    this.#moveTo(allocateReleasable(Math.max(neededBytes, wantedBytes)));
  }

  #moveTo(buffer: Uint8Array): void {
    const { bufferedBytes } = this;
    if (bufferedBytes > 0) {
      buffer.set(this.#buffer.subarray(this.#start, this.#end));
    }
    if (!this.#isBorrowed) releaseBytes(this.#buffer);
    this.#reset(buffer, bufferedBytes);
  }
}

/** Explains an invalid size, which may be the start of another protocol. */
function explainSize(size: number, bytesMax: number): string {
  const start = String.fromCharCode(
    ...[24, 16, 8, 0].map((shift) => size >>> shift & 0xff),
  );
  if (start.charCodeAt(0) === FIRST_BYTE_TLS) {
    return "The client uses TLS, but this port runs without it";
  }
  if (/^[A-Z]{3}[A-Z ]$/.test(start)) {
    return "The client uses HTTP or gRPC, but this port serves the Kafka protocol";
  }
  return `Cannot accept a request of ${
    size | 0
  } bytes: the limit is ${bytesMax}`;
}

/** Returns the chunks of a frame that holds the chunks of a message. */
export function encodeFrame(message: readonly Uint8Array[]): Uint8Array[] {
  const size = message.reduce((sum, chunk) => sum + chunk.length, 0);
  const prefix = Uint8Array.of(size >>> 24, size >>> 16, size >>> 8, size);
  return [prefix, ...message];
}
