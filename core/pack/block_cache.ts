/**
 * Loads and caches the indexes and decompressed blocks of packs. A lookup is
 * synchronous: it returns the value, returns `Cold` while a load is in flight,
 * or throws the error of a load that has just failed. Concurrent readers share
 * loads, and sequential readers are served ahead.
 */
import { releaseBytes } from "../bytes/releasable_bytes.ts";
import type { Cold } from "../cold_read.ts";
import type { Clock } from "../env.ts";
import type { LogId } from "../ids.ts";
import { LruCache } from "../log/lru_cache.ts";
import type { ByteRange } from "../object_store.ts";
import type { RunTable } from "./block.ts";
import type { Pack } from "./manifest.ts";
import {
  type Compression,
  decodePackIndex,
  decodeStoredBlock,
  getIndexRange,
  type PackIndex,
} from "./pack_format.ts";
import { decodeRun, getRecordBytes, type Run, splitRun } from "./run.ts";
import { RunSizes } from "./run_sizes.ts";

/** Maximum number of loads in flight. Further loads wait. */
const LOADS_MAX = 16;
/** Maximum amount of decompressed data that is loaded ahead of one reader. */
const READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;
/** The number of loads into which the read-ahead is divided. */
const READ_AHEAD_LOADS = 4;
/** The fraction of the cache that the read-ahead of one reader may use. */
const READ_AHEAD_FRACTION = 1 / 8;
/** The fraction of the cache that holds indexes and the sizes of runs. */
const METADATA_FRACTION = 1 / 8;
/** The approximate memory used by one row of an index. */
const INDEX_ROW_BYTES = 128;
/** The time for which a failed load is cached before it is retried. */
const FAILURE_TTL_MS = 500;
/** Maximum number of failures that are remembered. */
const FAILURES_MAX = 4_096;

/** The storage from which packs are read. */
export interface PackSource {
  /** Reads exactly the bytes of a range, or rejects. The cache may pass them to `releaseBytes`. */
  read(pack: Pack, range: ByteRange): Promise<Uint8Array>;
  /** Called when loading a part of a pack has failed. */
  handleFailure?(pack: Pack, error: unknown): void;
}

/** The options of a `PackBlockCache`. */
export interface PackBlockCacheOptions {
  readonly source: PackSource;
  readonly compression: Compression;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Maximum size of the cached data. */
  readonly bytesMax: number;
  /** Whether readers retain every block, so that a releasable copy would be wasted. */
  readonly retainsBlocks?: boolean;
}

/** The consecutive blocks of a pack that a reader may go on to read. */
export interface BlockRange {
  readonly pack: Pack;
  readonly index: PackIndex;
  /** The numbers of the first and the last block. */
  readonly first: number;
  readonly last: number;
}

interface CachedBlock {
  readonly block: RunTable;
  /** The size of the block if it was loaded ahead and has not been read, else 0. */
  unreadBytes: number;
  /** Whether the reader for which the block was loaded has yet to resume. */
  isAwaited: boolean;
  /** Whether a reader may use the block's runs after its eviction. */
  isRetained?: boolean;
}

/** A bounded cache over a `PackSource`. */
export class PackBlockCache {
  readonly #options: PackBlockCacheOptions;
  /** The indexes by the name of their pack, and the sizes of runs by `sizesKey`. */
  readonly #metadata: LruCache<string, PackIndex | RunSizes>;
  readonly #blocks: LruCache<string, CachedBlock>;
  /**
   * The blocks that were loaded for a reader that has not resumed yet. Without
   * them, the readers of a small cache could evict each other's blocks for ever.
   */
  readonly #awaited = new LruCache<string, RunTable>(LOADS_MAX);
  readonly #failures = new LruCache<
    string,
    { readonly error: unknown; readonly atMs: number }
  >(FAILURES_MAX);
  /** The loads that are in flight or waiting, by the key of each value. */
  readonly #loads = new Map<string, Promise<void>>();
  /** The functions that start the waiting loads, in order. */
  readonly #waiting: (() => void)[] = [];
  #runningCount = 0;
  /** The size of the blocks that are or were loaded ahead, and are still unread. */
  #unreadBytes = 0;

