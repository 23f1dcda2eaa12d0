/**
 * Runs one work queue on the leader. It assembles the parts that the README of this
 * folder lists, keeps the sessions of workers, and applies committed outcomes. To settle
 * a job is to commit the result of an attempt.
 *
 * Rules:
 * 1. A result takes effect once it is committed. Only then may the next job
 *    with the same key start.
 * 2. Only a failure caused by the job itself counts as an attempt.
 *
 * Transient workers follow the rules in transient_workers.ts instead of 2.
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
import {
  isJobActive,
  type QueueState,
} from "../../../core/cluster/queues/queues.ts";
import { OffsetRuns } from "../../../core/cluster/queues/offset_runs.ts";
import { countWaitingJobs } from "../../../core/cluster/queues/store_state.ts";
import { QUEUES } from "../../../core/cluster/section_tags.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { QUEUE_LEASE_DEFAULT_MS } from "../../../core/limits.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import {
  DeadLetterWriter,
  type LetterErrorListener,
} from "./dead_letters/dead_letter_writer.ts";
import { DeferredJobs } from "./dispatch/deferred_jobs.ts";
import { type JobMemory, JobShare } from "./dispatch/job_memory.ts";
import { JobPump, type JobPumpOptions } from "./dispatch/job_pump.ts";
import {
  PROXY_PREFIX,
  Takeover,
  type TakeoverPoint,
} from "./dispatch/takeover.ts";
import { WorkerLeases } from "./dispatch/worker_leases.ts";
import {
  type RegistryCommand,
  WorkerRegistry,
} from "./dispatch/worker_registry.ts";
import { toOutcome } from "./outcomes/attempts.ts";
import { JobWaiters } from "./outcomes/job_waiters.ts";
import { OperatorResults } from "./outcomes/operator_results.ts";
import { OutcomeWriter } from "./outcomes/outcome_writer.ts";
import { ResultWriter } from "./outcomes/result_writer.ts";
import {
  isSupersededMark,
  SupersededJobs,
} from "./outcomes/superseded_jobs.ts";
import { JobMover, type JobMoverOptions } from "./store/job_mover.ts";
import { JobStore } from "./store/job_store.ts";
import { endStoredJobs } from "./store/store_cleanup.ts";
import { MOVED_JOBS_MAX, type StoreWrite } from "./store/store_write.ts";
import { queueChangedError, StoreWriter } from "./store/store_writer.ts";
import type {
  ClaimResult,
  HeldJob,
  JobResult,
  JoinRequest,
  Settlement,
  WorkerLink,
} from "./worker_link.ts";
import { JobClaims, type JobIdentity } from "./workers/job_claims.ts";
import { TransientWorkers } from "./workers/transient_workers.ts";

/** The number of unwritten dead letters at which no more jobs are assigned. */
const LETTER_BACKLOG_MAX = 10_000;
/** The number of returned jobs that are kept ready: at least, and for each job that can run. */
const DEMAND_MIN = 64;
const DEMAND_FACTOR = 4;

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
  readonly timeSlicer: TimeSlicer;
  readonly takeover: TakeoverPoint;
  readonly waitForEarlierWrites: JobMoverOptions["waitForEarlierWrites"];
  /** Logs a warning for the operator. */
  readonly warn?:
    | ((message: string, fields: Record<string, string | number>) => void)
    | undefined;
  /** Maximum size of a record. The default is `RECORD_BYTES_DEFAULT`. */
  readonly recordBytesMax?: number | undefined;
  readonly onLetterError?: LetterErrorListener | undefined;
  /** Called once when the queue ends. */
  readonly onEnd: () => void;
}

/** The dependencies that the parts of a queue share. */
interface QueueContext extends LeaderQueueOptions {
  readonly store: JobStore;
  readonly dispatcher: JobDispatcher;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  /** Reports whether a worker has used the queue under this leader. */
  readonly hasHadWorker: () => boolean;
  /** Ends the queue. */
  readonly onFailure: (cause: unknown) => void;
}

