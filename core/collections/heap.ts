/** A binary min-heap whose items can be removed in O(log n). */

/** An item of a `Heap`. It can be in one heap at a time. */
export interface HeapItem {
  /** Position in its heap; maintained by the heap. */
  heapIndex: number;
}

/** A min-heap ordered by the `isBefore` function given to the constructor. */
export class Heap<T extends HeapItem> {
  readonly #items: T[] = [];
  readonly #isBefore: (a: T, b: T) => boolean;

  constructor(isBefore: (a: T, b: T) => boolean) {
    this.#isBefore = isBefore;
  }

  /** The number of items. */
  get size(): number {
    return this.#items.length;
  }

  /** The smallest item; undefined if the heap is empty. */
  get first(): T | undefined {
    return this.#items[0];
  }

  /** Returns the items in no particular order. */
  values(): IteratorObject<T> {
    return this.#items.values();
  }

  /** Inserts an item, which must not be in any heap. */
  add(item: T): void {
    this.#siftUp(item, this.#items.length);
  }

  /** Removes an item, which must be in this heap. */
  remove(item: T): void {
    const last = this.#items.pop();
    if (last === undefined || last === item) return;
    this.#siftUp(last, item.heapIndex);
    this.#siftDown(last);
  }

  #siftUp(item: T, from: number): void {
    let index = from;
    while (index > 0) {
      const parentIndex = (index - 1) >>> 1;
      const parent = this.#items[parentIndex];
      if (parent === undefined || !this.#isBefore(item, parent)) break;
      this.#placeAt(parent, index);
      index = parentIndex;
    }
    this.#placeAt(item, index);
  }

  #siftDown(item: T): void {
    let index = item.heapIndex;
    for (;;) {
      const left = this.#items[2 * index + 1];
      if (left === undefined) break;
      const right = this.#items[2 * index + 2];
      const child = right !== undefined && this.#isBefore(right, left)
        ? right
        : left;
      if (!this.#isBefore(child, item)) break;
      const childIndex = child.heapIndex;
      this.#placeAt(child, index);
      index = childIndex;
    }
    this.#placeAt(item, index);
  }

  #placeAt(item: T, index: number): void {
    this.#items[index] = item;
    item.heapIndex = index;
  }
}
