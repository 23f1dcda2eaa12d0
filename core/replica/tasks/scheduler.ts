/**
 * Schedules the background tasks of a replica. A task derives its work from the
 * current state each time it runs, so an event only has to make it run sooner.
 *
 * Guarantees:
 * 1. The runs of one task never overlap, and no task waits for another's turn.
 * 2. Until a task is stopped, it is running or has a timer. A missed event thus
 *    delays its work by at most one interval.
 * 3. A task that is woken during a run runs again.
 * 4. A run that makes no progress is reported. It is never abandoned, because it
 *    may be waiting for a write to the disk. All other waits have deadlines.
 */
import { assert } from "../../assert.ts";
import { backoffMs } from "../../timing/backoff.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { ReplicaOptions } from "../types.ts";

/** The time without progress after which a run is reported as stalled. */
const STALL_TIMEOUT_MS = 5 * MINUTE_MS;
/** The longest delay before a failed run is repeated, in election timeouts. */
const RETRY_ELECTION_TIMEOUTS_MAX = 16;
/** The number of consecutive failures at which one is logged. */
const FAILURES_BEFORE_WARNING = 4;

/** The work of a task, and when it runs. */
export interface TaskDefinition {
  /** The name in logs and errors, such as "backup". */
  readonly name: string;
  /**
   * Does the work that the current state calls for. It may return a pause in
   * milliseconds, which replaces the interval and which `wake` does not shorten.
   */
  readonly run: () => Promise<number | void> | number | void;
  /** Reports whether there is work. A skipped run does not clear a failure. */
  readonly isDue?: () => boolean;
  /** Returns the time until the next run, or undefined for the default. */
  readonly getIntervalMs?: () => number | undefined;
  /** Returns a number that changes while a long run makes progress. */
  readonly getProgress?: () => number;
  /** The handling of a `ProglogError`. Without it, every error is fatal. */
  readonly retry?: RetryPolicy;
}

/** The handling of a task's expected errors, which are retried with backoff. */
export interface RetryPolicy {
  /** Called for each failure. */
  readonly onError: () => void;
  /** Returns the warning to log if failures persist, or undefined for none. */
  readonly getWarning: (error: ProglogError) => string | undefined;
  /** Returns a lower limit than usual for the backoff, or Infinity. */
  readonly getDelayMaxMs: (error: ProglogError) => number;
}

/** The consecutive failures of a task. */
export interface TaskFailure {
  readonly count: number;
  /** The error of the last run. */
  readonly error: ProglogError;
  /** Whether there have been enough failures for a warning. */
  readonly isPersistent: boolean;
  /** The monotonic times at which the first and the last failed run began. */
  readonly sinceMs: number;
  readonly lastAttemptMs: number;
}

/** The dependencies of `TaskScheduler`. */
export interface TaskSchedulerParts {
  readonly options: Pick<
    ReplicaOptions,
    "clock" | "scheduler" | "random" | "raft" | "watcher"
  >;
  /** The default time between two runs of a task that nothing wakes. */
  readonly intervalMs: number;
  readonly onFailure: (cause: unknown) => void;
}

/** The background tasks of a replica. */
export class TaskScheduler {
  readonly #parts: TaskSchedulerParts;
  /** The tasks that may still run, or are running. */
  readonly #tasks = new Set<Task>();
  #isStopped = false;

  constructor(parts: TaskSchedulerParts) {
    this.#parts = parts;
  }

  /** Adds a task. Unless it is woken, it first runs after its interval. */
  add(definition: TaskDefinition): Task {
    assert(
      !this.#isStopped,
      `Task ${definition.name} was added after the stop`,
    );
    const task: Task = new Task(
      definition,
      this.#parts,
      () => this.#tasks.delete(task),
    );
    this.#tasks.add(task);
    return task;
  }

  /** Stops all tasks, and resolves when none is running. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#tasks].map((task) => task.stop()));
  }
}

/** A background task, as returned by `TaskScheduler.add`. */
export class Task {
  readonly #definition: TaskDefinition;
  readonly #parts: TaskSchedulerParts;
  readonly #onStopped: () => void;
  /** Cancels the timer of the next run or, during a run, of the stall check. */
  #cancelTimer: () => void = () => {};
  /** The monotonic time at which that timer fires. */
  #timerAtMs = Infinity;
  #running: Promise<void> | undefined;
  /** The shortest delay that `wake` has requested since the last run began. */
  #wakeDelayMs = Infinity;
  /** Whether `wakeNow` has been called since the last run began. */
  #isUrgent = false;
  /** Whether the timer ends a pause or a backoff. */
  #isPaused = false;
  #isStopped = false;
  #failure: TaskFailure | undefined;
  /** The progress at which the current run was found to be stalled. */
  #stalledAt: number | undefined;

  constructor(
    definition: TaskDefinition,
    parts: TaskSchedulerParts,
    onStopped: () => void,
  ) {
    this.#definition = definition;
    this.#parts = parts;
    this.#onStopped = onStopped;
    this.#schedule(this.#intervalMs);
  }

  /**
   * Whether the task is only waiting for its interval. If it is not, a caller
   * that polls for work need not check for any.
   */
  get isIdle(): boolean {
    return this.#running === undefined && !this.#isPaused &&
      this.#wakeDelayMs === Infinity;
  }