/** A command of the queue, without the fields that identify the queue. */
type OwnCommand =
  | RegistryCommand
  | { readonly kind: "settle"; readonly outcomes: readonly Outcome[] }
  | { readonly kind: "reserve"; readonly endOffset: number };

/** The live state of one work queue. */
export class LeaderQueue {
  readonly store: JobStore;
  readonly storeWriter: StoreWriter;
  readonly mover: JobMover;
  /** The workers that take jobs without joining the queue. */
  readonly transient: TransientWorkers;
  /** The jobs that were replaced while they were running. */
  readonly superseded: SupersededJobs;
  readonly #options: LeaderQueueOptions;
  readonly #state: QueueState;
  readonly #dispatcher: JobDispatcher = new JobDispatcher(() => this.mover);
  readonly #deferred = new DeferredJobs();
  readonly #leases: WorkerLeases;
  readonly #registry: WorkerRegistry;
  readonly #takeover: Takeover;
  readonly #outcomeWriter: OutcomeWriter;
  readonly #waiters: JobWaiters;
  readonly #pump: JobPump;
  readonly #claims: JobClaims;
  readonly #operator: OperatorResults;
  readonly #deadLetterWriter: DeadLetterWriter;
  readonly #ended = new AbortController();
  #fenceError: ProglogError | undefined;

