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
 *    its key, and every cursor has passed it.
 * 4. A pack that loses an extent is replaced entirely, so that the removed
 *    records do not remain in a pack that other logs keep alive.
 * 5. A lost range stays lost, and supersedes nothing.
 *
 * Records with an empty key are never compacted: key tables omit them, and the check of a
 * manifest rejects their removal.
 */
import type { LogId } from "../../ids.ts";
import { RecordCursor } from "../../log/record/record_walk.ts";
import { getKeyBytes } from "../limits.ts";
import { type Extent, isLost, type Pack } from "../manifest.ts";
import { type RewriteContext, rewritePacks } from "../rewrite.ts";
import { copyRuns, type OffsetRange, type Run } from "../run.ts";
import {
  findLagBoundary,
  isFutureTime,
  type LagBoundary,
} from "./future_times.ts";
import {
  appendRange,
  type CompactionProgress,
  findExpiredRanges,
  NO_PROGRESS,
  trimRanges,
} from "./progress.ts";
import type { ScratchSpace } from "./spill_file.ts";
import {
  estimateStoredBytes,
  findSuperseded,
  type Superseded,
  type SupersededSearch,
  type SupersededTest,
} from "./superseded.ts";

/**
 * The size by which a job may grow to finish a log, as a multiple of the log's new
 * records. Each job of a pass reads all of them, and so does its check, so jobs of
 * a fixed size would take quadratic time.
 */
const JOB_GROWTH_FACTOR = 2;

/** The work of a job on one log. */
export interface CompactionTask {
  readonly logId: LogId;
  /** The minimum age of a record before it is compacted. */
  readonly lagMs: number;
  /** The time for which a tombstone is kept after it was first compacted. */
  readonly tombstoneAgeMs: number;
  /** The lowest offset of the log's cursors, or Infinity. Later tombstones are kept. */
  readonly cursorOffset: number;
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
  /** The stored size of the packs after which the job starts no further log. */
  readonly jobBytes: number;
  /** The stored size of the packs up to which the job may grow to finish a log. */
  readonly jobBytesMax: number;
  readonly scratch: ScratchSpace;
  /** The index of an erasure request whose earlier records are in packs, or 0. */
  readonly erasureIndex: number;
  readonly clock: CompactionTimes;
  /** The wall time at which the job was planned. */
  readonly nowMs: number;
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
    if (isFull(job, job.jobBytes) && !compactor.isInPacks(job.packs)) continue;
    compactions.set(task.logId, await compactor.run());
  }
  const packs = new Set(removed.values().map(({ pack }) => pack));
  const moved = await rewritePacks(packs, context, removed);
  for (const extent of moved) removed.add(extent);
  return { removed, compactions };
}

