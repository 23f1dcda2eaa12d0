/** A queue that serves its keys round-robin, so that no key can crowd out another. */
import { LinkedMap } from "./linked_map.ts";

/** Distinct items, grouped by key. The items of one key are first in, first out. */
export class FairQueue<T> {
  /** The items by key, in the order in which the keys are served. No set is empty. */
  readonly #items = new LinkedMap<string, Set<T>>();

  get isEmpty(): boolean {
    return this.#items.size === 0;
  }

  /** Adds an item after the other items of its key. */
  push(key: string, item: T): void {
    this.#items.set(key, (this.#items.get(key) ?? new Set<T>()).add(item));
  }

  /** Removes and returns the oldest item of the next key, if there is one. */
  shift(): T | undefined {
    for (const [key, items] of this.#items) {
      const item = items.values().next().value!;
      items.delete(item);
      if (items.size > 0) this.#items.setLast(key, items);
      else this.#items.delete(key);
      return item;
    }
    return undefined;
  }

  /** Removes an item if it is in the queue. */
  delete(key: string, item: T): void {
    const items = this.#items.get(key);
    items?.delete(item);
    if (items?.size === 0) this.#items.delete(key);
  }
}
