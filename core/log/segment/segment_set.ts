/**
 * The segments of an open log, with their files, sparse indexes and known
 * damage. Memory use is bounded: a small descriptor per segment, plus LRU
 * caches of open files and index blocks.
 */
import { assert } from "../../assert.ts";
import type { DiskFile } from "../../env.ts";
import type { LogId, LogIndex, LogPoint } from "../../ids.ts";
import {
  GAPS_PER_LOG_MAX,
  INDEX_REBUILD_STEP_BYTES,
  LOG_SIZES_CACHED_MAX,
  LOGS_WITH_GAPS_MAX,
  SEGMENT_FILES_OPEN_MAX,
} from "../../limits.ts";
import {
  scanSegment,
  type ScanStart,
  type SegmentToScan,
  skipDamagedRange,
} from "./damage_scan.ts";
import { type DamagedRange, DamageTracker } from "../damage.ts";
import type { EntryFault, EntrySummary } from "../entry.ts";
import type { EntryScanner } from "./entry_scanner.ts";
import {
  decodeBlock,
  locateBlock,
  type SealIdentity,
} from "../index/entry_summaries.ts";
import {
  type IndexRange,
  IndexSearch,
  type RowRange,
  type RunSample,
} from "../index/index_search.ts";
import { IndexBuilder } from "./index_builder.ts";
import { IndexStore } from "./index_store.ts";
import { LruCache } from "../lru_cache.ts";
import type { LogFile, NonBlockingDisk } from "../non_blocking_disk.ts";
import type { SegmentIndex } from "../index/segment_index.ts";
import {
  type ActiveSegment,
  getFirstIndex,
  type SegmentInfo,
} from "./segment.ts";
import { isCold } from "../../cold_read.ts";
import type { NodeBudget } from "../../node_budget.ts";

/** The offset range and size of one log's records in one segment. */
export interface CachedLogSize {
  readonly fromOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
}

/** The numbers of logs and of runs in a segment. See `RunSearch`. */
export interface RunCounts {
  readonly logCount: number;
  /** The number of runs. A long run counts once per index interval. */
  readonly runCount: number;
}

/** An index that is being rebuilt. `settled` never rejects. */
interface BackgroundRebuild {
  readonly builder: IndexBuilder;
  readonly settled: Promise<void>;
}

/** A run sample and its segment. */
export interface FoundRun {
  readonly segment: SegmentInfo;
  /** The number of segments before `segment`. */
  readonly segmentNumber: number;
  readonly sample: RunSample;
}

/**
 * The segments of a log: the active one, which receives appends, and the older,
 * sealed ones.
 */
