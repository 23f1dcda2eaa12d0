/**
 * Reads the tables of an index file in place, one verified block at a time.
 * index_format.ts defines the layout.
 */
import { allocateWindow } from "../../bytes/bytes.ts";
import type { DiskFile } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import {
  BLOCK_BYTES_MAX,
  BLOCK_ROW_BYTES,
  computeSummaryChecksum,
  getBlockRowPosition,
  type SealIdentity,
} from "./entry_summaries.ts";
import {
  BLOCK_BYTES,
  computeBlockChecksum,
  computeLayout,
  decodeFooter,
  FILE_HEADER_BYTES,
  type Footer,
  FOOTER_BYTES,
  type Layout,
  LOG_ROW_BYTES,
  RUN_ROW_BYTES,
  SAMPLE_BYTES,
  type SegmentIdentity,
} from "./index_format.ts";
import {
  countUpTo,
  type IndexTables,
  NO_RUNS,
  type RunTable,
  type RunTables,
  type Table,
} from "./index_search.ts";
import { LruCache } from "../lru_cache.ts";

/** Signals that an index file is unusable and must be rebuilt. */
export class IndexDamageError extends Error {}

/** An upper bound on the number of blocks in an index file. */
const BLOCKS_PER_FILE_MAX = 2 ** 20;

/**
 * A cache of the verified blocks of all index files in a log directory. Keys
 * are never reused, so the blocks of a discarded file need no invalidation.
 */
export class IndexBlockCache {
  readonly #blocks: LruCache<number, DataView>;
  #fileCount = 0;
  /** The last block used. A binary search mostly stays within one block. */
  #lastKey = -1;
  #lastBlock: DataView | undefined;

  constructor(bytesMax: number) {
    this.#blocks = new LruCache(Math.ceil(bytesMax / BLOCK_BYTES));
  }

  /** The size of the cached blocks. */
  get sizeBytes(): number {
    return this.#blocks.size * BLOCK_BYTES;
  }

  /** Reserves the keys for one file and returns the key of its block 0. */
  reserveKeys(): number {
    return this.#fileCount++ * BLOCKS_PER_FILE_MAX;
  }

  get(key: number): DataView | undefined {
    if (key !== this.#lastKey) {
      this.#lastKey = key;
      this.#lastBlock = this.#blocks.get(key);
    }
    return this.#lastBlock;
  }

  set(key: number, block: DataView): void {
    this.#blocks.set(key, block);
    this.#lastKey = key;
    this.#lastBlock = block;
  }
}

/** The source of an index file's blocks. */
export interface IndexFileSource {
  /** Returns the open file. The caller must not retain it. */
  readonly getFile: () => DiskFile;
  readonly cache: IndexBlockCache;
}

/**
 * An index file with a valid footer. Its methods throw `IndexDamageError` if a block
 * that they need is damaged or unreadable.
 */
export class IndexFile implements IndexTables, RunTables {
  readonly samples: Table;
  readonly #source: IndexFileSource;
  readonly #footer: Footer;
  readonly #layout: Layout;
  readonly #firstKey: number;
  /** The IDs of the logs, as a table with one column. */
  readonly #logIds: Table;

