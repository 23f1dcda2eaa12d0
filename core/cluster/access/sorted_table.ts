/**
 * A sorted table of access entries, divided into copy-on-write blocks. A copy of the
 * table shares its blocks, and each block caches its encoding, so a change costs time
 * in proportion to the blocks that it touches.
 */
import { binarySearch } from "../../collections/binary_search.ts";
import { decode, encode, listToEnd } from "../../bytes/layout.ts";
import { ENTRY } from "./codec.ts";
import type { AccessEntry } from "./types.ts";

/** Maximum number of entries in a block. */
export const BLOCK_ENTRIES_MAX = 128;

const ENTRIES = listToEnd(ENTRY);

interface Rows<Entry> {
  readonly keys: string[];
  readonly entries: Entry[];
}

/** Consecutive entries. A block is never empty, and has its rows, its bytes or both. */
interface Block<Entry> {
  /** Identifies the table that may modify the block. */
  readonly owner: symbol;
  lastKey: string;
  rows: Rows<Entry> | undefined;
  bytes: Uint8Array | undefined;
}

/** A set of entries with unique keys. */
export class SortedTable<Entry extends AccessEntry> {
  readonly #getKey: (entry: Entry) => string;
  readonly #owner = Symbol();
  #blocks: Block<Entry>[] = [];
  #size = 0;

  constructor(getKey: (entry: Entry) => string) {
    this.#getKey = getKey;
  }

  /** The number of entries. */
  get size(): number {
    return this.#size;
  }

  /** Returns a copy. The original must not be modified afterwards. */
  fork(): SortedTable<Entry> {
    const copy = new SortedTable(this.#getKey);
    copy.#blocks = this.#blocks.slice();
    copy.#size = this.#size;
    return copy;
  }

  /** Returns the entry with a key, if any. */
  get(key: string): Entry | undefined {
    const block = this.#blocks[this.#findBlock(key)];
    if (block === undefined) return undefined;
    const { keys, entries } = block.rows ??= this.#decode(block);
    const row = findRow(keys, key);
    return keys[row] === key ? entries[row] : undefined;
  }

  /** Returns the first key that starts with `prefix`, if any. */
  findFirstKey(prefix: string): string | undefined {
    const block = this.#blocks[this.#findBlock(prefix)];
    if (block === undefined) return undefined;
    const { keys } = block.rows ??= this.#decode(block);
    const key = keys[findRow(keys, prefix)]!;
    return key.startsWith(prefix) ? key : undefined;
  }

  /** Returns the entries whose keys start with `prefix`. */
  list(prefix: string): Entry[] {
    const found: Entry[] = [];
    for (let at = this.#findBlock(prefix); at < this.#blocks.length; at++) {
      const block = this.#blocks[at]!;
      const { keys, entries } = block.rows ??= this.#decode(block);
      for (let row = findRow(keys, prefix); row < keys.length; row++) {
        if (!keys[row]!.startsWith(prefix)) return found;
        found.push(entries[row]!);
      }
    }
    return found;
  }

  /** Yields the entries after a key, with their keys. It does not cache decoded blocks. */
  *scan(after: string): Generator<readonly [Entry, string]> {
    for (let at = this.#findBlock(after); at < this.#blocks.length; at++) {
      const block = this.#blocks[at]!;
      const { keys, entries } = block.rows ?? this.#decode(block);
      for (let row = findRow(keys, after); row < keys.length; row++) {
        if (keys[row] !== after) yield [entries[row]!, keys[row]!];
      }
    }
  }

  /** Adds an entry, or replaces the one with its key. */
  put(entry: Entry): void {
    const key = this.#getKey(entry);
    this.#modify(key, ({ keys, entries }, row) => {
      const replacedCount = keys[row] === key ? 1 : 0;
      keys.splice(row, replacedCount, key);
      entries.splice(row, replacedCount, entry);
    });
  }

  /** Removes the entry that has the key of `entry`, if any. */
  remove(entry: Entry): void {
    const key = this.#getKey(entry);
    this.#modify(key, ({ keys, entries }, row) => {
      if (keys[row] !== key) return;
      keys.splice(row, 1);
      entries.splice(row, 1);
    });
  }

  /** Appends valid encoded entries, whose keys must follow all others in order. */
  appendBlock(bytes: Uint8Array, count: number, lastKey: string): void {
    this.#blocks.push({ owner: this.#owner, lastKey, rows: undefined, bytes });
    this.#size += count;
  }

  /** Yields the encoded blocks. A changed block frees its rows until it is read again. */
  *encode(): Generator<Uint8Array> {
    for (const block of this.#blocks) {
      if (block.bytes === undefined) {
        block.bytes = encode(ENTRIES, block.rows!.entries).slice();
        block.rows = undefined;
      }
      yield block.bytes;
    }
  }

  /** Edits the block to which `key` belongs, and then splits or drops it if necessary. */
  #modify(key: string, edit: (rows: Rows<Entry>, row: number) => void): void {
    const lastIndex = Math.max(0, this.#blocks.length - 1);
    const at = Math.min(this.#findBlock(key), lastIndex);
    const rows = this.#getWritableRows(this.#blocks[at]);
    const { keys, entries } = rows;
    this.#size -= keys.length;
    edit(rows, findRow(keys, key));
    this.#size += keys.length;
    if (keys.length > BLOCK_ENTRIES_MAX) {
      const half = keys.length >> 1;
      const upper = { keys: keys.splice(half), entries: entries.splice(half) };
      this.#blocks.splice(at + 1, 0, this.#createBlock(upper));
    }
    if (keys.length === 0) this.#blocks.splice(at, 1);
    else this.#blocks[at] = this.#createBlock(rows);
  }

  #getWritableRows(block: Block<Entry> | undefined): Rows<Entry> {
    if (block === undefined) return { keys: [], entries: [] };
    const { rows, owner } = block;
    if (rows === undefined) return this.#decode(block);
    if (owner === this.#owner) return rows;
    return { keys: rows.keys.slice(), entries: rows.entries.slice() };
  }

  #createBlock(rows: Rows<Entry>): Block<Entry> {
    const lastKey = rows.keys.at(-1)!;
    return { owner: this.#owner, lastKey, rows, bytes: undefined };
  }

  #findBlock(key: string): number {
    return binarySearch(this.#blocks, ({ lastKey }) => lastKey >= key);
  }

  #decode({ bytes }: Block<Entry>): Rows<Entry> {
    const entries = decode(ENTRIES, bytes!, "access entries") as Entry[];
    return { keys: entries.map(this.#getKey), entries };
  }
}

function findRow(keys: readonly string[], key: string): number {
  return binarySearch(keys, (candidate) => candidate >= key);
}
