/**
 * Orders the timers of a queue's stored jobs, as an external-memory priority queue. Each
 * write adds its timers as one sorted _run_ of pages, and runs of similar size are merged,
 * as in a size-tiered log-structured merge tree. The replicated state holds the first timer
 * of each run, so a new leader reads one page to find a due job.
 *
 * Invariants:
 * 1. Every run is sorted after every write. A merge moves the earliest timers of its inputs
 *    to the end of its target, a few at a time, so it can be interrupted at any point.
 * 2. A merge moves at least twice as many timers as a write adds, so the number of runs
 *    is logarithmic in the number of timers.
 * 3. A timer may be stale, because its job can be changed. The job's entry decides.
 */
import {
  findEarliest,
  type Timer,
  type TimerRun,
} from "../../../../core/cluster/queues/store_state.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { describeQueueName } from "../../../../core/cluster/logs/log_descriptions.ts";
import { type PlacedJob, TIMER_PAGE, toPageKey } from "./store_format.ts";
import type { StoreWrite } from "./store_write.ts";

/** Maximum number of timers in a page. */
const PAGE_TIMERS_MAX = 256;
/** The number of runs that are merged, and the ratio between the sizes of two tiers. */
const FAN_IN = 8;
/** Minimum number of timers that one write moves in each merge. */
const MERGE_STEP_MIN = 1_024;

type Run = { -readonly [K in keyof TimerRun]: TimerRun[K] };

/** The pages that were read from committed writes, by key. */
export type PageCache = Map<string, readonly Timer[]>;

/** The timers of a store, as one write changes them. */
export class Timers {
  readonly #write: StoreWrite;
  readonly #cache: PageCache;
  #runs: Run[];
  #isChanged = false;

  constructor(write: StoreWrite, cache: PageCache) {
    this.#write = write;
    this.#cache = cache;
    this.#runs = write.summary.runs.map((run) => ({ ...run }));
  }

  /** Whether a timer has been taken. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  /** Removes and returns the earliest timer, if it is due and its job is below `endOffset`. */
  async takeDue(
    { nowMs, endOffset }: {
      readonly nowMs: number;
      readonly endOffset: number;
    },
  ): Promise<Timer | undefined> {
    const run = findEarliest(this.#runs);
    const isDue = run && run.dueMs <= nowMs && run.offset < endOffset;
    return isDue ? await this.#take(run) : undefined;
  }

  /**
   * Removes up to `countMax` stale timers from the front. Reports whether the earliest
   * timer is then that of a waiting job, or there is none.
   */
  async dropStale(countMax: number, timeSlicer: TimeSlicer): Promise<boolean> {
    for (let count = 0; count < countMax; count++) {
      const run = findEarliest(this.#runs);
      if (run === undefined || await this.findJob(run) !== undefined) {
        return true;
      }
      await this.#take(run);
      await timeSlicer.take("job_move", 0);
    }
    return false;
  }

  /** Returns the job that waits for a timer, or undefined if the timer is stale. */
  async findJob({ offset, dueMs }: Timer): Promise<PlacedJob | undefined> {
    const { store, signal } = this.#write;
    const job = await store.findWaiting(offset, signal);
    return job?.dueMs === dueMs && job.state !== "blocked" ? job : undefined;
  }

  /** Discards all runs. The caller must delete their pages. */
  clear(): void {
    this.#runs = [];
    this.#isChanged = true;
  }

  /** Adds the write's new timers, and stores the runs in its summary. Call it last. */
  async finish(): Promise<void> {
    const { timers, summary } = this.#write;
    if (timers.length > 0) {
      this.#startMerges();
      await this.#continueMerges(Math.max(MERGE_STEP_MIN, 2 * timers.length));
      timers.sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset);
      this.#append(undefined, timers);
    }
    if (this.#isChanged) summary.runs = this.#runs;
  }

  /** Assigns a target to the runs of each tier that has enough of them. */
  #startMerges(): void {
    const targetIds = new Set(this.#runs.map(({ targetId }) => targetId));
    const idle = this.#runs.filter(({ id, targetId }) =>
      targetId === 0 && !targetIds.has(id)
    );
    const getTier = ({ count }: Run): number =>
      Math.floor(Math.log2(count) / Math.log2(FAN_IN));
    for (const runs of Map.groupBy(idle, getTier).values()) {
      if (runs.length < FAN_IN) continue;
      const targetId = ++this.#write.summary.lastRunId;
      for (const run of runs) run.targetId = targetId;
    }
  }

  async #continueMerges(countMax: number): Promise<void> {
    const merges = Map.groupBy(this.#runs, ({ targetId }) => targetId);
    merges.delete(0);
    for (const [targetId, runs] of merges) {
      const timers: Timer[] = [];
      let inputs = runs;
      while (inputs.length > 0 && timers.length < countMax) {
        const run = findEarliest(inputs)!;
        timers.push(await this.#take(run));
        if (run.count === 0) inputs = inputs.filter((input) => input !== run);
      }
      // The target does not exist before the first step, or once all its timers are due.
      const existing = this.#runs.find(({ id }) => id === targetId);
      const target = this.#append(existing, timers);
      for (const run of inputs) run.targetId = target.id;
    }
  }

  /** Appends sorted timers to a run, or to a new one, and returns that run. */
  #append(existing: Run | undefined, timers: readonly Timer[]): Run {
    const run = existing ?? {
      id: ++this.#write.summary.lastRunId,
      ...timers[0]!,
      page: 0,
      index: 0,
      endPage: 0,
      count: 0,
      targetId: 0,
    };
    if (existing === undefined) this.#runs.push(run);
    for (let from = 0; from < timers.length; from += PAGE_TIMERS_MAX) {
      const page = timers.slice(from, from + PAGE_TIMERS_MAX);
      this.#write.put(toPageKey(run.id, run.endPage++), TIMER_PAGE, page);
    }
    run.count += timers.length;
    this.#isChanged = true;
    return run;
  }

  /** Removes and returns the first timer of a run. */
  async #take(run: Run): Promise<Timer> {
    const timer = { dueMs: run.dueMs, offset: run.offset };
    this.#isChanged = true;
    run.count -= 1;
    run.index += 1;
    if (run.count === 0) {
      this.#deletePage(run);
      this.#runs = this.#runs.filter((other) => other !== run);
      return timer;
    }
    let page = this.#findCachedPage(run) ?? await this.#readPage(run);
    if (run.index === page.length) {
      this.#deletePage(run);
      run.page += 1;
      run.index = 0;
      page = await this.#readPage(run);
    }
    ({ dueMs: run.dueMs, offset: run.offset } = page[run.index]!);
    return timer;
  }

  #findCachedPage({ id, page }: Run): readonly Timer[] | undefined {
    return this.#cache.get(toPageKey(id, page));
  }

  async #readPage({ id, page }: Run): Promise<readonly Timer[]> {
    const { store, signal } = this.#write;
    const key = toPageKey(id, page);
    const timers = await store.find(key, TIMER_PAGE, signal);
    if (timers === undefined) {
      throw new ProglogError(
        "corrupt",
        `The index of the waiting jobs of ${
          describeQueueName(store.queue.name)
        } lacks page ${page} of run ${id}`,
      );
    }
    this.#cache.set(key, timers);
    return timers;
  }

  #deletePage({ id, page }: Run): void {
    const key = toPageKey(id, page);
    this.#write.delete(key);
    this.#cache.delete(key);
  }
}