  constructor(options: PackBlockCacheOptions) {
    this.#options = options;
    const metadataBytesMax = options.bytesMax * METADATA_FRACTION;
    this.#metadata = new LruCache(
      metadataBytesMax,
      undefined,
      // The results of all concurrent loads must fit.
      (value) =>
        Math.min(getMetadataBytes(value), metadataBytesMax / LOADS_MAX),
    );
    this.#blocks = new LruCache(
      options.bytesMax * (1 - METADATA_FRACTION),
      ({ block, unreadBytes, isAwaited, isRetained }) => {
        this.#unreadBytes -= unreadBytes;
        // Otherwise a replay would cause frequent full garbage collections.
        if (!isAwaited && !isRetained) block.release();
      },
      ({ block }) => block.sizeBytes,
    );
  }

  /** The size of the cached blocks and metadata. */
  get sizeBytes(): number {
    return this.#blocks.totalSize + this.#metadata.totalSize;
  }

  /** Returns the index of a pack. */
  getIndex(pack: Pack): PackIndex | Cold {
    const key = pack.name;
    const cached = this.#metadata.get(key) as PackIndex | undefined;
    return cached ?? this.#findLoad(key) ??
      this.#startLoad(pack, [key], async () => {
        const bytes = await this.#options.source.read(
          pack,
          getIndexRange(pack),
        );
        this.#metadata.set(key, decodePackIndex(pack, bytes));
      });
  }

  /** Returns the sizes of the runs in the first block of a range. It does not cache the block. */
  getRunSizes({ pack, index, first }: BlockRange): RunSizes | Cold {
    const key = sizesKey(pack, first);
    const cached = this.#metadata.get(key) as RunSizes | undefined;
    return cached ?? this.#findLoad(key) ??
      this.#startLoad(pack, [key], async () => {
        const { source, compression } = this.#options;
        const info = index[first]!;
        const { position, storedBytes: length } = info;
        const stored = await source.read(pack, { position, length });
        const block = await decodeStoredBlock(stored, {
          pack,
          info,
          compression,
        });
        this.#metadata.set(key, new RunSizes(block));
        block.release();
        releaseBytes(stored);
      });
  }

  /**
   * Returns the first block of a range, and may load the others ahead. The runs of a
   * borrowed block are valid only until the caller yields or calls `getDecoded`.
   */
  getBlock(
    range: BlockRange,
    use: "retain" | "borrow" = "retain",
  ): RunTable | Cold {
    const { pack, first } = range;
    const key = blockKey(pack, first);
    const cached = this.#blocks.get(key);
    const awaited = this.#awaited.get(key);
    if (awaited !== undefined) this.#awaited.delete(key);
    if (cached !== undefined) {
      const wasUnread = cached.unreadBytes > 0;
      this.#unreadBytes -= cached.unreadBytes;
      cached.unreadBytes = 0;
      cached.isAwaited = false;
      cached.isRetained ||= use === "retain";
      if (wasUnread) this.#readAhead(range);
      return cached.block;
    }
    if (awaited !== undefined) return awaited;
    const load = this.#findLoad(key);
    if (load !== undefined) return load;
    const cold = this.#loadBlocks({ ...range, last: first }, "needed");
    const isSequential =
      this.#blocks.get(blockKey(pack, first - 1)) !== undefined;
    if (isSequential) this.#readAhead(range);
    return cold;
  }

  /**
   * Returns the records of a run that holds a batch, and caches them like a block. On a
   * miss, it first calls `beforeDecode` with their size. The result is borrowed.
   */
  getDecoded(
    pack: Pack,
    batch: Run,
    beforeDecode?: (sizeBytes: number) => void,
  ): RunTable {
    const key = `${pack.name}/${batch.logId}/${batch.baseOffset}`;
    const cached = this.#blocks.get(key);
    if (cached !== undefined) return cached.block;
    beforeDecode?.(getRecordBytes(batch));
    const block = new DecodedBatch(batch);
    this.#blocks.set(key, { block, unreadBytes: 0, isAwaited: false });
    return block;
  }

  /** Starts to load the first blocks of a range, unless the cache is busy. */
  prefetch(range: BlockRange): void {
    this.#readAhead({ ...range, first: range.first - 1 });
  }

  /** Forgets all failures, so that the next lookups load again. */
  clearFailures(): void {
    this.#failures.clear();
  }

  /** Returns the load of a value, if any. Throws if one has just failed. */
  #findLoad(key: string): Cold | undefined {
    const cold = this.#loads.get(key);
    if (cold !== undefined) return { cold };
    const failure = this.#failures.get(key);
    if (failure === undefined) return undefined;
    const ageMs = this.#options.clock.monotonicMs() - failure.atMs;
    if (ageMs < FAILURE_TTL_MS) throw failure.error;
    this.#failures.delete(key);
    return undefined;
  }

  /** Loads the blocks after the first of a range, in a few large requests. */
  #readAhead(range: BlockRange): void {
    const { pack, index } = range;
    const { bytesMax } = this.#options;
    const windowBytes = Math.min(
      READ_AHEAD_BYTES_MAX,
      bytesMax * READ_AHEAD_FRACTION,
    );
    let [first, loadBytes, aheadBytes] = [range.first + 1, 0, 0];
    for (let n = first; n <= range.last && aheadBytes < windowBytes; n++) {
      const key = blockKey(pack, n);
      const { plainBytes } = index[n]!;
      aheadBytes += plainBytes;
      loadBytes += plainBytes;
      if (this.#loads.has(key) || this.#blocks.get(key) !== undefined) {
        [first, loadBytes] = [n + 1, 0];
      } else if (
        loadBytes * READ_AHEAD_LOADS >= windowBytes || n === range.last
      ) {
        // Many readers would evict each other's blocks before they are read.
        const isBusy = this.#runningCount >= LOADS_MAX ||
          this.#unreadBytes + loadBytes > bytesMax / 2;
        if (isBusy) return;
        this.#loadBlocks({ pack, index, first, last: n }, "ahead");
        [first, loadBytes] = [n + 1, 0];
      }
    }
  }

  /** Loads consecutive blocks with one read. */
  #loadBlocks(
    { pack, index, first, last }: BlockRange,
    purpose: "needed" | "ahead",
  ): Cold {
    const { source, compression, retainsBlocks } = this.#options;
    const infos = index.slice(first, last + 1);
    const keys = infos.map((_, n) => blockKey(pack, first + n));
    const { position } = infos[0]!;
    const length = infos.reduce((sum, info) => sum + info.storedBytes, 0);
    const isAhead = purpose === "ahead";
    let pendingBytes = isAhead
      ? infos.reduce((sum, info) => sum + info.plainBytes, 0)
      : 0;
    this.#unreadBytes += pendingBytes;
    const load = async (): Promise<void> => {
      const bytes = await source.read(pack, { position, length });
      for (const [n, info] of infos.entries()) {
        const start = info.position - position;
        const stored = bytes.subarray(start, start + info.storedBytes);
        const block = await decodeStoredBlock(stored, {
          pack,
          info,
          compression,
          isRetained: retainsBlocks,
        });
        const unreadBytes = isAhead ? info.plainBytes : 0;
        pendingBytes -= unreadBytes;
        this.#blocks.set(keys[n]!, { block, unreadBytes, isAwaited: !isAhead });
        if (isAhead) continue;
        this.#awaited.set(keys[n]!, block);
        // The reader looks up the index again before the block.
        this.#metadata.set(pack.name, index);
      }
      releaseBytes(bytes);
    };
    return this.#startLoad(pack, keys, async () => {
      try {
        await load();
      } catch (error) {
        // The failure may concern only one of the blocks. A reader that needs a
        // block loads it by itself, and gets the error then.
        if (!isAhead) throw error;
      } finally {
        this.#unreadBytes -= pendingBytes;
      }
    });
  }

  /**
   * Runs `load`, which caches the values with the given keys, as soon as fewer
   * than `LOADS_MAX` loads are in flight.
   */
  #startLoad(
    pack: Pack,
    keys: readonly string[],
    load: () => Promise<void>,
  ): Cold {
    const { source, clock } = this.#options;
    const cold = this.#acquireSlot().then(load).catch((error) => {
      const failure = { error, atMs: clock.monotonicMs() };
      for (const key of keys) this.#failures.set(key, failure);
      source.handleFailure?.(pack, error);
    }).finally(() => {
      for (const key of keys) this.#loads.delete(key);
      const startNext = this.#waiting.shift();
      if (startNext === undefined) this.#runningCount -= 1;
      else startNext();
    });
    for (const key of keys) this.#loads.set(key, cold);
    return { cold };
  }

  #acquireSlot(): Promise<void> {
    if (this.#runningCount >= LOADS_MAX) {
      return new Promise((resolve) => this.#waiting.push(resolve));
    }
    this.#runningCount += 1;
    return Promise.resolve();
  }
}

