/**
 * Implements a set of FIFO lists, one per key. The lists are intrusive (the
 * links are stored in the items), so all operations take O(1) time.
 */

/** The link fields of an item. Only `KeyedLists` may modify them. */
export interface LineItem<T> {
  /** The list that contains the item, if any. */
  line: Line<T> | undefined;
  previous: T | undefined;
  next: T | undefined;
}

/** The doubly linked list of the items with one key. It is never empty. */
export interface Line<T> {
  readonly key: string;
  first: T;
  last: T;
}

/** A map from keys to FIFO lists of items. */
export class KeyLines<T extends LineItem<T>> {
  readonly #lines = new Map<string, Line<T>>();

  /** Returns the first item with a key, or undefined if there is none. */
  firstOf(key: string): T | undefined {
    return this.#lines.get(key)?.first;
  }

  /**
   * Adds an item to the end of a key's list. The item must not be in a list.
   */
  append(key: string, item: T): void {
    const line = this.#lines.get(key);
    if (line === undefined) return this.#begin(key, item);
    item.line = line;
    item.previous = line.last;
    line.last.next = item;
    line.last = item;
  }

  /**
   * Adds an item to the front of a key's list. The item must not be in a list.
   */
  prepend(key: string, item: T): void {
    const line = this.#lines.get(key);
    if (line === undefined) return this.#begin(key, item);
    item.line = line;
    item.next = line.first;
    line.first.previous = item;
    line.first = item;
  }

  /** Removes an item from its list, if it is in one. */
  remove(item: T): void {
    const { line, previous, next } = item;
    if (line === undefined) return;
    item.line = item.previous = item.next = undefined;
    if (previous !== undefined) previous.next = next;
    else if (next !== undefined) line.first = next;
    if (next !== undefined) next.previous = previous;
    else if (previous !== undefined) line.last = previous;
    else this.#lines.delete(line.key);
  }

  #begin(key: string, item: T): void {
    item.line = { key, first: item, last: item };
    this.#lines.set(key, item.line);
  }
}
