/**
 * An immutable sorted list whose versions share their unchanged chunks. An edit,
 * and the difference between two versions, cost about as much as the change. No
 * operation copies or rehashes all items, as a growing `Map` or array does.
 */

/** Maximum number of items in a chunk. */
const CHUNK_ITEMS_MAX = 256;

/** Compares two keys like the argument of `Array.sort`. An item is its own key. */
export type Order<K> = (a: K, b: K) => number;

/** Consecutive items of a list. A chunk is never empty. */
export type Chunk<T> = readonly T[];

/** An item that was added, removed or replaced. */
export interface ItemChange<T> {
  readonly before: T | undefined;
  readonly after: T | undefined;
}

/** A list of items with unique keys. */
export class SortedList<T extends K, K = T> implements Iterable<T> {
  readonly order: Order<K>;
  readonly chunks: readonly Chunk<T>[];
  readonly size: number;

  /** Creates an empty list. The other arguments are for `SortedListEditor`. */
  constructor(order: Order<K>, chunks: readonly Chunk<T>[] = [], size = 0) {
    this.order = order;
    this.chunks = chunks;
    this.size = size;
  }

  /** The first item, if there is one. */
  get first(): T | undefined {
    return this.chunks[0]?.[0];
  }

  /** The last item, if there is one. */
  get last(): T | undefined {
    return this.chunks.at(-1)?.at(-1);
  }

  /** Returns the item with a key. */
  get(key: K): T | undefined {
    const item = this.ceiling(key);
    return item !== undefined && this.order(item, key) === 0 ? item : undefined;
  }

  /** Returns the first item at or after a key. */
  ceiling(key: K): T | undefined {
    return findCeiling(this.chunks, key, this.order);
  }

  /** Yields the chunk in which a key belongs, and all later ones. */
  *chunksFrom(key: K): Generator<Chunk<T>, undefined> {
    const { chunks, order } = this;
    for (let n = findChunk(chunks, key, order); n < chunks.length; n++) {
      yield chunks[n]!;
    }
  }

  /** Yields the items at or after a key. */
  *from(key: K): Generator<T, undefined> {
    let position: number | undefined;
    for (const chunk of this.chunksFrom(key)) {
      position ??= findPosition(chunk, key, this.order);
      while (position < chunk.length) yield chunk[position++]!;
      position = 0;
    }
  }

  *[Symbol.iterator](): Generator<T, undefined> {
    for (const chunk of this.chunks) yield* chunk;
  }

  /**
   * Yields the changes that lead from this list to `next`, in order. Items are
   * compared by identity, and shared chunks are skipped.
   */
  *diff(next: SortedList<T, K>): Generator<ItemChange<T>, undefined> {
    const [left, right] = [new Cursor(this.chunks), new Cursor(next.chunks)];
    for (;;) {
      while (left.isAtSameChunk(right)) {
        left.skipChunk();
        right.skipChunk();
      }
      const [a, b] = [left.item, right.item];
      if (a === undefined && b === undefined) return;
      const sign = a === undefined
        ? 1
        : b === undefined
        ? -1
        : a === b
        ? 0
        : this.order(a, b);
      if (sign <= 0) left.advance();
      if (sign >= 0) right.advance();
      if (a === b) continue;
      yield {
        before: sign <= 0 ? a : undefined,
        after: sign >= 0 ? b : undefined,
      };
    }
  }

  /** Starts a new version of the list. */
  edit(): SortedListEditor<T, K> {
    return new SortedListEditor(this);
  }
}

/** Builds a version of a list. It copies each chunk when it first changes it. */
export class SortedListEditor<T extends K, K = T> {
  readonly #order: Order<K>;
  readonly #chunks: Chunk<T>[];
  /** Whether each chunk belongs to this editor alone. */
  readonly #isOwned: boolean[];
  #size: number;

  constructor({ order, chunks, size }: SortedList<T, K>) {
    this.#order = order;
    this.#chunks = chunks.slice();
    this.#isOwned = chunks.map(() => false);
    this.#size = size;
  }

  /** Returns the item with a key. */
  get(key: K): T | undefined {
    const item = this.ceiling(key);
    return item !== undefined && this.#order(item, key) === 0
      ? item
      : undefined;
  }

