/**
 * Serves the transient workers of a queue, such as the members of a Kafka share group.
 * A transient worker exists only while it holds jobs, and reads their records itself.
 *
 * Rules:
 * 1. It is not in the replicated state, so a new leader does not wait for it. In a queue
 *    that orders jobs by key, one registered worker stands for all transient ones. It
 *    never reconnects, so the next leader holds their jobs until the leases have expired.
 *    While they hold no job, it is idle, and must register again before they take one.
 * 2. Each job whose lease expires, or that it abandons, counts as a failed attempt.
 * 3. It has no claim to a job after the lease has expired.
 */
import type {
  JobDispatcher,
  JobLease,
  JobStatus,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import type { Clock, Scheduler } from "../../../../core/env.ts";
import type { OffsetRange } from "../../../../core/pack/run.ts";
import type { JobPump } from "../dispatch/job_pump.ts";
import type { JobOutcome, OutcomeWriter } from "../outcomes/outcome_writer.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { QUEUE_LEASE_DEFAULT_MS } from "../../../../core/limits.ts";
import type { Takeover } from "../dispatch/takeover.ts";
import type { WorkerLeases } from "../dispatch/worker_leases.ts";
import type { WorkerRegistry } from "../dispatch/worker_registry.ts";
import { toOutcome } from "../outcomes/attempts.ts";

/** The end of the reason of a failure that a worker has reported itself. */
const RELEASED_SUFFIX = " released the job";

/** The time after a request for which a worker counts as present. */
const REQUEST_GAP_MAX_MS = 2_000;

/** The dependencies of `TransientWorkers`. */
export interface TransientWorkersOptions {
  readonly state: QueueState;
  readonly dispatcher: JobDispatcher;
  readonly pump: JobPump;
  readonly takeover: Takeover;
  readonly leases: WorkerLeases;
  readonly registry: WorkerRegistry;
  /** The name of the worker of rule 1. No earlier leader may have used it. */
  readonly proxyName: string;
  /** Registers that worker. */
  readonly registerProxy: (leaseMs: number) => Promise<void>;
  readonly writer: OutcomeWriter;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** The result of consecutive jobs. Neither "released" nor "renewed" counts as an attempt. */
export interface RangeResult extends OffsetRange {
  readonly outcome:
    | "done"
    | "retry"
    | "dead"
    | "released"
    | "renewed"
    | "deleted";
}

/** Consecutive jobs whose next attempt has the same number, starting at 1. */
export interface JobRun extends OffsetRange {
  readonly attempt: number;
  /** Whether their last attempt ended without a result, so that one may crash its worker. */
  readonly isSuspect: boolean;
}

/** The transient workers of one queue. */
export class TransientWorkers {
  readonly #options: TransientWorkersOptions;
  /** The leases that have jobs, each with the function that cancels its timer. */
  readonly #leases = new Map<JobLease, () => void>();
  /** The time of each worker's last request, oldest first, until it is forgotten. */
  readonly #requestTimesMs = new Map<string, number>();
  /** The `isWaiting` functions of the pending `whenReady` calls. */
  readonly #waitChecks = new Set<() => boolean>();
  /** The lease of the latest request, if there has been one. */
  #leaseMs: number | undefined;
  #isRegistering = false;

  constructor(options: TransientWorkersOptions) {
    this.#options = options;
  }

  /** The number of workers that hold jobs, wait for one, or have just asked for one. */
  get size(): number {
    this.#forgetRequests();
    const names = new Set(this.#requestTimesMs.keys());
    for (const { worker } of this.#leases.keys()) names.add(worker);
    const waiting = [...this.#waitChecks].filter((isWaiting) => isWaiting());
    return Math.max(names.size, waiting.length);
  }

  /** Whether any of them holds a job. */
  get hasJobs(): boolean {
    return this.#leases.size > 0;
  }

  /** Whether a transient worker has asked for jobs. */
  get isUsed(): boolean {
    return this.#leaseMs !== undefined;
  }

  /** Records that a worker asks for jobs, so that it counts until its next request. */
  noteRequest(worker: string): void {
    this.#requestTimesMs.delete(worker);
    this.#requestTimesMs.set(worker, this.#options.clock.monotonicMs());
    this.#forgetRequests();
  }

  #forgetRequests(): void {
    const oldestMs = this.#options.clock.monotonicMs() - REQUEST_GAP_MAX_MS;
    for (const [worker, timeMs] of this.#requestTimesMs) {
      if (timeMs >= oldestMs) return;
      this.#requestTimesMs.delete(worker);
    }
  }

  /** Returns how many consecutive jobs from one on may be taken now, given rule 1. */
  limitTake({ offset }: JobStatus, count: number): number {
    const { state, leases, registry, takeover, proxyName, registerProxy } =
      this.#options;
    if (!state.isByKey) return count;
    const leaseMs = this.#leaseMs ?? QUEUE_LEASE_DEFAULT_MS;
    const proxyLeaseMs = leases.getLeaseMs(proxyName) ?? 0;
    if (proxyLeaseMs >= leaseMs && registry.has(proxyName, proxyLeaseMs)) {
      return Math.min(count, takeover.reserve(offset, count));
    }
    if (!this.#isRegistering) {
      this.#isRegistering = true;
      registerProxy(leaseMs).finally(() => this.#isRegistering = false);
    }
    return 0;
  }

  /** Returns the jobs that one worker holds, or that all workers hold. */
  listJobs(worker?: string): JobStatus[] {
    return [...this.#leases.keys()]
      .filter((lease) => lease.worker === (worker ?? lease.worker))
      .flatMap((lease) => this.#listLeasedJobs(lease));
  }

  /** Returns the first run of up to `countMax` consecutive jobs that may start now. */
  peek(countMax: number, leaseMs: number): JobRun | undefined {
    const { pump, dispatcher, state: { store: { returned } } } = this.#options;
    this.#leaseMs = leaseMs;
    const allowedCount = Math.min(countMax, pump.prepareTake());
    if (allowedCount <= 0) return undefined;
    const first = dispatcher.firstReady!;
    const { offset: fromOffset, attempts } = first;
    const isSuspect = hasLostWorker(first);
    // The records of returned jobs are read from the store.
    const isReturned = returned.has(fromOffset);
    let count = 1;
    for (; count < allowedCount; count++) {
      const job = dispatcher.get(fromOffset + count);
      if (job?.state !== "ready" || job.attempts !== attempts) break;
      if (hasLostWorker(job) !== isSuspect) break;
      if (returned.size > 0 && returned.has(job.offset) !== isReturned) break;
    }
    const endOffset = fromOffset + this.limitTake(first, count);
    return { fromOffset, endOffset, attempt: attempts + 1, isSuspect };
  }

  /** Leases the jobs of a run that `peek` has just returned, or of a part of it. */
  take(worker: string, run: OffsetRange, leaseMs: number): void {
    const { pump, dispatcher } = this.#options;
    const lease = this.#createLease(worker, run, leaseMs);
    // The last jobs are the leaves of the heap, from which a removal is cheap.
    for (let offset = run.endOffset - 1; offset >= run.fromOffset; offset--) {
      dispatcher.lease(offset, lease);
    }
    pump.recordTake(lease.heldCount);
    this.#startTimer(lease, leaseMs);
  }

  /**
   * Calls `listener` once, when a job may start, the log is renamed or the queue ends.
   * Until then, the worker counts whenever `isWaiting` returns true. Returns a function
   * that cancels the call.
   */
  whenReady(listener: () => void, isWaiting = (): boolean => true): () => void {
    const { pump } = this.#options;
    const cancel = (): void => {
      this.#waitChecks.delete(isWaiting);
      pump.readyListeners.delete(notify);
    };
    const notify = (): void => {
      cancel();
      listener();
    };
    this.#waitChecks.add(isWaiting);
    pump.readyListeners.add(notify);
    pump.wake();
    return cancel;
  }

  /** Reports whether a worker holds every job of a range. */
  holds(worker: string, range: OffsetRange): boolean {
    const count = range.endOffset - range.fromOffset;
    return count <= this.#options.dispatcher.runningCount &&
      this.#findHeldJobs(worker, range).length === count;
  }

  /**
   * Applies results, in offset order, to the jobs that a worker holds, and skips all others.
   * A renewed lease lasts `leaseMs`. Resolves when the results are committed and in effect.
   */
  settle(
    worker: string,
    results: readonly RangeResult[],
    leaseMs: number,
  ): Promise<void> {
    const { dispatcher } = this.#options;
    const fromOffset = results[0]?.fromOffset ?? 0;
    const span = { fromOffset, endOffset: results.at(-1)?.endOffset ?? 0 };
    const renewal = this.#createLease(worker, span, leaseMs);
    const outcomes: JobOutcome[] = [];
    for (const { outcome, ...range } of results) {
      const reason = worker +
        (outcome === "dead" ? " rejected the job" : RELEASED_SUFFIX);
      for (const { offset, attempts } of this.#findHeldJobs(worker, range)) {
        dispatcher.settle(offset);
        if (outcome === "renewed") dispatcher.lease(offset, renewal);
        else if (outcome === "released") dispatcher.release(offset);
        else if (outcome === "done") appendDone(outcomes, offset);
        else if (outcome === "deleted") {
          dispatcher.finish(offset);
          outcomes.push(
            this.#options.state.store.returned.has(offset)
              ? { kind: "dropped", offset }
              : { kind: "deleted", offset, count: 1 },
          );
        } else {
          const result = { offset, outcome, reason };
          outcomes.push(toOutcome(this.#options, result, attempts));
        }
      }
    }
    this.#startTimer(renewal, leaseMs);
    return this.#commit(outcomes);
  }

  /** Fails the current attempt of each job that a worker holds. */
  abandon(worker: string): Promise<void> {
    this.#requestTimesMs.delete(worker);
    return this.#fail(this.listJobs(worker), `${worker} abandoned the job`);
  }

  /** Ends all leases without counting an attempt. Call it when the queue ends. */
  stop(): void {
    const { dispatcher } = this.#options;
    for (const { offset } of this.listJobs()) dispatcher.settle(offset);
  }

  /** Returns the jobs of a range on which a worker has an unexpired lease. */
  #findHeldJobs(worker: string, range: OffsetRange): JobStatus[] {
    const { dispatcher, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    return dispatcher.listRange(range).filter(({ lease }) =>
      lease?.worker === worker && lease.endMs > nowMs
    );
  }

  #listLeasedJobs(lease: JobLease): JobStatus[] {
    return this.#options.dispatcher.listRange(lease.range)
      .filter((job) => job.lease === lease);
  }

  #createLease(worker: string, range: OffsetRange, leaseMs: number): JobLease {
    const lease: JobLease = {
      worker,
      endMs: this.#options.clock.monotonicMs() + leaseMs,
      range,
      heldCount: 0,
      onEmpty: () => {
        this.#leases.get(lease)?.();
        this.#leases.delete(lease);
        const { leases, proxyName } = this.#options;
        if (this.#leases.size === 0) leases.restartIdleTimer(proxyName);
      },
    };
    return lease;
  }

  #startTimer(lease: JobLease, leaseMs: number): void {
    if (lease.heldCount === 0) return;
    this.#options.leases.renew(this.#options.proxyName);
    const reason = `${lease.worker} exceeded its lease of ${leaseMs} ms`;
    const expire = (): void =>
      void this.#fail(this.#listLeasedJobs(lease), reason);
    this.#leases.set(lease, this.#options.scheduler.after(leaseMs, expire));
  }

  #fail(jobs: readonly JobStatus[], reason: string): Promise<void> {
    const { dispatcher } = this.#options;
    return this.#commit(jobs.map(({ offset, attempts }) => {
      dispatcher.settle(offset);
      const result = { offset, outcome: "retry", reason } as const;
      return toOutcome(this.#options, result, attempts);
    }));
  }

  /** Resolves when the outcomes are in effect. A rejection need not be handled. */
  #commit(outcomes: readonly JobOutcome[]): Promise<void> {
    const { writer, pump } = this.#options;
    pump.wake();
    if (outcomes.length === 0) return Promise.resolve();
    const applied = writer.write(outcomes).then(() => writer.lastBatchApplied);
    applied.catch(() => undefined);
    return applied;
  }
}

/** Reports whether the last attempt of a job may have ended without a result. */
function hasLostWorker({ attempts, reason }: JobStatus): boolean {
  return attempts > 0 && !reason.endsWith(RELEASED_SUFFIX);
}

/** Adds a completed job to a list of outcomes, extending the last one if possible. */
function appendDone(outcomes: JobOutcome[], offset: number): void {
  const last = outcomes.at(-1);
  if (last?.kind === "done" && last.offset + last.count === offset) {
    (last as { count: number }).count += 1;
  } else outcomes.push({ kind: "done", offset, count: 1 });
}