function blockKey({ name }: Pack, blockNumber: number): string {
  return `${name}/${blockNumber}`;
}

function sizesKey(pack: Pack, blockNumber: number): string {
  return `${blockKey(pack, blockNumber)}/sizes`;
}

function getMetadataBytes(value: PackIndex | RunSizes): number {
  return value instanceof RunSizes
    ? value.sizeBytes
    : value.length * INDEX_ROW_BYTES;
}

/** The size of a part, which bounds the records that a read must skip. */
const PART_BYTES = 32 * 1024;

/**
 * The decoded records of a packed Kafka batch, divided into short runs for readers
 * that take a few at a time.
 */
class DecodedBatch implements RunTable {
  readonly sizeBytes: number;
  readonly #parts: Run[] = [];

  /** Decodes a run that holds a batch. Throws `corrupt` if it is malformed. */
  constructor(batch: Run) {
    let rest: Run | undefined = decodeRun(batch);
    this.sizeBytes = rest.records.buffer.byteLength;
    while (rest !== undefined) {
      const [part, tail] = splitRun(rest, PART_BYTES);
      this.#parts.push(part);
      rest = tail;
    }
  }

  release(): void {
    releaseBytes(this.#parts[0]!.records);
  }

  runs(logId: LogId, fromOffset: number): Iterable<Run> {
    return this.#parts.filter((part) =>
      part.logId === logId && part.baseOffset + part.count > fromOffset
    );
  }
}
