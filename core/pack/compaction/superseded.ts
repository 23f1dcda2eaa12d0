/**
 * Finds the records of a log that its new records supersede. If the keys of the new
 * records fit into memory, a map of them decides. Otherwise the keys of old and new
 * records are joined in a spill file, which leaves one bit per record in memory.
 * Without space for that file, the pass ends where the map is full.
 *
 * The check of a compaction partitions its keys in the same way, from 32 MiB on. The
 * work of both is linear up to 67 million new records and 2 GiB of packs per log.
 * Beyond that, each further job reads the new records again.
 */
import type { LogId } from "../../ids.ts";
import { RecordCursor } from "../../log/record/record_walk.ts";
import { hashKey } from "../key_table.ts";
import { type Extent, isLost } from "../manifest.ts";
import type { PackReader } from "../pack_reader.ts";
import type { OffsetRange, Run } from "../run.ts";
import { OffsetMap } from "./offset_map.ts";
import {
  type SpillFile,
  type SpillOptions,
  withSpillFile,
} from "./spill_file.ts";

/** The number of bytes of the memory limit that are budgeted for each key. */
const BYTES_PER_KEY = 32;
/** Maximum total size of the keys in the map, as a fraction of the memory limit. */
const KEY_BYTES_FRACTION = 1 / 2;
/** Maximum number of new records, and of old ones, in a join, per byte of memory. */
const JOINED_RECORDS_PER_BYTE = 2;
/** The tags of the rows in the spill file. */
const [OLD_TAG, NEW_TAG] = [0, 1];

/** The input of `findSuperseded`. */
export interface SupersededSearch extends SpillOptions {
  readonly logId: LogId;
  readonly reader: PackReader;
  /** The live offsets that are in packs. */
  readonly liveRange: OffsetRange;
  /** The offsets of the new records. */
  readonly newRange: OffsetRange;
  /** The extents that hold new records. */
  readonly newExtents: readonly Extent[];
  /** The earlier extents that the pass has yet to rewrite. */
  readonly oldExtents: readonly Extent[];
  /** The time after which a record is too young to be compacted. */
  readonly timeMaxMs: number;
  /** The stored size of the extents after which the job stops. */
  readonly jobBytes: number;
}

/** A summary of the new records that a pass compacts. */
interface NewRecords {
  hasKeys: boolean;
  /** The offset after the last record that was read. */
  endOffset: number;
  /** The `Run.searchTimeMs` of the record at `endOffset`, or 0 if it is unknown. */
  nextTimeMs: number;
  /** The range from the first to the last tombstone, if there is any. */
  tombstones: OffsetRange | undefined;
}

/**
 * Reports whether a record is superseded. It must be called once for each live
 * record of its extent that has a key, in order.
 */
export type SupersededTest = (record: RecordCursor, offset: number) => boolean;

/** The result of `findSuperseded`. */
export interface Superseded extends Readonly<NewRecords> {
  /** The end of the last extent that the job may rewrite, or Infinity. */
  readonly limitOffset: number;
  /** Returns the test for one scan of an extent. */
  createTest(extent: Extent): SupersededTest;
}

/** Reads the new records until one is too young, or a limit is reached. */
export async function findSuperseded(
  search: SupersededSearch,
): Promise<Superseded> {
  const offsets = createMap(search, 1);
  let isFull = false;
  const records = await readNewRecords(search, (record, offset) => {
    isFull = !offsets.set(record, offset);
    return !isFull;
  });
  const joined = isFull &&
    await withSpillFile(search, (file) => new SpilledJoin(search, file).run());
  return joined || {
    ...records,
    limitOffset: Infinity,
    createTest: () => (record, offset) => offsets.get(record) > offset,
  };
}

/** Estimates the part of its pack's size that an extent occupies. */
export function estimateStoredBytes({ pack, sourceBytes }: Extent): number {
  return pack.sizeBytes * sourceBytes / Math.max(1, pack.sourceBytes);
}

/** Returns a map for a fraction of the new keys, within the memory limit. */
function createMap(
  { logId, newExtents, memoryBytes }: SupersededSearch,
  fraction: number,
): OffsetMap {
  let [count, sourceBytes] = [0, 0];
  for (const extent of newExtents) {
    count += extent.count;
    sourceBytes += extent.sourceBytes;
  }
  return new OffsetMap(logId, {
    keyCount: Math.min(fraction * count, memoryBytes / BYTES_PER_KEY),
    keyBytes: Math.min(
      fraction * sourceBytes,
      memoryBytes * KEY_BYTES_FRACTION,
    ),
  });
}

/** Passes each new record that has a key to `add`, until that returns false. */
async function readNewRecords(
  { reader, pause, newRange, newExtents, timeMaxMs }: SupersededSearch,
  add: (record: RecordCursor, offset: number, extent: Extent) => boolean,
): Promise<NewRecords> {
  const records: NewRecords = {
    hasKeys: false,
    endOffset: newRange.fromOffset,
    nextTimeMs: 0,
    tombstones: undefined,
  };
  const addRun = (run: Run, extent: Extent): boolean => {
    const cursor = new RecordCursor(run.records);
    for (let offset = run.baseOffset; cursor.next(); offset++) {
      if (cursor.keyStart < cursor.keyEnd) {
        if (!add(cursor, offset, extent)) return false;
        records.hasKeys = true;
        if (cursor.isTombstone) {
          const fromOffset = records.tombstones?.fromOffset ?? offset;
          records.tombstones = { fromOffset, endOffset: offset + 1 };
        }
      }
      records.endOffset = offset + 1;
    }
    return true;
  };
  for (const extent of newExtents) {
    if (isLost(extent)) {
      records.endOffset = Math.min(extent.endOffset, newRange.endOffset);
      continue;
    }
    for await (const runs of reader.scan(extent, newRange)) {
      for (const run of runs) {
        if (run.searchTimeMs <= timeMaxMs && addRun(run, extent)) continue;
        return { ...records, nextTimeMs: run.searchTimeMs };
      }
      await pause();
    }
  }
  return records;
}

