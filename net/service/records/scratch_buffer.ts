/** The read buffer of fetches, whose records are transcoded at once. */
import {
  type BufferSource,
  POOLED_BYTES_MIN,
} from "../../../core/bytes/buffer_pool.ts";
import { CONSUME_BATCH_BYTES_MAX } from "../../../core/limits.ts";

/** The size of the largest read, with room for the entries that precede it. */
const SCRATCH_BYTES = CONSUME_BATCH_BYTES_MAX + 256 * 1024;

/**
 * A pool of two buffers that fit reads of any size: one to read, and one to decode into.
 * A read allocates for its limit, however little it finds, which is costly otherwise.
 */
export class ScratchBuffer implements BufferSource {
  readonly isTransient = true;
  readonly #free: ArrayBuffer[] = [];
  readonly #taken = new WeakSet<ArrayBufferLike>();

  /** Returns a buffer that may contain data from earlier use. */
  take(sizeBytes: number): Uint8Array<ArrayBuffer> {
    if (sizeBytes < POOLED_BYTES_MIN || sizeBytes > SCRATCH_BYTES) {
      return new Uint8Array(sizeBytes);
    }
    // A buffer that was not returned belongs to its last user.
    const buffer = this.#free.pop() ?? new ArrayBuffer(SCRATCH_BYTES);
    this.#taken.add(buffer);
    return new Uint8Array(buffer, 0, sizeBytes);
  }

  /** Releases a buffer. One that did not come from this pool is ignored. */
  giveBack(buffer: ArrayBufferLike): void {
    if (!this.#taken.delete(buffer) || this.#free.length === 2) return;
    this.#free.push(buffer as ArrayBuffer);
  }
}
