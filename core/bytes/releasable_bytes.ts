/**
 * Byte arrays whose memory can be freed or reused without a garbage collection. A
 * large request that waits for a commit survives the collections of the young
 * generation, so it would otherwise stay in memory until a full collection.
 *
 * Releasing an array detaches its buffer, and the memory moves to a new buffer in a
 * pool. A stale view is therefore empty, and never sees the data of the next user.
 * Like any allocator, the pool is shared by the whole thread.
 *
 * An array has one owner, which may share parts of it. Its buffer is freed when the
 * owner and every shared part have been released. If one of them never is, the buffer
 * is garbage collected.
 */

/** The size above which a buffer is freed instead of pooled. */
const POOLED_BYTES_MAX = 5 * 1024 * 1024;
/** Buffers for the pool are rounded up to a multiple of this, to fit more arrays. */
const SIZE_CLASS_BYTES = 32 * 1024;
/** Maximum ratio of the size of a reused buffer to the length of its array. */
const OVERSIZE_MAX = 1.5;

/** The state of a buffer in use. */
interface Allocation {
  /** The length of its array. */
  readonly length: number;
  /** Whether the owner has yet to release it. */
  isOwned: boolean;
  /** The views from `shareBytes` that have not been released. */
  shared: Set<Uint8Array> | undefined;
}

/** The size below which an array is left to the garbage collector. */
let releasableBytesMin = 128 * 1024;
const allocations = new WeakMap<ArrayBufferLike, Allocation>();
/** The free buffers, least recently released first. */
const pool = { buffers: [] as ArrayBuffer[], sizeBytes: 0, capacityBytes: 0 };

/**
 * Returns an array that `releaseBytes` can free if it is large. It may contain data
 * from earlier use, and its buffer may be longer.
 */
export function allocateReleasable(length: number): Uint8Array<ArrayBuffer> {
  if (length < releasableBytesMin) return new Uint8Array(length);
  const buffer = pool.capacityBytes > 0 && length >= SIZE_CLASS_BYTES
    ? takeFromPool(length)
    : new ArrayBuffer(length);
  allocations.set(buffer, { length, isOwned: true, shared: undefined });
  return new Uint8Array(buffer, 0, length);
}

/** Removes a suitable buffer from the pool, or allocates one. */
function takeFromPool(length: number): ArrayBuffer {
  const index = pool.buffers.findLastIndex(({ byteLength }) =>
    byteLength >= length && byteLength <= length * OVERSIZE_MAX
  );
  if (index >= 0) return removeFromPool(index);
  return new ArrayBuffer(
    Math.ceil(length / SIZE_CLASS_BYTES) * SIZE_CLASS_BYTES,
  );
}

function removeFromPool(index: number): ArrayBuffer {
  const buffer = pool.buffers.splice(index, 1)[0]!;
  pool.sizeBytes -= buffer.byteLength;
  return buffer;
}

/** Reports whether `bytes` is all of an array that `releaseBytes` can free. */
export function isWholeReleasable({ buffer, length }: Uint8Array): boolean {
  return allocations.get(buffer)?.length === length;
}

/**
 * Keeps the buffer behind `view` allocated until this same object is passed to
 * `releaseBytes`, even if the owner releases the buffer first.
 */
export function shareBytes(view: Uint8Array): void {
  const allocation = allocations.get(view.buffer);
  if (allocation !== undefined) (allocation.shared ??= new Set()).add(view);
}

/**
 * Releases the buffer behind `bytes` if it came from `allocateReleasable`, and
 * otherwise does nothing. Every view of a freed buffer becomes empty, so the
 * caller must be its last user, apart from shared views. In particular, no I/O on it
 * may be in flight, because the runtime accesses the memory directly.
 */
export function releaseBytes(bytes: Uint8Array): void {
  const { buffer } = bytes;
  const allocation = allocations.get(buffer);
  if (allocation === undefined) return;
  if (!allocation.shared?.delete(bytes)) allocation.isOwned = false;
  if (allocation.isOwned || allocation.shared?.size) return;
  allocations.delete(buffer);
  if (!(buffer instanceof ArrayBuffer) || buffer.detached) return;
  const fitsPool = buffer.byteLength >= SIZE_CLASS_BYTES &&
    buffer.byteLength <= Math.min(POOLED_BYTES_MAX, pool.capacityBytes);
  if (!fitsPool) {
    buffer.transfer(0);
    return;
  }
  pool.sizeBytes += buffer.byteLength;
  pool.buffers.push(buffer.transfer());
  freeExcess();
}

/**
 * Sets the maximum size of the released buffers that are kept for reuse, and frees
 * the excess. It is initially 0.
 */
export function setPoolCapacity(capacityBytes: number): void {
  pool.capacityBytes = capacityBytes;
  freeExcess();
}

/**
 * Makes arrays of any size releasable. The simulator calls it, so that its small
 * messages also expose a view that is used after its release.
 */
export function makeSmallArraysReleasable(): void {
  releasableBytesMin = 1;
}

function freeExcess(): void {
  while (pool.sizeBytes > pool.capacityBytes) removeFromPool(0).transfer(0);
}
