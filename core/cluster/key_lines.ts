/** First-in, first-out lines of items, one for each key. All operations are O(1). */

/** An item of `KeyLines`, which maintains its fields. */
export interface LineItem<T> {
  /** The line that it is in, if any. */
  line: Line<T> | undefined;
  previous: T | undefined;
  next: T | undefined;
}

/** The items of one key, as a doubly linked list. It is never empty. */
export interface Line<T> {
  readonly key: string;
  first: T;
  last: T;
}

export class KeyLines<T extends LineItem<T>> {
  readonly #lines = new Map<string, Line<T>>();

  /** Returns the first item of a key; undefined if it has none. */
  firstOf(key: string): T | undefined {
    return this.#lines.get(key)?.first;
  }

  /** Adds an item that is in no line at the end of its key's line. */
  append(key: string, item: T): void {
    const line = this.#lines.get(key);
    if (line === undefined) return this.#begin(key, item);
    item.line = line;
    item.previous = line.last;
    line.last.next = item;
    line.last = item;
  }

  /** Adds an item that is in no line at the front of its key's line. */
  prepend(key: string, item: T): void {
    const line = this.#lines.get(key);
    if (line === undefined) return this.#begin(key, item);
    item.line = line;
    item.next = line.first;
    line.first.previous = item;
    line.first = item;
  }

  /** Removes an item from its line, if it is in one. */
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
