/**
 * Moves the jobs of a queue from its log to the workers. It reads ahead until one job
 * is ready, hands out what can start, and sleeps until a record arrives or a job is
 * due. Each turn does a bounded amount of work.
 */
import type {
  JobDispatcher,
  JobStatus,
} from "../../../core/cluster/job_dispatcher.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { offset as offsetOf } from "../../../core/ids.ts";
import { QUEUE_WAITING_JOBS_MAX } from "../../../core/limits.ts";
import { readSingleRecord, type ServedLog } from "../replica.ts";
import { isUnreadable, JobScanner } from "./job_scanner.ts";
import type { OutcomeWriter } from "./outcome_writer.ts";
import type { WorkerLeases } from "./worker_leases.ts";
import type { HandedJob } from "./worker_link.ts";

/** Bounds of one turn. A job that is larger than the limit goes alone. */
const SCAN_STEPS_MAX = 1;
const MOVED_JOBS_MAX = 4_096;
const HANDED_JOBS_MAX = 1_000;
const HANDED_BYTES_MAX = 1024 * 1024;
/** Maximum sleep, because the wall clock may jump. */
const SLEEP_MAX_MS = 60_000;
/** Delay before a record that was damaged or missing is read again. */
const REREAD_MS = 1_000;

export interface JobPumpParts {
  readonly log: ServedLog;
  readonly state: QueueState;
  readonly dispatch: JobDispatcher;
  readonly leases: WorkerLeases;
  readonly writer: OutcomeWriter;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  /** Returns how long no job may be handed out yet; 0 if they may. */
  readonly holdBackMs: () => number;
  readonly onFailure: (cause: unknown) => void;
}

export class JobPump {
  readonly #parts: JobPumpParts;
  readonly #scanner: JobScanner;
  /** A worker of an earlier leader may have started the jobs below this offset. */
  readonly #inheritedEnd: number;
  #cancelTimer: () => void = () => undefined;
  #isWaitingForRecords = false;
  /** Whether the last scan met a record that cannot be read now. */
  #isUnreadable = false;
  /** Jobs below this offset have been reported as deleted. */
  #deletedEnd = 0;
  /** The start of the log in the last turn. */
  #seenStart = 0;

