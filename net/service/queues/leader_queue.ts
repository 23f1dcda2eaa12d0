/**
 * Runs one work queue on the leader. It tracks which worker holds which job,
 * and applies results and worker failures. Assignments are not replicated, so a
 * new leader first waits for the previous leader's workers to report their
 * jobs.
 *
 * A job is open until it is done or dead (failed permanently). To settle a job
 * is to commit the result of an attempt.
 *
 * Rules:
 * 1. A result takes effect once it is committed. Only then may the next job
 *    with the same key start.
 * 2. No job is assigned while a worker of an earlier leader may still hold
 *    jobs, that is, until each has reconnected or its lease has expired.
 * 3. Only a failure caused by the job itself counts as an attempt.
 * 4. A success is accepted after the lease has expired, unless another worker
 *    holds the job.
 *
 * Transient workers follow the rules in transient_workers.ts instead of 3 and 4.
 */
import {
  JobDispatcher,
  type JobStatus,
} from "../../../core/cluster/queues/job_dispatcher.ts";
import {
  encodeQueueCommand,
  type Outcome,
} from "../../../core/cluster/queues/queue_commands.ts";
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { QueueState } from "../../../core/cluster/queues/queues.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { QUEUE_LEASE_DEFAULT_MS } from "../../../core/limits.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import {
  DeadLetterWriter,
  type LetterErrorListener,
} from "./dead_letters/dead_letter_writer.ts";
import { JobPump, type JobPumpOptions } from "./dispatch/job_pump.ts";
import { JobWaiters } from "./outcomes/job_waiters.ts";
import {
  type JobOutcome,
  OutcomeWriter,
  truncateReason,
  truncateStack,
} from "./outcomes/outcome_writer.ts";
import { queueChangedError, ResultWriter } from "./outcomes/result_writer.ts";
import { TransientWorkers } from "./workers/transient_workers.ts";
import { WorkerLeases } from "./dispatch/worker_leases.ts";
import type { HeldJob, JobResult, WorkerLink } from "./worker_link.ts";
import { DeferredJobs } from "./dispatch/deferred_jobs.ts";
import type { JobMemory } from "./dispatch/job_memory.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";

const BACKOFF_MAX_MS = 3_600_000;

/** The dependencies of a `LeaderQueue`. */
export interface LeaderQueueOptions {
  /** The replicated state of the queue; it is updated in place. */
  readonly state: QueueState;
  readonly log: ServedLog;
  /** Returns the current name of the log. */
  readonly logName: () => string;
  /** Finds a log by its name. */
  readonly findLog: (name: string) => ServedLog | undefined;
  readonly replica: GroupReplica;
  readonly ledgers: Ledgers;
  readonly memory: JobMemory;
  readonly findThrottle: JobPumpOptions["findThrottle"];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * The latest time, on the monotonic clock, at which an earlier leader may
   * have renewed a lease.
   */
  readonly takeoverMs: number;
  /** Maximum size of a record. The default is `RECORD_BYTES_DEFAULT`. */
  readonly recordBytesMax?: number | undefined;
  readonly onLetterError?: LetterErrorListener | undefined;
  /** Called once when the queue ends. */
  readonly onEnd: () => void;
}

/** A worker's request to join a queue. */
export interface JoinRequest {
  /** The jobs that the worker claims to hold. A stream lists all of them. */
  readonly holding: readonly HeldJob[];
  /** The lease duration. The default is the worker's previous one. */
  readonly leaseMs?: number;
  /**
   * The worker's open call. For a poll, `capacity` does not include the jobs
   * that the worker already holds.
   */
  readonly call?: { readonly link: WorkerLink; readonly capacity: number };
}

/** The leader's decision on the jobs that a worker claims to hold. */
export interface ClaimResult {
  /** The jobs that the worker must stop. */
  readonly lost: number[];
  /** The jobs whose results are already committed. */
  readonly settled: number[];
  readonly leaseMs: number;
}

/**
 * The offsets whose results were rejected, and the pending commit of the
 * others.
 */
export interface Settlement {
  readonly lost: readonly number[];
  readonly written: Promise<void>;
}

