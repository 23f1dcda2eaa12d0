/**
 * A map and a set that keep their order in a doubly linked list. They are the basis
 * of every least-recently-used (LRU) order.
 *
 * A `Map` is unsuitable for that, because V8 keeps deleted slots until it rehashes.
 * Reinserting one key repeatedly, or finding the first key after many evictions,
 * then takes time proportional to the size of the map.
 */

/** The number of deletions for which `reinsertsKeys` keeps a key's slot. */
const DELETED_KEYS_MAX = 1_024;

/** The options of `LinkedMap` and `LinkedSet`. */
export interface LinkedOptions {
  /**
   * Whether deleted keys often return soon. Recently deleted keys then keep their
   * slots in the hash table, which delays their garbage collection.
   */
  readonly reinsertsKeys?: boolean;
}

/** A node of a circular list. */
class ListNode<Key, Value> {
  readonly key: Key;
  value: Value | undefined;
  /** The predecessor. An unlinked node keeps it, so that iterators can continue. */
  previous: ListNode<Key, Value> = this;
  /** The successor, or undefined if the node is unlinked. */
  next: ListNode<Key, Value> | undefined = this;

  constructor(key: Key, value: Value | undefined) {
    this.key = key;
    this.value = value;
  }
}

/**
 * A map with the same order as a `Map`, also if it changes during an iteration.
 * Replicated tables depend on that order.
 */
export class LinkedMap<Key, Value> {
  readonly #nodes = new Map<Key, ListNode<Key, Value>>();
  readonly #sentinel = new ListNode<Key, Value>(undefined as Key, undefined);
  /** A ring buffer of the deleted nodes that may still be in `#nodes`. */
  readonly #deleted: ListNode<Key, Value>[] | undefined;
  #deletedPosition = 0;
  #size = 0;

  constructor({ reinsertsKeys = false }: LinkedOptions = {}) {
    this.#deleted = reinsertsKeys ? [] : undefined;
  }

  /** The number of entries. */
  get size(): number {
    return this.#size;
  }

  /** The value of the first entry, or undefined if the map is empty. */
  get first(): Value | undefined {
    return this.#sentinel.next!.value;
  }

  /** The key of the first entry, or undefined if the map is empty. */
  get firstKey(): Key | undefined {
    return this.#sentinel.next!.key;
  }

  /** Reports whether the map has a key. */
  has(key: Key): boolean {
    return this.#nodes.get(key)?.next !== undefined;
  }

  /** Returns the value of a key. It does not change the order. */
  get(key: Key): Value | undefined {
    return this.#nodes.get(key)?.value;
  }

  /** Stores a value. An existing key keeps its position, and a new one is last. */
  set(key: Key, value: Value): void {
    const node = this.#nodes.get(key);
    if (node?.next === undefined) this.#append(key, value);
    else node.value = value;
  }

  /** Stores a value, and moves its key to the end. */
  setLast(key: Key, value: Value): void {
    const node = this.#nodes.get(key);
    // The node is replaced, because an iterator may be positioned at it.
    if (node?.next !== undefined) this.#unlink(node);
    this.#append(node === undefined ? key : node.key, value);
  }

  /** Removes a key, and reports whether the map had it. */
  delete(key: Key): boolean {
    const node = this.#nodes.get(key);
    if (node?.next === undefined) return false;
    this.#unlink(node);
    if (this.#deleted === undefined) return this.#nodes.delete(key);
    const oldest = this.#deleted[this.#deletedPosition];
    if (oldest !== undefined && this.#nodes.get(oldest.key) === oldest) {
      this.#nodes.delete(oldest.key);
    }
    this.#deleted[this.#deletedPosition] = node;
    this.#deletedPosition = (this.#deletedPosition + 1) % DELETED_KEYS_MAX;
    return true;
  }

  /** Removes the first entries that exceed `sizeMax`, and returns their number. */
  trim(sizeMax: number): number {
    const sizeBefore = this.#size;
    while (this.#size > sizeMax) this.delete(this.#sentinel.next!.key);
    return sizeBefore - this.#size;
  }

  /** Removes all entries. */
  clear(): void {
    while (this.#size > 0) this.#unlink(this.#sentinel.next!);
    this.#nodes.clear();
  }

  /** Yields the keys in order. */
  *keys(): Generator<Key, undefined> {
    for (let node = this.#findNext(); node; node = this.#findNext(node)) {
      yield node.key;
    }
  }

  /** Yields the values in order. */
  *values(): Generator<Value, undefined> {
    for (let node = this.#findNext(); node; node = this.#findNext(node)) {
      yield node.value as Value;
    }
  }

  /** Yields the entries in order. */
  *[Symbol.iterator](): Generator<[Key, Value], undefined> {
    for (let node = this.#findNext(); node; node = this.#findNext(node)) {
      yield [node.key, node.value as Value];
    }
  }

  /** Returns the node that follows a possibly unlinked node, by default the first. */
  #findNext(node = this.#sentinel): ListNode<Key, Value> | undefined {
    while (node.next === undefined) node = node.previous;
    return node.next === this.#sentinel ? undefined : node.next;
  }

  #append(key: Key, value: Value): void {
    const node = new ListNode(key, value);
    node.previous = this.#sentinel.previous;
    node.next = this.#sentinel;
    node.previous.next = this.#sentinel.previous = node;
    this.#nodes.set(key, node);
    this.#size += 1;
  }

  #unlink(node: ListNode<Key, Value>): void {
    node.previous.next = node.next;
    node.next!.previous = node.previous;
    node.next = node.value = undefined;
    this.#size -= 1;
  }
}

/** A read-only view of a `LinkedSet`. */
export interface ReadonlyLinkedSet<Item> extends Iterable<Item> {
  readonly size: number;
  values(): Generator<Item, undefined>;
}

/** A set with the same order as a `Set`, built on `LinkedMap`. */
export class LinkedSet<Item> implements ReadonlyLinkedSet<Item> {
  readonly #items: LinkedMap<Item, undefined>;

  constructor(options?: LinkedOptions) {
    this.#items = new LinkedMap(options);
  }

  /** The number of items. */
  get size(): number {
    return this.#items.size;
  }

  /** Reports whether the set has an item. */
  has(item: Item): boolean {
    return this.#items.has(item);
  }

  /** Adds an item at the end, unless the set has it. */
  add(item: Item): void {
    this.#items.set(item, undefined);
  }

  /** Adds an item at the end, or moves it there. */
  addLast(item: Item): void {
    this.#items.setLast(item, undefined);
  }

  /** Removes an item, and reports whether the set had it. */
  delete(item: Item): boolean {
    return this.#items.delete(item);
  }

  /** Yields the items in order. */
  values(): Generator<Item, undefined> {
    return this.#items.keys();
  }

  [Symbol.iterator](): Generator<Item, undefined> {
    return this.values();
  }
}
