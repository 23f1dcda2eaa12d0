/**
 * Finds the newest record of a key. A lookup consults the index of the unpacked
 * records, and then the key table of each pack, newest first. It scans the ranges
 * that neither covers. It yields to other work between reads, and the log may be
 * appended to, trimmed and compacted at each of those points.
 */
import { type Cold, isCold, waitForRead } from "../../../cold_read.ts";
import { ProglogError } from "../../../errors.ts";
import { type Offset, offset } from "../../../ids.ts";
import { findLastByKey, hasKey } from "../../../log/record/key_filter.ts";
import type { RecordCursor } from "../../../log/record/record_walk.ts";
import type { BlockRange } from "../../../pack/block_cache.ts";
import { summarizeProgress } from "../../../pack/compaction/progress.ts";
import {
  findKeyBlocks,
  hashKey,
  type KeySlice,
} from "../../../pack/key_table.ts";
import { type Extent, isLost, type Manifest } from "../../../pack/manifest.ts";
import type { PackReader } from "../../../pack/pack_reader.ts";
import { decodeRun, type OffsetRange } from "../../../pack/run.ts";
import type { TimeSlicer } from "../../../timing/time_slicer.ts";
import {
  BATCH_BYTES,
  createCursor,
  ignoreReadError,
  type IndexedLog,
  type ScannedBatch,
  type UnpackedKeys,
} from "./unpacked_keys.ts";

/** The log that a lookup reads. Its offsets are always current. */
export interface ScannedLog extends IndexedLog {
  readonly lowestOffset: Offset;
}

/** The arguments of `findLatestByKey`. */
export interface KeyLookup {
  readonly log: ScannedLog;
  readonly key: Uint8Array;
  readonly manifests: { readonly current: Manifest };
  readonly packs: PackReader;
  readonly unpackedKeys: UnpackedKeys;
  readonly signal: AbortSignal;
  /** Waits for a read that may need the archive. Defaults to `waitForRead`. */
  readonly wait?: (read: Cold, signal: AbortSignal) => Promise<void>;
  readonly slicer: Pick<TimeSlicer, "yieldIfDue" | "deferIfDue" | "charge">;
}

/** The number of tables that a lookup searches before it may yield. */
const TABLES_PER_YIELD = 64;
/** The number of offsets in the first window of a scan. Each later one doubles. */
const FIRST_WINDOW_OFFSETS = 64;
/** Maximum number of attempts of one lookup. */
const ATTEMPTS_MAX = 64;

/**
 * Returns the newest record of a key as a batch of one, or undefined if the log
 * has none. The record may be a tombstone. Rejects with the reason of `signal`
 * if it aborts, and otherwise like a read of the log.
 */
export async function findLatestByKey(
  lookup: KeyLookup,
): Promise<ScannedBatch | undefined> {
  const { log, manifests } = lookup;
  const search = new KeySearch(lookup);
  const getProgress = (): string =>
    summarizeProgress(manifests.current.logs.get(log.id)?.compaction);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const { lowestOffset, stableOffset } = log;
    const progress = getProgress();
    const latest = await search.findOffset();
    const batch = latest === undefined ? undefined : await search.read(latest);
    // A record that arrived during the search may have replaced one that was
    // compacted or trimmed before the search reached it.
    if (getProgress() !== progress) continue;
    if (batch !== undefined) return batch;
    if (
      log.lowestOffset === lowestOffset || log.stableOffset === stableOffset
    ) {
      return undefined;
    }
  }
  throw new ProglogError(
    "overloaded",
    "Cannot look up the key: the topic changes faster than this node can search it",
  );
}

/** The search for one key. Each `find` method returns the key's last offset. */
class KeySearch {
  readonly #lookup: KeyLookup;
  readonly #key: KeySlice;
  readonly #hash: number;
  /** The record that was last read by itself, which is usually the result. */
  #lastRead: ScannedBatch | undefined;
  #tableCount = 0;

  constructor(lookup: KeyLookup) {
    const { log, key: bytes } = lookup;
    this.#lookup = lookup;
    this.#key = { bytes, keyStart: 0, keyEnd: bytes.length };
    this.#hash = hashKey(log.id, this.#key);
  }

