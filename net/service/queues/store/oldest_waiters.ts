/**
 * Finds the oldest _waiter_ in a store, for the statistics of its queue. That is a job that
 * has failed or waits for its key, so that no timer shows its age. The store has
 * no index by age, so the leader keeps the oldest such jobs in memory, and updates them
 * with each write. It scans the store when the statistics are requested after an
 * election, or after half of these jobs have ended.
 *
 * Invariant: `#jobs` has every waiter of the store that precedes `#completeBefore`.
 */
import {
  findEarliest,
  isEarlier,
  type Timer,
} from "../../../../core/cluster/queues/store_state.ts";
import type { Cold } from "../../../../core/cold_read.ts";
import type { Clock, Scheduler } from "../../../../core/env.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { decodeJob, type JobStore } from "./job_store.ts";
import { KEY_KINDS, type StoredJob } from "./store_format.ts";
import type { StoreWrite } from "./store_write.ts";

/** The number of jobs that are kept when twice as many are known. */
const KEPT_JOBS = 256;
/** Maximum time for which the statistics wait for a scan. */
const WAIT_MAX_MS = 2_000;
/** The pause after a scan, as a multiple of its duration. */
const PAUSE_FACTOR = 4;
/** Minimum pause after a scan that has failed. */
const RETRY_MS = 5_000;

/** The bounds that no job precedes, and that every job precedes. */
const BEFORE_ALL: Timer = { dueMs: -Infinity, offset: 0 };
const AFTER_ALL: Timer = { dueMs: Infinity, offset: 0 };

/** A failed or blocked job. `dueMs` is the time at which it first became due. */
export interface Waiter extends Timer {
  readonly attempts: number;
}

/** The dependencies of `OldestWaiters`. */
export interface OldestWaitersOptions {
  readonly store: JobStore;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  /** Logs a warning about the queue. */
  readonly warn: (
    message: string,
    fields: Record<string, string | number>,
  ) => void;
  readonly onFailure: (cause: unknown) => void;
}

/** The oldest waiters of one store. */
export class OldestWaiters {
  readonly #options: OldestWaitersOptions;
  /** The jobs by offset. */
  readonly #jobs = new Map<number, Waiter>();
  #completeBefore: Timer;
  /** The bound from which jobs are left out. Only a scan raises it. */
  #limit = AFTER_ALL;
  /** The job that the scan is looking up, unless a write has changed it meanwhile. */
  #candidateOffset: number | undefined;
  #isScanning = false;
  /** The wait for the current scan, until it has timed out. */
  #wait: Cold | undefined;
  /** The earliest start of the next scan, on the monotonic clock. */
  #nextScanMs = -Infinity;

  constructor(options: OldestWaitersOptions) {
    const { summary, returned } = options.store.queue.store;
    this.#options = options;
    const mayHaveJobs = summary.retrying + summary.blocked + returned.size > 0;
    this.#completeBefore = mayHaveJobs ? BEFORE_ALL : AFTER_ALL;
  }

  /** Applies a committed write. */
  update(write: StoreWrite): void {
    for (const offset of [...write.removed, ...write.forgotten]) {
      this.#remove(offset);
    }
    for (const job of write.waiters) {
      this.#remove(job.offset);
      const waiter = this.#select(job);
      if (waiter !== undefined) this.#add(waiter);
    }
  }