  constructor(options: LeaderQueueOptions) {
    this.#options = options;
    this.#state = options.state;
    this.store = new JobStore(options.replica, options.state, options.log);
    const context: QueueContext = {
      ...options,
      store: this.store,
      dispatcher: this.#dispatcher,
      signal: this.#ended.signal,
      hasHadWorker: () => this.#leases.hasHadWorker || this.transient.isUsed,
      onFailure: (cause) => this.end(cause),
    };
    const share = new JobShare(context);
    const resultWriter = new ResultWriter(options);
    this.#waiters = new JobWaiters(options.scheduler);
    this.#leases = this.#createLeases();
    this.#registry = this.#createRegistry(context);
    this.#takeover = this.#createTakeover();
    this.superseded = this.#createSupersededJobs(context);
    this.#outcomeWriter = this.#createOutcomeWriter(context, resultWriter);
    this.storeWriter = this.#createStoreWriter(context);
    this.mover = this.#createMover(context, share);
    this.#pump = this.#createPump(context, share);
    this.#claims = this.#createClaims(context);
    this.#operator = this.#createOperatorResults(context, resultWriter);
    this.transient = this.#createTransientWorkers(context);
    this.#deadLetterWriter = this.#createDeadLetterWriter(context);
    this.#deadLetterWriter.writePending();
    // Its absent workers count toward the limits of the other partitions.
    if (!this.#takeover.isOver) this.#pump.wake();
  }

  /** The reason why dead letters cannot be written, if there is one. */
  get letterError(): string | undefined {
    return this.#deadLetterWriter.error?.message;
  }

  /** Whether the queue has ended or is fenced. */
  get isEnded(): boolean {
    return this.#ended.signal.aborted || this.#fenceError !== undefined;
  }

  /** Settles when the outcomes that are in flight have been applied, or have failed. */
  get lastOutcomes(): Promise<void> {
    return this.#outcomeWriter.lastBatchApplied;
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
    const proxyCount = this.hasWorker(this.#proxyName) ? 1 : 0;
    return this.#leases.size - proxyCount + this.transient.size;
  }

  /** Whether a worker of an earlier leader has not reconnected, and may still have its lease. */
  get hasAbsentWorkers(): boolean {
    return this.#takeover.hasAbsentWorkers;
  }

  /** The name of a worker of an earlier leader for which the held jobs wait, if any. */
  get absentWorker(): string | undefined {
    return this.#takeover.absentWorker;
  }

  /** Number of scanned jobs of the main line that are not due yet. */
  get delayedCount(): number {
    return this.#dispatcher.delayedCount +
      this.#deferred.countDelayed(this.#options.clock.wallMs());
  }

  /** Whether all jobs have been scanned and none is moving, so that `delayedCount` is exact. */
  get isScanned(): boolean {
    return this.#pump.isAtEnd && this.mover.isLoaded &&
      !this.storeWriter.isBusy;
  }

  /** Whether the limit on waiting jobs prevents later ones from being read. */
  get isAtLimit(): boolean {
    return this.#pump.isAtLimit;
  }

  /** The ready job with the lowest offset. */
  get firstReady(): JobStatus | undefined {
    return this.#dispatcher.firstReady;
  }

  /** Returns up to `countMax` ready jobs and as many blocked ones, roughly the oldest. */
  listDue(countMax: number): JobStatus[] {
    return this.#dispatcher.listDue(countMax);
  }

  /** The job with the lowest offset that waits for `absentWorker`. */
  get firstHeld(): JobStatus | undefined {
    return this.#dispatcher.firstHeld;
  }

  /** Reports whether a worker is registered with this leader. */
  hasWorker(name: string): boolean {
    return this.#leases.getLeaseMs(name) !== undefined;
  }

  /** Returns the state of a job; undefined unless it is active and in memory. */
  describe(offset: number): JobStatus | undefined {
    return this.#dispatcher.get(offset);
  }

  /** Returns the first job of a key among those that have become due in memory. */
  findFirstOfKey(key: string): JobStatus | undefined {
    return this.#dispatcher.findFirstOfKey(key);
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
   * Resolves when a job may have ended, or when the wait is over. Rejects if the queue
   * ends. The caller must have checked in the same turn that the job is open.
   */
  async waitForFinish(
    offset: number,
    wait: Parameters<JobWaiters["wait"]>[1],
  ): Promise<void> {
    await this.#waiters.wait(offset, wait);
    this.#ended.signal.throwIfAborted();
  }

  /** Resolves when the jobs that are dead now have their letters, or these cannot be written. */
  waitForLetters(): Promise<void> {
    return this.#deadLetterWriter.flush();
  }

  /** Registers a worker or renews it, and extends the leases of the jobs it may keep. */
  async join(name: string, request: JoinRequest): Promise<ClaimResult> {
    const { holding, call } = request;
    const hasExpired = !this.#state.workers.has(name);
    const leaseMs = request.leaseMs ?? this.#leases.getLeaseMs(name) ??
      this.#state.workers.get(name) ?? QUEUE_LEASE_DEFAULT_MS;
    if (call?.link.kind === "stream") this.#leases.streamOpened(call.link);
    await this.#claims.load(holding);
    let overruled: Set<number> | undefined;
    // The worker can become idle or expire during the lookups.
    do {
      await this.#registry.add(name, leaseMs);
      const recall = this.#claims.recall(holding);
      if (recall !== undefined) await recall;
      const lookup = this.#claims.findOverruled(holding, { hasExpired });
      overruled = lookup && await lookup;
    } while (!this.#registry.has(name, leaseMs));
    this.endIfFenced();
    this.#ended.signal.throwIfAborted();
    if (call !== undefined) this.#leases.checkNotSuperseded(name, call.link);
    if (!this.hasWorker(name)) this.#dispatcher.join(name, 0);
    this.#leases.register(name, { leaseMs, link: call?.link });
    if (call?.link.kind === "stream") this.#requeueUnclaimedJobs(name, holding);
    const claims = this.#claims.resolve(
      { name, hasExpired },
      holding,
      overruled,
    );
    if (call?.link.kind === "poll") this.#dispatcher.grant(name, call.capacity);
    else if (call !== undefined) this.#dispatcher.join(name, call.capacity);
    // Assignment is deferred, so that the caller can first send the worker the
    // result of its claims.
    this.#pump.wake();
    return { ...claims, leaseMs };
  }

  /** Returns the jobs of late successes from the store, so that `settle` accepts them. */
  async recallSucceededJobs(results: readonly JobResult[]): Promise<void> {
    await this.#claims.recall(results);
  }

  /** Renews the lease of a worker with a stream. */
  renew(name: string): void {
    this.#throwIfFenced();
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
      this.#dispatcher.markStarted(offset);
      this.#dispatcher.release(offset);
    }
    this.#leases.remove(name);
    this.#deregister(name);
    this.#pump.run();
  }

  /** Validates a worker's results, and starts to commit the accepted ones. Throws `disk_full`. */
  settle(name: string, results: readonly JobResult[]): Settlement {
    this.#throwIfFenced();
    this.#outcomeWriter.checkSpace(results);
    const lost: number[] = [];
    const outcomes: Outcome[] = [];
    for (const result of results) {
      const job = this.#dispatcher.get(result.offset);
      if (job === undefined || !this.#claims.acceptsResult(name, job, result)) {
        lost.push(result.offset);
        continue;
      }
      if (job.worker === name) this.#detach(job);
      else this.#revoke(job.offset);
      if (result.outcome !== "released") {
        const { attempts, reason } = job;
        outcomes.push(toOutcome(this.#options, result, attempts, reason));
        continue;
      }
      this.#dispatcher.join(name, 0);
      if (!result.isUnstarted) this.#dispatcher.markStarted(job.offset);
      this.#dispatcher.release(job.offset);
    }
    const written = this.#outcomeWriter.write(outcomes);
    this.#pump.runAfterPoll();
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
  mayComplete(name: string, claim: JobIdentity): boolean {
    return this.#claims.mayComplete(name, claim);
  }

  /** Removes a job if a worker's transaction has completed it. Any other holder loses it. */
  removeIfFinished(name: string, offset: number): void {
    const { deadOffsets } = this.#state;
    const job = this.#dispatcher.get(offset);
    if (isJobActive(this.#state, offset) || deadOffsets.has(offset)) return;
    if (job?.worker === name) this.#detach(job);
    this.#apply([{ kind: "done", offset, count: 1 }]);
  }

  /**
   * Applies an operator's decisions to open jobs, and returns the offsets of
   * those that are not open. "released" makes a job due now. A worker that
   * holds one of the jobs loses it.
   */
  applyOperatorResults(results: readonly JobResult[]): Promise<number[]> {
    return this.#operator.apply(results);
  }

  /**
   * Commits imported outcomes, such as those from a backup. The caller must
   * restart the queue afterwards.
   */
  async import(
    outcomes: readonly Outcome[],
    { keepsStored = false }: { readonly keepsStored?: boolean } = {},
  ): Promise<void> {
    await this.#outcomeWriter.write(outcomes);
    if (keepsStored || outcomes.length === 0) return;
    if (countWaitingJobs(this.#state.store.summary) === 0) return;
    const done = new OffsetRuns(0);
    for (const outcome of outcomes) {
      const { kind, offset: start } = outcome;
      if (kind === "done") done.add({ start, end: start + outcome.count });
    }
    await endStoredJobs(this.storeWriter, {
      selects: ({ offset }) => done.has(offset),
      outcome: "done",
    });
  }

  /** Makes the open calls recheck the log's name, and checks for deleted jobs. */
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

  /** Makes the queue end with `reason` as soon as it would assign, renew or settle a job. */
  fence(reason: ProglogError): void {
    this.#fenceError ??= reason;
  }

  /** Ends the queue if it is fenced. */
  endIfFenced(): void {
    if (this.#fenceError !== undefined) this.end(this.#fenceError);
  }

  /**
   * Ends the queue and all its calls, because this node lost leadership or the
   * queue was reset or deleted.
   */
  end(reason: unknown): void {
    if (this.#ended.signal.aborted) return;
    const cause = this.#fenceError ?? reason;
    const error = isProglogError(cause)
      ? cause
      : new ProglogError("unavailable", "The queue ended", { cause });
    this.#ended.abort(error);
    this.#deadLetterWriter.stop();
    this.#outcomeWriter.stop(error);
    this.#leases.stop(error);
    this.transient.stop();
    this.#waiters.wakeAll();
    this.#operator.jobsChanged();
    this.#options.onEnd();
    this.#pump.notifyListeners();
  }

  #throwIfFenced(): void {
    this.endIfFenced();
    if (this.#fenceError !== undefined) throw this.#fenceError;
  }

  #createLeases(): WorkerLeases {
    return new WorkerLeases({
      ...this.#options,
      onWorkerExpired: (name, reason) => this.#expireWorker(name, reason),
      onJobsExpired: (name, offsets, reason) =>
        this.#requeueLostJobs(name, offsets, reason),
      onWorkerIdle: (name) => {
        const hasJobs = name === this.#proxyName
          ? this.transient.hasJobs
          : this.listRunningJobs(name).length > 0;
        if (!hasJobs) this.#registry.markIdle(name);
      },
    });
  }

  #createRegistry(context: QueueContext): WorkerRegistry {
    return new WorkerRegistry({
      ...context,
      execute: (command) => this.#execute(command),
      onChanged: () => this.#pump.run(),
    });
  }

  #createTakeover(): Takeover {
    return new Takeover({
      ...this.#options,
      point: this.#options.takeover,
      hasWorker: (name) => this.hasWorker(name),
      getCapacity: () => this.#dispatcher.capacity,
      commitBound: (endOffset) => {
        this.#execute({ kind: "reserve", endOffset })
          .then(() => this.#pump.run())
          .catch((error) => this.end(error));
      },
      onExpired: (name) => this.#deregister(name),
    });
  }

  #createSupersededJobs(context: QueueContext): SupersededJobs {
    return new SupersededJobs({
      ...context,
      takeover: this.#takeover,
      write: (outcomes) => this.#outcomeWriter.write(outcomes),
      decide: (results) => this.applyOperatorResults(results),
    });
  }

  #createOutcomeWriter(
    context: QueueContext,
    resultWriter: ResultWriter,
  ): OutcomeWriter {
    return new OutcomeWriter({
      ...context,
      amend: (outcome) => this.superseded.amend(outcome),
      hasEntries: (outcomes) => resultWriter.hasEntries(outcomes),
      store: (outcomes) => resultWriter.store(outcomes),
      commit: (outcomes) => this.#execute({ kind: "settle", outcomes }),
      onCommitted: (outcomes) => this.#apply(outcomes),
    });
  }

  #createStoreWriter(context: QueueContext): StoreWriter {
    return new StoreWriter({
      ...context,
      onCommitted: (write) => this.#storeChanged(write),
    });
  }

  #createMover(context: QueueContext, share: JobShare): JobMover {
    const { state, logName, warn, waitForEarlierWrites } = context;
    return new JobMover({
      ...context,
      share,
      writer: this.storeWriter,
      waitForEarlierWrites: waitForEarlierWrites &&
        (() => waitForEarlierWrites().then(() => this.superseded.load())),
      isPinned: (offset) =>
        this.#operator.isPinned(offset) ||
        this.superseded.offsets.has(offset) || this.#pump.rejected.has(offset),
      getDemand: () => this.#getDemand(),
      getOrderedEnd: () => this.#pump.orderedEnd,
      onChange: () => this.#jobsChanged(),
      warn: (message, fields) =>
        warn?.(message, { log: logName(), queue: state.name, ...fields }),
    });
  }

  #createPump(context: QueueContext, share: JobShare): JobPump {
    const { replica, state } = context;
    return new JobPump({
      ...context,
      share,
      mover: this.mover,
      deferred: this.#deferred,
      leases: this.#leases,
      takeover: this.#takeover,
      writer: this.#outcomeWriter,
      endIfFenced: () => this.endIfFenced(),
      withholdDecidedJobs: () => {
        this.#operator.withholdPinnedJobs();
        this.superseded.cancelWaitingJobs();
      },
      findLimits: () => findQueueLimits(replica, state),
      isPaused: () => replica.queues.pauses.has(state) || this.#isBacklogged,
      mayTake: (job) => this.transient.limitTake(job, 1) > 0,
    });
  }

  #createClaims(context: QueueContext): JobClaims {
    return new JobClaims({
      ...context,
      pump: this.#pump,
      leases: this.#leases,
      takeover: this.#takeover,
      storeWriter: this.storeWriter,
      mover: this.mover,
      isPinned: (offset) => this.#operator.isPinned(offset),
      revoke: (offset) => this.#revoke(offset),
    });
  }

  #createOperatorResults(
    context: QueueContext,
    resultWriter: ResultWriter,
  ): OperatorResults {
    return new OperatorResults({
      ...context,
      resultWriter,
      takeover: this.#takeover,
      mover: this.mover,
      storeWriter: this.storeWriter,
      writer: this.#outcomeWriter,
      revoke: (offset) => this.#revoke(offset),
      supersede: (offsets) => this.superseded.mark(offsets),
    });
  }

  #createTransientWorkers(context: QueueContext): TransientWorkers {
    return new TransientWorkers({
      ...context,
      pump: this.#pump,
      takeover: this.#takeover,
      leases: this.#leases,
      registry: this.#registry,
      writer: this.#outcomeWriter,
      proxyName: this.#proxyName,
      registerProxy: (leaseMs) =>
        this.join(this.#proxyName, { holding: [], leaseMs })
          .then(() => undefined, context.onFailure),
    });
  }

  #createDeadLetterWriter(context: QueueContext): DeadLetterWriter {
    return new DeadLetterWriter({
      ...context,
      storeWriter: this.storeWriter,
      onWritten: (offsets) => this.#lettersWritten(offsets),
    });
  }

  /** The name under which the leases of transient workers are registered. */
  get #proxyName(): string {
    const { replica, takeover } = this.#options;
    return `${PROXY_PREFIX}${replica.term}/${Math.floor(takeover.timeMs)}`;
  }

