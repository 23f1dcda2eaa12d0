/**
 * Summarizes the delayed jobs that do not fit into memory while a queue has had no
 * worker, and therefore does not use its store. These "deferred" jobs are known only as
 * ranges of offsets with their earliest due time.
 * When one is due, a sweep reads the due ranges from the log again, in offset order.
 *
 * A sweep loads the jobs that are due by its cutoff, which never increases. It
 * therefore never loads a job and leaves an earlier one that is due no later.
 */
import { assert } from "../../../../core/assert.ts";
import type { OffsetRange } from "../../../../core/pack/run.ts";

/** Maximum number of jobs in a range, all of which are read if one is due. */
const RANGE_JOBS_MAX = 1_024;
/** How far ahead a sweep loads jobs, while there is memory for them. */
const LOOKAHEAD_MS = 60_000;
/** Minimum time between sweeps, in which the queue reads new records. */
const SWEEP_INTERVAL_MS = 1_000;

interface JobRange {
  fromOffset: number;
  endOffset: number;
  count: number;
  /** A lower and an upper bound on the due times of the jobs. */
  firstDueMs: number;
  lastDueMs: number;
}

/** The deferred jobs of one queue. */
export class DeferredJobs {
  /** The ranges in offset order. During a sweep, only those that it has passed. */
  #ranges: JobRange[] = [];
  /** The ranges that the sweep has not passed. It is reading the first. */
  #unswept: JobRange[] = [];
  #count = 0;
  #firstDueMs = Infinity;
  #cutoffMs = 0;
  #sweptAtMs = -Infinity;

  /** The number of jobs. One that was discarded or trimmed counts until the next sweep. */
  get count(): number {
    return this.#count;
  }

  /** A lower bound on the due times of the jobs, or Infinity if there are none. */
  get firstDueMs(): number {
    return this.#firstDueMs;
  }

  /** Returns the number of jobs in the ranges that are not entirely due. */
  countDelayed(nowMs: number): number {
    return this.#listRanges().reduce(
      (sum, { count, lastDueMs }) => lastDueMs > nowMs ? sum + count : sum,
      0,
    );
  }

  /** Returns the earliest due time of the range that contains an offset, if any. */
  findDueMs(offset: number): number | undefined {
    return this.#listRanges().find(({ fromOffset, endOffset }) =>
      offset >= fromOffset && offset < endOffset
    )?.firstDueMs;
  }

  /** Defers a job whose offset is higher than those of all others. */
  add(offset: number, dueMs: number): void {
    const ranges = this.#unswept.length > 0 ? this.#unswept : this.#ranges;
    this.#defer(ranges, { offset, dueMs });
  }

  /** Forgets all jobs. */
  clear(): void {
    this.#ranges = [];
    this.#unswept = [];
    this.#count = 0;
    this.#firstDueMs = Infinity;
  }

  /** Makes the next sweep read the ranges with the given offsets, whose jobs have changed. */
  invalidate({ fromOffset, endOffset }: OffsetRange, nowMs: number): void {
    for (const range of this.#listRanges()) {
      if (range.fromOffset >= endOffset) return;
      if (range.endOffset <= fromOffset) continue;
      range.firstDueMs = Math.min(range.firstDueMs, nowMs);
      this.#firstDueMs = Math.min(this.#firstDueMs, nowMs);
    }
  }

  /** Returns the time until a sweep is due: 0 during one, and Infinity without jobs. */
  getSweepDelayMs(nowMs: number): number {
    if (this.#unswept.length > 0) return 0;
    // The wall clock may have been set back.
    const earliestMs = this.#sweptAtMs > nowMs
      ? 0
      : this.#sweptAtMs + SWEEP_INTERVAL_MS;
    return Math.max(0, this.#firstDueMs - nowMs, earliestMs - nowMs);
  }

  /** Starts a sweep if one is due, and returns the offsets that it must read next. */
  sweep(nowMs: number): OffsetRange | undefined {
    if (this.#unswept.length === 0 && this.getSweepDelayMs(nowMs) === 0) {
      [this.#unswept, this.#ranges] = [this.#ranges, []];
      this.#cutoffMs = nowMs + LOOKAHEAD_MS;
      this.#skipToDueRange(nowMs);
    }
    return this.#unswept[0];
  }

  /** Restricts the rest of the sweep to the jobs that are due now. */
  stopLookahead(nowMs: number): void {
    this.#cutoffMs = Math.min(this.#cutoffMs, nowMs);
  }

  /** Takes a job that the sweep has read. Returns false if it remains deferred. */
  take(job: { readonly offset: number; readonly dueMs: number }): boolean {
    this.#sweptRange.count -= 1;
    this.#count -= 1;
    if (job.dueMs <= this.#cutoffMs) return true;
    this.#defer(this.#ranges, job);
    return false;
  }

  /** Records that the sweep has read all jobs of its range below an offset. */
  advance(offset: number, nowMs: number): void {
    const range = this.#sweptRange;
    range.fromOffset = offset;
    if (offset < range.endOffset) return;
    this.#count -= range.count;
    this.#unswept.shift();
    this.#skipToDueRange(nowMs);
  }

  get #sweptRange(): JobRange {
    assert(this.#unswept[0] !== undefined, "No sweep is in progress");
    return this.#unswept[0];
  }

  /** Passes the ranges that the sweep need not read, and ends it after the last. */
  #skipToDueRange(nowMs: number): void {
    while (this.#unswept.length > 0) {
      if (this.#sweptRange.firstDueMs <= this.#cutoffMs) return;
      appendRange(this.#ranges, this.#unswept.shift()!);
    }
    this.#sweptAtMs = nowMs;
    this.#firstDueMs = Math.min(
      ...this.#ranges.map(({ firstDueMs }) => firstDueMs),
    );
  }

  #defer(
    ranges: JobRange[],
    { offset, dueMs }: { readonly offset: number; readonly dueMs: number },
  ): void {
    this.#count += 1;
    this.#firstDueMs = Math.min(this.#firstDueMs, dueMs);
    appendRange(ranges, {
      fromOffset: offset,
      endOffset: offset + 1,
      count: 1,
      firstDueMs: dueMs,
      lastDueMs: dueMs,
    });
  }

  #listRanges(): readonly JobRange[] {
    return this.#unswept.length === 0
      ? this.#ranges
      : [...this.#ranges, ...this.#unswept];
  }
}

/** Appends a range, or merges it into the last one if their jobs fit into one. */
function appendRange(ranges: JobRange[], range: JobRange): void {
  const last = ranges.at(-1);
  if (last === undefined || last.count + range.count > RANGE_JOBS_MAX) {
    ranges.push(range);
    return;
  }
  last.endOffset = range.endOffset;
  last.count += range.count;
  last.firstDueMs = Math.min(last.firstDueMs, range.firstDueMs);
  last.lastDueMs = Math.max(last.lastDueMs, range.lastDueMs);
}