  private constructor(source: IndexFileSource, footer: Footer) {
    this.#source = source;
    this.#footer = footer;
    this.#layout = computeLayout(footer);
    this.#firstKey = source.cache.reserveKeys();
    this.samples = {
      count: footer.sampleCount,
      get: (row, column) =>
        this.#readColumn(FILE_HEADER_BYTES + row * SAMPLE_BYTES, column),
    };
    this.#logIds = {
      count: footer.logCount,
      get: (row) => this.#readU32(this.#layout.logsAt + row * LOG_ROW_BYTES),
    };
  }

  /**
   * Reads the footer of an index file. Returns undefined if it is missing,
   * damaged or does not match `identity`.
   */
  static open(
    source: IndexFileSource,
    identity: SegmentIdentity,
  ): IndexFile | undefined {
    const file = source.getFile();
    const footerAt = file.size() - FOOTER_BYTES;
    if (footerAt < 0) return undefined;
    const window = allocateWindow(FOOTER_BYTES);
    readIndexBytes(file, window.bytes, footerAt);
    const footer = decodeFooter(window, identity);
    return footer && new IndexFile(source, footer);
  }

  get runs(): RunTables {
    return this;
  }

  get sourceBytes(): number {
    const { logsAt, runsAt } = this.#layout;
    let sourceBytes = 0;
    for (let at = logsAt; at < runsAt; at += LOG_ROW_BYTES) {
      sourceBytes += this.#readU32(at + 16);
    }
    return sourceBytes;
  }

  get logCount(): number {
    return this.#footer.logCount;
  }

  get count(): number {
    return this.#footer.runCount;
  }

  get endOffsets(): ReadonlyMap<LogId, number> | undefined {
    if (!this.#footer.areEndOffsetsKnown) return undefined;
    const { logsAt, runsAt } = this.#layout;
    const endOffsets = new Map<LogId, number>();
    for (let at = logsAt; at < runsAt; at += LOG_ROW_BYTES) {
      endOffsets.set(this.#readU32(at) as LogId, this.#readU64(at + 8));
    }
    return endOffsets;
  }

  getTable(logId: LogId): RunTable {
    const row = this.#findLogRow(logId);
    if (row === undefined) return NO_RUNS;
    const { logsAt, runsAt, firstRunsAt } = this.#layout;
    const at = logsAt + row * LOG_ROW_BYTES;
    const count = this.#readU32(at + 4);
    const endOffset = this.#readU64(at + 8);
    const sizeBytes = this.#readU32(at + 16);
    const start = runsAt + this.#readU32(firstRunsAt + row * 4) * RUN_ROW_BYTES;
    return {
      count,
      endOffset,
      sizeBytes,
      get: (run, column) =>
        this.#readColumn(start + run * RUN_ROW_BYTES, column),
    };
  }

  /** Reads a block of entry summaries. Returns undefined if it is omitted. */
  readSummaries(
    blockNumber: number,
    identity: SealIdentity,
  ): Uint8Array | undefined {
    const { summariesAt } = this.#layout;
    const file = this.#source.getFile();
    const sectionBytes = file.size() - FOOTER_BYTES - summariesAt;
    if (sectionBytes === 0) return undefined;
    const { bytes: row, view } = allocateWindow(BLOCK_ROW_BYTES);
    readIndexBytes(file, row, summariesAt + getBlockRowPosition(blockNumber));
    const [position, length] = [view.getUint32(0), view.getUint32(4)];
    if (length === 0) return undefined;
    if (length <= Math.min(BLOCK_BYTES_MAX, sectionBytes - position)) {
      const block = new Uint8Array(length);
      readIndexBytes(file, block, summariesAt + position);
      const checksum = computeSummaryChecksum(block, blockNumber, identity);
      if (checksum === view.getUint32(8)) return block;
    }
    throw new IndexDamageError(`Summary block ${blockNumber} is invalid`);
  }

  #findLogRow(logId: LogId): number | undefined {
    const { logCount, logIdMin, logIdMax } = this.#footer;
    // The IDs are sorted, distinct integers, so the distances to the lowest and
    // the highest ID bound the row number. If the IDs are consecutive, only one
    // row is possible.
    const low = Math.max(0, logCount - 1 - (logIdMax - logId));
    const high = Math.min(logCount, logId - logIdMin + 1);
    const bound = { column: 0, value: logId };
    const row = countUpTo(this.#logIds, bound, { low, high }) - 1;
    return row >= low && this.#logIds.get(row, 0) === logId ? row : undefined;
  }

  /**
   * Reads a column of a sample. The first two columns are u64, and the rest are
   * u32.
   */
  #readColumn(rowAt: number, column: number): number {
    return column < 2
      ? this.#readU64(rowAt + column * 8)
      : this.#readU32(rowAt + 8 + column * 4);
  }

  #readU64(at: number): number {
    return this.#readU32(at) * 2 ** 32 + this.#readU32(at + 4);
  }

  /** Reads 4 bytes. Fields are aligned, so they never span two blocks. */
  #readU32(at: number): number {
    const blockNumber = Math.floor(at / BLOCK_BYTES);
    const block = this.#source.cache.get(this.#firstKey + blockNumber) ??
      this.#loadBlock(blockNumber);
    return block.getUint32(at % BLOCK_BYTES);
  }

  #loadBlock(blockNumber: number): DataView {
    const { checksumsAt } = this.#layout;
    const start = blockNumber * BLOCK_BYTES;
    const length = Math.min(BLOCK_BYTES, checksumsAt - start);
    const { bytes, view } = allocateWindow(length + 4);
    const block = bytes.subarray(0, length);
    const file = this.#source.getFile();
    readIndexBytes(file, block, start);
    readIndexBytes(file, bytes.subarray(length), checksumsAt + blockNumber * 4);
    const checksum = computeBlockChecksum(block, blockNumber, this.#footer);
    if (checksum !== view.getUint32(length)) {
      throw new IndexDamageError(`Block ${blockNumber} has a wrong checksum`);
    }
    this.#source.cache.set(this.#firstKey + blockNumber, view);
    return view;
  }
}

/** Fills `into` from an index file, or throws `IndexDamageError`. */
export function readIndexBytes(
  file: DiskFile,
  into: Uint8Array,
  position: number,
): void {
  try {
    if (file.readAt(into, position) === into.length) return;
  } catch (cause) {
    if (!isProglogError(cause, "disk_failed")) throw cause;
    throw new IndexDamageError(`Position ${position} is unreadable`, { cause });
  }
  throw new IndexDamageError(`The file ends before ${position + into.length}`);
}
