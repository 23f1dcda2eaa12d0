/**
 * Moves the jobs of a queue from its log to the workers. It reads ahead until a
 * job is ready, assigns the jobs that can start, and sleeps until a record
 * arrives or a job is due. It runs in turns, each of which does a bounded
 * amount of work and then yields to the event loop.
 *
 * A job is assigned only after its record has been read. While a read is cold,
 * no other job is assigned, so jobs start in the same order as with warm reads.
 */
import { assert } from "../../../../core/assert.ts";
import type {
  JobDispatcher,
  JobStatus,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import { isPassing } from "../../../../core/cluster/queues/job_states.ts";
import type { QueueLimits } from "../../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import type { Clock, Scheduler } from "../../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { offset as toOffset } from "../../../../core/ids.ts";
import {
  QUEUE_DEFERRED_JOBS_MAX,
  QUEUE_WAITING_JOBS_MAX,
} from "../../../../core/limits.ts";
import { findLostRange } from "../../../../core/pack/lost_records.ts";
import type { OffsetRange } from "../../../../core/pack/run.ts";
import { afterPoll, sleep } from "../../../../core/timing/time.ts";
import { waitForRead } from "../../cold_reads.ts";
import { readSingleRecord, type ServedLog } from "../../replica.ts";
import type { RecordBatch } from "../../types.ts";
import { isUnreadable, JobScanner, type ScanResult } from "./job_scanner.ts";
import type { OutcomeWriter } from "../outcomes/outcome_writer.ts";
import type { JobMover } from "../store/job_mover.ts";
import type { JobStore } from "../store/job_store.ts";
import { RejectedJobs } from "./rejected_jobs.ts";
import type { Takeover } from "./takeover.ts";
import type { WorkerLeases } from "./worker_leases.ts";
import type { AssignedJob } from "../worker_link.ts";
import type { DeferredJobs } from "./deferred_jobs.ts";
import type { JobShare } from "./job_memory.ts";
import type { QueueThrottle, ThrottledPartition } from "./queue_throttle.ts";

/**
 * Limits on the work of one turn. A job that exceeds the byte limit is sent
 * alone.
 */
const SCAN_STEPS_MAX = 1;
const MOVED_JOBS_MAX = 4_096;
const LOADED_JOBS_MAX = 64;
const ASSIGNED_JOBS_MAX = 1_000;
const ASSIGNED_BYTES_MAX = 1024 * 1024;
/** Maximum sleep, because the wall clock may jump. */
const SLEEP_MAX_MS = 60_000;
/** Delay before a record that was damaged or missing is read again. */
const READ_RETRY_MS = 1_000;
/** Delay before a queue checks whether other queues have released memory. */
const MEMORY_RETRY_MS = 1_000;

/** The dependencies of a `JobPump`. */
export interface JobPumpOptions {
  readonly log: ServedLog;
  readonly state: QueueState;
  readonly dispatcher: JobDispatcher;
  readonly deferred: DeferredJobs;
  readonly share: JobShare;
  readonly store: JobStore;
  readonly mover: JobMover;
  readonly takeover: Takeover;
  readonly leases: WorkerLeases;
  readonly writer: OutcomeWriter;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  /** Ends the queue if its leader has stepped down. */
  readonly endIfFenced: () => void;
  /** Reports whether a worker has used the queue under this leader. */
  readonly hasHadWorker: () => boolean;
  /** Reports whether a transient worker may take a ready job now. */
  readonly mayTake: (job: JobStatus) => boolean;
  /** Withholds the jobs that an operator is changing, or that newer ones have replaced. */
  readonly withholdDecidedJobs: () => void;
  /** Reports whether an operator has paused the queue. */
  readonly isPaused: () => boolean;
  readonly findLimits: () => QueueLimits | undefined;
  /** Returns the limiter of the queue, if it has a limit. */
  readonly findThrottle: () => QueueThrottle | undefined;
  readonly onFailure: (cause: unknown) => void;
}

/** The scheduling loop of one queue. */
export class JobPump implements ThrottledPartition {
  /** The transient workers that wait for a job. Each is called once. */
  readonly readyListeners = new Set<() => void>();
  /** The scanned jobs whose due time is unreadable. */
  readonly rejected: RejectedJobs;
  readonly #options: JobPumpOptions;
  readonly #scanner: JobScanner;
  readonly #share: JobShare;
  #cancelTimer: () => void = () => undefined;
  /** The limiter as of the current or last turn. */
  #throttle: QueueThrottle | undefined;
  /** The limit on running jobs in this partition, as of the current or last turn. */
  #runningMax = Infinity;
  /** Whether the last turn found no reason to suspend assignments. */
  #mayAssign = false;
  #isWaitingForRecords = false;
  /** Cancels the turn that `runAfterPoll` has scheduled, if there is one. */
  #cancelRunAfterPoll: (() => void) | undefined;
  /** Whether the last scan stopped at a damaged or missing record. */
  #hasUnreadableRecord = false;
  /** The cold read after which the next turn runs, if there is one. */
  #coldRead: Cold | undefined;
  /** The offset below which a "deleted" outcome has been written. */
  #reportedDeletedOffset = 0;
  /** The lowest offset of the log in the previous turn. */
  #lastLowestOffset = 0;
  /** The jobs below that offset that the dispatcher may still have. */
  #deletedOffsets: number[] = [];
  /** The outcomes that are yet to be written: "deleted" for lost jobs, "done" for gaps. */
  readonly #skipped: {
    kind: "done" | "deleted";
    offset: number;
    count: number;
  }[] = [];

  constructor(options: JobPumpOptions) {
    this.#options = options;
    this.#share = options.share;
    this.rejected = new RejectedJobs(options);
    this.#scanner = new JobScanner({
      ...options,
      canPark: () => options.mover.canPark,
      inheritedEnd: options.takeover.inheritedEnd,
      ignoresDelays: () => options.findLimits()?.ignoresDelays === 1,
      findDueTimer: () => {
        const timer = options.mover.firstTimer;
        return timer && timer.dueMs <= options.clock.wallMs()
          ? timer
          : undefined;
      },
      onAdvance: (offset) => options.mover.placeJobsBefore(offset),
      onLost: (range) => this.#skip("deleted", range),
      onGap: (range) => this.#skip("done", range),
      onUnreadableDueTime: (offset, problem) =>
        this.rejected.add(offset, problem),
    });
    options.signal.addEventListener("abort", () => {
      this.#cancelTimer();
      this.#cancelRunAfterPoll?.();
      this.#throttle?.remove(this);
      this.#mayAssign = false;
    });
  }

  /** The number of jobs that workers hold, or an upper bound while one is absent. */
  get runningCount(): number {
    const { dispatcher, takeover, mover } = this.#options;
    const isUnknown = !takeover.isOver && takeover.inheritedEnd > 0 &&
      (!mover.isLoaded || this.#hasUnreadInheritedJobs ||
        dispatcher.arrivals.size > 0);
    return isUnknown
      ? Infinity
      : dispatcher.runningCount + dispatcher.heldCount;
  }

  get #hasUnreadInheritedJobs(): boolean {
    const { takeover, log } = this.#options;
    const end = Math.min(takeover.inheritedEnd, log.stableOffset);
    return !takeover.isOver && this.#scanner.nextOffset < end;
  }

  /**
   * The offset below which a delayed job may return from the store. With order by key, the
   * scan must first have found the earlier jobs of its key, and those that may be running.
   */
  get orderedEnd(): number {
    if (!this.#options.state.isByKey || this.#scanner.isAtEnd) return Infinity;
    return this.#hasUnreadInheritedJobs ? 0 : this.#scanner.nextOffset;
  }

  get isReading(): boolean {
    return this.#coldRead !== undefined;
  }

  /** Whether the rate limit or the limit on running jobs holds back a job that is due. */
  get isThrottled(): boolean {
    const { dispatcher, isPaused, findThrottle, signal } = this.#options;
    const throttle = signal.aborted ? undefined : findThrottle();
    return throttle !== undefined && dispatcher.firstReady !== undefined &&
      !isPaused() && throttle.holdsBack(this);
  }

  /** Reports whether the limit on running jobs lets a worker keep a job that it claims. */
  admitsClaim(offset: number): boolean {
    const { dispatcher, findThrottle } = this.#options;
    return dispatcher.get(offset)?.state === "running" ||
      (dispatcher.runningCount < this.#runningMax && !findThrottle()?.isFull());
  }

  /** Whether a limit on waiting jobs prevents later ones from being read. */
  get isAtLimit(): boolean {
    const { dispatcher, deferred, clock, mover } = this.#options;
    if (dispatcher.hasReadyJob || this.#isBelowWaitingLimit(1)) return false;
    if (mover.isFreeingMemory) return false;
    return !this.#scanner.isAtEnd || deferred.firstDueMs <= clock.wallMs();
  }

  /** Whether all records of the log have been scanned. */
  get isAtEnd(): boolean {
    return this.#scanner.isAtEnd;
  }

  /** Schedules a turn to run as soon as possible. */
  wake(): void {
    this.#runAfter(0);
  }

  /**
   * Schedules a turn if the log's lowest offset has changed. There is no
   * notification for that, so it must be polled.
   */
  wakeIfTrimmed(): void {
    if (this.#options.log.lowestOffset !== this.#lastLowestOffset) this.wake();
  }

  /** Resolves when a job is ready, or when there is nothing more to read. */
  async waitForScan(): Promise<void> {
    await this.#options.mover.waitForLoad();
    this.run();
    while (
      this.#needsScan(this.#options.clock.wallMs()) &&
      !this.#hasUnreadableRecord
    ) {
      await this.#pause(this.#coldRead);
    }
  }

  /**
   * Resolves when the jobs that can start have been assigned, or when
   * `isWaiting` returns false.
   */
  async waitForAssignments(isWaiting: () => boolean): Promise<void> {
    await this.waitForScan();
    while (this.#coldRead !== undefined && isWaiting()) {
      await this.#pause(this.#coldRead);
      await this.waitForScan();
    }
  }

  /**
   * Resolves when the dispatcher has the jobs that a worker claims, unless they
   * are far beyond the leader's memory. Rejects with `unavailable`.
   */
  async loadJobs(offsets: readonly number[]): Promise<void> {
    const { clock, dispatcher, mover } = this.#options;
    if (offsets.length > 0 && !mover.isLoaded) {
      await mover.waitForLoad();
      await this.#pauseAfter(mover.isLoaded ? "read" : "unreadable");
    }
    const last = offsets.reduce((max, offset) => Math.max(max, offset), -1);
    while (this.#scanner.nextOffset <= last && this.#isBelowWaitingLimit(2)) {
      const result = this.#scanner.step(
        clock.wallMs(),
        this.#share.countFree(),
        last + 1,
      );
      if (result === "at_end" || this.#scanner.nextOffset > last) break;
      await this.#pauseAfter(result);
    }
    mover.placeClaimedJobs(offsets);
    // An earlier leader may have had more memory or a faster clock, so a job may be
    // deferred or ahead of the scan.
    let readCount = 0;
    for (const offset of offsets) {
      while (!dispatcher.get(offset) && this.#share.fitsClaimedJob()) {
        const result = this.#scanner.load(offset, clock.wallMs());
        if (result !== "read" || ++readCount % LOADED_JOBS_MAX === 0) {
          await this.#pauseAfter(result);
        }
        if (result === "read") break;
      }
    }
  }

  /** Runs one turn, and returns the number of jobs that a transient worker may take. */
  prepareTake(): number {
    this.#runTurn();
    if (this.readyListeners.size > 0) this.wake();
    return this.#countTakeable();
  }

  /** Charges the jobs that a transient worker has taken to the rate limit. */
  recordTake(count: number): void {
    this.#throttle?.recordStarts(this, count);
  }

  /** Calls and removes the `readyListeners`. */
  notifyListeners(): void {
    for (const listener of [...this.readyListeners]) {
      if (this.readyListeners.delete(listener)) listener();
    }
  }

  /** Runs one turn, and schedules the next. */
  run(): void {
    this.#runTurn();
    if (this.readyListeners.size > 0 && this.#countTakeable() > 0) {
      this.notifyListeners();
    }
  }

  #countTakeable(): number {
    const { dispatcher: { firstReady }, mayTake } = this.#options;
    if (!this.#mayAssign || firstReady === undefined) return 0;
    const allowedCount = this.#throttle?.countAvailable() ?? Infinity;
    const count = Math.min(allowedCount, this.#freeCount, MOVED_JOBS_MAX);
    return count > 0 && mayTake(firstReady) ? count : 0;
  }

  /** The number of jobs that the limit of this partition lets start. */
  get #freeCount(): number {
    return Math.max(0, this.#runningMax - this.runningCount);
  }

  #runTurn(): void {
    const { dispatcher, deferred, clock, signal, mover, takeover } =
      this.#options;
    this.#options.endIfFenced();
    mover.checkCurrent();
    if (signal.aborted) return;
    if (deferred.count > 0 && mover.canPark) this.#scanner.rewind();
    const throttle = this.#options.findThrottle();
    if (throttle !== this.#throttle) this.#throttle?.remove(this);
    this.#throttle = throttle;
    this.#runningMax = this.#options.findLimits()?.partitionRunningMax ??
      Infinity;
    const nowMs = clock.wallMs();
    const waitMs = takeover.poll();
    if (waitMs === 0) dispatcher.releaseHeldJobs(MOVED_JOBS_MAX);
    const isCleanupComplete = this.#dropDeleted({ mayReport: waitMs === 0 });
    mover.placeJobsBefore(this.#scanner.nextOffset);
    dispatcher.activateDueJobs(nowMs, MOVED_JOBS_MAX);
    this.#withholdJobs();
    this.#hasUnreadableRecord = false;
    let hasMoreWork = !isCleanupComplete;
    for (let steps = 0; this.#coldRead === undefined; steps++) {
      if (isCleanupComplete && !this.#assignJobs()) {
        hasMoreWork = true;
      }
      if (hasMoreWork || steps === SCAN_STEPS_MAX || !this.#needsScan(nowMs)) {
        break;
      }
      if (this.#coldRead !== undefined) break;
      const countMax = this.#share.countStepJobs();
      const result = this.#scanner.sweep(nowMs, countMax) ??
        this.#scanner.step(nowMs, countMax);
      this.#withholdJobs();
      if (isCold(result)) this.#runWhenWarm(result);
      this.#hasUnreadableRecord = result === "unreadable";
      if (this.#hasUnreadableRecord) break;
    }
    if (waitMs === 0) this.#reportSkipped();
    this.#share.update();
    mover.wake();
    hasMoreWork ||= waitMs === 0 && dispatcher.heldCount > 0;
    hasMoreWork ||= this.#needsScan(nowMs) && !this.#hasUnreadableRecord &&
      this.#coldRead === undefined;
    this.#scheduleNextTurn(hasMoreWork ? 0 : waitMs || SLEEP_MAX_MS);
    if (signal.aborted) return;
    const isActive = !this.#options.isPaused();
    this.#mayAssign = isActive && isCleanupComplete;
    if (throttle === undefined) return;
    const next = this.readyListeners.size > 0
      ? dispatcher.firstReady
      : dispatcher.peek();
    // A job that waits for a higher bound must not get turns, which would follow without a pause.
    throttle.update(this, {
      isWaiting: isActive && this.#freeCount > 0 && next !== undefined &&
        !takeover.isAwaitingBound(next.offset),
    });
  }

  /** Takes the jobs that must not start from the dispatcher. */
  #withholdJobs(): void {
    this.#options.withholdDecidedJobs();
    this.rejected.settle();
  }

  /**
   * Like `run`, but after the requests that have already arrived, so that the results of
   * many lead to one delivery. Unlike `wake`, it adds no delay of a timer.
   */
  runAfterPoll(): void {
    const { scheduler, signal } = this.#options;
    if (signal.aborted) return;
    this.#cancelRunAfterPoll ??= afterPoll(scheduler, () => {
      this.#cancelRunAfterPoll = undefined;
      this.runOrFail();
    });
  }

  /** Like `run`, but ends the queue instead of throwing. */
  runOrFail(): void {
    try {
      this.run();
    } catch (error) {
      this.#options.onFailure(error);
    }
  }

  #needsScan(nowMs: number): boolean {
    if (this.#needsMoreJobs && !this.#scanner.isAtEnd) return true;
    const { dispatcher, deferred } = this.#options;
    return !dispatcher.hasReadyJob && deferred.getSweepDelayMs(nowMs) === 0 &&
      this.#share.countFree() > 0;
  }

  get #needsMoreJobs(): boolean {
    const { dispatcher, mover } = this.#options;
    // The jobs that have returned precede those of the main line.
    return mover.isLoaded && !mover.isBacklogged &&
      !this.#scanner.isWaitingForStore &&
      (!dispatcher.hasReadyJob || this.#hasUnreadInheritedJobs) &&
      this.#isBelowWaitingLimit(1);
  }

  /**
   * Reports whether the number of waiting jobs is below `factor` times the
   * limit, and there is memory for another.
   */
  #isBelowWaitingLimit(factor: number): boolean {
    const { dispatcher, deferred, state } = this.#options;
    // Deferred jobs take memory only as gaps between the runs of finished jobs.
    const waitingCount = dispatcher.unfinishedCount - dispatcher.runningCount +
      Math.min(deferred.count, state.finished.runs.length);
    return waitingCount < factor * QUEUE_WAITING_JOBS_MAX &&
      deferred.count < factor * QUEUE_DEFERRED_JOBS_MAX &&
      this.#share.countFree() > 0;
  }

  /** Assigns the jobs that can start. Returns false if more work remains. */
  #assignJobs(): boolean {
    if (this.#options.isPaused()) return true;
    const { dispatcher, takeover } = this.#options;
    const assigned = new Map<string, AssignedJob[]>();
    const allowedCount = Math.min(
      this.#throttle?.countAllowed(this) ?? Infinity,
      this.#freeCount,
    );
    let [count, bytes, startedCount] = [0, 0, 0];
    for (; count < ASSIGNED_JOBS_MAX && bytes < ASSIGNED_BYTES_MAX; count++) {
      const candidate = dispatcher.peek();
      if (candidate === undefined || startedCount === allowedCount) break;
      if (takeover.reserve(candidate.offset) === 0) break;
      const batch = this.#read(candidate.offset);
      if (isCold(batch)) {
        this.#runWhenWarm(batch);
        break;
      }
      const next = dispatcher.assignNext();
      assert(next === candidate && next.worker !== undefined, "Wrong next job");
      if (batch === undefined) {
        this.#postpone(next);
        continue;
      }
      if (batch === "lost") {
        this.#dropLost(next);
        continue;
      }
      const { worker } = next;
      const job = this.#toAssignedJob(next, batch);
      bytes += job.record.length;
      startedCount += 1;
      const jobs = assigned.get(worker);
      if (jobs === undefined) assigned.set(worker, [job]);
      else jobs.push(job);
    }
    this.#throttle?.recordStarts(this, startedCount);
    let allDelivered = true;
    for (const [name, jobs] of assigned) {
      allDelivered = this.#deliver(name, jobs) && allDelivered;
    }
    return allDelivered && count < ASSIGNED_JOBS_MAX &&
      bytes < ASSIGNED_BYTES_MAX;
  }

  /**
   * Sends jobs to a worker. If its call has ended, releases them and returns
   * false.
   */
  #deliver(name: string, jobs: readonly AssignedJob[]): boolean {
    const { dispatcher, leases } = this.#options;
    const offsets = jobs.map(({ offset }) => offset);
    if (leases.getLink(name)?.deliver(jobs)) {
      leases.extend(name, offsets);
      return true;
    }
    dispatcher.join(name, 0);
    for (const offset of offsets) {
      dispatcher.settle(offset);
      dispatcher.release(offset);
    }
    return false;
  }

  /**
   * Reads a job's record. Returns undefined if it is damaged or missing here.
   * While the archive fails, the read stays cold, which keeps the jobs in order.
   */
  #read(offset: number): RecordBatch | "lost" | undefined | Cold {
    try {
      const { log, store, leases, dispatcher } = this.#options;
      const link = leases.getLink(dispatcher.peekWorker() ?? "");
      const batch = readSingleRecord(store, offset, link?.readAdmission);
      // A compaction that was running when it was turned off may remove a job.
      const isInGap = batch === undefined && log.mayHaveGaps &&
        offset >= log.lowestOffset && offset < log.stableOffset;
      return isInGap ? "lost" : batch;
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      if (findLostRange(error) !== undefined) return "lost";
      const { scheduler, signal } = this.#options;
      return isArchiveFailure(error)
        ? { cold: sleep(scheduler, READ_RETRY_MS, signal) }
        : undefined;
    }
  }

  #toAssignedJob(job: JobStatus, batch: RecordBatch): AssignedJob {
    const { offset, attempt } = job;
    const { dispatcher, takeover } = this.#options;
    if (takeover.takeStarted(job)) dispatcher.markStarted(offset);
    return {
      offset,
      attempt,
      epoch: this.#options.state.epoch,
      isRedelivered: job.mayHaveStarted,
      appendTimeMs: batch.appendTimeMs,
      record: batch.buffer.subarray(batch.recordsStart),
    };
  }

  /**
   * Reschedules a job whose record is unreadable, without counting an attempt.
   */
  #postpone({ offset, attempts }: JobStatus): void {
    const { dispatcher, clock } = this.#options;
    dispatcher.settle(offset);
    dispatcher.retry(offset, {
      attempts,
      dueMs: clock.wallMs() + READ_RETRY_MS,
    });
  }

  /** Drops a job whose loss was accepted after it had been scanned. */
  #dropLost({ offset }: JobStatus): void {
    const { dispatcher, state, writer } = this.#options;
    dispatcher.finish(offset);
    if (state.store.returned.has(offset)) {
      writer.write([{ kind: "dropped", offset }]);
    } else this.#skip("deleted", { fromOffset: offset, endOffset: offset + 1 });
  }

  /** Queues the outcome of offsets that will never run. */
  #skip(
    kind: "done" | "deleted",
    { fromOffset, endOffset }: OffsetRange,
  ): void {
    const last = this.#skipped.at(-1);
    const count = endOffset - fromOffset;
    if (last?.kind === kind && last.offset + last.count === fromOffset) {
      last.count += count;
    } else this.#skipped.push({ kind, offset: fromOffset, count });
  }

  /** Commits the outcomes of the skipped offsets. */
  #reportSkipped(): void {
    if (this.#skipped.length === 0 || !this.#options.hasHadWorker()) return;
    this.#options.writer.write(this.#skipped.splice(0));
  }

  /**
   * Drops the jobs that a trim or retention has deleted, and commits a
   * "deleted" outcome once no worker can finish any of them. Returns false if
   * it reached the work limit of one turn.
   */
  #dropDeleted({ mayReport }: { readonly mayReport: boolean }): boolean {
    const { log, state, dispatcher, writer } = this.#options;
    const end = log.lowestOffset;
    const isTrimmed = end !== this.#lastLowestOffset;
    this.#lastLowestOffset = end;
    const { floor } = state.finished;
    if (end <= Math.max(floor, this.#reportedDeletedOffset)) return true;
    if (isTrimmed) {
      const { deferred, clock } = this.#options;
      const range = { fromOffset: 0, endOffset: end };
      deferred.invalidate(range, clock.wallMs());
      this.#deletedOffsets = dispatcher.listRange(range)
        .map((job) => job.offset)
        .filter((offset) => !state.store.returned.has(offset));
    }
    const offsets = this.#deletedOffsets;
    const inUse: number[] = [];
    for (let count = 0; count < MOVED_JOBS_MAX && offsets.length > 0;) {
      const offset = offsets.pop()!;
      const jobState = dispatcher.get(offset)?.state;
      if (jobState === "running" || isPassing(jobState)) inUse.push(offset);
      else {
        // A job that has returned has a copy of its record.
        if (!state.store.returned.has(offset)) dispatcher.finish(offset);
        count += 1;
      }
    }
    const isComplete = offsets.length === 0;
    for (const offset of inUse) offsets.push(offset);
    if (!isComplete) return false;
    // Nothing is written before the first worker joins, so that inspecting a
    // queue has no side effects.
    if (inUse.length > 0 || !mayReport || !this.#options.hasHadWorker()) {
      return true;
    }
    this.#reportedDeletedOffset = end;
    writer.write([{ kind: "deleted", offset: floor, count: end - floor }]);
    return true;
  }

  #scheduleNextTurn(delayMaxMs: number): void {
    const { log, dispatcher, clock, signal, onFailure } = this.#options;
    const dueInMs = Math.max(0, dispatcher.nextDueMs - clock.wallMs());
    const readRetryMs = this.#hasUnreadableRecord
      ? READ_RETRY_MS
      : SLEEP_MAX_MS;
    this.#runAfter(
      Math.min(delayMaxMs, dueInMs, readRetryMs, this.#scanDelayMs),
    );
    if (this.#isWaitingForRecords || !this.#needsMoreJobs) return;
    if (!this.#scanner.isAtEnd) return;
    this.#isWaitingForRecords = true;
    log.whenReadable(toOffset(log.stableOffset), signal).then(() => {
      this.#isWaitingForRecords = false;
      this.run();
    }).catch(onFailure);
  }

  /** The time after which a scan may become possible without any event of this queue. */
  get #scanDelayMs(): number {
    const { dispatcher, deferred, clock } = this.#options;
    if (
      dispatcher.hasReadyJob || this.#hasUnreadableRecord ||
      this.#coldRead !== undefined
    ) return Infinity;
    return this.#share.countFree() === 0
      ? MEMORY_RETRY_MS
      : deferred.getSweepDelayMs(clock.wallMs());
  }

  /** Suspends all reads until a cold one can be repeated, and then runs a turn. */
  #runWhenWarm(read: Cold): void {
    this.#coldRead = read;
    read.cold.then(() => {
      this.#coldRead = undefined;
      this.run();
    }).catch(this.#options.onFailure);
  }

  #runAfter(delayMs: number): void {
    const { scheduler, signal } = this.#options;
    this.#cancelTimer();
    if (signal.aborted) return;
    this.#cancelTimer = scheduler.after(delayMs, () => this.runOrFail());
  }

  /** Pauses between two steps of a scan. Rejects with `unavailable` if the last one failed. */
  async #pauseAfter(result: ScanResult): Promise<void> {
    if (result === "unreadable") {
      throw new ProglogError(
        "unavailable",
        "The leader cannot read the jobs now",
      );
    }
    this.#share.update();
    await this.#pause(isCold(result) ? result : undefined);
  }

  /**
   * Waits for a cold read, or else yields to the event loop. Throws if the queue
   * has ended.
   */
  async #pause(read: Cold | undefined): Promise<void> {
    const { scheduler, signal } = this.#options;
    await (read === undefined
      ? sleep(scheduler, 0)
      : waitForRead(read, signal));
    signal.throwIfAborted();
  }
}

function isArchiveFailure(error: unknown): boolean {
  return isProglogError(error) && error.details["kind"] === "archive";
}
