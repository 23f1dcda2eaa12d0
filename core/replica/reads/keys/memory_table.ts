/**
 * Defines the tables of the key index, and implements the kind that is in memory.
 * A table maps a log and the 64-bit hash of a key to the newest offset with that
 * hash. Each table has a random seed, so a client cannot choose keys that collide.
 */
import type { LogId } from "../../../ids.ts";
import type { RecordCursor } from "../../../log/record/record_walk.ts";
import type { KeySlice } from "../../../pack/key_table.ts";
import type { OffsetRange } from "../../../pack/run.ts";

/** The number of rows of a table's capacity that the range of one log uses. */
const ROWS_PER_RANGE = 8;
const HASH_COUNT = 2 ** 32;

/** A table of the key index. */
export interface IndexTable {
  /**
   * The offsets that the table covers, by log. A range may grow at its end. If it
   * changes otherwise, its object is replaced.
   */
  readonly ranges: ReadonlyMap<LogId, OffsetRange>;
  /** The first entry of the Raft log when the table was created. */
  readonly firstIndex: number;
  /**
   * Returns the newest offset that has the hash of a key, or -1. An offset outside
   * the log's range also means that the range lacks the key.
   */
  find(logId: LogId, key: KeySlice): number | Promise<number>;
}

/** The capacity of a table. */
export interface TableLimits {
  /** Maximum number of rows. Each takes 28 bytes of memory. */
  readonly rowCount: number;
  /** Maximum size of the covered records, which a restart must read again. */
  readonly sourceBytes: number;
  /** The bits that count in each half of a hash. Tests clear some to get collisions. */
  readonly hashMask: number;
}

/** A row of a table. */
export interface IndexRow {
  readonly high: number;
  readonly low: number;
  readonly logId: number;
  readonly offset: number;
}

/** Computes seeded hashes of keys. The function is part of the file format. */
export class KeyHasher {
  readonly seed: number;
  /** The unsigned halves of the last hash. */
  high = 0;
  low = 0;
  readonly #mask: number;

  constructor(seed: number, { hashMask }: Pick<TableLimits, "hashMask">) {
    this.seed = seed;
    this.#mask = hashMask;
  }

  /** Sets `high` and `low` to the hash of a key in a log. */
  hash(logId: LogId, { bytes, keyStart, keyEnd }: KeySlice): void {
    let high = mix(this.seed ^ logId);
    let low = mix(high + keyEnd - keyStart + 1);
    for (let at = keyStart; at < keyEnd; at++) {
      const byte = bytes[at]!;
      high = Math.imul(high ^ (high >>> 15) ^ byte, 0x9e3779b1);
      low = Math.imul(low ^ (low >>> 13) ^ byte, 0xc2b2ae35);
    }
    this.high = (mix(high ^ low) & this.#mask) >>> 0;
    this.low = (low & this.#mask) >>> 0;
  }
}

function mix(value: number): number {
  const product = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  return product ^ (product >>> 13);
}

/** Returns which of `count` equal ranges holds the high half of a hash. */
export function findHashRange(high: number, count: number): number {
  return Math.floor(high * (count / HASH_COUNT));
}

/** A hash table of fixed capacity, with separate chaining in typed arrays. */
export class MemoryTable implements IndexTable {
  readonly ranges = new Map<LogId, { fromOffset: number; endOffset: number }>();
  readonly firstIndex: number;
  readonly hasher: KeyHasher;
  readonly #limits: TableLimits;
  /** The first row of each bucket. Rows are counted from 1, and 0 ends a chain. */
  readonly #buckets: Uint32Array;
  /** Four words per row: the halves of the hash, the log, and the next row. */
  readonly #rows: Uint32Array;
  readonly #offsets: Float64Array;
  #rowCount = 0;
  #sourceBytes = 0;

  constructor(
    limits: TableLimits,
    { seed, firstIndex }: {
      readonly seed: number;
      readonly firstIndex: number;
    },
  ) {
    this.firstIndex = firstIndex;
    this.hasher = new KeyHasher(seed, limits);
    this.#limits = limits;
    this.#buckets = new Uint32Array(2 ** Math.ceil(Math.log2(limits.rowCount)));
    this.#rows = new Uint32Array(4 * (limits.rowCount + 1));
    this.#offsets = new Float64Array(limits.rowCount + 1);
  }

  /** The number of rows. */
  get rowCount(): number {
    return this.#rowCount;
  }

  /** Whether the table has reached a limit. It then no longer changes. */
  get isFull(): boolean {
    const { rowCount, sourceBytes } = this.#limits;
    return this.#rowCount + ROWS_PER_RANGE * this.ranges.size >= rowCount ||
      this.#sourceBytes >= sourceBytes;
  }

  /**
   * Adds records until the table has no free row. They are consecutive from
   * `baseOffset`, and the log has none from `fromOffset` to there. Unless they
   * continue the log's range, they replace it.
   */
  add(
    logId: LogId,
    records: RecordCursor,
    { fromOffset, baseOffset }: { fromOffset: number; baseOffset: number },
  ): void {
    let range = this.ranges.get(logId);
    if (range?.endOffset !== fromOffset) {
      this.ranges.set(logId, range = { fromOffset, endOffset: fromOffset });
    }
    let offset = baseOffset;
    while (this.#rowCount < this.#limits.rowCount && records.next()) {
      const row = this.#findRow(logId, records) || this.#addRow(logId);
      this.#offsets[row] = offset++;
      this.#sourceBytes += records.end - records.start;
    }
    range.endOffset = offset;
  }

  find(logId: LogId, key: KeySlice): number {
    const row = this.#findRow(logId, key);
    return row === 0 ? -1 : this.#offsets[row]!;
  }

  /**
   * Visits the rows in one of `pageCount` equal ranges of hashes. The count must be
   * a power of two, and at most the capacity.
   */
  visitPage(
    { page, pageCount }: { page: number; pageCount: number },
    visit: (row: IndexRow) => void,
  ): void {
    const rows = this.#rows;
    const width = this.#buckets.length / pageCount;
    for (let bucket = page * width; bucket < (page + 1) * width; bucket++) {
      for (
        let row = this.#buckets[bucket]!;
        row > 0;
        row = rows[4 * row + 3]!
      ) {
        visit({
          high: rows[4 * row]!,
          low: rows[4 * row + 1]!,
          logId: rows[4 * row + 2]!,
          offset: this.#offsets[row]!,
        });
      }
    }
  }

  /** Hashes a key, and returns its row, or 0 if it has none. */
  #findRow(logId: LogId, key: KeySlice): number {
    this.hasher.hash(logId, key);
    const { high, low } = this.hasher;
    const rows = this.#rows;
    let row = this.#buckets[findHashRange(high, this.#buckets.length)]!;
    for (; row > 0; row = rows[4 * row + 3]!) {
      const at = 4 * row;
      if (rows[at] === high && rows[at + 1] === low && rows[at + 2] === logId) {
        break;
      }
    }
    return row;
  }

  /** Adds a row for the key that was hashed last, and returns it. */
  #addRow(logId: LogId): number {
    const { high, low } = this.hasher;
    const bucket = findHashRange(high, this.#buckets.length);
    const row = ++this.#rowCount;
    this.#rows[4 * row] = high;
    this.#rows[4 * row + 1] = low;
    this.#rows[4 * row + 2] = logId;
    this.#rows[4 * row + 3] = this.#buckets[bucket]!;
    this.#buckets[bucket] = row;
    return row;
  }
}