  /** The failures since the last successful run, if any. */
  get failure(): TaskFailure | undefined {
    return this.#failure;
  }

  /** The error that says that the task is stalled, or else that of its last run. */
  get error(): ProglogError | undefined {
    return this.#stalledAt === this.#progress
      ? stalledError(this.#definition.name)
      : this.#failure?.error;
  }

  /**
   * Requests a run within `delayMs`, counted from the end of the current run if
   * there is one. It does not shorten a pause or a backoff.
   */
  wake(delayMs = 0): void {
    if (delayMs >= this.#wakeDelayMs) return;
    this.#wakeDelayMs = delayMs;
    if (this.#running !== undefined || this.#isPaused) return;
    if (this.#nowMs + delayMs < this.#timerAtMs) this.#schedule(delayMs);
  }

  /** Requests a run as soon as possible, without any pause or backoff. */
  wakeNow(): void {
    this.#isUrgent = true;
    if (this.#running === undefined) this.#schedule(0);
  }

  /**
   * Starts a run unless one is in progress, and resolves when it ends. It never
   * rejects, and the work does not start before the caller returns.
   */
  run(): Promise<void> {
    if (this.#isStopped || this.#running !== undefined) {
      return this.#running ?? Promise.resolve();
    }
    this.#clearRequests();
    this.#watchProgress();
    return this.#running = Promise.resolve().then(() => this.#attempt())
      .then((pauseMs) => this.#finish(pauseMs))
      .catch((error) => {
        this.stop();
        this.#parts.onFailure(error);
      });
  }

  /** Prevents further runs, and resolves when the current one has ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelTimer();
    await this.#running;
    this.#onStopped();
  }

  /** Runs the task, and resolves to the pause or backoff that follows, if any. */
  async #attempt(): Promise<number | void> {
    const { run, retry } = this.#definition;
    const startMs = this.#nowMs;
    try {
      const pauseMs = this.#isStopped ? undefined : await run();
      this.#failure = undefined;
      return pauseMs;
    } catch (error) {
      if (retry === undefined || !isProglogError(error)) throw error;
      if (!this.#isStopped) return this.#recordFailure(retry, error, startMs);
    }
  }

  /** Records a failed run, and returns the delay before the next one. */
  #recordFailure(
    retry: RetryPolicy,
    error: ProglogError,
    startMs: number,
  ): number {
    const { options } = this.#parts;
    const count = (this.#failure?.count ?? 0) + 1;
    this.#failure = {
      count,
      error,
      isPersistent: count >= FAILURES_BEFORE_WARNING,
      sinceMs: this.#failure?.sinceMs ?? startMs,
      lastAttemptMs: startMs,
    };
    retry.onError();
    const warning = retry.getWarning(error);
    if (count === FAILURES_BEFORE_WARNING && warning !== undefined) {
      options.watcher.warn?.(warning, error);
    }
    const timeoutMs = getElectionTimeoutMs(options);
    return backoffMs(count - 1, options.random, {
      initialMs: timeoutMs / 4,
      maxMs: Math.min(
        RETRY_ELECTION_TIMEOUTS_MAX * timeoutMs,
        retry.getDelayMaxMs(error),
      ),
      jitterFraction: 0,
    });
  }

  #finish(pauseMs: number | void): void {
    this.#running = undefined;
    this.#stalledAt = undefined;
    if (this.#isStopped) return;
    if (this.#isUrgent) return this.#schedule(0);
    this.#isPaused = pauseMs !== undefined;
    this.#schedule(pauseMs ?? Math.min(this.#wakeDelayMs, this.#intervalMs));
  }

  #schedule(delayMs: number): void {
    this.#setTimer(delayMs, () => {
      if (this.#definition.isDue?.() ?? true) return void this.run();
      this.#clearRequests();
      this.#schedule(this.#intervalMs);
    });
  }

  #clearRequests(): void {
    this.#wakeDelayMs = Infinity;
    this.#isUrgent = false;
    this.#isPaused = false;
  }

  /** Checks periodically that the current run makes progress. */
  #watchProgress(): void {
    const { name } = this.#definition;
    const progress = this.#progress;
    this.#setTimer(STALL_TIMEOUT_MS, () => {
      if (this.#progress === progress && this.#stalledAt !== progress) {
        this.#stalledAt = progress;
        this.#parts.options.watcher.warn?.(
          "a background task makes no progress",
          stalledError(name),
          { task: name },
        );
      }
      this.#watchProgress();
    });
  }

  #setTimer(delayMs: number, callback: () => void): void {
    assert(delayMs >= 0 && delayMs < Infinity, "A task needs a finite delay");
    if (this.#isStopped) return;
    this.#cancelTimer();
    this.#timerAtMs = this.#nowMs + delayMs;
    this.#cancelTimer = this.#parts.options.scheduler.after(delayMs, callback);
  }

  get #intervalMs(): number {
    return this.#definition.getIntervalMs?.() ?? this.#parts.intervalMs;
  }

  get #progress(): number {
    return this.#definition.getProgress?.() ?? 0;
  }

  get #nowMs(): number {
    return this.#parts.options.clock.monotonicMs();
  }
}

function stalledError(name: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `The task "${name}" has made no progress for ${
      STALL_TIMEOUT_MS / MINUTE_MS
    } minutes; the disk or the archive may be very slow`,
    { details: { kind: "task_stalled" } },
  );
}
