/**
 * Byte arrays whose memory can be freed without a garbage collection. A large
 * request that waits for a commit survives the collections of the young
 * generation, so it would otherwise stay in memory until a full collection.
 */

/** The size below which an array is left to the garbage collector. */
const RELEASABLE_BYTES_MIN = 128 * 1024;

/** A buffer that has a single owner, who may free it. */
class ReleasableBuffer extends ArrayBuffer {}

/** Returns a zeroed array that `releaseBytes` can free if it is large. */
export function allocateReleasable(length: number): Uint8Array<ArrayBuffer> {
  return length < RELEASABLE_BYTES_MIN
    ? new Uint8Array(length)
    : new Uint8Array(new ReleasableBuffer(length));
}

/**
 * Frees the buffer behind `bytes` if it came from `allocateReleasable`, and
 * otherwise does nothing. Every view of a freed buffer becomes empty, so the
 * caller must be its last user.
 */
export function releaseBytes({ buffer }: Uint8Array): void {
  if (buffer instanceof ReleasableBuffer && !buffer.detached) {
    buffer.transfer(0);
  }
}
