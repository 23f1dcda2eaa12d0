/**
 * Moves the jobs of a queue between the leader's memory and its store, in the background.
 * It parks the jobs that wait long or do not fit into memory, returns those that are due,
 * and deletes the entries of those that have ended. These tasks take turns.
 *
 * Only a queue that has had a worker parks and returns jobs, so that inspecting a queue
 * or importing its progress has no side effects.
 */
import { EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import type {
  JobStatus,
  StoreView,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import {
  hasStarted,
  isJobActive,
} from "../../../../core/cluster/queues/queues.ts";
import {
  findEarliest,
  type Timer,
} from "../../../../core/cluster/queues/store_state.ts";
import type { Scheduler } from "../../../../core/env.ts";
import { isProglogError, type ProglogError } from "../../../../core/errors.ts";
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { readWhenWarm } from "../../cold_reads.ts";
import type { GroupReplica } from "../../replica.ts";
import { buildChains } from "./chain_building.ts";
import { releaseChains } from "./chain_release.ts";
import { JobParking, type JobParkingOptions } from "./job_parking.ts";
import { OldestWaiters } from "./oldest_waiters.ts";
import { forgetEndedJobs } from "./store_cleanup.ts";
import type { PlacedJob } from "./store_format.ts";
import { repairStore } from "./store_repair.ts";
import { MOVED_JOBS_MAX, type StoreWrite } from "./store_write.ts";
import {
  type Draft,
  queueChangedError,
  type StoreWriter,
} from "./store_writer.ts";

/** The longest wait for a due time that stays in memory. */
const SHORT_WAIT_MAX_MS = 60_000;
/** Maximum number of such jobs per queue. */
const SHORT_WAITS_MAX = 10_000;
/** Maximum number of jobs in memory that wait for their key, per queue. */
const BLOCKED_JOBS_MAX = 50_000;
/** The number of jobs that are yet to be parked at which the scan of the log pauses. */
const BACKLOG_JOBS_MAX = 2 * MOVED_JOBS_MAX;
/** The time for which a task that is not urgent waits for a larger batch, and its size. */
const LINGER_MS = 1_000;
const LINGER_JOBS_MAX = 1_000;
/** The number of jobs that a chain releases at a time, while few jobs are blocked. */
const RELEASED_JOBS_MAX = 32;
/** The size of the records at which a write returns no more jobs. */
const RETURNED_BYTES_MAX = 16 * 1024 * 1024;
/** Delay before a failed task is repeated. */
const RETRY_MS = 1_000;
/** Delay before a task that found only jobs that cannot move runs again. */
const STALL_MS = 20;
/** Maximum sleep, because the wall clock may jump. */
const SLEEP_MAX_MS = 60_000;

/** The dependencies of a `JobMover`. */
export interface JobMoverOptions extends JobParkingOptions {
  readonly replica: GroupReplica;
  readonly writer: StoreWriter;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  /** The queue's part of the leader's memory for jobs. */
  readonly share: {
    countFree(): number;
    fitsDelayedJob(due: "soon" | "later"): boolean;
  };
  /** Reports whether a worker has used the queue under this leader. */
  readonly hasHadWorker: () => boolean;
  /** Returns the number of returned jobs that should be ready. */
  readonly getDemand: () => number;
  /** Returns the offset below which a delayed job may return (`JobPump.orderedEnd`). */
  readonly getOrderedEnd: () => number;
  /**
   * Resolves when the writes of an earlier instance of the queue can no longer change a
   * job. It is undefined if this node has had no such instance.
   */
  readonly waitForEarlierWrites: (() => Promise<void>) | undefined;
  /** Called when jobs have changed their state without a write. */
  readonly onChange: () => void;
  /** Logs a warning about the queue. */
  readonly warn: (
    message: string,
    fields: Record<string, string | number>,
  ) => void;
  readonly onFailure: (cause: unknown) => void;
}

/** Work on the store. `run` reports whether it made progress. */
interface Task {
  /** Returns the time until the task should run, or Infinity. */
  readonly getDelayMs: () => number;
  readonly run: () => Promise<boolean>;
}

/** The background work on the store of one queue. */
export class JobMover implements StoreView {
  readonly oldestWaiters: OldestWaiters;
  readonly #options: JobMoverOptions;
  readonly #parking: JobParking;
  readonly #tasks: readonly Task[];
  /** Whether workers of an earlier leader may hold the jobs that had returned. */
  readonly #hasInheritedJobs: boolean;
  /** The loaded jobs that wait for the scan of the main line, highest offset first. */
  #unplacedJobs: PlacedJob[] = [];
  #firstTimer: Timer | undefined;
  /** Whether jobs have left the store since the first timer was last checked. */
  #mayHaveStaleTimer = false;
  /**
   * Whether the store had chains after the last call of `committed`. The replicated state
   * loses a chain before the dispatcher gets its last jobs, which no new job may pass.
   */
  #hadChains: boolean;
  #isLoaded: boolean;
  /** The position from which the store may have chains to release, or undefined if none. */
  #releasePosition: number | undefined = 0;
  /** The current pass over the tasks, if there is one. */
  #running: Promise<void> | undefined;
  #error: ProglogError | undefined;
  #retryAtMs = -Infinity;
  /** The time for which the timer is set, on the monotonic clock. */
  #wakeAtMs = Infinity;
  #cancelTimer: () => void = () => undefined;
  /** Since when each lingering task has had work, on the monotonic clock. */
  readonly #lingerSinceMs: Partial<
    Record<"park" | "forget" | "drop", number | undefined>
  > = {};

  constructor(options: JobMoverOptions) {
    const { store } = options.writer;
    this.#options = options;
    this.oldestWaiters = new OldestWaiters({ ...options, store });
    this.#parking = new JobParking(options);
    this.#firstTimer = findEarliest(store.queue.store.summary.runs);
    this.#hadChains = store.queue.store.summary.chainCount > 0;
    this.#hasInheritedJobs = store.queue.workers.size > 0;
    this.#isLoaded = store.queue.store.returned.size === 0 &&
      !store.needsRepair && !store.needsChains &&
      options.waitForEarlierWrites === undefined;
    this.#tasks = this.#listTasks();
    options.signal.addEventListener("abort", () => this.#cancelTimer());
  }

  get hasChains(): boolean {
    return this.#hadChains || this.#parking.isCreatingChain;
  }

  get firstTimer(): Timer | undefined {
    return this.#firstTimer;
  }

  /** Whether the dispatcher has the jobs that had returned under earlier leaders. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Whether jobs can move to the store. */
  get canPark(): boolean {
    return this.#options.hasHadWorker();
  }

  /** Whether jobs arrive faster than they can be parked. */
  get isBacklogged(): boolean {
    const { longWaits, arrivals } = this.#options.dispatcher;
    const count = longWaits.size + arrivals.size;
    return count > 0 && this.canPark &&
      (count >= BACKLOG_JOBS_MAX || this.#isMemoryShort);
  }

  /** The error of the last pass, if that could not read the store from the archive. */
  get archiveError(): ProglogError | undefined {
    return this.#error?.details.kind === "archive" ? this.#error : undefined;
  }

  /** Whether jobs are on their way to the store. */
  get isFreeingMemory(): boolean {
    const { longWaits, arrivals, blocked } = this.#options.dispatcher;
    return this.canPark && this.#error === undefined &&
      longWaits.size + arrivals.size + blocked.size > 0;
  }

  get #isMemoryShort(): boolean {
    const { share } = this.#options;
    return !share.fitsDelayedJob("soon") || share.countFree() === 0;
  }

  get #state() {
    return this.#options.writer.store.queue.store;
  }

  isLongWait({ dueMs, origin }: JobStatus): boolean {
    const { clock, dispatcher, share } = this.#options;
    const waitMs = dueMs - clock.wallMs();
    if (waitMs > SHORT_WAIT_MAX_MS) return true;
    // A job that has returned because it is due must not move back and forth.
    return (waitMs > 0 || origin === "log") &&
      (dispatcher.shortWaitCount > SHORT_WAITS_MAX ||
        !share.fitsDelayedJob("later"));
  }

  /** Ends the queue if its store has changed unnoticed. Call it before jobs are assigned. */
  checkCurrent(): void {
    const { writer, onFailure } = this.#options;
    if (writer.isStale) onFailure(queueChangedError(writer.store.queue.name));
  }

  /** Resolves when `isLoaded` is true, or an attempt to load has failed. */
  async waitForLoad(): Promise<void> {
    if (this.#isLoaded) return;
    this.wake();
    await this.#running;
  }

  /** Starts the tasks that are due, and schedules the others. */
  wake(): void {
    const { clock, scheduler, signal, onFailure } = this.#options;
    if (this.#running !== undefined || signal.aborted) return;
    const delayMs = this.#getDelayMs();
    if (delayMs === Infinity) return;
    if (delayMs <= 0) {
      this.#running = this.#runTasks().catch(onFailure);
      return;
    }
    const sleepMs = Math.ceil(Math.min(delayMs, SLEEP_MAX_MS));
    const wakeAtMs = clock.monotonicMs() + sleepMs;
    if (wakeAtMs >= this.#wakeAtMs - 1) return;
    this.#cancelTimer();
    this.#wakeAtMs = wakeAtMs;
    this.#cancelTimer = scheduler.after(sleepMs, () => {
      this.#wakeAtMs = Infinity;
      this.wake();
    });
  }

  /** Updates the dispatcher after a write of any caller has been committed. */
  committed(write: StoreWrite): void {
    const { dispatcher } = this.#options;
    this.oldestWaiters.update(write);
    for (const offset of write.parked) dispatcher.finish(offset);
    for (const job of write.returned) {
      this.#activate(job, { isInherited: write.areJobsClaimed });
    }
    for (const key of write.endedChains) dispatcher.resumeKey(key);
    this.#hadChains = write.summary.chainCount > 0;
    this.#mayHaveStaleTimer ||= write.summary.runs.length > 0 &&
      write.returned.length + write.removed.length > 0;
    this.#firstTimer = findEarliest(this.#state.summary.runs);
  }

  /**
   * Adds to the dispatcher the delayed jobs below an offset that had returned before the
   * queue was loaded. They must follow the earlier jobs of their keys on the main line, so
   * call it as the scan advances.
   */
  placeJobsBefore(endOffset: number): void {
    const { dispatcher, clock } = this.#options;
    const jobs = this.#unplacedJobs;
    while ((jobs.at(-1)?.offset ?? Infinity) < endOffset) {
      this.#activate(jobs.pop()!, { isInherited: this.#hasInheritedJobs });
      dispatcher.activateDueJobs(clock.wallMs(), MOVED_JOBS_MAX);
    }
  }

  /**
   * Like `placeJobsBefore`, but for jobs that a worker claims. They have started, so no
   * job of their keys precedes them, even if the scan has not reached them.
   */
  placeClaimedJobs(offsets: readonly number[]): void {
    if (this.#unplacedJobs.length === 0) return;
    const claimed = new Set(offsets);
    const { placed = [], left = [] } = Object.groupBy(
      this.#unplacedJobs,
      ({ offset }) => claimed.has(offset) ? "placed" : "left",
    );
    this.#unplacedJobs = left;
    for (const job of placed) {
      this.#activate(job, { isInherited: this.#hasInheritedJobs });
    }
  }

  /** Adds `JobParking.copyJobs` to a write. */
  copyJobs(draft: Draft, jobs: readonly JobStatus[]): Promise<void> {
    return this.#parking.copyJobs(draft, jobs);
  }

  /** Deletes the entries of the ended jobs among some offsets, and releases their keys. */
  async forget(offsets: readonly number[]): Promise<void> {
    const { returned } = this.#state;
    while (offsets.some((offset) => returned.get(offset)?.isOpen === false)) {
      await this.#options.writer.run((draft) => this.#forget(draft, offsets));
    }
  }

  #listTasks(): Task[] {
    const { dispatcher, hasHadWorker } = this.#options;
    const parking = this.#parking;
    const getParkDelayMs = (delayMs: number): number =>
      hasHadWorker() ? delayMs : Infinity;
    return [{
      getDelayMs: () => this.#getReturnDelayMs(),
      run: () => this.#write((draft) => this.#returnDueJobs(draft)),
    }, {
      getDelayMs: () => {
        const delayMs = this.#linger("forget", this.#state.endedCount);
        // The end of a guard releases the next jobs of its key.
        return delayMs < Infinity && this.hasChains ? 0 : delayMs;
      },
      run: () =>
        this.#write((draft) =>
          this.#forget(draft, this.#state.returned.keys())
        ),
    }, {
      getDelayMs: () => dispatcher.arrivals.size > 0 ? 0 : Infinity,
      run: () => this.#write((draft) => parking.checkArrivals(draft)),
    }, {
      getDelayMs: () =>
        getParkDelayMs(this.#linger("park", dispatcher.longWaits.size)),
      run: () =>
        this.#write(async (draft) => {
          await parking.parkLongWaits(draft);
          if (dispatcher.longWaits.size === 0) {
            this.#lingerSinceMs.park = undefined;
          }
        }),
    }, {
      getDelayMs: () =>
        getParkDelayMs(this.#hasTooManyBlockedJobs ? 0 : Infinity),
      run: () => this.#write((draft) => parking.parkBlockedJobs(draft)),
    }, {
      getDelayMs: () => this.#hasObsoleteChains ? 0 : Infinity,
      run: () => this.#releaseChains(),
    }, {
      // The statistics name the job of the first timer.
      getDelayMs: () => this.#linger("drop", this.#mayHaveStaleTimer ? 1 : 0),
      run: () => this.#write((draft) => this.#dropStaleTimers(draft)),
    }];
  }

  /** Whether jobs wait for their keys, although the queue no longer orders by key. */
  get #hasObsoleteChains(): boolean {
    const { isByKey, store } = this.#options.writer.store.queue;
    return !isByKey && store.summary.chainCount > 0 &&
      this.#releasePosition !== undefined;
  }

  async #releaseChains(): Promise<boolean> {
    let next: number | undefined;
    await this.#write(async (draft) => {
      next = await releaseChains(draft, this.#releasePosition!);
    });
    this.#releasePosition = next;
    return true;
  }

  get #hasTooManyBlockedJobs(): boolean {
    const { dispatcher: { blocked }, share } = this.#options;
    return blocked.size > BLOCKED_JOBS_MAX ||
      (blocked.size > 0 && share.countFree() === 0);
  }

  #getDelayMs(): number {
    let delayMs = this.#isLoaded ? Infinity : 0;
    for (const task of this.#tasks) {
      delayMs = Math.min(delayMs, task.getDelayMs());
    }
    if (delayMs === Infinity) return delayMs;
    return Math.max(
      delayMs,
      this.#retryAtMs - this.#options.clock.monotonicMs(),
    );
  }

  /** Returns the time until a task with `count` jobs should run. */
  #linger(task: "park" | "forget" | "drop", count: number): number {
    if (count === 0) {
      this.#lingerSinceMs[task] = undefined;
      return Infinity;
    }
    if (count >= LINGER_JOBS_MAX || this.#isMemoryShort) return 0;
    const nowMs = this.#options.clock.monotonicMs();
    return (this.#lingerSinceMs[task] ??= nowMs) + LINGER_MS - nowMs;
  }

  /** Runs each task that is due once. Loading comes before any other. */
  async #runTasks(): Promise<void> {
    const { clock, signal, warn, onChange } = this.#options;
    let hasProgress = false;
    // The caller may be in the middle of a turn.
    await Promise.resolve();
    try {
      if (!this.#isLoaded) {
        await this.#load();
        hasProgress = true;
      } else {
        for (const task of this.#tasks) {
          if (task.getDelayMs() <= 0 && await task.run()) hasProgress = true;
        }
      }
      this.#error = undefined;
    } catch (error) {
      if (signal.aborted) return;
      if (!isProglogError(error)) throw error;
      const isNews = error.code !== "not_leader" &&
        error.code !== this.#error?.code;
      if (isNews) {
        warn("cannot move the waiting jobs of a queue", {
          reason: error.message,
        });
      }
      this.#error = error;
      // The next instance of the queue repairs the store.
      if (this.#isLoaded && this.#options.writer.store.needsRepair) throw error;
    }
    if (this.#error !== undefined) {
      this.#retryAtMs = clock.monotonicMs() + RETRY_MS;
    } else if (!hasProgress) this.#retryAtMs = clock.monotonicMs() + STALL_MS;
    this.#running = undefined;
    onChange();
  }

  /** Adds the returned jobs to the dispatcher, after any repair or building of chains. */
  async #load(): Promise<void> {
    const { replica, writer, signal, warn } = this.#options;
    const { store } = writer;
    await this.#options.waitForEarlierWrites?.();
    if (store.needsRepair) {
      const lostEnd = store.id === undefined
        ? 0
        : replica.findLostEnd(store.id);
      const lostJobs = await repairStore(writer, lostEnd);
      warn("repaired the store of a queue after a loss of records", {
        lostJobs,
      });
    }
    if (store.needsChains) await buildChains(writer, this.#options.isPinned);
    await writer.run(async ({ timeSlicer }) => {
      const isInherited = this.#hasInheritedJobs;
      const unplaced: PlacedJob[] = [];
      for (const offset of this.#listReturnedJobs()) {
        await timeSlicer.yieldIfDue();
        const job = await readWhenWarm(
          { signal },
          () => store.readReturned(offset),
        );
        if (
          store.queue.isByKey && !this.#isRetry(job) && job.state === "delayed"
        ) {
          unplaced.push({ ...job, record: EMPTY_BYTES });
        } else this.#activate(job, { isInherited });
      }
      this.#unplacedJobs = unplaced.sort((a, b) => b.offset - a.offset);
    });
    this.#isLoaded = true;
  }

  /** Returns the open jobs that have returned. Failed ones come first, because they block their keys. */
  #listReturnedJobs(): number[] {
    const { clock, writer: { store: { queue } } } = this.#options;
    const { started = [], other = [] } = Object.groupBy(
      queue.store.returned.keys().filter((it) => isJobActive(queue, it)),
      (offset) => {
        const failure = queue.failed.get(offset);
        return failure && hasStarted(failure, clock.wallMs())
          ? "started"
          : "other";
      },
    );
    return [...started, ...other];
  }

  /** Adds a returned job to the dispatcher, unless it has ended. */
  #activate(
    job: PlacedJob,
    { isInherited }: { readonly isInherited: boolean },
  ): void {
    const { dispatcher, clock, writer: { store: { queue } } } = this.#options;
    const { offset, state } = job;
    if (!isJobActive(queue, offset) || dispatcher.get(offset)) return;
    const failure = queue.failed.get(offset);
    const { attempts, dueMs } = failure ?? job;
    const isRetry = this.#isRetry(job);
    const origin = state === "blocked" ? "chain" : "timer";
    dispatcher.add(
      {
        offset,
        attempts,
        dueMs,
        isRetry,
        origin,
        isInherited,
        key: queue.isByKey ? job.key : undefined,
        reason: failure?.reason || job.reason,
        appendTimeMs: job.appendTimeMs,
        storedAttempts: job.attempts,
      },
      // A delayed job must not pass the jobs in memory that were due earlier.
      state === "delayed" && !isRetry ? 0 : clock.wallMs(),
    );
  }

  /**
   * Reports whether a returned job already has a place among the jobs of its key, because
   * it has started before or its chain has released it.
   */
  #isRetry({ offset, state }: PlacedJob): boolean {
    const { failed } = this.#options.writer.store.queue;
    return state !== "delayed" || failed.has(offset);
  }

  #getReturnDelayMs(): number {
    const { clock, hasHadWorker, getOrderedEnd } = this.#options;
    const timer = this.#firstTimer;
    if (timer === undefined || !hasHadWorker()) return Infinity;
    if (timer.offset >= getOrderedEnd()) return Infinity;
    const delayMs = timer.dueMs - clock.wallMs();
    return delayMs > 0 || this.#countRoom() > 0 ? delayMs : Infinity;
  }

  /** Returns the number of jobs that should return now. It waits for half of the demand. */
  #countRoom(): number {
    const { dispatcher, share, getDemand } = this.#options;
    const demand = getDemand();
    const pendingCount = dispatcher.returnedReadyCount +
      dispatcher.arrivals.size;
    if (pendingCount > demand / 2) return 0;
    // Due jobs must make progress even if others have filled the memory.
    const freeCount = Math.max(share.countFree(), pendingCount === 0 ? 1 : 0);
    return Math.min(demand - pendingCount, freeCount);
  }

  async #returnDueJobs({ write, timers, timeSlicer }: Draft): Promise<void> {
    const nowMs = this.#options.clock.wallMs();
    const countMax = this.#countRoom();
    const endOffset = this.#options.getOrderedEnd();
    const taken = new Set<number>();
    let sizeBytes = 0;
    write.space = "margin";
    for (let count = 0; count < MOVED_JOBS_MAX && !write.isFull; count++) {
      if (taken.size >= countMax || sizeBytes >= RETURNED_BYTES_MAX) return;
      const timer = await timers.takeDue({ nowMs, endOffset });
      if (timer === undefined) return;
      await timeSlicer.take("job_move", 0);
      const job = await timers.findJob(timer);
      if (job === undefined || taken.has(job.offset)) continue;
      write.takeBack(job);
      taken.add(job.offset);
      sizeBytes += job.record.length;
    }
  }

  async #dropStaleTimers({ timers, timeSlicer }: Draft): Promise<boolean> {
    const isComplete = await timers.dropStale(MOVED_JOBS_MAX, timeSlicer);
    this.#mayHaveStaleTimer = !isComplete;
    if (isComplete) this.#lingerSinceMs.drop = undefined;
    return true;
  }

  #forget(draft: Draft, offsets: Iterable<number>): Promise<void> {
    const { dispatcher, share } = this.#options;
    const isCrowded = dispatcher.blocked.size > BLOCKED_JOBS_MAX / 8 ||
      share.countFree() < RELEASED_JOBS_MAX;
    const releasedMax = isCrowded ? 1 : RELEASED_JOBS_MAX;
    this.#lingerSinceMs.forget = undefined;
    return forgetEndedJobs(draft, { offsets, releasedMax });
  }

  /** Commits a plan, and reports whether it or its write had any effect. */
  async #write(
    plan: (draft: Draft) => Promise<boolean | void>,
  ): Promise<boolean> {
    const { writer, dispatcher, clock } = this.#options;
    let moving: readonly number[] = [];
    try {
      return await writer.run(async (draft) => {
        const { write } = draft;
        moving = write.parked;
        const hasEffect = await plan(draft);
        const earlier = this.#firstTimer ? [this.#firstTimer] : [];
        this.#firstTimer = findEarliest([...earlier, ...write.timers]);
        return hasEffect === true || !write.isEmpty || draft.timers.isChanged;
      });
    } catch (error) {
      this.#firstTimer = findEarliest(this.#state.summary.runs);
      for (const offset of moving) dispatcher.abortMove(offset, clock.wallMs());
      throw error;
    } finally {
      this.#parking.isCreatingChain = false;
    }
  }
}