  /** Returns the first item at or after a key. */
  ceiling(key: K): T | undefined {
    return findCeiling(this.#chunks, key, this.#order);
  }

  /** Adds an item, or replaces the item that has its key. */
  set(item: T): void {
    const n = findChunk(this.#chunks, item, this.#order);
    if (n === this.#chunks.length) return this.#append(item);
    const chunk = this.#own(n);
    const position = findPosition(chunk, item, this.#order);
    if (this.#order(chunk[position]!, item) === 0) {
      chunk[position] = item;
      return;
    }
    chunk.splice(position, 0, item);
    this.#size += 1;
    if (chunk.length <= CHUNK_ITEMS_MAX) return;
    this.#chunks.splice(n + 1, 0, chunk.splice(CHUNK_ITEMS_MAX / 2));
    this.#isOwned.splice(n + 1, 0, true);
  }

  /** Removes the item with a key, and reports whether there was one. */
  delete(key: K): boolean {
    const n = findChunk(this.#chunks, key, this.#order);
    const chunk = this.#chunks[n];
    if (chunk === undefined) return false;
    const position = findPosition(chunk, key, this.#order);
    if (this.#order(chunk[position]!, key) !== 0) return false;
    this.#size -= 1;
    if (chunk.length > 1) this.#own(n).splice(position, 1);
    else {
      this.#chunks.splice(n, 1);
      this.#isOwned.splice(n, 1);
    }
    return true;
  }

  /** Returns the new version. The editor must not be used afterwards. */
  finish(): SortedList<T, K> {
    // The copies have no spare capacity, which would dominate a short list.
    const chunks = this.#chunks.map((chunk, n) =>
      this.#isOwned[n] && chunk.length < CHUNK_ITEMS_MAX / 8
        ? chunk.slice()
        : chunk
    );
    return new SortedList(this.#order, chunks, this.#size);
  }

  #append(item: T): void {
    const n = this.#chunks.length - 1;
    this.#size += 1;
    if (n >= 0 && this.#chunks[n]!.length < CHUNK_ITEMS_MAX) {
      this.#own(n).push(item);
      return;
    }
    this.#chunks.push([item]);
    this.#isOwned.push(true);
  }

  #own(n: number): T[] {
    if (!this.#isOwned[n]) this.#chunks[n] = this.#chunks[n]!.slice();
    this.#isOwned[n] = true;
    return this.#chunks[n] as T[];
  }
}

/** A view of a list as a map from one field of its items, which is their key. */
export class ListMap<F extends string, T extends Record<F, unknown>>
  implements ReadonlyMap<T[F], T> {
  readonly list: SortedList<T, Pick<T, F>>;
  readonly #field: F;
  readonly #toKey: (value: T[F]) => Pick<T, F>;
  /** The position of the last lookup. A scan of all keys needs no search. */
  #chunkNumber = 0;
  #position = 0;

  constructor(
    list: SortedList<T, Pick<T, F>>,
    field: F,
    toKey: (value: T[F]) => Pick<T, F>,
  ) {
    this.list = list;
    this.#field = field;
    this.#toKey = toKey;
  }

  get size(): number {
    return this.list.size;
  }

  get(key: T[F]): T | undefined {
    const { chunks, order } = this.list;
    const field = this.#field;
    const chunk = chunks[this.#chunkNumber];
    if (chunk === undefined) return undefined;
    if (chunk[this.#position]![field] === key) return chunk[this.#position];
    if (chunk[this.#position + 1]?.[field] === key) {
      return chunk[++this.#position];
    }
    const probe = this.#toKey(key);
    const n = findChunk(chunks, probe, order);
    if (n === chunks.length) return undefined;
    this.#chunkNumber = n;
    this.#position = findPosition(chunks[n]!, probe, order);
    const item = chunks[n]![this.#position]!;
    return item[field] === key ? item : undefined;
  }

  has(key: T[F]): boolean {
    return this.get(key) !== undefined;
  }

  values(): MapIterator<T> {
    return this.list[Symbol.iterator]();
  }

  keys(): MapIterator<T[F]> {
    return this.values().map((item) => item[this.#field]);
  }

  entries(): MapIterator<[T[F], T]> {
    return this.values().map((item) => [item[this.#field], item]);
  }

  [Symbol.iterator](): MapIterator<[T[F], T]> {
    return this.entries();
  }

  forEach(visit: (item: T, key: T[F], map: this) => void): void {
    for (const item of this.list) visit(item, item[this.#field], this);
  }
}

/** Compares two strings by their code units. */
export function compareText(a: string, b: string): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

/** A position in a list. */
class Cursor<T> {
  readonly #chunks: readonly Chunk<T>[];
  #chunkNumber = 0;
  #position = 0;

  constructor(chunks: readonly Chunk<T>[]) {
    this.#chunks = chunks;
  }

  /** The current item, or undefined at the end. */
  get item(): T | undefined {
    return this.#chunk?.[this.#position];
  }

  get #chunk(): Chunk<T> | undefined {
    return this.#chunks[this.#chunkNumber];
  }

  isAtSameChunk(other: Cursor<T>): boolean {
    return this.#chunk !== undefined && this.#chunk === other.#chunk &&
      this.#position === other.#position;
  }

  advance(): void {
    if (++this.#position === this.#chunk!.length) this.skipChunk();
  }

  skipChunk(): void {
    this.#chunkNumber += 1;
    this.#position = 0;
  }
}

function findCeiling<T extends K, K>(
  chunks: readonly Chunk<T>[],
  key: K,
  order: Order<K>,
): T | undefined {
  const chunk = chunks[findChunk(chunks, key, order)];
  return chunk?.[findPosition(chunk, key, order)];
}

/** Returns the number of chunks that end before a key. */
function findChunk<K>(
  chunks: readonly Chunk<K>[],
  key: K,
  order: Order<K>,
): number {
  let low = 0;
  // The first probe is the last chunk, because most items are appended.
  for (let high = chunks.length, middle = high - 1; low < high;) {
    const chunk = chunks[middle]!;
    if (order(chunk[chunk.length - 1]!, key) < 0) low = middle + 1;
    else high = middle;
    middle = (low + high) >>> 1;
  }
  return low;
}

/** Returns the number of items that are before a key. */
function findPosition<K>(chunk: Chunk<K>, key: K, order: Order<K>): number {
  let low = 0;
  for (let high = chunk.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (order(chunk[middle]!, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
