/**
 * Reads the records of an extent, which is the range of one log's offsets that
 * one pack holds. Consumers read one batch at a time, and pack jobs scan a
 * stream of runs. An unreadable record always causes an error, so it is never
 * mistaken for a gap or for the end of the extent.
 */
import { type Cold, isCold, whenWarm } from "../cold_read.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import type { Offset } from "../ids.ts";
import { LruCache } from "../log/lru_cache.ts";
import {
  BatchBuilder,
  type PackedBatch,
  type PackReadRequest,
} from "./batch_builder.ts";
import type { BlockRange, PackBlockCache } from "./block_cache.ts";
import { type Extent, isLost } from "./manifest.ts";
import { damagedPackError, findBlock } from "./pack_format.ts";
import {
  clipRun,
  decodeRun,
  getRecordBytes,
  isBatch,
  type OffsetRange,
  type Run,
} from "./run.ts";

/** The number of extents that `withPrefetch` loads at a time. */
const PREFETCH_EXTENTS = 3;
/** Maximum number of skipped ranges that a reader remembers. */
const SKIPPED_RANGES_MAX = 16_384;

/** A range of an extent in which a read has found no record. */
interface SkippedRange {
  readonly end: number;
  /** Whether the range has an abort marker, and not only gaps. */
  readonly hasMarker: boolean;
}

/** A reader of packed records, backed by a cache of blocks. */
export class PackReader {
  readonly cache: PackBlockCache;
  /**
   * The ranges in which reads found only abort markers and gaps, by their starts.
   * A cold read is repeated from its start. Without these, it would never finish if
   * the blocks before its first record did not fit in the cache together.
   */
  readonly #skipped = new LruCache<string, SkippedRange>(SKIPPED_RANGES_MAX);

  constructor(cache: PackBlockCache) {
    this.cache = cache;
  }