function isFull(
  { packs, packBytes }: CompactionJob,
  jobBytes: number,
): boolean {
  return packs.size > 0 && packBytes >= jobBytes;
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
        task.cursorOffset,
      )
      : [];
    const range = {
      fromOffset: expired[0]?.fromOffset ?? 0,
      endOffset: Math.min(expired.at(-1)?.endOffset ?? 0, endOffset - 1),
    };
    // Readers before `expiredOffset` fail, so an empty range must not advance it.
    this.#expired = range.fromOffset < range.endOffset
      ? range
      : { fromOffset: 0, endOffset: 0 };
  }

  /** Reports whether all live extents of the log are in the given packs. */
  isInPacks(packs: ReadonlySet<Pack>): boolean {
    return this.#job.manifest.extentsIn(this.#task.logId, this.#range)
      .every(({ pack }) => packs.has(pack));
  }

  /** Compacts the log, and returns its new progress. */
  async run(): Promise<CompactionProgress> {
    const boundary = await this.#findLagBoundary();
    const search = this.#planSearch(boundary);
    const superseded = await findSuperseded(search);
    const reachedOffset = await this.#rewrite(superseded, search.jobBytes);
    const progress = this.#noteErasure(this.#noteExpiry(reachedOffset));
    if (this.#task.scope === "tombstones") return progress;
    const { endOffset, tombstones } = superseded;
    if (reachedOffset < endOffset) {
      return { ...progress, pass: { fromOffset: reachedOffset, endOffset } };
    }
    const isAtBoundary = search.newRange.endOffset === boundary?.offset;
    const compactedAtMs = Math.floor(this.#job.clock.getStampMs());
    return {
      ...progress,
      cleanOffset: endOffset,
      nextTimeMs: superseded.nextTimeMs || (isAtBoundary ? boundary.timeMs : 0),
      pass: undefined,
      tombstones: tombstones === undefined
        ? progress.tombstones
        : appendRange(progress.tombstones, { ...tombstones, compactedAtMs }),
    };
  }

  /** Returns the end of the lag, unless the times of the new records are all plausible. */
  async #findLagBoundary(): Promise<LagBoundary | undefined> {
    const { reader, pause, clock, nowMs } = this.#job;
    const { scope, lagMs } = this.#task;
    if (scope === "tombstones" || lagMs === 0) return undefined;
    const { cleanOffset, nextTimeMs } = this.#progress;
    const fromOffset = Math.max(cleanOffset, this.#range.fromOffset);
    const range = { ...this.#range, fromOffset };
    const extents = this.#listExtents(range);
    if (!extents.some(({ timeMaxMs }) => isFutureTime(timeMaxMs, nowMs))) {
      return undefined;
    }
    return await findLagBoundary({
      reader,
      pause,
      range,
      extents,
      nowMs,
      cutoffMs: clock.getCutoffMs(lagMs),
      firstTimeMs: fromOffset === cleanOffset ? nextTimeMs : 0,
    });
  }

  /** Divides the log into old and new records, and sizes the job for them. */
  #planSearch(boundary: LagBoundary | undefined): SupersededSearch {
    const { reader, writer, pause, clock, scratch, jobBytes, jobBytesMax } =
      this.#job;
    const { logId, scope, lagMs } = this.#task;
    const { cleanOffset, pass } = this.#progress;
    const newRange = {
      fromOffset: Math.max(cleanOffset, this.#range.fromOffset),
      endOffset: Math.min(
        pass?.endOffset ?? this.#range.endOffset,
        boundary?.offset ?? Infinity,
      ),
    };
    const newExtents = scope === "records" ? this.#listExtents(newRange) : [];
    const timeMaxMs = lagMs === 0 || boundary !== undefined
      ? Infinity
      : clock.getCutoffMs(lagMs);
    const newBytes = newExtents
      .filter(({ timeMinMs }) => timeMinMs <= timeMaxMs)
      .reduce((sum, extent) => sum + estimateStoredBytes(extent), 0);
    return {
      logId,
      reader,
      pause,
      scratch,
      memoryBytes: getKeyBytes(writer.limits),
      liveRange: this.#range,
      newRange,
      newExtents,
      oldExtents: this.#listExtents({
        fromOffset: this.#resumeOffset,
        endOffset: newExtents[0]?.fromOffset ?? 0,
      }),
      timeMaxMs,
      jobBytes: Math.min(jobBytesMax, jobBytes + JOB_GROWTH_FACTOR * newBytes),
    };
  }

  /** The first live offset that the pass has yet to rewrite. */
  get #resumeOffset(): number {
    return Math.max(
      this.#range.fromOffset,
      this.#progress.pass?.fromOffset ?? 0,
    );
  }

  /**
   * Rewrites the extents that change, oldest first, until the job is full.
   * Returns the offset of the first record that it has not decided on.
   */
  async #rewrite(superseded: Superseded, jobBytes: number): Promise<number> {
    const job = this.#job;
    const { logId, packedBytes } = this.#task;
    const { fromOffset: startOffset, endOffset } = this.#range;
    const fromOffset = this.#resumeOffset;
    const extents = this.#listExtents({ fromOffset, endOffset });
    const filter = new RecordFilter(superseded, this.#expired);
    let examinedCount = 0;
    for (const [n, extent] of extents.entries()) {
      // The gap at the end of a rewritten extent moves into the next one.
      const hasOpenGap = filter.gapOffset < extent.fromOffset;
      if (isLost(extent)) {
        if (hasOpenGap) this.#extendLost(extent, filter);
        continue;
      }
      if (!hasOpenGap && !this.#mayChange(extent, superseded)) continue;
      if (!job.packs.has(extent.pack)) job.packBytes += extent.pack.sizeBytes;
      job.packs.add(extent.pack);
      // The next job examines the final extent again, so it cannot be the first.
      const fillsJob = ++examinedCount > 1 && isFull(job, jobBytes) &&
        n + 1 < extents.length && !job.packs.has(extents[n + 1]!.pack);
      const isFinal = fillsJob || extent.endOffset >= superseded.limitOffset;
      if (!hasOpenGap && !await this.#changes(extent, filter)) {
        if (isFinal) return extent.endOffset;
        continue;
      }
      if (!hasOpenGap) {
        filter.gapOffset = Math.max(extent.fromOffset, startOffset);
      }
      if (isFinal) filter.keptOffset = extent.endOffset - 1;
      await job.writer.beginLog(logId, packedBytes);
      filter.beginScan(extent);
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
  #mayChange(
    { fromOffset, endOffset }: Extent,
    superseded: Superseded,
  ): boolean {
    const expired = this.#expired;
    return (superseded.hasKeys && fromOffset < superseded.endOffset) ||
      (fromOffset < expired.endOffset && endOffset > expired.fromOffset);
  }

  /** Reports whether an extent loses a record or gains a key table. */
  async #changes(extent: Extent, filter: RecordFilter): Promise<boolean> {
    if (!extent.hasKeyTable) return true;
    filter.beginScan(extent);
    for await (const runs of this.#job.reader.scan(extent, this.#range)) {
      if (runs.some((run) => filter.removesAny(run))) return true;
      await this.#job.pause();
    }
    return false;
  }

  /**
   * Returns the progress without the tombstones that were removed or trimmed. Those
   * that a wrong clock has stamped in the future start to age now.
   */
  #noteExpiry(reachedOffset: number): CompactionProgress {
    const { expiredOffset, tombstones } = this.#progress;
    const removedOffset = Math.min(this.#expired.endOffset, reachedOffset);
    const stampMs = Math.floor(this.#job.clock.getStampMs());
    const firstOffset = Math.max(removedOffset, this.#range.fromOffset);
    return {
      ...this.#progress,
      expiredOffset: Math.max(expiredOffset, removedOffset),
      tombstones: trimRanges(tombstones, firstOffset).map((range) =>
        isFutureTime(range.compactedAtMs, stampMs)
          ? { ...range, compactedAtMs: stampMs }
          : range
      ),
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

/** Removes superseded records and expired tombstones from the runs of a log. */
class RecordFilter {
  /** The start of the gap before the next survivor, or Infinity between extents. */
  gapOffset = Infinity;
  /** The offset of a record that must stay because it ends an extent, or -1. */
  keptOffset = -1;
  readonly #superseded: Superseded;
  readonly #expiredOffset: number;
  #isSuperseded: SupersededTest = () => false;

  constructor(superseded: Superseded, expired: OffsetRange) {
    this.#superseded = superseded;
    this.#expiredOffset = expired.endOffset;
  }

  /** Prepares for the live runs of an extent, which must follow in order. */
  beginScan(extent: Extent): void {
    this.#isSuperseded = this.#superseded.createTest(extent);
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
          survivors.push({
            logId: run.logId,
            fromOffset: this.gapOffset,
            baseOffset: offset - count,
            count,
            appendTimeMs: run.appendTimeMs,
            searchTimeMs: run.searchTimeMs,
            overheadBytes,
            records: run.records.subarray(start, end),
          });
          this.gapOffset = offset;
          overheadBytes = count = 0;
        }
        if (!hasRecord) break;
      }
    }
    // Views would keep the entire input block in memory.
    return copyRuns(survivors);
  }

  #removes(record: RecordCursor, offset: number): boolean {
    if (record.keyStart === record.keyEnd) return false;
    const isObsolete = this.#isSuperseded(record, offset) ||
      (record.isTombstone && offset < this.#expiredOffset);
    return isObsolete && offset !== this.keptOffset;
  }
}
