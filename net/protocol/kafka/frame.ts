/**
 * The framing of the Kafka protocol. Every message follows its size:
 *
 *     | size: int32, big-endian | message: `size` bytes |
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { allocateReleasable } from "../../../core/bytes/releasable_bytes.ts";
import { ProglogError } from "../../../core/errors.ts";

const SIZE_BYTES = 4;
/** Maximum ratio of the allocated bytes to the received bytes. */
const GROWTH_FACTOR = 4;
/** The size of a socket read, which may extend past the end of a frame. */
const CHUNK_BYTES = 64 * 1024;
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
 */
export class FrameReader {
  #buffer: Uint8Array = EMPTY_BYTES;
  /** The range of `#buffer` that has arrived but has not been taken. */
  #start = 0;
  #end = 0;

  /** The number of bytes that have arrived but have not been taken. */
  get bufferedBytes(): number {
    return this.#end - this.#start;
  }

  /** Adds input, which must not change afterwards. */
  push(chunk: Uint8Array): void {
    if (this.bufferedBytes === 0) {
      this.#reset(chunk, chunk.length);
      return;
    }
    if (this.#end + chunk.length > this.#buffer.length) {
      this.#grow(this.bufferedBytes + chunk.length);
    }
    this.#buffer.set(chunk, this.#end);
    this.#end += chunk.length;
  }

  /**
   * Returns the next message without taking it, or undefined if it is
   * incomplete. Throws `too_large` as soon as its size is known to be invalid.
   */
  peek(bytesMax: number): Uint8Array | undefined {
    const message = this.peekPartial(bytesMax);
    if (message === undefined) return undefined;
    const { received, sizeBytes } = message;
    return received.length === sizeBytes ? received : undefined;
  }

  /** Like `peek`, but returns a message as soon as its size has arrived. */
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

  /**
   * Allocates the memory for all of the next message, so that it is not moved again.
   * Once the message is taken, its last user may pass it to `releaseBytes`.
   */
  preallocate({ sizeBytes }: PartialMessage): void {
    const frameBytes = SIZE_BYTES + sizeBytes;
    // `take` would leave later input in the buffer of a smaller message.
    if (sizeBytes <= CHUNK_BYTES) return;
    if (this.#start + frameBytes <= this.#buffer.length) return;
    this.#moveTo(allocateReleasable(frameBytes + CHUNK_BYTES));
  }

  /** Takes the message that `peek` returned. Its bytes stay valid. */
  take(message: Uint8Array): void {
    this.#start += SIZE_BYTES + message.length;
    const { bufferedBytes } = this;
    if (bufferedBytes === 0) this.clear();
    else if (message.length > Math.max(CHUNK_BYTES, bufferedBytes)) {
      // The remaining input must not keep a large message in memory.
      this.#moveTo(new Uint8Array(bufferedBytes));
    }
  }

  /** Discards the buffered input. */
  clear(): void {
    this.#reset(EMPTY_BYTES, 0);
  }

  #reset(buffer: Uint8Array, length: number): void {
    this.#buffer = buffer;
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

  /** Moves the input to a new buffer, because messages may still use the old one. */
  #grow(neededBytes: number): void {
    const frameBytes = SIZE_BYTES + (this.#readSize() ?? 0);
    // After its first chunks, `preallocate` moves a large frame again.
    const limitBytes = neededBytes <= 2 * CHUNK_BYTES
      ? 2 * CHUNK_BYTES
      : Infinity;
    // If a complete frame is waiting, more input will pile up behind it.
    const wantedBytes = frameBytes <= this.bufferedBytes
      ? 2 * neededBytes
      : Math.min(frameBytes, GROWTH_FACTOR * neededBytes, limitBytes);
    this.#moveTo(new Uint8Array(Math.max(neededBytes, wantedBytes)));
  }

  #moveTo(buffer: Uint8Array): void {
    buffer.set(this.#buffer.subarray(this.#start, this.#end));
    this.#reset(buffer, this.bufferedBytes);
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
