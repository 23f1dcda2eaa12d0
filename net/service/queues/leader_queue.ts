/**
 * One work queue at the leader: which worker holds which job, and what a result or a
 * lost worker means for a job. Only the leader knows who holds a job, so a new leader
 * first hears from the workers of the last one.
 *
 * 1. A result counts once it is committed. Only then may the next job of its key start.
 * 2. No job is handed out while a worker of an earlier leader may still hold jobs:
 *    until each has come back, or its lease has ended.
 * 3. Only a job's own failure uses an attempt (job_dispatcher.ts, rule 4).
 * 4. A success is accepted after the lease, unless another worker holds the job.
 */
import {
  JobDispatcher,
  type JobStatus,
} from "../../../core/cluster/job_dispatcher.ts";
import {
  encodeQueueCommand,
  type Outcome,
} from "../../../core/cluster/queue_commands.ts";
import { QUEUES, type QueueState } from "../../../core/cluster/queues.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { QUEUE_LEASE_DEFAULT_MS } from "../../../core/limits.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import { DeadLetters } from "./dead_letters.ts";
import { JobPump } from "./job_pump.ts";
import { cutReason, OutcomeWriter } from "./outcome_writer.ts";
import { WorkerLeases } from "./worker_leases.ts";
import type { HeldJob, JobResult, WorkerLink } from "./worker_link.ts";

const RETRY_MAX_MS = 3_600_000;

export interface LeaderQueueParts {
  /** The replicated state of the queue; it is updated in place. */
  readonly state: QueueState;
  readonly log: ServedLog;
  /** Returns the current name of the log. */
  readonly logName: () => string;
  /** Finds a log by its name. */
  readonly logOf: (name: string) => ServedLog | undefined;
  readonly replica: GroupReplica;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The latest time, on the monotonic clock, at which a predecessor renewed a lease. */
  readonly sinceMs: number;
  /** The size of the largest record; default RECORD_BYTES_DEFAULT. */
  readonly recordBytesMax?: number | undefined;
  readonly onEnd: () => void;
}

/** A worker's request to take part in a queue. */
export interface Joining {
  /** The jobs that it says it holds. A stream names all of them. */
  readonly holding: readonly HeldJob[];
  /** Default: the lease that it had before. */
  readonly leaseMs?: number;
  /** Its open call. The capacity of a poll is in addition to the jobs that it holds. */
  readonly call?: { readonly link: WorkerLink; readonly capacity: number };
}

/** The leader's verdict on the jobs that a worker says it holds. */
export interface Claims {
  /** Jobs that it must stop. */
  readonly lost: number[];
  /** Jobs whose result is committed already. */
  readonly settled: number[];
  readonly leaseMs: number;
}

/** The results that were rejected, and the commit of the others. */
export interface Settlement {
  readonly lost: readonly number[];
  readonly written: Promise<void>;
}

type WorkerCommand =
  | { readonly kind: "join"; readonly worker: string; readonly leaseMs: number }
  | { readonly kind: "leave"; readonly worker: string };

export class LeaderQueue {
  readonly #parts: LeaderQueueParts;
  readonly #state: QueueState;
  readonly #dispatch = new JobDispatcher();
  readonly #leases: WorkerLeases;
  readonly #writer: OutcomeWriter;
  readonly #pump: JobPump;
  readonly #letters: DeadLetters;
  /** Workers that are being removed from the replicated state. */
  readonly #leaving = new Set<string>();
  /** Whether all workers of earlier leaders have come back or expired. */
  #hasBegun = false;
  readonly #over = new AbortController();

