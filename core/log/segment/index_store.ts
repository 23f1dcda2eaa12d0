/**
 * Opens, converts and writes the index files of a log's sealed segments, and
 * bounds the number of open files and the memory that they use. `SegmentSet`
 * rebuilds an index from its segment.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { Disk, DiskFile } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { LogIndex } from "../../ids.ts";
import { INDEX_FILES_OPEN_MAX } from "../../limits.ts";
import { NodeBudget } from "../../node_budget.ts";
import { logFilePath } from "../file_names.ts";
import type { SealIdentity } from "../index/entry_summaries.ts";
import {
  IndexBlockCache,
  IndexDamageError,
  IndexFile,
  readIndexBytes,
} from "../index/index_file.ts";
import {
  CRC_AT,
  encodeTrailer,
  type IndexBody,
  type SegmentIdentity,
  verifyBody,
} from "../index/index_format.ts";
import type { IndexTables } from "../index/index_search.ts";
import { LruCache } from "../lru_cache.ts";
import { getFirstIndex, type SegmentInfo } from "./segment.ts";
import { SegmentIndex } from "../index/segment_index.ts";

/** The part of the index cache that holds blocks of index files. */
const BLOCKS_FRACTION = 2 / 7;
/** The approximate size of one sample of an in-memory index. */
const SAMPLE_MEMORY_BYTES = 40;

/** Provides the index of each sealed segment, from its file or from memory. */
export class IndexStore {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #blocks: IndexBlockCache;
  /**
   * The index files whose footers have been read. An `IndexFile` is small and
   * holds no open file.
   */
  readonly #indexFiles = new Map<LogIndex, IndexFile>();
  readonly #openFiles = new LruCache<LogIndex, DiskFile>(
    INDEX_FILES_OPEN_MAX,
    (file) => file.close(),
  );
  /** The indexes that were rebuilt, or whose files could not be written. */
  readonly #inMemory: LruCache<LogIndex, SegmentIndex>;

  constructor(
    disk: Disk,
    directory: string,
    budget: NodeBudget = new NodeBudget(),
  ) {
    this.#disk = disk;
    this.#directory = directory;
    const bytesMax = budget.limits.index_cache;
    this.#blocks = new IndexBlockCache(bytesMax * BLOCKS_FRACTION);
    this.#inMemory = new LruCache(
      bytesMax * (1 - BLOCKS_FRACTION),
      () => {},
      (index) => index.sampleCount * SAMPLE_MEMORY_BYTES,
    );
    budget.track(
      "index_cache",
      () => this.#blocks.sizeBytes + this.#inMemory.totalSize,
    );
  }

  /**
   * Runs `lookup` on a segment's index. Returns undefined if the index is
   * missing, or if a part that `lookup` reads is damaged.
   */
  tryLookup<T>(
    segment: SegmentInfo,
    lookup: (tables: IndexTables) => T,
  ): { readonly result: T } | undefined {
    const key = getFirstIndex(segment);
    try {
      const tables = this.#inMemory.get(key) ?? this.#indexFiles.get(key) ??
        this.#open(segment) ?? this.#convert(segment);
      return { result: lookup(tables) };
    } catch (error) {
      if (!(error instanceof IndexDamageError)) throw error;
      return undefined;
    }
  }

  /**
   * Reads a block of a segment's entry summaries. Returns undefined if it is
   * missing, damaged or stale.
   */
  tryReadSummaries(
    segment: SegmentInfo,
    blockNumber: number,
    identity: SealIdentity,
  ): Uint8Array | undefined {
    try {
      const indexFile = this.#indexFiles.get(getFirstIndex(segment)) ??
        this.#open(segment);
      return indexFile?.readSummaries(blockNumber, identity);
    } catch (error) {
      if (!(error instanceof IndexDamageError)) throw error;
      return undefined;
    }
  }

  /** Uses `index` instead of the segment's file, until it is evicted. */
  keepInMemory(segment: SegmentInfo, index: SegmentIndex): void {
    this.#inMemory.set(getFirstIndex(segment), index);
  }

  /**
   * Writes a segment's index file without syncing it. Returns false after a
   * disk error, which is harmless because an unusable file is rebuilt.
   */
  save(
    segment: SegmentInfo,
    index: SegmentIndex,
    summaries: Uint8Array = EMPTY_BYTES,
  ): boolean {
    const body = index.encode(toSegmentIdentity(segment));
    return this.#write(segment, (file) => {
      file.writeAt(body.bytes, 0);
      appendTrailer(file, body, summaries);
    });
  }

  /** Removes a segment's index from memory and closes its file. */
  evict(segment: SegmentInfo): void {
    this.#inMemory.delete(getFirstIndex(segment));
    this.#closeFile(segment);
  }

  /** Closes all files. */
  close(): void {
    this.#openFiles.clear();
  }

  #open(segment: SegmentInfo): IndexFile | undefined {
    const indexFile = IndexFile.open(
      { getFile: () => this.#getFile(segment), cache: this.#blocks },
      toSegmentIdentity(segment),
    );
    if (indexFile) this.#indexFiles.set(getFirstIndex(segment), indexFile);
    return indexFile;
  }

  /**
   * Adds the trailer to a file of an earlier release. If the file cannot be
   * written, the index is decoded into memory instead.
   */
  #convert(segment: SegmentInfo): IndexTables {
    const file = this.#getFile(segment);
    const bytes = new Uint8Array(file.size());
    readIndexBytes(file, bytes, 0);
    const body = verifyBody(bytes, toSegmentIdentity(segment));
    if (body === undefined) throw new IndexDamageError("The body is invalid");
    const isWritten = body.hasSizes
      ? this.#write(segment, (file) => appendTrailer(file, body, EMPTY_BYTES))
      : this.save(segment, SegmentIndex.decode(body));
    const indexFile = isWritten ? this.#open(segment) : undefined;
    if (indexFile !== undefined) return indexFile;
    const index = SegmentIndex.decode(body);
    this.keepInMemory(segment, index);
    return index;
  }

  #getFile(segment: SegmentInfo): DiskFile {
    const key = getFirstIndex(segment);
    const cachedFile = this.#openFiles.get(key);
    if (cachedFile !== undefined) return cachedFile;
    const path = this.#getPath(segment);
    if (!this.#disk.exists(path)) {
      throw new IndexDamageError("The file is missing");
    }
    const file = this.#disk.open(path, "existing");
    this.#openFiles.set(key, file);
    return file;
  }

  #write(segment: SegmentInfo, write: (file: DiskFile) => void): boolean {
    try {
      this.#closeFile(segment);
      const path = this.#getPath(segment);
      const file = this.#disk.open(path, "create_or_existing");
      try {
        write(file);
      } finally {
        file.close();
      }
      return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return false;
    }
  }

  #closeFile(segment: SegmentInfo): void {
    this.#indexFiles.delete(getFirstIndex(segment));
    this.#openFiles.delete(getFirstIndex(segment));
  }

  #getPath(segment: SegmentInfo): string {
    return logFilePath(this.#directory, "index", getFirstIndex(segment));
  }
}

/** Completes a file that holds `body`. The body stays valid if a write fails. */
function appendTrailer(
  file: DiskFile,
  body: IndexBody,
  summaries: Uint8Array,
): void {
  const { trailer, crc } = encodeTrailer(body, summaries);
  file.writeAt(trailer, body.bytes.length);
  file.truncate(body.bytes.length + trailer.length);
  file.writeAt(crc, CRC_AT);
}

function toSegmentIdentity(segment: SegmentInfo): SegmentIdentity {
  return { salt: segment.header.salt, segmentSizeBytes: segment.sizeBytes };
}
