/**
 * A pool of the large buffers with which packs are written. Allocating them for
 * each job would fragment memory and trigger full garbage collections.
 */

/** Keeps at most one free buffer of each size. */
export class BufferPool {
  readonly #free = new Map<number, Uint8Array>();

  /** Returns a buffer of `length` bytes with unspecified contents. */
  acquire(length: number): Uint8Array {
    const buffer = this.#free.get(length);
    this.#free.delete(length);
    return buffer ?? new Uint8Array(length);
  }

  /** Takes back a buffer from `acquire`. Nothing may use it afterwards. */
  release(buffer: Uint8Array): void {
    this.#free.set(buffer.length, buffer);
  }

  /** Leaves the free buffers to the garbage collector. */
  clear(): void {
    this.#free.clear();
  }
}
