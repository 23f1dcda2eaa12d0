/**
 * Implements a set of FIFO lists, one per key. The lists are intrusive (the
 * links are stored in the items), so all operations take O(1) time.
 */

/** The link fields of an item. Only `KeyedLists` may modify them. */
export interface ListItem<T> {
  /** The list that contains the item, if any. */
  list: ItemList<T> | undefined;
  previous: T | undefined;
  next: T | undefined;
}

/** The doubly linked list of the items with the same key. It is never empty. */
export interface ItemList<T> {
  readonly key: string;
  first: T;
  last: T;
}

/** A map from keys to FIFO lists of items. */
export class KeyedLists<T extends ListItem<T>> {
  readonly #lists = new Map<string, ItemList<T>>();

  /** Returns the first item with a key, or undefined if there is none. */
  first(key: string): T | undefined {
    return this.#lists.get(key)?.first;
  }

  /**
   * Adds an item to the end of a key's list. The item must not be in a list.
   */
  append(key: string, item: T): void {
    const list = this.#lists.get(key);
    if (list === undefined) return this.#createList(key, item);
    item.list = list;
    item.previous = list.last;
    list.last.next = item;
    list.last = item;
  }

  /**
   * Adds an item to the front of a key's list. The item must not be in a list.
   */
  prepend(key: string, item: T): void {
    const list = this.#lists.get(key);
    if (list === undefined) return this.#createList(key, item);
    item.list = list;
    item.next = list.first;
    list.first.previous = item;
    list.first = item;
  }

  /** Removes an item from its list, if it is in one. */
  remove(item: T): void {
    const { list, previous, next } = item;
    if (list === undefined) return;
    item.list = item.previous = item.next = undefined;
    if (previous !== undefined) previous.next = next;
    else if (next !== undefined) list.first = next;
    if (next !== undefined) next.previous = previous;
    else if (previous !== undefined) list.last = previous;
    else this.#lists.delete(list.key);
  }

  #createList(key: string, item: T): void {
    item.list = { key, first: item, last: item };
    this.#lists.set(key, item.list);
  }
}
