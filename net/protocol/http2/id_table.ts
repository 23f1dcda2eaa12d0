/**
 * Collections keyed by stream ID that stay cheap while streams open and close at a
 * high rate.
 */

const RING_INITIAL_SIZE = 16;

/**
 * A ring buffer of the most recently added IDs. It starts small and grows to
 * `sizeMax`, because most connections have few streams.
 */
export class IdRing {
  readonly #sizeMax: number;
  #ids: Uint32Array;
  #writeIndex = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
    this.#ids = new Uint32Array(Math.min(RING_INITIAL_SIZE, sizeMax));
  }

  /** Adds an ID, overwriting the oldest one if the ring is full. */
  add(id: number): void {
    if (this.#writeIndex === this.#ids.length) this.#growOrWrap();
    this.#ids[this.#writeIndex] = id;
    this.#writeIndex += 1;
  }

  /** Reports whether the ring contains an ID. Takes linear time. */
  has(id: number): boolean {
    return this.#ids.includes(id);
  }

  #growOrWrap(): void {
    const size = Math.min(2 * this.#ids.length, this.#sizeMax);
    if (size <= this.#ids.length) {
      this.#writeIndex = 0;
      return;
    }
    const ids = new Uint32Array(size);
    ids.set(this.#ids);
    this.#ids = ids;
  }
}

const INITIAL_CAPACITY = 64;
/** The ID that marks an empty slot. */
const EMPTY_SLOT = 0;

/**
 * A hash map for short-lived integer keys from 1 to 2^32 - 1, such as stream
 * IDs. After many deletions a `Map` moves to new storage, and the old storage
 * keeps its values alive until the next full garbage collection. This map
 * clears the slot of a deleted key in place.
 *
 * It uses open addressing with linear probing, and consecutive IDs do not
 * collide. Deletion shifts later entries back (Knuth, The Art of Computer
 * Programming, volume 3, section 6.4, algorithm R), so there are no tombstones.
 */
export class IdTable<T> {
  #ids = new Uint32Array(INITIAL_CAPACITY);
  #values: (T | undefined)[] = new Array(INITIAL_CAPACITY).fill(undefined);
  #size = 0;

  /** The number of entries. */
  get size(): number {
    return this.#size;
  }

  /** Returns the value for an ID, if any. */
  get(id: number): T | undefined {
    return this.#values[this.#findSlot(id)];
  }

  /** Adds or replaces the value for an ID. */
  set(id: number, value: T): void {
    const slot = this.#findSlot(id);
    this.#values[slot] = value;
    if (this.#ids[slot] === id) return;
    this.#ids[slot] = id;
    this.#size += 1;
    if (this.#size * 2 > this.#ids.length) this.#grow();
  }

  /**
   * Removes an ID, and shifts back the entries that the gap would make
   * unreachable.
   */
  delete(id: number): void {
    let gap = this.#findSlot(id);
    if (this.#ids[gap] !== id) return;
    this.#size -= 1;
    const mask = this.#ids.length - 1;
    for (let slot = (gap + 1) & mask;; slot = (slot + 1) & mask) {
      const slotId = this.#ids[slot] ?? EMPTY_SLOT;
      if (slotId === EMPTY_SLOT) break;
      const distance = (slot - (slotId >>> 1)) & mask;
      if (distance < ((slot - gap) & mask)) continue;
      this.#ids[gap] = slotId;
      this.#values[gap] = this.#values[slot];
      gap = slot;
    }
    this.#ids[gap] = EMPTY_SLOT;
    this.#values[gap] = undefined;
  }

  /** Removes all entries. */
  clear(): void {
    this.#ids.fill(EMPTY_SLOT);
    this.#values.fill(undefined);
    this.#size = 0;
  }

  /** Returns a snapshot of the values, in no particular order. */
  values(): T[] {
    return this.#values.filter((value) => value !== undefined);
  }

  /**
   * Returns the value with the largest positive size, if any. Unlike `values`,
   * it does not allocate. `getSize` must not modify the table.
   */
  findLargest(getSize: (value: T) => number): T | undefined {
    const values = this.#values;
    let largest: T | undefined;
    let largestSize = 0;
    for (let slot = 0; slot < values.length; slot++) {
      const value = values[slot];
      const size = value === undefined ? 0 : getSize(value);
      if (size <= largestSize) continue;
      largest = value;
      largestSize = size;
    }
    return largest;
  }

  /**
   * Returns the slot that holds an ID, or the free slot where it belongs. The
   * hash is half the ID, because all streams of a connection have odd IDs.
   */
  #findSlot(id: number): number {
    const mask = this.#ids.length - 1;
    let slot = (id >>> 1) & mask;
    while (this.#ids[slot] !== id && this.#ids[slot] !== EMPTY_SLOT) {
      slot = (slot + 1) & mask;
    }
    return slot;
  }

  #grow(): void {
    const [ids, values] = [this.#ids, this.#values];
    this.#ids = new Uint32Array(ids.length * 2);
    this.#values = new Array(ids.length * 2).fill(undefined);
    for (const [slot, id] of ids.entries()) {
      if (id === EMPTY_SLOT) continue;
      const newSlot = this.#findSlot(id);
      this.#ids[newSlot] = id;
      this.#values[newSlot] = values[slot];
    }
  }
}