export class SegmentSet {
  /** The budget that limits the caches of these segments. */
  readonly budget: NodeBudget;
  readonly #disk: NonBlockingDisk;
  #sealed: SegmentInfo[];
  #active: ActiveSegment;
  #isClosed = false;
  readonly #files = new LruCache<LogIndex, DiskFile>(
    SEGMENT_FILES_OPEN_MAX,
    (file) => file.close(),
  );
  readonly #indexes: IndexStore;
  readonly #gaps = new LogGaps();
  /** The running background rebuild. There is at most one. */
  #rebuild: BackgroundRebuild | undefined;
  /** The known results of `#estimateExpansion`. */
  readonly #expansions = new WeakMap<SegmentInfo, number>();
  readonly #rebuiltSegments = new WeakSet<SegmentInfo>();
  /**
   * The size of each log ID's records in each sealed segment, cached so that
   * computing their total does not read every index.
   */
  readonly logSizeCache: LruCache<string, CachedLogSize> = new LruCache(
    LOG_SIZES_CACHED_MAX,
  );
  /** The damaged ranges found in these segments. */
  readonly damage: DamageTracker = new DamageTracker();

  constructor(
    disk: NonBlockingDisk,
    directory: string,
    segments: { sealed: SegmentInfo[]; active: ActiveSegment },
    budget: NodeBudget,
  ) {
    this.budget = budget;
    this.#disk = disk;
    this.#indexes = new IndexStore(disk, directory, budget);
    this.#sealed = segments.sealed;
    this.#active = segments.active;
  }

  /** The disk that holds the segments. */
  get disk(): NonBlockingDisk {
    return this.#disk;
  }

  /** The last segment, which receives new entries. */
  get active(): ActiveSegment {
    return this.#active;
  }

  /** The sealed segments, oldest first. */
  get sealed(): readonly SegmentInfo[] {
    return this.#sealed;
  }
  /** The oldest segment, which may be the active one. */
  get first(): SegmentInfo {
    return this.#sealed[0] ?? this.#active.info;
  }

  /** Returns the total size of all segments. */
  sizeBytes(): number {
    let size = this.#active.endPosition;
    for (const segment of this.#sealed) size += segment.sizeBytes;
    return size;
  }

  /** Estimates the total size of all segments with their records decoded. */
  estimateSourceBytes(): number {
    let size = this.sizeBytes() + this.#active.expansionBytes;
    if (!this.#active.info.header.hasCompressedBatches) return size;
    for (const segment of this.#sealed) {
      size += this.#expansions.get(segment) ?? this.#estimateExpansion(segment);
    }
    return size;
  }

  /**
   * Returns a lower bound on the bytes by which a sealed segment grows when it is
   * decoded. It is 0 while the segment's index is cold or missing.
   */
  #estimateExpansion(segment: SegmentInfo): number {
    const found = this.#disk.withoutBlocking(() =>
      this.#indexes.tryLookup(segment, ({ runs }) => runs.sourceBytes)
    );
    if (found === undefined || isCold(found)) return 0;
    const expansionBytes = Math.max(0, found.result - segment.sizeBytes);
    this.#expansions.set(segment, expansionBytes);
    return expansionBytes;
  }

  /** Returns the file position at which a segment's entries end. */
  getEndPosition(segment: SegmentInfo): number {
    return segment === this.#active.info
      ? this.#active.endPosition
      : segment.sizeBytes;
  }

  /** Returns the index and term of a segment's last entry. */
  getEndPoint(segment: SegmentInfo): LogPoint {
    return this.getNext(segment)?.header.start ?? this.#active.point;
  }

  /**
   * Returns the segment that contains `index`, or the nearest one if it is
   * outside the log.
   */
  findByIndex(index: LogIndex): SegmentInfo {
    return this.#getByNumber(this.#findSegmentNumber(index));
  }

  /** Returns the segments that overlap an index range. */
  findInRange(range: IndexRange): SegmentInfo[] {
    const { low, high } = this.findSegmentNumbers(range);
    const segments = this.#sealed.slice(low, high);
    if (high > this.#sealed.length) segments.push(this.#active.info);
    return segments;
  }

  /**
   * Returns the numbers of the segments that overlap an index range. The oldest
   * segment has number 0.
   */
  findSegmentNumbers(
    { fromIndex = 0, limitIndex = Infinity }: IndexRange,
  ): RowRange {
    return {
      low: this.#findSegmentNumber(fromIndex),
      high: this.#countLeading((segment) =>
        getFirstIndex(segment) < limitIndex
      ),
    };
  }

  /**
   * Searches the segments numbered from `low` up to but excluding `high`, and
   * returns a log's first sample in `range`. See `RunSearch.first`.
   */
  findFirstRun(
    logId: LogId,
    { low, high }: RowRange,
    range: IndexRange = {},
  ): FoundRun | undefined {
    let segmentNumber = low;
    while (segmentNumber < high) {
      const segment = this.#getByNumber(segmentNumber);
      const fromIndex = getFirstIndex(segment);
      const gap = this.#gaps.find(logId, fromIndex);
      if (gap !== undefined) {
        segmentNumber = this.#findSegmentNumber(gap.limitIndex);
        continue;
      }
      const { runs } = this.getIndex(segment);
      const sample = runs.first(logId, range);
      if (sample !== undefined) return { segment, segmentNumber, sample };
      if (segment !== this.#active.info && runs.first(logId) === undefined) {
        const limitIndex = getFirstIndex(this.#getByNumber(segmentNumber + 1));
        this.#gaps.add(logId, { fromIndex, limitIndex });
      }
      segmentNumber += 1;
    }
    return undefined;
  }

  /** Returns the latest append time in a segment. */
  getTimeMaxMs(segment: SegmentInfo): number {
    return this.getNext(segment)?.header.previousTimeMaxMs ??
      this.#active.timeMaxMs;
  }

  /** Returns the next segment, or undefined for the active one. */
  getNext(segment: SegmentInfo): SegmentInfo | undefined {
    if (segment === this.#active.info) return undefined;
    const at = this.#countLeading((other) =>
      other.header.start.index <= segment.header.start.index
    );
    return this.#getByNumber(at);
  }

  /**
   * Returns a segment's open file. The set owns it and may close it on
   * eviction.
   */
  getFile(segment: SegmentInfo): LogFile {
    if (segment === this.#active.info) return this.#active.file;
    const key = getFirstIndex(segment);
    const cachedFile = this.#files.get(key);
    if (cachedFile !== undefined) return cachedFile;
    const file = this.#disk.open(segment.path, "existing");
    this.#files.set(key, file);
    return file;
  }

  /**
   * Returns an `IndexSearch` over a segment's sparse index. A search rebuilds
   * the index if its file is missing, or if a part that it reads is damaged.
   */
  getIndex(segment: SegmentInfo): IndexSearch {
    if (segment === this.#active.info) return this.#active.index.search;
    return new IndexSearch((lookup) => {
      const found = this.#indexes.tryLookup(segment, lookup);
      return found ? found.result : lookup(this.#rebuildIndex(segment));
    });
  }

  /** Implements `Log.countRuns`. */
  countRuns(index: LogIndex): RunCounts | undefined {
    const segment = this.findByIndex(index);
    const isSealed = segment !== this.#active.info &&
      index >= getFirstIndex(segment);
    if (!isSealed) return undefined;
    return this.#indexes.tryLookup(
      segment,
      ({ runs }) => ({ logCount: runs.logCount, runCount: runs.count }),
    )?.result;
  }

  /** Implements `Log.summariesFrom`. */
  summariesFrom(from: LogIndex, countMax: number): EntrySummary[] {
    const segment = this.findByIndex(from);
    const count = Math.min(countMax, this.damage.firstFrom(from) - from);
    const isInLog = from >= getFirstIndex(segment) &&
      from <= this.#active.point.index;
    if (!isInLog || count <= 0) return [];
    const location = locateBlock(segment.header.start, from);
    const block = segment === this.#active.info
      ? this.#active.summaries.getBlock(location.blockNumber)?.slice()
      : this.#indexes.tryReadSummaries(
        segment,
        location.blockNumber,
        this.#getSealIdentity(segment),
      );
    if (block === undefined) return [];
    const skipCount = from - location.firstIndex;
    return decodeBlock(block, location).slice(skipCount, skipCount + count);
  }

  #getSealIdentity(segment: SegmentInfo): SealIdentity {
    return { salt: segment.header.salt, next: this.getNext(segment)!.header };
  }

  /** Yields a segment's entries and damaged ranges, and records the damage. */
  *scan(
    segment: SegmentInfo,
    start?: ScanStart,
  ): ReturnType<typeof scanSegment> {
    for (const step of scanSegment(this.#toScanSource(segment), start)) {
      if (step.kind === "damaged") this.damage.add(step.range);
      yield step;
    }
  }

  /**
   * Records the damage at which `scanner` stopped, advances the scanner past
   * it, and returns the range.
   */
  skipDamage(
    segment: SegmentInfo,
    scanner: EntryScanner,
    reason: EntryFault,
  ): DamagedRange {
    const knownRange = this.damage.find(scanner.point.index + 1);
    if (knownRange?.position === scanner.position) {
      scanner.seek(knownRange.endPosition, {
        index: knownRange.lastIndex,
        term: knownRange.termMin,
      });
      return knownRange;
    }
    const range = skipDamagedRange(scanner, {
      ...this.#toScanSource(segment),
      reason,
    });
    this.damage.add(range);
    return range;
  }

  #toScanSource(segment: SegmentInfo): SegmentToScan {
    const isActive = segment === this.#active.info;
    return {
      file: isActive ? this.#active.file.uncached : this.getFile(segment),
      segment,
      endPosition: this.getEndPosition(segment),
      lastEntry: this.getEndPoint(segment),
    };
  }

  /**
   * Evicts a sealed segment's cached file and index, after its file was
   * replaced or removed.
   */
  evict(segment: SegmentInfo): void {
    this.#release(segment);
    this.#gaps.clear();
  }

  #release(segment: SegmentInfo): void {
    if (this.#rebuild?.builder.segment === segment) {
      this.#rebuild.builder.cancel();
    }
    this.#files.delete(getFirstIndex(segment));
    this.#indexes.evict(segment);
  }

  /** Rebuilds a sealed segment's index from its intact entries. */
  rebuildIndex(segment: SegmentInfo): IndexSearch {
    return this.#rebuildIndex(segment).search;
  }

  #rebuildIndex(segment: SegmentInfo): SegmentIndex {
    const endOffsets = this.#indexes
      .tryLookup(segment, ({ runs }) => runs.endOffsets)?.result;
    const builder = new IndexBuilder(this, segment);
    const install = () => this.#installIndex(builder, endOffsets);
    if (this.#shouldRebuildInBackground(segment)) {
      this.#rebuild ??= this.#startRebuild(builder, install);
      this.#disk.unwindUntil(this.#rebuild.settled);
    }
    builder.scanTo(Infinity);
    return install();
  }

  /**
   * Reports whether a non-blocking read should wait for a background rebuild
   * instead of rebuilding the index itself. Each segment is rebuilt in the
   * background at most once. If that fails or the index is evicted, the read
   * rebuilds it synchronously, and so either makes progress or reports the
   * error.
   */
  #shouldRebuildInBackground(segment: SegmentInfo): boolean {
    return this.#disk.isNonBlocking &&
      segment.sizeBytes > INDEX_REBUILD_STEP_BYTES &&
      !this.#rebuiltSegments.has(segment);
  }

  #startRebuild(builder: IndexBuilder, install: () => void): BackgroundRebuild {
    const finish = () => {
      this.#rebuiltSegments.add(builder.segment);
      this.#rebuild = undefined;
    };
    const settled = builder.scanInBackground(install).then(finish, finish);
    return { builder, settled };
  }

  /**
   * Caches and saves a rebuilt index. `endOffsets` are those of the old index.
   */
  #installIndex(
    { segment, index, summaries, isIntact }: IndexBuilder,
    endOffsets: ReadonlyMap<LogId, number> | undefined,
  ): SegmentIndex {
    if (!isIntact) index.runs.inheritEndOffsets(endOffsets);
    this.#gaps.clear();
    // The index stays in memory, so that a file that is damaged again as soon
    // as it is written does not cause a rebuild for every search.
    this.#indexes.keepInMemory(segment, index);
    this.#saveIndex(segment, { index, summaries });
    return index;
  }

  /** Seals the active segment and makes `next` the active one. */
  roll(next: ActiveSegment): void {
    const { info, endPosition, index, summaries } = this.#active;
    const segment = { ...info, sizeBytes: endPosition };
    this.#sealed.push(segment);
    this.#expansions.set(segment, this.#active.expansionBytes);
    this.#active = next;
    if (!this.#saveIndex(segment, { index, summaries })) {
      this.#indexes.keepInMemory(segment, index);
    }
  }

  /**
   * Makes `active` the last segment and discards the sealed segments at or
   * after it.
   */
  truncateTo(active: ActiveSegment): void {
    const firstIndex = getFirstIndex(active.info);
    for (const segment of this.#sealed) {
      if (getFirstIndex(segment) >= firstIndex) this.evict(segment);
    }
    this.logSizeCache.clear();
    this.#sealed = this.#sealed.filter((segment) =>
      getFirstIndex(segment) < firstIndex
    );
    this.#active = active;
  }

  /** Closes and discards all segments, leaving only `active`. */
  replaceAll(active: ActiveSegment): void {
    this.close();
    for (const segment of this.#sealed) this.evict(segment);
    this.#gaps.clear();
    this.logSizeCache.clear();
    this.#sealed = [];
    this.#active = active;
    this.#isClosed = false;
    this.damage.remove({ firstIndex: 0, lastIndex: Infinity });
  }

  /** Discards the oldest sealed segment. The caller removes its files. */
  dropFirst(): void {
    const segment = this.#sealed.shift();
    assert(segment !== undefined, "Cannot drop the active segment");
    this.#release(segment);
    this.damage.remove({
      firstIndex: 0,
      lastIndex: this.first.header.start.index,
    });
  }

  /** Closes all files. It is idempotent. */
  close(): void {
    this.#rebuild?.builder.cancel();
    this.#files.clear();
    this.#indexes.close();
    if (!this.#isClosed) this.#active.file.close();
    this.#isClosed = true;
  }

  #getByNumber(segmentNumber: number): SegmentInfo {
    return this.#sealed[segmentNumber] ?? this.#active.info;
  }

  /** Returns the number of the segment that `findByIndex` returns. */
  #findSegmentNumber(index: number): number {
    if (this.#active.info.header.start.index < index) {
      return this.#sealed.length;
    }
    const count = this.#countLeading(({ header }) =>
      header.start.index < index
    );
    return Math.max(0, count - 1);
  }

  /**
   * Returns the number of leading segments that satisfy `predicate`, by binary
   * search.
   */
  #countLeading(predicate: (segment: SegmentInfo) => boolean): number {
    let low = 0;
    let high = this.#sealed.length + 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (predicate(this.#getByNumber(middle))) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Writes a segment's index file and reports whether that succeeded. Nothing
   * is written for a damaged segment: after a restart, readers would silently
   * skip the unindexed entries as if they belonged to other logs.
   */
  #saveIndex(
    segment: SegmentInfo,
    { index, summaries }: Pick<IndexBuilder, "index" | "summaries">,
  ): boolean {
    const damagedFrom = this.damage.firstFrom(getFirstIndex(segment));
    if (damagedFrom <= this.getEndPoint(segment).index) return false;
    const section = summaries.encode(this.#getSealIdentity(segment));
    return this.#indexes.save(segment, index, section);
  }
}

