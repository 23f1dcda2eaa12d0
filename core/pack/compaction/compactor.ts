/**
 * Compacts logs by rewriting their packs. It reads nothing but packs, so only a
 * packed record can supersede another. Records keep their offsets and times.
 *
 * Invariants:
 * 1. Records without a key and the last packed record of a log are kept.
 * 2. A record that is younger than the lag, and every record after it, is kept
 *    and supersedes nothing.
 * 3. A tombstone is removed for its age only by a job that covers the log from
 *    its start, and only after an earlier pass has removed all older records of
 *    its key.
 * 4. A pack that loses an extent is replaced entirely, so that the removed
 *    records do not remain in a pack that other logs keep alive.
 * 5. A lost range stays lost, and supersedes nothing.
 */
import type { LogId } from "../../ids.ts";
import { RecordCursor } from "../../log/record_walk.ts";
import { type Extent, isLost, type Pack } from "../manifest.ts";
import { type RewriteContext, rewritePacks } from "../rewrite.ts";
import type { OffsetRange, Run } from "../run.ts";
import { OffsetMap } from "./offset_map.ts";
import {
  appendRange,
  type CompactionProgress,
  findExpiredRanges,
  NO_PROGRESS,
  trimRanges,
} from "./progress.ts";

/** The number of bytes of `PackLimits.sortBytes` that are budgeted for each key. */
const BYTES_PER_KEY = 32;
/** Maximum total size of the keys in the map, as a fraction of `sortBytes`. */
const KEY_BYTES_FRACTION = 1 / 2;

/** The work of a job on one log. */
export interface CompactionTask {
  readonly logId: LogId;
  /** The minimum age of a record before it is compacted. */
  readonly lagMs: number;
  /** The time for which a tombstone is kept after it was first compacted. */
  readonly tombstoneAgeMs: number;
  /** Whether the job compacts new records, or only removes expired tombstones. */
  readonly scope: "records" | "tombstones";
  /** The estimated source size of the log's packed records. */
  readonly packedBytes: number;
}

/**
 * The clock for the ages of records and tombstones. If the time is uncertain,
 * both methods return the value that keeps records longer.
 */
export interface CompactionTimes {
  /** Returns the latest time that is certainly at least `ageMs` ago. */
  getCutoffMs(ageMs: number): number;
  /** Returns a time that is certainly not in the past. */
  getStampMs(): number;
}

/** The options of `compactLogs`. */
export interface CompactionOptions {
  readonly tasks: readonly CompactionTask[];
  /** The stored size of the packs after which the job stops. */
  readonly jobBytes: number;
  /** The index of an erasure request whose earlier records are in packs, or 0. */
  readonly erasureIndex: number;
  readonly clock: CompactionTimes;
}

/** The change that a job makes to the manifest, apart from its new extents. */
export interface CompactionResult {
  readonly removed: ReadonlySet<Extent>;
  readonly compactions: ReadonlyMap<LogId, CompactionProgress>;
}

/** The state that the logs of a job share. */
interface CompactionJob extends CompactionOptions, RewriteContext {
  readonly removed: Set<Extent>;
  /** The packs whose extents were examined, and their total size. */
  readonly packs: Set<Pack>;
  packBytes: number;
}

/** Compacts as many of the logs as fit into one job. */
export async function compactLogs(
  options: CompactionOptions,
  context: RewriteContext,
): Promise<CompactionResult> {
  const removed = new Set<Extent>();
  const job: CompactionJob = {
    ...options,
    ...context,
    removed,
    packs: new Set(),
    packBytes: 0,
  };
  const compactions = new Map<LogId, CompactionProgress>();
  // Small logs come first, so that large ones do not divide their pack.
  const { small = [], large = [] } = Object.groupBy(
    options.tasks,
    ({ packedBytes }) =>
      packedBytes < context.writer.limits.dedicatedBytes ? "small" : "large",
  );
  for (const task of small.concat(large)) {
    await context.pause();
    const startOffset = context.starts.startOffset(task.logId) ?? Infinity;
    if (startOffset >= context.manifest.getEndOffset(task.logId)) continue;
    const compactor = new LogCompactor(job, task, startOffset);
    if (isFull(job) && !compactor.isInPacks(job.packs)) continue;
    compactions.set(task.logId, await compactor.run());
  }
  const packs = new Set(removed.values().map(({ pack }) => pack));
  const moved = await rewritePacks(packs, context, removed);
  for (const extent of moved) removed.add(extent);
  return { removed, compactions };
}