  constructor(parts: LeaderQueueParts) {
    const { state } = parts;
    const onFailure = (cause: unknown): void => this.end(cause);
    this.#parts = parts;
    this.#state = state;
    this.#leases = new WorkerLeases({
      ...parts,
      onWorkerExpired: (name, reason) => this.#dismiss(name, reason),
      onJobsExpired: (name, offsets, reason) =>
        this.#lose(name, offsets, reason),
    });
    this.#writer = new OutcomeWriter({
      ...parts,
      commit: (outcomes) => this.#execute({ kind: "settle", outcomes }),
      onCommitted: (outcomes) => this.#apply(outcomes),
      onFailure,
    });
    this.#pump = new JobPump({
      ...parts,
      dispatch: this.#dispatch,
      leases: this.#leases,
      writer: this.#writer,
      signal: this.#over.signal,
      holdBackMs: () => this.#holdBackMs(),
      onFailure,
    });
    this.#letters = new DeadLetters({
      ...parts,
      ref: { logId: state.logId, name: state.name },
      epoch: state.epoch,
      letters: () => state.dead,
      onBuried: (offset) => {
        this.#dispatch.finish(offset);
        this.#pump.run();
      },
    });
    this.#letters.bury();
  }

  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  get state(): QueueState {
    return this.#state;
  }

  get workerCount(): number {
    return this.#leases.size;
  }

  /** Number of scanned jobs that are not due yet. */
  get delayedCount(): number {
    return this.#dispatch.delayedCount;
  }

  /** Whether waiting jobs keep later ones from being read. */
  get isAtLimit(): boolean {
    return this.#pump.isAtLimit;
  }

  /** The ready job with the lowest offset. */
  get firstReady(): JobStatus | undefined {
    return this.#dispatch.firstReady;
  }

  hasWorker(name: string): boolean {
    return this.#leases.leaseOf(name) !== undefined;
  }

  /** Returns the state of a job; undefined if it is finished or not scanned yet. */
  describe(offset: number): JobStatus | undefined {
    return this.#dispatch.get(offset);
  }

  /** Returns the jobs that one worker holds, or that all workers hold. */
  running(name?: string): JobStatus[] {
    const names = name === undefined ? this.#state.workers.keys() : [name];
    return [...names].flatMap((one) => this.#dispatch.jobsHeldBy(one));
  }

  /** Resolves when the next due job is known, or when there is nothing more to read. */
  scanned(): Promise<void> {
    return this.#pump.scanned();
  }

  /** Registers a worker or renews it, and extends the leases of the jobs it may keep. */
  async join(name: string, joining: Joining): Promise<Claims> {
    const { holding, call } = joining;
    const leaseMs = joining.leaseMs ?? this.#leases.leaseOf(name) ??
      this.#state.workers.get(name) ?? QUEUE_LEASE_DEFAULT_MS;
    await this.#scanThrough(holding);
    while (
      this.#state.workers.get(name) !== leaseMs || this.#leaving.has(name)
    ) {
      await this.#execute({ kind: "join", worker: name, leaseMs });
    }
    this.#over.signal.throwIfAborted();
    if (!this.hasWorker(name)) this.#dispatch.join(name, 0);
    this.#leases.register(name, { leaseMs, link: call?.link });
    if (call?.link.kind === "stream") this.#loseUnnamed(name, holding);
    const claims = this.#claim(name, holding);
    if (call?.link.kind === "poll") this.#dispatch.grant(name, call.capacity);
    else if (call !== undefined) this.#dispatch.join(name, call.capacity);
    // The caller first tells the worker which jobs it may keep.
    this.#pump.wake();
    return { ...claims, leaseMs };
  }

  /** Renews the lease of a worker with a stream. */
  heard(name: string): void {
    this.#leases.heard(name);
    this.#pump.wakeIfTrimmed();
  }

  /** Extends the leases of all jobs of a worker, whether it knows of them or not. */
  extendAll(name: string): void {
    this.#leases.extend(name, this.running(name).map(({ offset }) => offset));
  }

  /** Changes how many jobs the worker of a call runs at a time. */
  setCapacity(name: string, link: WorkerLink, capacity: number): void {
    if (this.#leases.linkOf(name) !== link) return;
    this.#dispatch.join(name, capacity);
    if (capacity > 0) this.#pump.run();
  }

  /**
   * Records the end of a worker's call. "done": the worker has stopped. "broken": its
   * process has most likely ended. "unknown": it may go on, as after a poll.
   */
  left(
    name: string,
    link: WorkerLink,
    how: "done" | "broken" | "unknown",
  ): void {
    if (this.#leases.linkOf(name) !== link) return;
    this.#dispatch.join(name, 0);
    if (how !== "done") return this.#leases.unlink(name, how);
    for (const { offset } of this.running(name)) {
      this.#dispatch.settle(offset);
      this.#dispatch.release(offset);
    }
    this.#leases.remove(name);
    this.#forget(name);
    this.#pump.run();
  }

  /** Takes the results of a worker. */
  settle(name: string, results: readonly JobResult[]): Settlement {
    const lost: number[] = [];
    const outcomes: Outcome[] = [];
    for (const result of results) {
      const job = this.#dispatch.get(result.offset);
      if (job === undefined || !this.#mayReport(name, job, result)) {
        lost.push(result.offset);
        continue;
      }
      this.#take(job);
      if (result.outcome !== "released") {
        outcomes.push(this.#outcomeOf(result, job.attempts));
        continue;
      }
      this.#dispatch.join(name, 0);
      this.#dispatch.release(job.offset);
    }
    const written = this.#writer.write(outcomes);
    this.#pump.run();
    return { lost, written };
  }

  /**
   * Takes an operator's decisions about open jobs, and resolves to the offsets of those
   * that are not open. "released" makes a job due now. A worker loses such a job.
   */
  async decide(results: readonly JobResult[]): Promise<number[]> {
    const lost: number[] = [];
    const outcomes: Outcome[] = [];
    for (const result of results) {
      const { offset } = result;
      const job = this.#dispatch.get(offset);
      if (
        job === undefined ? !this.#isOpen(offset) : job.state === "settling"
      ) {
        lost.push(offset);
        continue;
      }
      const { attempts = 0, reason = "" } = this.#state.failed.get(offset) ??
        {};
      this.#revoke(offset);
      const dueMs = this.#parts.clock.wallMs();
      outcomes.push(
        result.outcome === "released"
          ? { kind: "retry", offset, attempts, dueMs, reason }
          : this.#outcomeOf(result, attempts),
      );
    }
    await this.#writer.write(outcomes);
    return lost;
  }

  /** Commits outcomes from elsewhere, such as a backup. Restart the queue afterwards. */
  import(outcomes: readonly Outcome[]): Promise<void> {
    return this.#writer.write(outcomes);
  }

  /** Lets the open calls check the log's name, and looks for deleted jobs. */
  logChanged(): void {
    for (const link of this.#leases.links()) link.logChanged();
    this.#pump.wake();
  }

  /** Ends all calls: this node no longer leads, or the queue was reset or deleted. */
  end(reason: unknown): void {
    if (this.isOver) return;
    const error = isProglogError(reason)
      ? reason
      : new ProglogError("unavailable", "The queue ended", { cause: reason });
    this.#over.abort(error);
    this.#letters.stop();
    this.#writer.stop(error);
    this.#leases.stop(error);
    this.#parts.onEnd();
  }

  #scanThrough(jobs: readonly HeldJob[]): Promise<void> {
    const open = jobs.filter((job) =>
      this.#isOwn(job) && this.#isOpen(job.offset)
    );
    return this.#pump.scanThrough(
      open.reduce((max, { offset }) => Math.max(max, offset), -1),
    );
  }

  /** Whether a job may be one of this queue, and not of an earlier one of its name. */
  #isOwn({ epoch }: Pick<HeldJob, "epoch">): boolean {
    return epoch === 0 || epoch === this.#state.epoch;
  }

  #isOpen(offset: number): boolean {
    const { finished, deadOffsets: dying } = this.#state;
    return offset < this.#parts.log.nextOffset && !finished.has(offset) &&
      !dying.has(offset);
  }

  /** Takes back the jobs that a worker does not know of, as after a lost response. */
  #loseUnnamed(name: string, holding: readonly HeldJob[]): void {
    const named = new Set(holding.map(({ offset }) => offset));
    const offsets = this.running(name).map(({ offset }) => offset)
      .filter((offset) => !named.has(offset));
    this.#dispatch.join(name, 0);
    this.#lose(name, offsets, `worker ${name} reconnected without the job`);
  }

  #claim(name: string, holding: readonly HeldJob[]): Omit<Claims, "leaseMs"> {
    const verdicts = {
      kept: [] as number[],
      lost: [] as number[],
      settled: [] as number[],
    };
    for (const job of holding) {
      verdicts[this.#judge(name, job)].push(job.offset);
    }
    this.#leases.extend(name, verdicts.kept);
    return { lost: verdicts.lost, settled: verdicts.settled };
  }

  #judge(name: string, job: HeldJob): "kept" | "lost" | "settled" {
    if (!this.#isOwn(job)) return "lost";
    const { offset, attempt, outcome } = job;
    // A worker of 0.2.0 sends no epoch, and does not say whether it has a result.
    const isRunning = outcome === undefined && job.epoch !== 0;
    if (offset < this.#parts.log.nextOffset && !this.#isOpen(offset)) {
      return isRunning ? "lost" : "settled";
    }
    const hasFailed =
      (this.#state.failed.get(offset)?.attempts ?? 0) >= attempt;
    if (hasFailed && !isRunning && outcome !== "done") return "settled";
    return this.#dispatch.claim(name, job) ? "kept" : "lost";
  }

  #mayReport(name: string, job: JobStatus, result: JobResult): boolean {
    if (!this.#isOwn(result) || job.state === "settling") return false;
    if (result.outcome !== "done") {
      return job.worker === name && job.attempt === result.attempt;
    }
    if (job.worker !== undefined) return job.worker === name;
    return result.epoch !== 0 || job.lastWorker === name;
  }

  /** Takes a job from its worker, if it has one, until its outcome is committed. */
  #take({ offset, worker }: JobStatus): void {
    if (worker !== undefined) this.#leases.release(worker, offset);
    this.#dispatch.settle(offset);
  }

  /** Like `#take`, and tells the worker that it has lost the job. */
  #revoke(offset: number): void {
    const job = this.#dispatch.get(offset);
    if (job === undefined || job.state === "settling") return;
    const { worker } = job;
    this.#take(job);
    if (worker !== undefined) this.#leases.linkOf(worker)?.revoke([offset]);
  }

  #outcomeOf(
    result: Omit<JobResult, "attempt" | "epoch">,
    attemptsBefore: number,
  ): Outcome {
    const { offset, outcome, retryAfterMs } = result;
    if (outcome === "done") return { kind: "done", offset, count: 1 };
    const { attemptsMax, retryMs } = this.#state;
    const attempts = attemptsBefore + 1;
    const reason = cutReason(result.reason ?? "");
    if (outcome === "dead" || attempts >= attemptsMax) {
      return { kind: "dead", offset, attempts, reason };
    }
    // The exponent is bounded, because 0 times Infinity is not a number.
    const backoffMs = Math.min(
      retryMs * 2 ** Math.min(attempts - 1, 32),
      RETRY_MAX_MS,
    );
    const dueMs = this.#parts.clock.wallMs() + (retryAfterMs ?? backoffMs);
    const safeMs = Math.min(Math.ceil(dueMs), Number.MAX_SAFE_INTEGER);
    return { kind: "retry", offset, attempts, dueMs: safeMs, reason };
  }

  /** Returns jobs that a worker has lost to the queue. */
  #lose(name: string, offsets: readonly number[], reason: string): void {
    const outcomes: Outcome[] = [];
    for (
      const { job, countsAsAttempt: isToBlame } of this.#dispatch.markLost(
        name,
        offsets,
      )
    ) {
      const { offset, attempts } = job;
      if (!isToBlame) this.#dispatch.release(offset);
      else {
        const failure = {
          offset,
          outcome: "retry",
          retryAfterMs: 0,
          reason,
        } as const;
        outcomes.push(this.#outcomeOf(failure, attempts));
      }
    }
    this.#writer.write(outcomes);
    this.#pump.wake();
  }

  #dismiss(name: string, reason: string): void {
    this.#lose(name, this.running(name).map(({ offset }) => offset), reason);
    this.#forget(name);
  }

  /** Removes a worker from the replicated state, so that the next leader does not wait. */
  #forget(name: string): void {
    this.#dispatch.leave(name);
    this.#leaving.add(name);
    this.#execute({ kind: "leave", worker: name })
      .finally(() => this.#leaving.delete(name))
      .then(() => this.#pump.run())
      .catch((error) => this.end(error));
  }

  #apply(outcomes: readonly Outcome[]): void {
    for (const outcome of outcomes) {
      // A job that an operator decided may have been scanned since.
      if (outcome.kind !== "deleted") this.#revoke(outcome.offset);
      // A dead job blocks its key until its letter is written.
      if (outcome.kind === "done") this.#dispatch.finish(outcome.offset);
      if (outcome.kind === "retry") {
        this.#dispatch.retry(outcome.offset, outcome);
      }
    }
    this.#letters.bury();
    this.#pump.run();
  }

  /** Implements rule 2, and forgets the workers that have not come back in time. */
  #holdBackMs(): number {
    if (this.#hasBegun) return 0;
    const { clock, sinceMs } = this.#parts;
    const absent = [...this.#state.workers]
      .filter(([name]) => !this.hasWorker(name));
    const leasesMs = absent.map(([, leaseMs]) => leaseMs);
    const waitMs = sinceMs + Math.max(-Infinity, ...leasesMs) -
      clock.monotonicMs();
    if (waitMs > 0) return waitMs;
    this.#hasBegun = true;
    for (const [name] of absent) this.#forget(name);
    return 0;
  }

  async #execute(
    command: WorkerCommand | {
      readonly kind: "settle";
      readonly outcomes: readonly Outcome[];
    },
  ): Promise<void> {
    const { logId, name, epoch } = this.#state;
    const bytes = encodeQueueCommand({ ...command, logId, name, epoch });
    const { replica } = this.#parts;
    const result = await replica.execute({ section: QUEUES, bytes });
    // Also when the state was rebuilt after a repair. Workers learn more by reconnecting.
    if (replica.queues.get(this.#state) !== this.#state) {
      throw new ProglogError(
        "unavailable",
        `Queue "${name}" has changed: connect again`,
      );
    }
    if (!result.ok) throw new ProglogError(result.reason, result.message);
  }
}
