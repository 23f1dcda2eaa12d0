/**
 * A pool of the large buffers with which packs are written. Allocating them for
 * each job would block the event loop and trigger full garbage collections.
 */

/**
 * Keeps at most one free buffer of each size. It holds them weakly, so the
 * garbage collector can free them when no job is running.
 */
export class BufferPool {
  readonly #free = new Map<number, WeakRef<Uint8Array>>();

  /** Returns a buffer of `length` bytes with unspecified contents. */
  acquire(length: number): Uint8Array {
    const buffer = this.#free.get(length)?.deref();
    this.#free.delete(length);
    return buffer ?? new Uint8Array(length);
  }

  /** Takes back a buffer from `acquire`. Nothing may use it afterwards. */
  release(buffer: Uint8Array): void {
    this.#free.set(buffer.length, new WeakRef(buffer));
  }
}