function isFull({ packs, packBytes, jobBytes }: CompactionJob): boolean {
  return packs.size > 0 && packBytes >= jobBytes;
}

/** The keys of the new records that a pass compacts. */
interface NewKeys {
  readonly offsets: OffsetMap;
  /** The offset after the last record that was read. */
  endOffset: number;
  /** The `Run.searchTimeMs` of the record at `endOffset`, or 0 if it is unknown. */
  nextTimeMs: number;
  /** The range from the first to the last tombstone, if there is any. */
  tombstones: OffsetRange | undefined;
}

/** The work of one job on one log. */
class LogCompactor {
  readonly #job: CompactionJob;
  readonly #task: CompactionTask;
  readonly #progress: CompactionProgress;
  /** The live offsets that are in packs. */
  readonly #range: OffsetRange;
  /** The tombstones in this range are removed. It may be empty. */
  readonly #expired: OffsetRange;

  constructor(job: CompactionJob, task: CompactionTask, startOffset: number) {
    const { manifest } = job;
    this.#job = job;
    this.#task = task;
    this.#progress = manifest.logs.get(task.logId)?.compaction ?? NO_PROGRESS;
    const endOffset = manifest.getEndOffset(task.logId);
    this.#range = { fromOffset: startOffset, endOffset };
    const { pass, tombstones } = this.#progress;
    const expired = pass === undefined
      ? findExpiredRanges(
        tombstones,
        job.clock.getCutoffMs(task.tombstoneAgeMs),
      )
      : [];
    this.#expired = {
      fromOffset: expired[0]?.fromOffset ?? 0,
      endOffset: Math.min(expired.at(-1)?.endOffset ?? 0, endOffset - 1),
    };
  }

  /** Reports whether all live extents of the log are in the given packs. */
  isInPacks(packs: ReadonlySet<Pack>): boolean {
    return this.#job.manifest.extentsIn(this.#task.logId, this.#range)
      .every(({ pack }) => packs.has(pack));
  }

  /** Compacts the log, and returns its new progress. */
  async run(): Promise<CompactionProgress> {
    const keys = await this.#readNewKeys();
    const reachedOffset = await this.#rewrite(keys);
    const progress = this.#noteErasure(this.#noteExpiry(reachedOffset));
    if (this.#task.scope === "tombstones") return progress;
    const { endOffset, nextTimeMs, tombstones } = keys;
    if (reachedOffset < endOffset) {
      return { ...progress, pass: { fromOffset: reachedOffset, endOffset } };
    }
    const compactedAtMs = Math.floor(this.#job.clock.getStampMs());
    return {
      ...progress,
      cleanOffset: endOffset,
      nextTimeMs,
      pass: undefined,
      tombstones: tombstones === undefined
        ? progress.tombstones
        : appendRange(progress.tombstones, { ...tombstones, compactedAtMs }),
    };
  }

  /** Reads the new records until the map is full or a record is too young. */
  async #readNewKeys(): Promise<NewKeys> {
    const { reader, writer: { limits }, pause, clock } = this.#job;
    const { logId, scope, lagMs } = this.#task;
    const { cleanOffset, pass } = this.#progress;
    const fromOffset = Math.max(cleanOffset, this.#range.fromOffset);
    const endOffset = pass?.endOffset ?? this.#range.endOffset;
    const range = { fromOffset, endOffset };
    const extents = scope === "records" ? this.#listExtents(range) : [];
    const offsets = new OffsetMap(logId, {
      keyCount: Math.min(
        extents.reduce((sum, { count }) => sum + count, 0),
        limits.sortBytes / BYTES_PER_KEY,
      ),
      keyBytes: Math.min(
        extents.reduce((sum, { sourceBytes }) => sum + sourceBytes, 0),
        limits.sortBytes * KEY_BYTES_FRACTION,
      ),
    });
    const keys: NewKeys = {
      offsets,
      endOffset: fromOffset,
      nextTimeMs: 0,
      tombstones: undefined,
    };
    const timeMaxMs = lagMs === 0 ? Infinity : clock.getCutoffMs(lagMs);
    for (const extent of extents) {
      if (isLost(extent)) {
        keys.endOffset = Math.min(extent.endOffset, endOffset);
        continue;
      }
      for await (const runs of reader.scan(extent, range)) {
        for (const run of runs) {
          if (run.searchTimeMs <= timeMaxMs && addKeys(keys, run)) continue;
          return { ...keys, nextTimeMs: run.searchTimeMs };
        }
        await pause();
      }
    }
    return keys;
  }

  /**
   * Rewrites the extents that change, oldest first, until the job is full.
   * Returns the offset of the first record that it has not decided on.
   */
  async #rewrite(keys: NewKeys): Promise<number> {
    const job = this.#job;
    const { logId, packedBytes } = this.#task;
    const { fromOffset: startOffset, endOffset } = this.#range;
    const resumeOffset = this.#progress.pass?.fromOffset ?? 0;
    const fromOffset = Math.max(startOffset, resumeOffset);
    const extents = this.#listExtents({ fromOffset, endOffset });
    const filter = new RecordFilter(keys.offsets, this.#expired);
    let examinedCount = 0;
    for (const [n, extent] of extents.entries()) {
      // The gap at the end of a rewritten extent moves into the next one.
      const hasOpenGap = filter.gapOffset < extent.fromOffset;
      if (isLost(extent)) {
        if (hasOpenGap) this.#extendLost(extent, filter);
        continue;
      }
      if (!hasOpenGap && !this.#mayChange(extent, keys)) continue;
      if (!job.packs.has(extent.pack)) job.packBytes += extent.pack.sizeBytes;
      job.packs.add(extent.pack);
      // The next job examines the final extent again, so it cannot be the first.
      const isFinal = ++examinedCount > 1 && isFull(job) &&
        n + 1 < extents.length && !job.packs.has(extents[n + 1]!.pack);
      if (!hasOpenGap && !await this.#changes(extent, filter)) {
        if (isFinal) return extent.endOffset;
        continue;
      }
      if (!hasOpenGap) {
        filter.gapOffset = Math.max(extent.fromOffset, startOffset);
      }
      if (isFinal) filter.keptOffset = extent.endOffset - 1;
      await job.writer.beginLog(logId, packedBytes);
      for await (const runs of job.reader.scan(extent, this.#range)) {
        await job.writer.write(filter.apply(runs));
        await job.pause();
      }
      job.removed.add(extent);
      if (isFinal) return filter.keptOffset;
      if (filter.gapOffset === extent.endOffset) filter.gapOffset = Infinity;
    }
    return endOffset;
  }

  /**
   * Extends a lost extent backward over the gap that compaction has left before
   * it.
   */
  #extendLost(extent: Extent, filter: RecordFilter): void {
    this.#job.removed.add(extent);
    this.#job.writer.addLost({ ...extent, fromOffset: filter.gapOffset });
    filter.gapOffset = Infinity;
  }

  /** Reports whether the job must read an extent to tell whether it changes. */
  #mayChange({ fromOffset, endOffset }: Extent, keys: NewKeys): boolean {
    const expired = this.#expired;
    return (keys.offsets.size > 0 && fromOffset < keys.endOffset) ||
      (fromOffset < expired.endOffset && endOffset > expired.fromOffset);
  }

  /** Reports whether an extent loses a record or gains a key table. */
  async #changes(extent: Extent, filter: RecordFilter): Promise<boolean> {
    if (!extent.hasKeyTable) return true;
    for await (const runs of this.#job.reader.scan(extent, this.#range)) {
      if (runs.some((run) => filter.removesAny(run))) return true;
      await this.#job.pause();
    }
    return false;
  }

  /** Returns the progress without the tombstones that were removed or trimmed. */
  #noteExpiry(reachedOffset: number): CompactionProgress {
    const { expiredOffset, tombstones } = this.#progress;
    const removedOffset = Math.min(this.#expired.endOffset, reachedOffset);
    const firstOffset = Math.max(removedOffset, this.#range.fromOffset);
    return {
      ...this.#progress,
      expiredOffset: Math.max(expiredOffset, removedOffset),
      tombstones: trimRanges(tombstones, firstOffset),
    };
  }

  /**
   * Records the offset up to which the log must be compacted for a new erasure
   * request.
   */
  #noteErasure(progress: CompactionProgress): CompactionProgress {
    const { erasureIndex } = this.#job;
    return erasureIndex > progress.erasureIndex
      ? { ...progress, erasureIndex, erasureOffset: this.#range.endOffset }
      : progress;
  }

  #listExtents(range: OffsetRange): Extent[] {
    if (range.fromOffset >= range.endOffset) return [];
    return [...this.#job.manifest.extentsIn(this.#task.logId, range)];
  }
}

/** Adds the keys of a run, and reports whether all of them fit. */
function addKeys(keys: NewKeys, run: Run): boolean {
  const cursor = new RecordCursor(run.records);
  for (let offset = run.baseOffset; cursor.next(); offset++) {
    if (cursor.keyStart < cursor.keyEnd) {
      if (!keys.offsets.set(cursor, offset)) return false;
      if (cursor.isTombstone) {
        const fromOffset = keys.tombstones?.fromOffset ?? offset;
        keys.tombstones = { fromOffset, endOffset: offset + 1 };
      }
    }
    keys.endOffset = offset + 1;
  }
  return true;
}

/** Removes superseded records and expired tombstones from the runs of a log. */
class RecordFilter {
  /** The start of the gap before the next survivor, or Infinity between extents. */
  gapOffset = Infinity;
  /** The offset of a record that must stay because it ends an extent, or -1. */
  keptOffset = -1;
  readonly #offsets: OffsetMap;
  readonly #expiredOffset: number;

  constructor(offsets: OffsetMap, expired: OffsetRange) {
    this.#offsets = offsets;
    this.#expiredOffset = expired.endOffset;
  }

  /** Reports whether any record of a run is removed. */
  removesAny(run: Run): boolean {
    const cursor = new RecordCursor(run.records);
    for (let offset = run.baseOffset; cursor.next(); offset++) {
      if (this.#removes(cursor, offset)) return true;
    }
    return false;
  }

  /** Returns the surviving parts of consecutive runs. */
  apply(runs: readonly Run[]): Run[] {
    const survivors: Run[] = [];
    for (const run of runs) {
      const cursor = new RecordCursor(run.records);
      let { overheadBytes } = run;
      let [start, count] = [0, 0];
      for (let offset = run.baseOffset;; offset++) {
        const { end } = cursor;
        const hasRecord = cursor.next();
        if (hasRecord && !this.#removes(cursor, offset)) {
          if (count++ === 0) start = cursor.start;
          continue;
        }
        if (count > 0) {
          // A view would keep the entire input block in memory.
          const records = run.records.slice(start, end);
          const [fromOffset, baseOffset] = [this.gapOffset, offset - count];
          survivors.push({
            ...run,
            fromOffset,
            baseOffset,
            count,
            overheadBytes,
            records,
          });
          this.gapOffset = offset;
          overheadBytes = count = 0;
        }
        if (!hasRecord) break;
      }
    }
    return survivors;
  }

  #removes(record: RecordCursor, offset: number): boolean {
    if (record.keyStart === record.keyEnd) return false;
    if (offset === this.keptOffset) return false;
    return (record.isTombstone && offset < this.#expiredOffset) ||
      this.#offsets.get(record) > offset;
  }
}
