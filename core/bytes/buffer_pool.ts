/**
 * A pool of large buffers. Allocating and zeroing a large buffer costs more
 * than reading into it, and V8 is slow to collect it. Returning a buffer is
 * optional: one that is never released is garbage collected.
 */
import { allocateReleasable, releaseBytes } from "./releasable_bytes.ts";

/**
 * The minimum size of a pooled buffer. Smaller buffers are cheap to allocate.
 */
export const POOLED_BYTES_MIN = 64 * 1024;
/**
 * Sizes are rounded up to a multiple of this, so that one buffer fits many
 * requests.
 */
const SIZE_CLASS_BYTES = 64 * 1024;
/** Maximum total size of the idle buffers in the pool. */
const FREE_BYTES_MAX = 8 * 1024 * 1024;

/** The range of a buffer that has been lent to a socket. */
interface LentRange {
  readonly start: number;
  readonly end: number;
}

const NOT_LENT: LentRange = { start: -1, end: -1 };

/** The part of a `BufferPool` that readers use. */
export type BufferSource = Pick<BufferPool, "take" | "giveBack"> & {
  /** Whether each buffer is returned at once, so that its unused space costs nothing. */
  readonly isTransient?: boolean;
};

/** Reuses large buffers across disk reads and socket writes. */
export class BufferPool {
  readonly #free: ArrayBuffer[] = [];
  #freeBytes = 0;
  /**
   * The buffers in use, each with the range lent to a socket, or `NOT_LENT`.
   */
  readonly #inUse = new WeakMap<ArrayBufferLike, LentRange>();

  /**
   * Returns a buffer of `sizeBytes` bytes. It may contain data from earlier
   * use.
   */
  take(sizeBytes: number): Uint8Array<ArrayBuffer> {
    if (sizeBytes < POOLED_BYTES_MIN) return new Uint8Array(sizeBytes);
    const roundedBytes = Math.ceil(sizeBytes / SIZE_CLASS_BYTES) *
      SIZE_CLASS_BYTES;
    const index = this.#free.findLastIndex((free) =>
      free.byteLength === roundedBytes
    );
    const [reused] = index < 0 ? [] : this.#free.splice(index, 1);
    if (reused !== undefined) this.#freeBytes -= roundedBytes;
    const buffer = reused ?? new ArrayBuffer(roundedBytes);
    this.#inUse.set(buffer, NOT_LENT);
    return new Uint8Array(buffer, 0, sizeBytes);
  }

  /**
   * Lends a buffer to a socket that will write `bytes` in order. The buffer
   * returns to the pool once `markWritten` reports the last byte. The caller
   * must hold no other view of the buffer, because `prepend` may overwrite the
   * space before `bytes`.
   */
  lend({ buffer, byteOffset, length }: Uint8Array): void {
    if (!this.#inUse.has(buffer)) return;
    this.#inUse.set(buffer, { start: byteOffset, end: byteOffset + length });
  }

  /**
   * Copies `head` into the space before `bytes` and returns both as one view.
   * Returns undefined unless `bytes` is at the start of a lent range and `head`
   * fits before it.
   */
  prepend(head: Uint8Array, bytes: Uint8Array): Uint8Array | undefined {
    const { buffer, byteOffset, length } = bytes;
    const from = byteOffset - head.length;
    if (from < 0 || this.#inUse.get(buffer)?.start !== byteOffset) return;
    const combined = new Uint8Array(buffer, from, head.length + length);
    combined.set(head);
    return combined;
  }

  /**
   * Records that the socket has finished writing `bytes` and everything before
   * it. Releases the buffer if `bytes` is at the end of its lent range.
   */
  markWritten({ buffer, byteOffset, length }: Uint8Array): void {
    if (this.#inUse.get(buffer)?.end !== byteOffset + length) return;
    this.giveBack(buffer);
  }

  /**
   * Releases a buffer to the pool. No view of it may be used afterwards. The
   * name is part of the released API.
   */
  giveBack(buffer: ArrayBufferLike): void {
    // Ignore a double release, which would give one buffer to two users.
    const isPooled = this.#inUse.delete(buffer) &&
      buffer instanceof ArrayBuffer;
    if (!isPooled || buffer.byteLength > FREE_BYTES_MAX) return;
    this.#free.push(buffer);
    this.#freeBytes += buffer.byteLength;
    // Evict the oldest, or sizes that nobody requests would occupy the pool.
    while (this.#freeBytes > FREE_BYTES_MAX) {
      this.#freeBytes -= this.#free.shift()!.byteLength;
    }
  }
}

/** A source of buffers that their last user frees with `releaseBytes`. */
export const RELEASABLE_BUFFERS: BufferSource = {
  take: allocateReleasable,
  giveBack: (buffer) => releaseBytes(new Uint8Array(buffer)),
};