  /**
   * Returns the oldest job that is still open, or `Cold` if a scan must find it first.
   * If that takes long, it returns the oldest job so far.
   */
  find(): Waiter | undefined | Cold {
    const known = [...this.#jobs.values()].filter((job) => this.#isOpen(job));
    const oldest = findEarliest(known.filter((job) => !this.#isReleased(job)));
    if (this.#completeBefore === AFTER_ALL) return oldest;
    const certainCount = known
      .filter((job) => isEarlier(job, this.#completeBefore)).length;
    if (certainCount < KEPT_JOBS / 2) this.#startScan();
    return certainCount > 0 ? oldest : this.#wait ?? oldest;
  }

  /** Reports whether a job that has an entry has not ended. */
  #isOpen({ offset }: Waiter): boolean {
    const { returned } = this.#options.store.queue.store;
    return returned.get(offset)?.isOpen !== false;
  }

  /** Reports whether a job has left its chain, so that its entry no longer describes it. */
  #isReleased({ offset, attempts }: Waiter): boolean {
    return attempts === 0 &&
      this.#options.store.queue.store.returned.has(offset);
  }

  /** Returns a job if it is a waiter, and is old enough to be kept. */
  #select(
    { offset, state, attempts, appendTimeMs, record, ...job }: StoredJob,
  ): Waiter | undefined {
    if ((attempts === 0 && state !== "blocked") || record.length === 0) {
      return undefined;
    }
    if (appendTimeMs > this.#limit.dueMs) return undefined;
    // After a failure, the entry has the time of the next attempt.
    const notBeforeMs = attempts === 0
      ? job.dueMs
      : parseNotBefore(decodeRecord(record, 0).headers);
    const dueMs = Math.max(appendTimeMs, notBeforeMs);
    const waiter = { offset, attempts, dueMs };
    return isEarlier(waiter, this.#limit) ? waiter : undefined;
  }

  #add(waiter: Waiter): void {
    this.#jobs.set(waiter.offset, waiter);
    if (this.#jobs.size < 2 * KEPT_JOBS) return;
    const dropped = [...this.#jobs.values()]
      .sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset)
      .slice(KEPT_JOBS);
    for (const { offset } of dropped) this.#jobs.delete(offset);
    this.#limit = findEarliest([this.#limit, dropped[0]!])!;
    this.#completeBefore = findEarliest([this.#completeBefore, this.#limit])!;
  }

  #remove(offset: number): void {
    this.#jobs.delete(offset);
    if (offset === this.#candidateOffset) this.#candidateOffset = undefined;
  }

  /** Starts a scan, unless one is running or has ended recently. */
  #startScan(): void {
    const { clock, scheduler, signal, warn, onFailure } = this.#options;
    const startMs = clock.monotonicMs();
    if (this.#isScanning || startMs < this.#nextScanMs) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const endWait = (): void => {
      this.#wait = undefined;
      resolve();
    };
    const cancelTimer = scheduler.after(WAIT_MAX_MS, endWait);
    this.#wait = { cold: promise };
    this.#isScanning = true;
    let pauseMinMs = 0;
    this.#scan().catch((error) => {
      pauseMinMs = RETRY_MS;
      if (signal.aborted) return;
      if (!isProglogError(error)) return onFailure(error);
      warn("cannot find the oldest job of a queue", { reason: error.message });
    }).finally(() => {
      const endMs = clock.monotonicMs();
      this.#nextScanMs = endMs +
        Math.max(pauseMinMs, PAUSE_FACTOR * (endMs - startMs));
      this.#isScanning = false;
      cancelTimer();
      endWait();
    });
  }

  /** Reads the records that the store has now. Later writes reach `update`. */
  async #scan(): Promise<void> {
    const { store, scheduler, signal, timeSlicer } = this.#options;
    this.#limit = AFTER_ALL;
    const range = { from: 0, end: await store.waitForEnd(scheduler) };
    for await (const record of store.scan(range, { signal, timeSlicer })) {
      const job = record.key.startsWith(KEY_KINDS.job) && decodeJob(record);
      const waiter = job && this.#select(job);
      if (!waiter || !this.#isOpen(waiter)) continue;
      await timeSlicer.yieldIfDue();
      this.#candidateOffset = waiter.offset;
      const isCurrent = await store.isCurrent(record, signal);
      if (isCurrent && this.#candidateOffset === waiter.offset) {
        this.#add(waiter);
      }
    }
    this.#completeBefore = this.#limit;
  }
}
