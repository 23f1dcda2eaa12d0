/**
 * Collections keyed by stream ID that stay cheap while streams open and close at a
 * high rate.
 */

const RING_FIRST_SIZE = 16;

/** The last ids that were added; grows to its size, as most connections have few. */
export class IdRing {
  readonly #sizeMax: number;
  #ids: Uint32Array;
  #next = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
    this.#ids = new Uint32Array(Math.min(RING_FIRST_SIZE, sizeMax));
  }

  add(id: number): void {
    if (this.#next === this.#ids.length) this.#turn();
    this.#ids[this.#next] = id;
    this.#next += 1;
  }

  has(id: number): boolean {
    return this.#ids.includes(id);
  }

  #turn(): void {
    const size = Math.min(2 * this.#ids.length, this.#sizeMax);
    if (size <= this.#ids.length) {
      this.#next = 0;
      return;
    }
    const ids = new Uint32Array(size);
    ids.set(this.#ids);
    this.#ids = ids;
  }
}

const CAPACITY_FIRST = 64;
const FREE = 0;

/**
 * A map from ids of 1 to 2^32 - 1 that come and go all the time, as streams do. After
 * some deletions `Map` moves to new storage, and an old one keeps what it held alive
 * until the next full collection. This map has one storage and clears the place of a
 * deleted id.
 *
 * Open addressing with linear probing; ids in sequence do not collide. Deleting
 * moves later entries of a run back (Knuth, The Art of Computer Programming,
 * volume 3, section 6.4, algorithm R), so there are no tombstones.
 */
export class IdTable<T> {
  #ids = new Uint32Array(CAPACITY_FIRST);
  #values: (T | undefined)[] = new Array(CAPACITY_FIRST).fill(undefined);
  #size = 0;

  /** The number of entries. */
  get size(): number {
    return this.#size;
  }

  get(id: number): T | undefined {
    return this.#values[this.#placeOf(id)];
  }

  set(id: number, value: T): void {
    const place = this.#placeOf(id);
    this.#values[place] = value;
    if (this.#ids[place] === id) return;
    this.#ids[place] = id;
    this.#size += 1;
    if (this.#size * 2 > this.#ids.length) this.#grow();
  }

  /** Moves back what would not be found behind the gap. */
  delete(id: number): void {
    let gap = this.#placeOf(id);
    if (this.#ids[gap] !== id) return;
    this.#size -= 1;
    const mask = this.#ids.length - 1;
    for (let place = (gap + 1) & mask;; place = (place + 1) & mask) {
      const next = this.#ids[place] ?? FREE;
      if (next === FREE) break;
      const distance = (place - (next >>> 1)) & mask;
      if (distance < ((place - gap) & mask)) continue;
      this.#ids[gap] = next;
      this.#values[gap] = this.#values[place];
      gap = place;
    }
    this.#ids[gap] = FREE;
    this.#values[gap] = undefined;
  }

  clear(): void {
    this.#ids.fill(FREE);
    this.#values.fill(undefined);
    this.#size = 0;
  }

  /** As they are now, in no order. */
  values(): T[] {
    return this.#values.filter((value) => value !== undefined);
  }

  /**
   * Where the id is, or the free place where it would be. Halves of ids are places,
   * as each side of a connection has odd ids only.
   */
  #placeOf(id: number): number {
    const mask = this.#ids.length - 1;
    let place = (id >>> 1) & mask;
    while (this.#ids[place] !== id && this.#ids[place] !== FREE) {
      place = (place + 1) & mask;
    }
    return place;
  }

  #grow(): void {
    const [ids, values] = [this.#ids, this.#values];
    this.#ids = new Uint32Array(ids.length * 2);
    this.#values = new Array(ids.length * 2).fill(undefined);
    for (const [place, id] of ids.entries()) {
      if (id === FREE) continue;
      const moved = this.#placeOf(id);
      this.#ids[moved] = id;
      this.#values[moved] = values[place];
    }
  }
}