  /** Whether outcomes or dead letters arrive faster than they are committed. */
  get #isBacklogged(): boolean {
    return this.#outcomeWriter.isBacklogged ||
      (this.#state.dead.length >= LETTER_BACKLOG_MAX &&
        this.letterError === undefined);
  }

  /** Returns the number of returned jobs that should be ready for the workers. */
  #getDemand(): number {
    const demand = this.transient.isUsed
      ? Infinity
      : DEMAND_FACTOR * this.#dispatcher.capacity;
    return Math.min(MOVED_JOBS_MAX, Math.max(DEMAND_MIN, demand));
  }

  /**
   * Requeues the jobs that are assigned to a worker but that it does not claim,
   * as after a lost response. A stream renews the leases of all its jobs, so they
   * would never expire.
   */
  #requeueUnclaimedJobs(name: string, holding: readonly HeldJob[]): void {
    const claims = holding.filter((job) =>
      this.#claims.matchesAssignment(name, job)
    );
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
        outcomes.push(toOutcome(this.#options, failure, attempts));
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
    this.#registry.remove(name);
  }

  /** Updates the in-memory state after outcomes were committed. */
  #apply(outcomes: readonly Outcome[]): void {
    for (const outcome of outcomes) {
      if (isSupersededMark(outcome)) continue;
      const { offset } = outcome;
      if (this.#deferred.count > 0 && !this.#dispatcher.get(offset)) {
        const range = { fromOffset: offset, endOffset: offset + 1 };
        this.#deferred.invalidate(range, this.#options.clock.wallMs());
      }
      // A job that an operator retried or discarded may have been assigned
      // while the outcome was being committed.
      if (outcome.kind !== "deleted") this.#revoke(outcome.offset);
      // A dead job blocks its key until its dead letter is written.
      if (outcome.kind === "done" || outcome.kind === "dropped") {
        const count = outcome.kind === "done" ? outcome.count : 1;
        const range = { fromOffset: offset, endOffset: offset + count };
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
    this.#jobsChanged();
  }

  #storeChanged(write: StoreWrite): void {
    this.mover.committed(write);
    this.#apply(write.outcomes);
  }

  #lettersWritten(offsets: readonly number[]): void {
    for (const offset of offsets) {
      this.#dispatcher.finish(offset);
      this.#waiters.wake(offset);
    }
    this.#jobsChanged();
  }

  #jobsChanged(): void {
    this.#operator.jobsChanged();
    this.#pump.run();
  }

  async #execute(command: OwnCommand): Promise<void> {
    this.#throwIfFenced();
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
