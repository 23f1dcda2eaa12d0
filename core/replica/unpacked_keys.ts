/**
 * Indexes the keys of the records that are not in packs yet. The first lookup in a
 * log builds its index, and each later one adds the records that have arrived
 * since, so appends cost nothing. The index holds hashes: the caller must compare
 * the whole key.
 */
import type { LogId } from "../ids.ts";
import type { RecordCursor } from "../log/record_walk.ts";
import { hashKey } from "../pack/key_table.ts";

/** The limits of `UnpackedKeys`. */
export interface UnpackedKeyLimits {
  /** Maximum number of hashes in all logs. Each takes about 30 bytes. */
  readonly hashCount: number;
  /** The number of hashes in a chunk, which is the unit of eviction. */
  readonly chunkHashCount: number;
}

/** The limits that agents use. */
const DEFAULT_LIMITS: UnpackedKeyLimits = {
  hashCount: 2 ** 19,
  chunkHashCount: 2 ** 15,
};
/** The memory of an empty index, as a number of hashes. */
const INDEX_OVERHEAD_HASHES = 16;

/** The index of a range of offsets. */
export interface KeyChunk {
  readonly fromOffset: number;
  endOffset: number;
  /** The newest offset of each hash. Hashes are signed, which avoids boxing. */
  readonly offsets: Map<number, number>;
}

/** The index of one log. Its chunks are adjacent, and end at `endOffset`. */
export interface KeyIndex {
  readonly logId: LogId;
  readonly chunks: KeyChunk[];
  /** The offset of the next record to add. */
  endOffset: number;
  /** The number of lookups that are using the index. */
  userCount: number;
}

/**
 * The indexes of all logs. When they exceed the limit, the least recently used
 * log loses its oldest chunk.
 */
export class UnpackedKeys {
  readonly #limits: UnpackedKeyLimits;
  /** The indexes, least recently used first. */
  readonly #indexes = new Map<LogId, KeyIndex>();
  #hashCount = 0;

  constructor(limits: UnpackedKeyLimits = DEFAULT_LIMITS) {
    this.#limits = limits;
  }

  /** The memory in use, as a number of hashes. */
  get size(): number {
    return this.#hashCount + INDEX_OVERHEAD_HASHES * this.#indexes.size;
  }

  /**
   * Returns the index of a log, without the chunks that end at or before
   * `fromOffset`. The caller must pass it to `release`.
   */
  acquire(logId: LogId, fromOffset: number): KeyIndex {
    const index = this.#indexes.get(logId) ??
      { logId, chunks: [], endOffset: fromOffset, userCount: 0 };
    this.#indexes.delete(logId);
    this.#indexes.set(logId, index);
    while ((index.chunks[0]?.endOffset ?? Infinity) <= fromOffset) {
      this.#dropOldestChunk(index);
    }
    index.endOffset = Math.max(index.endOffset, fromOffset);
    index.userCount += 1;
    return index;
  }

  /** Ends the use of an index. */
  release(index: KeyIndex): void {
    index.userCount -= 1;
    this.#evict();
  }

  /** Adds the records that follow the index. They are consecutive from `baseOffset`. */
  add(index: KeyIndex, records: RecordCursor, baseOffset: number): void {
    let chunk = index.chunks.at(-1);
    let offset = baseOffset;
    if (!chunk || chunk.offsets.size >= this.#limits.chunkHashCount) {
      const { endOffset } = index;
      chunk = { fromOffset: endOffset, endOffset, offsets: new Map() };
      index.chunks.push(chunk);
    }
    const { offsets } = chunk;
    this.#hashCount -= offsets.size;
    while (records.next()) {
      offsets.set(hashKey(index.logId, records) | 0, offset++);
    }
    this.#hashCount += offsets.size;
    index.endOffset = chunk.endOffset = offset;
    this.#evict();
  }

  #evict(): void {
    const { hashCount } = this.#limits;
    if (this.size <= hashCount) return;
    for (const index of this.#indexes.values()) {
      while (index.chunks.length > 0 && this.size > hashCount) {
        this.#dropOldestChunk(index);
      }
      if (index.chunks.length === 0 && index.userCount === 0) {
        this.#indexes.delete(index.logId);
      }
      if (this.size <= hashCount) return;
    }
  }

  #dropOldestChunk(index: KeyIndex): void {
    this.#hashCount -= index.chunks.shift()!.offsets.size;
  }
}
