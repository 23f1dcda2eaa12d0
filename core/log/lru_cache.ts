/** A size-bounded cache with least-recently-used eviction. */
import { LinkedMap } from "../collections/linked_map.ts";

/**
 * A map that evicts its least recently used values when their total size
 * exceeds a limit.
 */
export class LruCache<Key, Value> {
  readonly #sizeMax: number;
  readonly #release: (value: Value) => void;
  readonly #getSize: (value: Value) => number;
  #totalSize = 0;
  /** The values, least recently used first. */
  readonly #values = new LinkedMap<Key, Value>();

  /**
   * Creates a cache. `release` is called for every value that leaves it.
   * `getSize` must always return the same size for a value, and defaults to 1.
   * The newest value is never evicted, even if it exceeds `sizeMax`.
   */
  constructor(
    sizeMax: number,
    release: (value: Value) => void = () => {},
    getSize: (value: Value) => number = () => 1,
  ) {
    this.#sizeMax = sizeMax;
    this.#release = release;
    this.#getSize = getSize;
  }

  /** The sum of the sizes of the values. */
  get totalSize(): number {
    return this.#totalSize;
  }

  /** The number of values. */
  get size(): number {
    return this.#values.size;
  }

  /** Iterates over the values without marking them as used. */
  values(): IterableIterator<Value> {
    return this.#values.values();
  }

  /** Returns the value for `key` and marks it as most recently used. */
  get(key: Key): Value | undefined {
    const value = this.#values.get(key);
    if (value === undefined) return undefined;
    this.#values.setLast(key, value);
    return value;
  }

  /** Stores a value and evicts others as needed. */
  set(key: Key, value: Value): void {
    const replaced = this.#values.get(key);
    this.#values.setLast(key, value);
    this.#totalSize += this.#getSize(value);
    if (replaced !== undefined) {
      this.#totalSize -= this.#getSize(replaced);
      this.#release(replaced);
    }
    // Avoid the cost of an iterator when there is nothing to evict.
    if (this.#totalSize <= this.#sizeMax) return;
    for (const oldestKey of this.#values.keys()) {
      if (this.#totalSize <= this.#sizeMax || oldestKey === key) return;
      this.delete(oldestKey);
    }
  }

  /** Removes and releases the value for `key`, if any. */
  delete(key: Key): void {
    const value = this.#values.get(key);
    if (value === undefined) return;
    this.#values.delete(key);
    this.#totalSize -= this.#getSize(value);
    this.#release(value);
  }

  /** Removes and releases all values. */
  clear(): void {
    for (const key of [...this.#values.keys()]) this.delete(key);
  }
}
