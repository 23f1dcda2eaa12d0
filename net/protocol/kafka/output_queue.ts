/** Holds the responses of a connection until its socket accepts them. */
import {
  isWholeReleasable,
  releaseBytes,
} from "../../../core/bytes/releasable_bytes.ts";

/**
 * The size at which `take` stops adding chunks. It is also the largest write to a TLS
 * socket: the runtime copies and encrypts what such a socket is given, which multiplies
 * the memory of a response that the client does not read.
 */
export const WRITE_BYTES_TARGET = 128 * 1024;
/** The largest write to a plain socket. It fits a partition's default share of a fetch. */
export const PLAIN_WRITE_BYTES_MAX = 1280 * 1024;
/** The remaining output that `take` adds to a write that has reached its target. */
const TRAILER_BYTES_MAX = 64;

/**
 * A queue of chunks, which it owns and frees once they have been written. A chunk that
 * exceeds a write is taken as views. Its last part is a copy, so that a blocked socket
 * does not retain a chunk that the queue no longer counts.
 */
export class OutputQueue {
  readonly #writeBytesMax: number;
  readonly #chunks: Uint8Array[] = [];
  /** The number of bytes of the first chunk that have been taken. */
  #takenBytes = 0;
  #sizeBytes = 0;
  /** The last view of the first chunk, until it has been written. */
  #unwrittenView: Uint8Array | undefined;
  /** The removed chunks that are not yet freed, by their last view. */
  readonly #retired = new WeakMap<Uint8Array, Uint8Array>();

  constructor(writeBytesMax = WRITE_BYTES_TARGET) {
    this.#writeBytesMax = writeBytesMax;
  }

  /** The memory of the chunks, including the one that is partly taken. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Adds a chunk. If it is a whole releasable array, nothing else may use it. */
  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.#sizeBytes += chunk.length;
  }

  /** Removes and returns the output for the next write. */
  take(): Uint8Array[] {
    const parts: Uint8Array[] = [];
    let count = 0;
    let bytes = 0;
    while (count < this.#chunks.length) {
      const chunk = this.#chunks[count]!;
      // The few bytes that end a response are not worth a write of their own.
      const isTrailer = this.#sizeBytes <= TRAILER_BYTES_MAX;
      if (bytes >= WRITE_BYTES_TARGET && !isTrailer) break;
      const part = chunk.length <= this.#writeBytesMax
        ? chunk
        : this.#takePart(chunk);
      parts.push(part);
      bytes += part.length;
      this.#takenBytes += part.length;
      if (this.#takenBytes < chunk.length) break;
      this.#takenBytes = 0;
      this.#sizeBytes -= chunk.length;
      if (part !== chunk) this.#retire(chunk);
      else if (chunk.length > WRITE_BYTES_TARGET) {
        this.#retired.set(part, chunk);
      }
      count += 1;
    }
    this.#chunks.splice(0, count);
    return parts;
  }

  #takePart(chunk: Uint8Array): Uint8Array {
    const start = this.#takenBytes;
    const end = start + this.#writeBytesMax;
    if (end >= chunk.length) return chunk.slice(start);
    return this.#unwrittenView = chunk.subarray(start, end);
  }

  /** Frees the first chunk, or defers that while the socket may still read it. */
  #retire(chunk: Uint8Array): void {
    if (this.#unwrittenView === undefined) release(chunk);
    else this.#retired.set(this.#unwrittenView, chunk);
    this.#unwrittenView = undefined;
  }

  /** Records that the socket has finished writing a part, and all earlier ones. */
  markWritten(part: Uint8Array): void {
    if (part === this.#unwrittenView) this.#unwrittenView = undefined;
    const chunk = this.#retired.get(part);
    if (chunk !== undefined) release(chunk);
  }

  /** Discards and frees the output. */
  clear(): void {
    for (const chunk of this.#chunks.splice(0)) this.#retire(chunk);
    this.#takenBytes = this.#sizeBytes = 0;
  }
}

/** Frees a chunk, unless it is a view of a larger buffer such as a request. */
function release(chunk: Uint8Array): void {
  if (isWholeReleasable(chunk)) releaseBytes(chunk);
}