type WorkerCommand =
  | { readonly kind: "join"; readonly worker: string; readonly leaseMs: number }
  | { readonly kind: "leave"; readonly worker: string };

/** The live state of one work queue. */
export class LeaderQueue {
  /** The workers that take jobs without joining the queue. */
  readonly transient: TransientWorkers;
  readonly #options: LeaderQueueOptions;
  readonly #state: QueueState;
  readonly #dispatcher = new JobDispatcher();
  readonly #deferred = new DeferredJobs();
  readonly #leases: WorkerLeases;
  readonly #outcomeWriter: OutcomeWriter;
  readonly #waiters: JobWaiters;
  readonly #pump: JobPump;
  readonly #deadLetterWriter: DeadLetterWriter;
  /** Workers that are being removed from the replicated state. */
  readonly #leavingWorkers = new Set<string>();
  /** Whether all workers of earlier leaders have reconnected or expired. */
  #isRecovered = false;
  readonly #ended = new AbortController();
  /** The order in which the streams of workers were opened. */
  readonly #streamNumbers = new WeakMap<WorkerLink, number>();
  #streamCount = 0;

  constructor(options: LeaderQueueOptions) {
    const { state } = options;
    const onFailure = (cause: unknown): void => this.end(cause);
    this.#options = options;
    this.#state = state;
    this.#leases = new WorkerLeases({
      ...options,
      onWorkerExpired: (name, reason) => this.#expireWorker(name, reason),
      onJobsExpired: (name, offsets, reason) =>
        this.#requeueLostJobs(name, offsets, reason),
    });
    this.#waiters = new JobWaiters(options.scheduler);
    const resultWriter = new ResultWriter(options);
    this.#outcomeWriter = new OutcomeWriter({
      ...options,
      store: (outcomes) => resultWriter.store(outcomes),
      commit: (outcomes) => this.#execute({ kind: "settle", outcomes }),
      onCommitted: (outcomes) => this.#apply(outcomes),
      onFailure,
    });
    this.#pump = new JobPump({
      ...options,
      dispatcher: this.#dispatcher,
      deferred: this.#deferred,
      leases: this.#leases,
      writer: this.#outcomeWriter,
      signal: this.#ended.signal,
      assignmentDelayMs: () => this.#assignmentDelayMs(),
      findLimits: () => findQueueLimits(options.replica, state),
      isPaused: () =>
        options.replica.queues.pauses.has(state) ||
        this.#outcomeWriter.isBacklogged,
      onFailure,
    });
    this.transient = new TransientWorkers({
      ...options,
      dispatcher: this.#dispatcher,
      pump: this.#pump,
      writer: this.#outcomeWriter,
      toOutcome: (result, attempts) => this.#toOutcome(result, attempts),
    });
    this.#deadLetterWriter = new DeadLetterWriter({
      ...options,
      ref: { logId: state.logId, name: state.name },
      epoch: state.epoch,
      pendingJobs: () => state.dead,
      onWritten: (offset) => {
        this.#dispatcher.finish(offset);
        this.#waiters.wake(offset);
        this.#pump.run();
      },
    });
    this.#deadLetterWriter.writePending();
  }

  /** The reason why dead letters cannot be written, if there is one. */
  get letterError(): string | undefined {
    return this.#deadLetterWriter.error?.message;
  }

  /** Whether the queue has ended. */
  get isEnded(): boolean {
    return this.#ended.signal.aborted;
  }

  /** The replicated state of the queue. */
  get state(): QueueState {
    return this.#state;
  }

  /** The scheduling loop, through which the limits of the queue are enforced. */
  get pump(): JobPump {
    return this.#pump;
  }

  /** The number of workers. */
  get workerCount(): number {
    return this.#leases.size + this.transient.size;
  }

  /** Number of scanned jobs that are not due yet. */
  get delayedCount(): number {
    return this.#dispatcher.delayedCount +
      this.#deferred.countDelayed(this.#options.clock.wallMs());
  }

  /** Whether all jobs have been scanned, so that `delayedCount` is exact. */
  get isScanned(): boolean {
    return this.#pump.isAtEnd;
  }

  /** Whether the limit on waiting jobs prevents later ones from being read. */
  get isAtLimit(): boolean {
    return this.#pump.isAtLimit;
  }

  /** The ready job with the lowest offset. */
  get firstReady(): JobStatus | undefined {
    return this.#dispatcher.firstReady;
  }

  /** Reports whether a worker is registered with this leader. */
  hasWorker(name: string): boolean {
    return this.#leases.getLeaseMs(name) !== undefined;
  }

  /** Returns the state of a job; undefined if it is finished, deferred or not scanned yet. */
  describe(offset: number): JobStatus | undefined {
    return this.#dispatcher.get(offset);
  }

  /** Returns a lower bound on the time at which an open job first becomes due. */
  estimateDueMs(offset: number): number {
    const job = this.#dispatcher.get(offset);
    if (job === undefined) return this.#deferred.findDueMs(offset) ?? 0;
    // Until its first attempt, a job is due at the time in its header.
    return job.attempts === 0 ? job.dueMs : 0;
  }

  /** Returns the jobs that one registered worker holds, or that all workers hold. */
  listRunningJobs(name?: string): JobStatus[] {
    if (name !== undefined) return this.#dispatcher.jobsHeldBy(name);
    return [...this.#state.workers.keys()]
      .flatMap((worker) => this.#dispatcher.jobsHeldBy(worker))
      .concat(this.transient.listJobs());
  }

  /** Resolves when the next due job is known, or when there is nothing more to read. */
  waitForScan(): Promise<void> {
    return this.#pump.waitForScan();
  }

  /** Resolves when a worker's call has ended or has been offered the jobs that are due. */
  waitForOffer(name: string, link: WorkerLink): Promise<void> {
    return this.#pump.waitForAssignments(() =>
      this.#leases.getLink(name) === link
    );
  }

  /**
   * Resolves when a job may have finished, or when the wait is over. Rejects if the
   * queue ends.
   */
  async waitForFinish(
    offset: number,
    wait: Parameters<JobWaiters["wait"]>[1],
  ): Promise<void> {
    if (this.#state.finished.has(offset)) return;
    await this.#waiters.wait(offset, wait);
    this.#ended.signal.throwIfAborted();
  }

  /** Registers a worker or renews it, and extends the leases of the jobs it may keep. */
  async join(name: string, request: JoinRequest): Promise<ClaimResult> {
    const { holding, call } = request;
    const leaseMs = request.leaseMs ?? this.#leases.getLeaseMs(name) ??
      this.#state.workers.get(name) ?? QUEUE_LEASE_DEFAULT_MS;
    if (call?.link.kind === "stream") {
      this.#streamNumbers.set(call.link, ++this.#streamCount);
    }
    await this.#loadJobs(holding);
    while (
      this.#state.workers.get(name) !== leaseMs ||
      this.#leavingWorkers.has(name)
    ) {
      await this.#execute({ kind: "join", worker: name, leaseMs });
    }
    this.#ended.signal.throwIfAborted();
    if (call !== undefined) this.#checkNotSuperseded(name, call.link);
    if (!this.hasWorker(name)) this.#dispatcher.join(name, 0);
    this.#leases.register(name, { leaseMs, link: call?.link });
    if (call?.link.kind === "stream") this.#requeueUnclaimedJobs(name, holding);
    const claims = this.#resolveClaims(name, holding);
    if (call?.link.kind === "poll") this.#dispatcher.grant(name, call.capacity);
    else if (call !== undefined) this.#dispatcher.join(name, call.capacity);
    // Assignment is deferred, so that the caller can first send the worker the
    // result of its claims.
    this.#pump.wake();
    return { ...claims, leaseMs };
  }

  /** Renews the lease of a worker with a stream. */
  renew(name: string): void {
    this.#leases.renew(name);
    this.#pump.wakeIfTrimmed();
  }

  /**
   * Extends the leases of all jobs that are assigned to a worker, including any
   * that it never received.
   */
  extendAll(name: string): void {
    this.#leases.extend(
      name,
      this.listRunningJobs(name).map(({ offset }) => offset),
    );
  }

  /**
   * Sets how many jobs a worker may hold at a time. Ignored if `link` has been
   * replaced.
   */
  setCapacity(name: string, link: WorkerLink, capacity: number): void {
    if (this.#leases.getLink(name) !== link) return;
    this.#dispatcher.join(name, capacity);
    if (capacity > 0) this.#pump.run();
  }

  /**
   * Records the end of a worker's call. `endReason` is "done" if the worker has
   * stopped, "broken" if its connection failed and it has probably exited, and
   * "unknown" if it may continue, as after a poll.
   */
  callEnded(
    name: string,
    link: WorkerLink,
    endReason: "done" | "broken" | "unknown",
  ): void {
    if (this.#leases.getLink(name) !== link) return;
    this.#dispatcher.join(name, 0);
    if (endReason !== "done") return this.#leases.unlink(name, endReason);
    for (const { offset } of this.listRunningJobs(name)) {
      this.#dispatcher.settle(offset);
      this.#dispatcher.release(offset);
    }
    this.#leases.remove(name);
    this.#deregister(name);
    this.#pump.run();
  }

  /**
   * Validates the results of a worker, and starts to commit the accepted ones.
   */
  settle(name: string, results: readonly JobResult[]): Settlement {
    const lost: number[] = [];
    const outcomes: Outcome[] = [];
    for (const result of results) {
      const job = this.#dispatcher.get(result.offset);
      if (job === undefined || !this.#acceptsResult(name, job, result)) {
        lost.push(result.offset);
        continue;
      }
      this.#detach(job);
      if (result.outcome !== "released") {
        outcomes.push(this.#toOutcome(result, job.attempts));
        continue;
      }
      this.#dispatcher.join(name, 0);
      this.#dispatcher.release(job.offset);
    }
    const written = this.#outcomeWriter.write(outcomes);
    this.#pump.run();
    return { lost, written };
  }

  /**
   * Requeues the jobs that are still assigned to a worker whose stream has reported
   * them as lost. The worker stops them by offset, including a redelivery that was
   * in flight when it sent a stale result.
   */
  requeueRevokedJobs(name: string, offsets: readonly number[]): void {
    const reason = `worker ${name} sent the result of an earlier delivery`;
    this.#requeueLostJobs(name, offsets, reason);
  }

  /**
   * Reports whether a worker may complete a job in a transaction. The worker keeps the
   * job meanwhile, and the replicated state lets only one transaction complete it.
   */
  mayComplete(name: string, claim: Pick<HeldJob, "offset" | "epoch">): boolean {
    if (!this.#isCurrentEpoch(claim) || !this.#isOpen(claim.offset)) {
      return false;
    }
    // The worker may have received the job from an earlier leader.
    const isInherited = this.#state.workers.has(name) && !this.hasWorker(name);
    const epoch = isInherited ? this.#state.epoch : claim.epoch;
    const job = this.#dispatcher.get(claim.offset);
    if (job === undefined) return epoch !== 0;
    const { offset, attempt } = job;
    return this.#acceptsResult(name, job, {
      offset,
      attempt,
      epoch,
      outcome: "done",
    });
  }

  /** Removes a job if a worker's transaction has completed it. Any other holder loses it. */
  removeIfFinished(name: string, offset: number): void {
    if (!this.#state.finished.has(offset)) return;
    const job = this.#dispatcher.get(offset);
    if (job?.worker === name) this.#detach(job);
    this.#apply([{ kind: "done", offset, count: 1 }]);
  }

  /**
   * Applies an operator's decisions to open jobs, and returns the offsets of
   * those that are not open. "released" makes a job due now. A worker that
   * holds one of the jobs loses it.
   */
  async applyOperatorResults(results: readonly JobResult[]): Promise<number[]> {
    const lost: number[] = [];
    const outcomes: JobOutcome[] = [];
    for (const result of results) {
      const { offset, isCanceled } = result;
      const job = this.#dispatcher.get(offset);
      // A job can be canceled while an open transaction withholds it.
      const isOpen = this.#isOpen(offset, isCanceled ? Infinity : undefined);
      if (job === undefined ? !isOpen : job.state === "settling") {
        lost.push(offset);
        continue;
      }
      const { attempts = 0, reason = "" } = this.#state.failed.get(offset) ??
        {};
      this.#revoke(offset);
      const dueMs = this.#options.clock.wallMs();
      outcomes.push(
        result.outcome === "released"
          ? { kind: "retry", offset, attempts, dueMs, reason }
          : this.#toOutcome(result, attempts),
      );
    }
    await this.#outcomeWriter.write(outcomes);
    const tooLate = outcomes.filter((job) => job.isCanceled && !job.isStored);
    return [...lost, ...tooLate.map(({ offset }) => offset)];
  }

  /**
   * Commits imported outcomes, such as those from a backup. The caller must
   * restart the queue afterwards.
   */
  import(outcomes: readonly Outcome[]): Promise<void> {
    return this.#outcomeWriter.write(outcomes);
  }

  /**
   * Makes the open calls recheck the log's name, and checks for deleted jobs.
   */
  logChanged(): void {
    for (const link of this.#leases.links()) link.logChanged();
    this.#pump.notifyListeners();
    this.#waiters.wakeAll();
    this.#pump.wake();
  }

  /** Schedules the assignment of jobs. Call it after the queue was paused or resumed. */
  pauseChanged(): void {
    this.#pump.wake();
  }

  /**
   * Ends the queue and all its calls, because this node lost leadership or the
   * queue was reset or deleted.
   */
  end(reason: unknown): void {
    if (this.isEnded) return;
    const error = isProglogError(reason)
      ? reason
      : new ProglogError("unavailable", "The queue ended", { cause: reason });
    this.#ended.abort(error);
    this.#deadLetterWriter.stop();
    this.#outcomeWriter.stop(error);
    this.#leases.stop(error);
    this.transient.stop();
    this.#waiters.wakeAll();
    this.#options.onEnd();
    this.#pump.notifyListeners();
  }

  /**
   * Throws `unavailable` if the worker has reconnected while the join of `link`
   * was waiting for a scan.
   */
  #checkNotSuperseded(name: string, link: WorkerLink): void {
    const current = this.#leases.getLink(name);
    const currentNumber = (current && this.#streamNumbers.get(current)) ?? 0;
    if (currentNumber <= (this.#streamNumbers.get(link) ?? Infinity)) return;
    throw new ProglogError("unavailable", `Worker "${name}" has reconnected`);
  }

  #loadJobs(jobs: readonly HeldJob[]): Promise<void> {
    const openJobs = jobs.filter((job) =>
      this.#isCurrentEpoch(job) && this.#isOpen(job.offset)
    );
    return this.#pump.loadJobs(openJobs.map(({ offset }) => offset));
  }

  /**
   * Reports whether a job may belong to this queue rather than to an earlier
   * one of the same name.
   */
  #isCurrentEpoch({ epoch }: Pick<HeldJob, "epoch">): boolean {
    return epoch === 0 || epoch === this.#state.epoch;
  }

  #isOpen(
    offset: number,
    end: number = this.#options.log.stableOffset,
  ): boolean {
    const { finished, deadOffsets } = this.#state;
    return offset < end && !finished.has(offset) &&
      !deadOffsets.has(offset);
  }

  /**
   * Requeues the jobs that are assigned to a worker but that it does not claim,
   * as after a lost response. A stream renews the leases of all its jobs, so they
   * would never expire.
   */
  #requeueUnclaimedJobs(name: string, holding: readonly HeldJob[]): void {
    const claims = holding.filter((job) => this.#matchesAssignment(job));
    const claimed = new Set(claims.map(({ offset }) => offset));
    const offsets = this.listRunningJobs(name).map(({ offset }) => offset)
      .filter((offset) => !claimed.has(offset));
    this.#dispatcher.join(name, 0);
    this.#requeueLostJobs(
      name,
      offsets,
      `worker ${name} reconnected without the job`,
    );
  }

  /**
   * Reports whether a claim refers to the current assignment of its job. A worker
   * that missed a redelivery still claims the earlier attempt.
   */
  #matchesAssignment(claim: HeldJob): boolean {
    if (!this.#isCurrentEpoch(claim)) return false;
    // A success completes the job, regardless of the attempt.
    if (claim.outcome === "done") return true;
    const attempt = this.#dispatcher.get(claim.offset)?.attempt;
    return claim.attempt === attempt && !this.#isFailureCommitted(claim);
  }

  /** Reports whether a claim carries a failure that is already committed. */
  #isFailureCommitted(claim: HeldJob): boolean {
    if (isRunning(claim) || claim.outcome === "done") return false;
    const failedCount = this.#state.failed.get(claim.offset)?.attempts ?? 0;
    return failedCount >= claim.attempt;
  }

  #resolveClaims(
    name: string,
    holding: readonly HeldJob[],
  ): Omit<ClaimResult, "leaseMs"> {
    const verdicts = {
      granted: [] as number[],
      lost: [] as number[],
      settled: [] as number[],
    };
    for (const job of holding) {
      verdicts[this.#checkClaim(name, job)].push(job.offset);
    }
    this.#leases.extend(name, verdicts.granted);
    return { lost: verdicts.lost, settled: verdicts.settled };
  }

  /** Decides whether a worker's claim to a job is granted. */
  #checkClaim(name: string, job: HeldJob): "granted" | "lost" | "settled" {
    if (!this.#isCurrentEpoch(job)) return "lost";
    const { offset } = job;
    if (offset < this.#options.log.stableOffset && !this.#isOpen(offset)) {
      return isRunning(job) ? "lost" : "settled";
    }
    if (this.#isFailureCommitted(job)) return "settled";
    // The worker's lease has expired, and another job may have taken its place.
    const isLate = this.#isRecovered && isRunning(job);
    if (isLate && !this.#pump.admitsClaim(offset)) return "lost";
    return this.#dispatcher.claim(name, job) ? "granted" : "lost";
  }

  /** Reports whether a worker's result for a job is accepted. */
  #acceptsResult(name: string, job: JobStatus, result: JobResult): boolean {
    if (!this.#isCurrentEpoch(result) || job.state === "settling") return false;
    if (result.outcome !== "done") {
      return job.worker === name && job.attempt === result.attempt;
    }
    if (job.state === "running") return job.worker === name;
    return result.epoch !== 0 || job.lastWorker === name;
  }

  /**
   * Detaches a job from its worker, if it has one, until its outcome is
   * committed.
   */
  #detach({ offset, worker }: JobStatus): void {
    if (worker !== undefined) this.#leases.release(worker, offset);
    this.#dispatcher.settle(offset);
  }

  /** Like `#detach`, but also notifies the worker that it has lost the job. */
  #revoke(offset: number): void {
    const job = this.#dispatcher.get(offset);
    if (job === undefined || job.state === "settling") return;
    const { worker } = job;
    this.#detach(job);
    if (worker !== undefined) this.#leases.getLink(worker)?.revoke([offset]);
  }

  /**
   * Converts a result to the outcome to store, applying the attempt limit and
   * backoff.
   */
  #toOutcome(
    result: Omit<JobResult, "attempt" | "epoch">,
    attemptsBefore: number,
  ): JobOutcome {
    const { offset, outcome, retryAfterMs, result: value, isCanceled } = result;
    if (outcome === "done") {
      return { kind: "done", offset, count: 1, result: value, isCanceled };
    }
    const { attemptsMax, retryMs } = this.#state;
    const attempts = attemptsBefore + 1;
    const reason = truncateReason(result.reason ?? "");
    const failure = {
      offset,
      attempts,
      reason,
      stack: truncateStack(result.stack),
    };
    if (outcome === "dead" || attempts >= attemptsMax) {
      return { kind: "dead", ...failure };
    }
    // The exponent is bounded, because a `retryMs` of 0 times Infinity would be
    // NaN.
    const backoffMs = Math.min(
      retryMs * 2 ** Math.min(attempts - 1, 32),
      BACKOFF_MAX_MS,
    );
    const dueMs = this.#options.clock.wallMs() + (retryAfterMs ?? backoffMs);
    const clampedDueMs = Math.min(Math.ceil(dueMs), Number.MAX_SAFE_INTEGER);
    return { kind: "retry", ...failure, dueMs: clampedDueMs };
  }

  /** Puts the jobs that a worker has lost back into the queue. */
  #requeueLostJobs(
    name: string,
    offsets: readonly number[],
    reason: string,
  ): void {
    const outcomes: Outcome[] = [];
    const lost = this.#dispatcher.markLost(name, offsets);
    for (const { job, countsAsAttempt } of lost) {
      const { offset, attempts } = job;
      if (!countsAsAttempt) this.#dispatcher.release(offset);
      else {
        const failure = {
          offset,
          outcome: "retry",
          retryAfterMs: 0,
          reason,
        } as const;
        outcomes.push(this.#toOutcome(failure, attempts));
      }
    }
    this.#outcomeWriter.write(outcomes);
    this.#pump.wake();
  }

  #expireWorker(name: string, reason: string): void {
    this.#requeueLostJobs(
      name,
      this.listRunningJobs(name).map(({ offset }) => offset),
      reason,
    );
    this.#deregister(name);
  }

  /**
   * Removes a worker from the replicated state, so that the next leader does
   * not wait for it.
   */
  #deregister(name: string): void {
    this.#dispatcher.leave(name);
    this.#leavingWorkers.add(name);
    this.#execute({ kind: "leave", worker: name })
      .finally(() => this.#leavingWorkers.delete(name))
      .then(() => this.#pump.run())
      .catch((error) => this.end(error));
  }

  /** Updates the in-memory state after outcomes were committed. */
  #apply(outcomes: readonly Outcome[]): void {
    for (const outcome of outcomes) {
      const { offset } = outcome;
      if (this.#deferred.count > 0 && !this.#dispatcher.get(offset)) {
        const range = { fromOffset: offset, endOffset: offset + 1 };
        this.#deferred.invalidate(range, this.#options.clock.wallMs());
      }
      // A job that an operator retried or discarded may have been assigned
      // while the outcome was being committed.
      if (outcome.kind !== "deleted") this.#revoke(outcome.offset);
      // A dead job blocks its key until its dead letter is written.
      if (outcome.kind === "done") {
        const range = { fromOffset: offset, endOffset: offset + outcome.count };
        for (const job of this.#dispatcher.listRange(range)) {
          this.#dispatcher.finish(job.offset);
          this.#waiters.wake(job.offset);
        }
        this.#waiters.wake(offset);
      }
      if (outcome.kind === "deleted") this.#waiters.wakeAll();
      if (outcome.kind === "retry") {
        this.#dispatcher.retry(outcome.offset, outcome);
      }
    }
    this.#deadLetterWriter.writePending();
    this.#pump.run();
  }

  /**
   * Returns how much longer assignments are suspended by rule 2 in the file
   * header. Once that time has passed, it removes the workers that have not
   * reconnected.
   */
  #assignmentDelayMs(): number {
    if (this.#isRecovered) return 0;
    const { clock, takeoverMs } = this.#options;
    const absentWorkers = [...this.#state.workers]
      .filter(([name]) => !this.hasWorker(name));
    const leaseDurationsMs = absentWorkers.map(([, leaseMs]) => leaseMs);
    const waitMs = takeoverMs + Math.max(-Infinity, ...leaseDurationsMs) -
      clock.monotonicMs();
    if (waitMs > 0) return waitMs;
    this.#isRecovered = true;
    for (const [name] of absentWorkers) this.#deregister(name);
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
    const { replica } = this.#options;
    const result = await replica.execute({ section: QUEUES, bytes });
    // The state is also replaced when it is rebuilt after a repair. Workers get
    // the current state when they reconnect.
    if (replica.queues.get(this.#state) !== this.#state) {
      throw queueChangedError(name);
    }
    if (!result.ok) throw new ProglogError(result.reason, result.message);
  }
}

/**
 * Reports whether a worker is known to be running a job that it claims. A worker
 * of version 0.2.0 sends no epoch, and does not report whether it has a result.
 */
function isRunning({ outcome, epoch }: HeldJob): boolean {
  return outcome === undefined && epoch !== 0;
}