  /**
   * Returns a batch of records that starts at `request.offset`, which must be
   * within the extent. Returns `Cold` if the first block is not cached yet.
   * Throws `corrupt` or `unavailable` if the first record cannot be read.
   *
   * If the rest of the extent was aborted, the batch is empty and its `baseOffset`
   * is the end of the extent, which may be below `request.endOffset`.
   */
  read(extent: Extent, request: PackReadRequest): PackedBatch | Cold {
    const skipped = this.#skipped.size === 0
      ? undefined
      : this.#skipped.get(positionKey(extent, request.offset));
    const range = {
      fromOffset: skipped?.end ?? request.offset,
      endOffset: Math.min(request.endOffset, extent.endOffset) as Offset,
    };
    const builder = new BatchBuilder({
      ...request,
      endOffset: range.endOffset,
    });
    if (range.fromOffset >= range.endOffset) return builder.finish();
    let cold: Cold | undefined;
    try {
      cold = this.#collect(extent, range, builder);
    } catch (error) {
      // Return the records collected so far. The next read starts at the
      // unreadable record, and throws.
      if (builder.isEmpty || !isProglogError(error)) throw error;
    }
    const { markerEnd } = builder;
    const hasMarker = markerEnd !== undefined || skipped?.hasMarker === true;
    const skipTo = (end: number): void =>
      this.#skipped.set(positionKey(extent, request.offset), {
        end,
        hasMarker,
      });
    if (cold !== undefined && builder.isEmpty) {
      if (markerEnd !== undefined) skipTo(markerEnd);
      return cold;
    }
    const batch = builder.finish();
    const hasGaps = extent.count < extent.endOffset - extent.fromOffset;
    const isComplete = hasGaps
      ? batch.count > 0 || range.endOffset < extent.endOffset
      : batch.baseOffset === request.offset;
    if (!isComplete && !hasMarker) {
      throw missingRecordError(extent, request.offset);
    }
    if (batch.count === 0) skipTo(range.endOffset);
    return batch;
  }

  /**
   * Adds the runs in `range` to `builder` until it is full. Returns `Cold` if
   * it stops early at a block that is not cached.
   */
  #collect(
    extent: Extent,
    range: OffsetRange,
    builder: BatchBuilder,
  ): Cold | undefined {
    // Pass all remaining blocks of the extent to the cache, for read-ahead.
    const blocks = this.findBlocks(extent, range.fromOffset);
    if (isCold(blocks)) return blocks;
    const last = findBlock(blocks.index, extent.logId, range.endOffset - 1);
    for (let first = blocks.first; first <= last; first++) {
      const block = this.cache.getBlock({ ...blocks, first }, "borrow");
      if (isCold(block)) return block;
      for (const run of block.runs(extent.logId, range.fromOffset, builder)) {
        if (!this.#addRun(run, extent, range, builder)) return undefined;
      }
    }
    return undefined;
  }

  /** Adds the records of a run that are in `range`, and reports whether more may follow. */
  #addRun(
    run: Run,
    extent: Extent,
    range: OffsetRange,
    builder: BatchBuilder,
  ): boolean {
    if (run.baseOffset >= range.endOffset) return false;
    if (!isBatch(run)) return builder.add(clipRun(run, range)!);
    if (builder.addBatch(run)) return builder.freeRunCount > 0;
    // Only the first batch of a read is split. The next read may take this one whole.
    if (!builder.isEmpty) return false;
    const { beforeDecode, checkMemory } = builder.request;
    checkMemory?.(getRecordBytes(run) / run.count);
    const decoded = this.cache.getDecoded(extent.pack, run, beforeDecode);
    for (const part of decoded.runs(run.logId, range.fromOffset)) {
      if (!this.#addRun(part, extent, range, builder)) break;
    }
    // A second call of `beforeDecode` could defer the read and discard this work.
    return false;
  }

  /**
   * Returns the range of blocks that hold an extent's records from `fromOffset`
   * to its end, or `Cold` if the pack's index is not cached. Throws `corrupt`
   * if the extent stands for lost records.
   */
  findBlocks(extent: Extent, fromOffset: number): BlockRange | Cold {
    const { pack, logId, endOffset } = extent;
    if (isLost(extent)) {
      throw new ProglogError(
        "corrupt",
        `Cannot read offset ${fromOffset} of log ${logId}: the record is lost`,
      );
    }
    const index = this.cache.getIndex(pack);
    if (isCold(index)) return index;
    const first = findBlock(index, logId, fromOffset);
    return { pack, index, first, last: findBlock(index, logId, endOffset - 1) };
  }

  /**
   * Reads the first block of `blocks`, and returns the extent's runs in it,
   * clipped to `range`. They may hold batches. Returns `Cold` if the block is not cached.
   */
  readBlock(
    extent: Extent,
    range: OffsetRange,
    blocks: BlockRange,
  ): Run[] | Cold {
    const block = this.cache.getBlock(blocks);
    if (isCold(block)) return block;
    const runs: Run[] = [];
    for (const run of block.runs(extent.logId, range.fromOffset)) {
      const clipped = clipRun(run, range);
      if (clipped === undefined) break;
      runs.push(clipped);
    }
    return runs;
  }

  /**
   * Yields extents that the caller scans from `fromOffset`, and loads the next few
   * meanwhile. Otherwise each extent would begin with a wait for the store.
   */
  *withPrefetch(
    extents: readonly Extent[],
    fromOffset: number,
  ): Generator<Extent> {
    for (const [n, extent] of extents.entries()) {
      for (const next of extents.slice(n, n + PREFETCH_EXTENTS)) {
        if (next.endOffset <= fromOffset) continue;
        const prefetch = () => this.#prefetch(next, fromOffset);
        void prefetch()?.cold.then(prefetch);
      }
      yield extent;
    }
  }

  /** Starts to load the blocks of an extent, or returns the load of their index. */
  #prefetch(extent: Extent, fromOffset: number): Cold | undefined {
    try {
      const offset = Math.max(fromOffset, extent.fromOffset);
      const blocks = this.findBlocks(extent, offset);
      if (isCold(blocks)) return blocks;
      this.cache.prefetch(blocks);
    } catch (error) {
      // The scan of the extent reports the error.
      if (!isProglogError(error)) throw error;
    }
    return undefined;
  }

  /** Yields runs like `scanStored`, with their batches decoded. */
  async *scan(extent: Extent, range: OffsetRange): AsyncGenerator<Run[]> {
    for await (const runs of this.scanStored(extent, range)) {
      yield runs.map(decodeRun);
    }
  }

  /**
   * Yields the runs of an extent that are in `range`, one array per block. The
   * `fromOffset` of each run is the end of the previous run, so a gap in the
   * offsets belongs to the run that follows it.
   */
  async *scanStored(extent: Extent, range: OffsetRange): AsyncGenerator<Run[]> {
    let fromOffset = Math.max(range.fromOffset, extent.fromOffset);
    const endOffset = Math.min(range.endOffset, extent.endOffset);
    const blocks = await whenWarm(() => this.findBlocks(extent, fromOffset));
    const last = findBlock(blocks.index, extent.logId, endOffset - 1);
    const hasGaps = extent.count < extent.endOffset - extent.fromOffset;
    for (let first = blocks.first; first <= last; first++) {
      const runs = await whenWarm(() =>
        this.readBlock(extent, { fromOffset, endOffset }, { ...blocks, first })
      );
      yield runs.map((run) => {
        const hasGap = run.baseOffset > fromOffset;
        if (hasGap && !hasGaps) throw missingRecordError(extent, fromOffset);
        const result = hasGap ? { ...run, fromOffset } : run;
        fromOffset = run.baseOffset + run.count;
        return result;
      });
    }
    const mayEndInGap = hasGaps && endOffset < extent.endOffset;
    if (fromOffset < endOffset && !mayEndInGap) {
      throw missingRecordError(extent, fromOffset);
    }
  }
}

function positionKey({ pack, logId }: Extent, offset: number): string {
  return `${pack.name}/${logId}/${offset}`;
}

function missingRecordError(extent: Extent, offset: number): ProglogError {
  return damagedPackError(
    extent.pack,
    `it lacks offset ${offset} of log ${extent.logId}, which the manifest lists`,
  );
}