  constructor(parts: JobPumpParts) {
    this.#parts = parts;
    this.#scanner = new JobScanner(parts);
    this.#inheritedEnd = parts.state.workers.size > 0
      ? parts.log.nextOffset
      : 0;
    parts.signal.addEventListener("abort", () => this.#cancelTimer());
  }

  /** Whether waiting jobs keep later ones from being read. */
  get isAtLimit(): boolean {
    return !this.#parts.dispatch.hasReadyJob && !this.#hasRoom(1) &&
      !this.#scanner.isAtEnd;
  }

  /** Runs a turn soon. */
  wake(): void {
    this.#runAfter(0);
  }

  /** Runs a turn soon if the log's start has moved, which nothing else signals. */
  wakeIfTrimmed(): void {
    if (this.#parts.log.lowestOffset !== this.#seenStart) this.wake();
  }

  /** Resolves when a job is ready, or when there is nothing more to read. */
  async scanned(): Promise<void> {
    this.run();
    while (this.#needsScan && !this.#isUnreadable) await this.#pause();
  }

  /**
   * Resolves when the jobs up to an offset are known, unless they are so far ahead that
   * no leader can have handed them out. Rejects with `unavailable`.
   */
  async scanThrough(offset: number): Promise<void> {
    while (this.#scanner.nextOffset <= offset && this.#hasRoom(2)) {
      const result = this.#scanner.step(this.#parts.clock.wallMs());
      if (result === "at_end") return;
      if (result === "unreadable") {
        throw new ProglogError(
          "unavailable",
          "The leader cannot read the jobs now",
        );
      }
      if (this.#scanner.nextOffset <= offset) await this.#pause();
    }
  }

  /** Runs one turn, and schedules the next. */
  run(): void {
    const { dispatch, clock, signal, holdBackMs } = this.#parts;
    if (signal.aborted) return;
    const nowMs = clock.wallMs();
    const waitMs = holdBackMs();
    const isSwept = this.#dropDeleted({ mayReport: waitMs === 0 });
    dispatch.advance(nowMs, MOVED_JOBS_MAX);
    this.#isUnreadable = false;
    let isMore = !isSwept;
    for (let steps = 0;; steps++) {
      if (isSwept && waitMs === 0 && !this.#handOut()) isMore = true;
      if (isMore || steps === SCAN_STEPS_MAX || !this.#needsScan) break;
      this.#isUnreadable = this.#scanner.step(nowMs) === "unreadable";
      if (this.#isUnreadable) break;
    }
    isMore ||= this.#needsScan && !this.#isUnreadable;
    this.#sleep(isMore ? 0 : waitMs || SLEEP_MAX_MS);
  }

  get #needsScan(): boolean {
    return this.#wantsRecords && !this.#scanner.isAtEnd;
  }

  get #wantsRecords(): boolean {
    return !this.#parts.dispatch.hasReadyJob && this.#hasRoom(1);
  }

  /** Whether fewer jobs wait than `factor` times the limit. */
  #hasRoom(factor: number): boolean {
    const { openCount, runningCount } = this.#parts.dispatch;
    return openCount - runningCount < factor * QUEUE_WAITING_JOBS_MAX;
  }

  /** Hands out jobs that can start. Returns false if it stopped at a bound. */
  #handOut(): boolean {
    const { dispatch } = this.#parts;
    const given = new Map<string, HandedJob[]>();
    let [count, bytes] = [0, 0];
    for (; count < HANDED_JOBS_MAX && bytes < HANDED_BYTES_MAX; count++) {
      const next = dispatch.next();
      if (next?.worker === undefined) break;
      const { worker } = next;
      const job = this.#read(next);
      if (job === undefined) continue;
      bytes += job.record.length;
      const jobs = given.get(worker);
      if (jobs === undefined) given.set(worker, [job]);
      else jobs.push(job);
    }
    let isTaken = true;
    for (const [name, jobs] of given) {
      isTaken = this.#give(name, jobs) && isTaken;
    }
    return isTaken && count < HANDED_JOBS_MAX && bytes < HANDED_BYTES_MAX;
  }

  /** Sends jobs to a worker. Returns false, and takes them back, if its call is over. */
  #give(name: string, jobs: readonly HandedJob[]): boolean {
    const { dispatch, leases } = this.#parts;
    const offsets = jobs.map(({ offset }) => offset);
    if (leases.linkOf(name)?.give(jobs)) {
      leases.extend(name, offsets);
      return true;
    }
    dispatch.join(name, 0);
    for (const offset of offsets) {
      dispatch.settle(offset);
      dispatch.release(offset);
    }
    return false;
  }

  /** Reads a job's record. If it is damaged or missing here, the job is postponed. */
  #read(job: JobStatus): HandedJob | undefined {
    const { log, state, dispatch, clock } = this.#parts;
    const { offset, attempt, attempts } = job;
    try {
      const batch = readSingleRecord(log, offset);
      if (batch !== undefined) {
        return {
          offset,
          attempt,
          epoch: state.epoch,
          isRepeated: offset < this.#inheritedEnd || job.lossCount > 0,
          appendTimeMs: batch.appendTimeMs,
          record: batch.buffer.subarray(batch.recordsStart),
        };
      }
    } catch (error) {
      if (!isUnreadable(error)) throw error;
    }
    dispatch.settle(offset);
    dispatch.retry(offset, { attempts, dueMs: clock.wallMs() + REREAD_MS });
    return undefined;
  }

  /**
   * Forgets the jobs that a trim or retention has deleted, and reports them once no
   * worker can finish any of them. Returns false if it stopped at a bound.
   */
  #dropDeleted({ mayReport }: { readonly mayReport: boolean }): boolean {
    const { log, state, dispatch, leases, writer } = this.#parts;
    const end = this.#seenStart = log.lowestOffset;
    const { floor } = state.finished;
    if (end <= Math.max(floor, this.#deletedEnd)) return true;
    let [droppedCount, isInUse] = [0, false];
    for (const job of dispatch.jobs()) {
      if (job.offset >= end) break;
      if (job.state === "running" || job.state === "settling") isInUse = true;
      else if (droppedCount++ === MOVED_JOBS_MAX) return false;
      else dispatch.finish(job.offset);
    }
    // Nothing is written before the first worker: looking at a queue changes nothing.
    if (isInUse || !mayReport || !leases.hasHadWorker) return true;
    this.#deletedEnd = end;
    writer.write([{ kind: "deleted", offset: floor, count: end - floor }]);
    return true;
  }

  #sleep(delayMaxMs: number): void {
    const { log, dispatch, clock, signal, onFailure } = this.#parts;
    const dueInMs = Math.max(0, dispatch.nextDueMs - clock.wallMs());
    const rereadMs = this.#isUnreadable ? REREAD_MS : SLEEP_MAX_MS;
    this.#runAfter(Math.min(delayMaxMs, dueInMs, rereadMs));
    if (this.#isWaitingForRecords || !this.#wantsRecords) return;
    if (!this.#scanner.isAtEnd) return;
    this.#isWaitingForRecords = true;
    log.whenReadable(offsetOf(log.nextOffset), signal).then(() => {
      this.#isWaitingForRecords = false;
      this.run();
    }).catch(onFailure);
  }

  #runAfter(delayMs: number): void {
    const { scheduler, signal, onFailure } = this.#parts;
    this.#cancelTimer();
    if (signal.aborted) return;
    this.#cancelTimer = scheduler.after(delayMs, () => {
      try {
        this.run();
      } catch (error) {
        onFailure(error);
      }
    });
  }

  /** Lets other work run. Throws the reason if the queue has ended. */
  async #pause(): Promise<void> {
    const { scheduler, signal } = this.#parts;
    await new Promise<void>((resolve) => void scheduler.after(0, resolve));
    signal.throwIfAborted();
  }
}