/** A range of Raft indexes, from `fromIndex` up to but excluding `limitIndex`. */
interface Gap {
  readonly fromIndex: number;
  readonly limitIndex: number;
}

/**
 * A bounded cache of gaps: the ranges of sealed segments that hold no records of a
 * log. With it, reads of a rarely written log do not consult every segment's
 * sparse index.
 */
class LogGaps {
  readonly #gaps = new LruCache<LogId, Gap[]>(LOGS_WITH_GAPS_MAX);

  /** Returns the known gap that contains `index`, if any. */
  find(logId: LogId, index: number): Gap | undefined {
    return this.#gaps.get(logId)?.find((gap) =>
      gap.fromIndex <= index && index < gap.limitIndex
    );
  }

  /**
   * Records a gap and merges it with adjacent ones. If the log already has
   * `GAPS_PER_LOG_MAX` gaps, the shortest one is evicted.
   */
  add(logId: LogId, gap: Gap): void {
    let { fromIndex, limitIndex } = gap;
    const others: Gap[] = [];
    for (const other of this.#gaps.get(logId) ?? []) {
      if (other.limitIndex === gap.fromIndex) fromIndex = other.fromIndex;
      else if (other.fromIndex === gap.limitIndex) {
        limitIndex = other.limitIndex;
      } else others.push(other);
    }
    if (others.length >= GAPS_PER_LOG_MAX) {
      others.sort((a, b) => getLength(b) - getLength(a)).pop();
    }
    others.push({ fromIndex, limitIndex });
    this.#gaps.set(logId, others);
  }

  /**
   * Removes all gaps. Call it when a sealed segment or its sparse index
   * changes.
   */
  clear(): void {
    this.#gaps.clear();
  }
}

function getLength({ fromIndex, limitIndex }: Gap): number {
  return limitIndex - fromIndex;
}