/**
 * The join of old and new keys in a spill file. It identifies a record by its
 * ordinal, which is the number of rows before its own, because offsets can be too
 * sparse for a bitmap.
 */
class SpilledJoin {
  readonly #search: SupersededSearch;
  readonly #file: SpillFile;
  readonly #countMax: number;
  /** The ordinal of the first row of each extent that has rows. */
  readonly #firstOrdinals = new Map<Extent, number>();
  #lastExtent: Extent | undefined;
  #rowCount = 0;

  constructor(search: SupersededSearch, file: SpillFile) {
    this.#search = search;
    this.#file = file;
    this.#countMax = search.memoryBytes * JOINED_RECORDS_PER_BYTE;
  }

  async run(): Promise<Superseded> {
    const search = this.#search;
    const limitOffset = await this.#addOldExtents();
    await this.#addOldRecords(search.newExtents[0]!);
    const rowCountMax = this.#rowCount + this.#countMax;
    const records = await readNewRecords(search, (record, _offset, extent) => {
      if (this.#rowCount >= rowCountMax) return false;
      this.#addRow(record, extent, NEW_TAG);
      return true;
    });
    const bitmap = new Uint8Array(Math.ceil(this.#rowCount / 8));
    const { partitionCount } = this.#file;
    // Twice the average leaves room for partitions of uneven size.
    const ordinals = createMap(search, 2 / partitionCount);
    for (let partition = 0; partition < partitionCount; partition++) {
      await this.#markSuperseded(partition, ordinals, bitmap);
    }
    const createTest = (extent: Extent): SupersededTest => {
      let nextOrdinal = this.#firstOrdinals.get(extent) ?? this.#rowCount;
      return () => {
        const ordinal = nextOrdinal++;
        return ordinal < this.#rowCount &&
          (bitmap[ordinal >>> 3]! & (1 << (ordinal & 7))) !== 0;
      };
    };
    return { ...records, limitOffset, createTest };
  }

  /** Adds the old extents that fit into the job, and returns its `limitOffset`. */
  async #addOldExtents(): Promise<number> {
    const { oldExtents, jobBytes } = this.#search;
    const extents = oldExtents.filter((extent) => !isLost(extent));
    let storedBytes = 0;
    for (const [n, extent] of extents.entries()) {
      const isFull = storedBytes >= jobBytes ||
        this.#rowCount >= this.#countMax;
      // A job needs two extents to make progress.
      if (isFull && n >= 2) return extents[n - 1]!.endOffset;
      await this.#addOldRecords(extent);
      storedBytes += estimateStoredBytes(extent);
    }
    return Infinity;
  }

  /** Adds the live records of an extent that precede the new records. */
  async #addOldRecords(extent: Extent): Promise<void> {
    const { reader, pause, liveRange, newRange } = this.#search;
    const fromOffset = Math.max(liveRange.fromOffset, extent.fromOffset);
    const endOffset = newRange.fromOffset;
    if (isLost(extent) || fromOffset >= endOffset) return;
    for await (const runs of reader.scan(extent, { fromOffset, endOffset })) {
      for (const run of runs) {
        for (const cursor = new RecordCursor(run.records); cursor.next();) {
          if (cursor.keyStart === cursor.keyEnd) continue;
          this.#addRow(cursor, extent, OLD_TAG);
        }
      }
      await pause();
    }
  }

  #addRow(record: RecordCursor, extent: Extent, tag: number): void {
    if (extent !== this.#lastExtent) {
      this.#firstOrdinals.set(extent, this.#rowCount);
      this.#lastExtent = extent;
    }
    const hash = hashKey(this.#search.logId, record);
    this.#file.add(hash, record, { tag, value: this.#rowCount++ });
  }

  /**
   * Sets the bits of the superseded rows of a partition. If its new keys exceed the
   * map, it takes several rounds, each with the next new rows that fit.
   */
  async #markSuperseded(
    partition: number,
    ordinals: OffsetMap,
    bitmap: Uint8Array,
  ): Promise<void> {
    for (let fromOrdinal = 0; fromOrdinal < Infinity;) {
      let endOrdinal = Infinity;
      ordinals.clear();
      await this.#file.scan(partition, (row) => {
        const { tag, value: ordinal } = row;
        const isInRound = fromOrdinal <= ordinal && ordinal < endOrdinal;
        if (tag !== NEW_TAG || !isInRound) return;
        if (!ordinals.set(row, ordinal)) endOrdinal = ordinal;
      });
      await this.#file.scan(partition, (row) => {
        if (ordinals.get(row) <= row.value) return;
        bitmap[row.value >>> 3]! |= 1 << (row.value & 7);
      });
      fromOrdinal = endOrdinal;
    }
  }
}
