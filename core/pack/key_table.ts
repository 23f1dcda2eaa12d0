/**
 * Builds and searches the key table of a pack, which maps the hashes of keys to
 * the blocks that hold them. The table covers the extents that have
 * `hasKeyTable`. The layout and the hash function are permanent.
 *
 * The table is sorted by hash and divided into pages. A page is stored after the
 * records, as a plain block with one run: its log is `KEY_TABLE_LOG_ID`, its
 * offset is the first hash, and its records are the rows. The index and the cache
 * therefore handle pages like all other blocks.
 *
 *   row   distance from the previous hash | block number
 *
 * Both fields are varints. All rows of a hash are in the same page.
 */
import { ByteWriter } from "../bytes/byte_codec.ts";
import { type Cold, isCold } from "../cold_read.ts";
import type { LogId } from "../ids.ts";
import { RecordCursor } from "../log/record/record_walk.ts";
import type { BlockRange, PackBlockCache } from "./block_cache.ts";
import { findBlock } from "./pack_format.ts";
import { decodeRun, type Run } from "./run.ts";

/** The log under which pages are stored. It sorts after all real logs. */
export const KEY_TABLE_LOG_ID = 2 ** 32 as LogId;

/** The target size of a page. */
const PAGE_BYTES = 4_096;
/** The number of leading hash bits that select a bucket. Buckets are sorted separately. */
const BUCKET_BITS = 6;
/** A row in memory is `hash * BLOCKS_MAX + block number`. */
const BLOCKS_MAX = 2 ** 21;

/** The position of a key in a buffer. A `RecordCursor` is one. */
export interface KeySlice {
  readonly bytes: Uint8Array;
  readonly keyStart: number;
  readonly keyEnd: number;
}

/**
 * Returns the unsigned 32-bit hash of a key in a log: FNV-1a, seeded with the
 * log ID and followed by a step that mixes the bits.
 */
export function hashKey(logId: LogId, key: KeySlice): number {
  const { bytes, keyStart, keyEnd } = key;
  let hash = 0x811c9dc5 ^ Math.imul(logId, 0x9e3779b1);
  for (let at = keyStart; at < keyEnd; at++) {
    hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  }
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}

/** Collects the key table of one pack. */
export class KeyTableBuilder {
  readonly #buckets: (number[] | undefined)[] = [];

  /** Adds the keys of a run that is stored in the given block. */
  add(run: Run, blockNumber: number): void {
    const cursor = new RecordCursor(decodeRun(run).records);
    while (cursor.next()) {
      if (cursor.keyStart === cursor.keyEnd) continue;
      const hash = hashKey(run.logId, cursor);
      const bucket = this.#buckets[hash >>> (32 - BUCKET_BITS)] ??= [];
      bucket.push(hash * BLOCKS_MAX + blockNumber);
    }
  }

  /** Yields the pages in order. Each step sorts at most a few buckets. */
  *pages(): Generator<Run> {
    let writer = new ByteWriter();
    let [firstHash, lastHash, lastRow] = [0, 0, -1];
    for (const bucket of this.#buckets) {
      for (const row of new Float64Array(bucket ?? []).sort()) {
        if (row === lastRow) continue;
        const hash = Math.floor(row / BLOCKS_MAX);
        if (writer.length >= PAGE_BYTES && hash !== lastHash) {
          yield toPage(firstHash, writer);
          writer = new ByteWriter();
        }
        if (writer.length === 0) firstHash = lastHash = hash;
        writer.varint(hash - lastHash);
        writer.varint(row - hash * BLOCKS_MAX);
        lastHash = hash;
        lastRow = row;
      }
    }
    if (writer.length > 0) yield toPage(firstHash, writer);
  }
}

function toPage(firstHash: number, rows: ByteWriter): Run {
  return {
    logId: KEY_TABLE_LOG_ID,
    fromOffset: firstHash,
    baseOffset: firstHash,
    count: 1,
    appendTimeMs: 0,
    searchTimeMs: 0,
    overheadBytes: 0,
    records: rows.finish(),
  };
}

/**
 * Returns the numbers of the blocks in a range that hold a key with the given
 * hash, in ascending order.
 */
export function findKeyBlocks(
  cache: PackBlockCache,
  { pack, index, first, last }: BlockRange,
  hash: number,
): number[] | Cold {
  const page = findBlock(index, KEY_TABLE_LOG_ID, hash);
  if (index[page]!.logId !== KEY_TABLE_LOG_ID) return [];
  const block = cache.getBlock({ pack, index, first: page, last: page });
  if (isCold(block)) return block;
  const [rows] = block.runs(KEY_TABLE_LOG_ID, 0);
  if (rows === undefined) return [];
  return searchRows(rows.records, hash - rows.baseOffset)
    .filter((blockNumber) => first <= blockNumber && blockNumber <= last);
}

/**
 * Returns the block numbers of the rows at a distance from their page's first hash.
 * A lookup passes hundreds of rows in each pack, so the varints are decoded inline.
 */
function searchRows(rows: Uint8Array, distance: number): number[] {
  const blockNumbers: number[] = [];
  let remaining = distance;
  let isDistance = true;
  for (
    let at = 0;
    at < rows.length && remaining >= 0;
    isDistance = !isDistance
  ) {
    let value = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      byte = rows[at++]!;
      value |= (byte & 0x7f) << shift;
    }
    if (isDistance) remaining -= value >>> 0;
    else if (remaining === 0) blockNumbers.push(value);
  }
  return blockNumbers;
}