  /** Searches the entire log. */
  async findOffset(): Promise<number | undefined> {
    const { log, manifests, unpackedKeys, signal, slicer } = this.#lookup;
    const { id, lowestOffset, stableOffset } = log;
    this.#lastRead = undefined;
    // A scan from the end may find the key before it reaches the damage.
    await unpackedKeys.extend(log, { signal, pause: () => slicer.yieldIfDue() })
      .catch(ignoreReadError);
    const manifest = manifests.current;
    let endOffset = Math.max(lowestOffset, manifest.getEndOffset(id));
    let found = await this.#findUnpacked({
      fromOffset: endOffset,
      endOffset: stableOffset,
    });
    if (found !== undefined) return found;
    const packed = { fromOffset: lowestOffset, endOffset };
    for (const extent of manifest.extentsBackward(id, packed)) {
      // Offsets that no extent covers are in segments, or cannot be read.
      found =
        await this.#findByScan({ fromOffset: extent.endOffset, endOffset }) ??
          await this.#findPacked(extent);
      if (found !== undefined) return found;
      endOffset = extent.fromOffset;
    }
    return await this.#findByScan({ ...packed, endOffset });
  }

  /** Returns the record at an offset, or undefined if it has been deleted. */
  async read(at: number): Promise<ScannedBatch | undefined> {
    if (this.#lastRead?.baseOffset === at) return this.#lastRead;
    const range = { fromOffset: at, endOffset: at + 1 };
    const batch = await this.#whenWarm(() => this.#readRange(range));
    return this.#lastRead = batch?.count === 1 ? batch : undefined;
  }

  async #findUnpacked(range: OffsetRange): Promise<number | undefined> {
    const { log, unpackedKeys } = this.#lookup;
    const { fromOffset } = range;
    let { endOffset } = range;
    if (fromOffset >= endOffset) return undefined;
    for (const indexed of unpackedKeys.listRanges(log.id).reverse()) {
      const unindexed = { fromOffset: indexed.range.endOffset, endOffset };
      const found = await this.#findByScan(unindexed) ??
        await this.#findFromCandidate(
          Math.max(fromOffset, indexed.range.fromOffset),
          await unpackedKeys.findCandidate(indexed, this.#key),
        );
      if (found !== undefined) return found;
      endOffset = indexed.range.fromOffset;
      await this.#yieldPeriodically();
    }
    return await this.#findByScan({ fromOffset, endOffset });
  }

  /** Counts a table. Yielding after each one would delay even the shortest lookup. */
  #yieldPeriodically(): Promise<void> | undefined {
    if (++this.#tableCount % TABLES_PER_YIELD !== 0) return undefined;
    return this.#lookup.slicer.yieldIfDue();
  }

  /** Searches up to `at`, the last record that may have the key. */
  async #findFromCandidate(
    fromOffset: number,
    at: number,
  ): Promise<number | undefined> {
    if (at < fromOffset) return undefined;
    const batch = await this.read(at);
    return (batch && this.#findInRecords(createCursor(batch), at)) ??
      await this.#findByScan({ fromOffset, endOffset: at });
  }

  async #findPacked(extent: Extent): Promise<number | undefined> {
    // An older record must not pass for the newest one.
    if (isLost(extent) && extent.endOffset > this.#lookup.log.lowestOffset) {
      throw lostKeyError(extent);
    }
    // The key table omits records without a key.
    if (extent.hasKeyTable && this.#lookup.key.length > 0) {
      try {
        return await this.#findByTable(extent);
      } catch (error) {
        // The table is damaged or the pack was replaced. The scan succeeds or
        // fails like any other read.
        ignoreReadError(error);
      }
    }
    return await this.#findByScan(extent);
  }

  async #findByTable(extent: Extent): Promise<number | undefined> {
    const { log, packs } = this.#lookup;
    const fromOffset = Math.max(extent.fromOffset, log.lowestOffset);
    const range = { fromOffset, endOffset: extent.endOffset };
    const blocks = await this.#whenWarm(() =>
      packs.findBlocks(extent, fromOffset)
    );
    const numbers = await this.#whenWarm(() =>
      findKeyBlocks(packs.cache, blocks, this.#hash)
    );
    for (const first of numbers.reverse()) {
      const block = { ...blocks, first, last: first };
      const found = await this.#whenWarm(() =>
        this.#findInBlock(extent, range, block)
      );
      if (found !== undefined) return found;
    }
    await this.#yieldPeriodically();
    return undefined;
  }

  /** Searches one block, unless the lookups of this turn have used up their budget. */
  #findInBlock(
    extent: Extent,
    range: OffsetRange,
    block: BlockRange,
  ): number | undefined | Cold {
    const { packs, slicer } = this.#lookup;
    const runs = slicer.deferIfDue("key_search") ??
      packs.readBlock(extent, range, block);
    if (isCold(runs)) return runs;
    slicer.charge("key_search", 1);
    for (const run of runs.reverse()) {
      const { records, baseOffset } = decodeRun(run);
      const index = findLastByKey(records, this.#lookup.key);
      if (index !== undefined) return baseOffset + index;
    }
    return undefined;
  }

  /** Reads a range in growing windows, starting at its end. */
  async #findByScan(range: OffsetRange): Promise<number | undefined> {
    const { log } = this.#lookup;
    let { endOffset } = range;
    for (let size = FIRST_WINDOW_OFFSETS;; size *= 2) {
      const fromOffset = Math.max(
        range.fromOffset,
        log.lowestOffset,
        endOffset - size,
      );
      if (fromOffset >= endOffset) return undefined;
      const found = await this.#findInWindow({ fromOffset, endOffset });
      if (found !== undefined) return found;
      endOffset = fromOffset;
    }
  }

  /** Reads all records of a range. */
  async #findInWindow(
    { fromOffset, endOffset }: OffsetRange,
  ): Promise<number | undefined> {
    let found: number | undefined;
    while (fromOffset < endOffset) {
      const batch = await this.#whenWarm(() =>
        this.#readRange({ fromOffset, endOffset })
      );
      if (batch === undefined) break;
      found = this.#findInRecords(createCursor(batch), batch.baseOffset) ??
        found;
      fromOffset = batch.baseOffset + batch.count;
      if (fromOffset < endOffset) await this.#lookup.slicer.yieldIfDue();
    }
    return found;
  }

  #findInRecords(
    records: RecordCursor,
    baseOffset: number,
  ): number | undefined {
    let found: number | undefined;
    for (let at = baseOffset; records.next(); at++) {
      if (hasKey(records, this.#lookup.key)) found = at;
    }
    return found;
  }

  /**
   * Reads the first live records of a range, unless the lookups of this turn have used up
   * their budget. Returns undefined if all were trimmed.
   */
  #readRange(
    { fromOffset, endOffset }: OffsetRange,
  ): ScannedBatch | undefined | Cold {
    const { log, slicer } = this.#lookup;
    const start = Math.max(fromOffset, log.lowestOffset);
    if (start >= endOffset) return undefined;
    const turn = slicer.deferIfDue("key_search");
    if (turn !== undefined) return turn;
    slicer.charge("key_search", 1);
    return log.read({
      offset: offset(start),
      endOffset: offset(endOffset),
      bytesMax: endOffset - start === 1 ? 1 : BATCH_BYTES,
      headroomBytes: 0,
    });
  }

  /** Repeats a read until it is not cold, or the lookup is aborted. */
  async #whenWarm<T>(read: () => T | Cold): Promise<T> {
    const { signal, wait = waitForRead } = this.#lookup;
    for (;;) {
      signal.throwIfAborted();
      const result = read();
      if (!isCold(result)) return result;
      await wait(result, signal);
    }
  }
}

function lostKeyError({ fromOffset, endOffset }: Extent): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot look up the key: its newest record may be among the lost offsets ${fromOffset} to ${
      endOffset - 1
    }; append the key again, or trim its partition before offset ${endOffset}`,
    { outcome: "not_done", details: { kind: "key_lost" } },
  );
}
