/**
 * Applies an operator's decisions to the open jobs of a queue, wherever they are. A
 * decision waits while the job's outcome is being committed or the job moves to the
 * store, so it is refused only if the job has ended.
 *
 * Invariants:
 * 1. No worker is assigned a job while a decision on it is being committed.
 * 2. A replacement takes no job from a worker. That is decided in the turn in which the
 *    decision is applied, because the job may have started while it waited.
 */
import type {
  JobDispatcher,
  JobStatus,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import { isPassing } from "../../../../core/cluster/queues/job_states.ts";
import {
  isJobActive,
  type QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import { countWaitingJobs } from "../../../../core/cluster/queues/store_state.ts";
import type { Clock } from "../../../../core/env.ts";
import type { ServedLog } from "../../replica.ts";
import type { JobMover } from "../store/job_mover.ts";
import type { PlacedJob } from "../store/store_format.ts";
import type { StoreWrite } from "../store/store_write.ts";
import type { Draft, StoreWriter } from "../store/store_writer.ts";
import type { JobResult } from "../worker_link.ts";
import { toOutcome } from "./attempts.ts";
import type { JobOutcome, OutcomeWriter } from "./outcome_writer.ts";
import type { ResultWriter } from "./result_writer.ts";

/** The dependencies of `OperatorResults`. */
export interface OperatorResultsOptions {
  readonly state: QueueState;
  readonly log: ServedLog;
  readonly dispatcher: JobDispatcher;
  readonly writer: OutcomeWriter;
  readonly resultWriter: ResultWriter;
  readonly storeWriter: StoreWriter;
  readonly mover: Pick<JobMover, "isLoaded" | "wake">;
  /** The jobs that the workers of an earlier leader may hold (dispatch/takeover.ts). */
  readonly takeover: {
    readonly isOver: boolean;
    readonly inheritedEnd: number;
    mayBeRunning(job: JobStatus): boolean;
  };
  readonly clock: Clock;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  /** Takes a job from its worker, if it has one, until its outcome is committed. */
  readonly revoke: (offset: number) => void;
  /** Lets replaced jobs finish their attempts. Resolves when that is committed. */
  readonly supersede: (offsets: readonly number[]) => Promise<void>;
}

/** Where a job is, as far as the leader can tell without a lookup. */
type Place = "active" | "spared" | "passing" | "store" | "ended";

/** The decisions of operators on one queue. */
export class OperatorResults {
  readonly #options: OperatorResultsOptions;
  /** The active jobs with an outcome in flight. */
  readonly #pins = new Set<number>();
  /** Resolves at the next call of `jobsChanged`, if anybody waits for it. */
  #change: PromiseWithResolvers<void> | undefined;

  constructor(options: OperatorResultsOptions) {
    this.#options = options;
  }

  /** Reports whether a decision is being committed, so that its job must neither move nor end. */
  isPinned(offset: number): boolean {
    return this.#pins.has(offset);
  }

  /** Withholds the pinned jobs that have entered the dispatcher since their decision. */
  withholdPinnedJobs(): void {
    for (const offset of this.#pins) this.#options.revoke(offset);
  }

  /** Must be called when jobs may have left a passing state, or the queue has ended. */
  jobsChanged(): void {
    this.#change?.resolve();
    this.#change = undefined;
  }

  /** Applies the decisions, and returns the offsets of the jobs that are not open. */
  async apply(results: readonly JobResult[]): Promise<number[]> {
    const lost: number[] = [];
    if (!this.#options.mover.isLoaded) this.#options.mover.wake();
    for (let pending = results; pending.length > 0;) {
      this.#options.signal.throwIfAborted();
      const { active = [], spared = [], passing = [], store = [], ended = [] } =
        Object.groupBy(pending, (result) => this.#locate(result));
      const [late, missed] = await Promise.all([
        this.#changeActiveJobs(active),
        this.#changeStoredJobs(store),
        this.#options.supersede(spared.map(({ offset }) => offset)),
        passing.length > 0 &&
        (this.#change ??= Promise.withResolvers()).promise,
      ]);
      lost.push(...ended.map(({ offset }) => offset), ...late, ...missed.ended);
      pending = [...passing, ...missed.postponed];
    }
    return lost;
  }

  #locate({ offset, isCanceled, isReplacement }: JobResult): Place {
    const { state, log, dispatcher, mover } = this.#options;
    if (state.deadOffsets.has(offset)) return "ended";
    const job = dispatcher.get(offset);
    if (isPassing(job?.state) || this.isPinned(offset)) return "passing";
    // Until then, a write may move a job that the dispatcher does not have.
    if (job === undefined && !mover.isLoaded) return "passing";
    if (isJobActive(state, offset)) {
      if (isReplacement && this.#mayBeRunning(offset)) return "spared";
      // A job can be canceled while an open transaction withholds it.
      return isCanceled || offset < log.stableOffset ? "active" : "ended";
    }
    const mayWait = countWaitingJobs(state.store.summary) > 0 &&
      !state.store.returned.has(offset);
    return mayWait ? "store" : "ended";
  }

  /** Reports whether a worker of this or an earlier leader may be running an active job. */
  #mayBeRunning(offset: number): boolean {
    const { dispatcher, takeover } = this.#options;
    const job = dispatcher.get(offset);
    if (job) return job.state === "running" || takeover.mayBeRunning(job);
    return !takeover.isOver && offset < takeover.inheritedEnd;
  }

  /** Commits decisions on active jobs. Returns the offsets of those that ended first. */
  async #changeActiveJobs(results: readonly JobResult[]): Promise<number[]> {
    if (results.length === 0) return [];
    const { state, dispatcher, writer, revoke } = this.#options;
    const outcomes = results.map((result) => {
      const isRunning = dispatcher.get(result.offset)?.state === "running";
      revoke(result.offset);
      const { attempts = 0, reason = "" } = state.failed.get(result.offset) ??
        {};
      return this.#toOutcome(result, { attempts, reason, isRunning });
    });
    for (const { offset } of results) this.#pins.add(offset);
    try {
      await writer.write(outcomes);
    } finally {
      for (const { offset } of results) this.#pins.delete(offset);
      this.jobsChanged();
    }
    return outcomes.filter(({ isLate }) => isLate).map(({ offset }) => offset);
  }

  /** Commits decisions on waiting jobs, and sorts out the others. */
  async #changeStoredJobs(
    results: readonly JobResult[],
  ): Promise<{ ended: number[]; postponed: JobResult[] }> {
    const missed = { ended: [] as number[], postponed: [] as JobResult[] };
    if (results.length === 0) return missed;
    const { storeWriter, state } = this.#options;
    const changed = new Set<number>();
    await storeWriter.run(async ({ write, timeSlicer }: Draft) => {
      // A job that is made due is stored again.
      if (results.every(({ outcome }) => outcome !== "released")) {
        write.space = "margin";
      }
      for (const result of results) {
        const { offset } = result;
        await timeSlicer.yieldIfDue();
        const job = await write.store.findWaiting(offset, write.signal);
        const isLater = job === undefined
          ? isJobActive(state, offset)
          : changed.has(offset) || !write.fits(job.record.length);
        if (isLater) missed.postponed.push(result);
        else if (job === undefined) missed.ended.push(offset);
        else await this.#changeStoredJob(write, job, result);
        changed.add(offset);
      }
    });
    return missed;
  }

  async #changeStoredJob(
    write: StoreWrite,
    job: PlacedJob,
    result: JobResult,
  ): Promise<void> {
    const { resultWriter } = this.#options;
    const [outcome] = await resultWriter.prepare([
      this.#toOutcome(result, job),
    ]);
    write.ledgerEntries.push(...resultWriter.listEntries(outcome!, job));
    if (outcome!.kind === "retry") {
      const { attempts, reason, dueMs } = outcome!;
      // A later timer would put a job that is already due behind others.
      if (job.dueMs <= dueMs) return;
      // A blocked job keeps its place in the chain of its key.
      return write.update(job, { ...job, attempts, reason, dueMs });
    }
    write.takeBack(job);
    write.outcomes.push(outcome!);
  }

  /**
   * Converts a decision to an outcome. "released" makes a job due now. A decision that
   * ends a job counts an attempt only if it aborts one.
   */
  #toOutcome(
    result: JobResult,
    { attempts, reason, isRunning = false }: {
      readonly attempts: number;
      readonly reason: string;
      readonly isRunning?: boolean;
    },
  ): JobOutcome {
    if (result.outcome !== "released") {
      const outcome = toOutcome(this.#options, result, attempts);
      const startedCount = isRunning ? attempts + 1 : attempts;
      return outcome.kind === "dead"
        ? { ...outcome, attempts: startedCount }
        : { ...outcome, cancelAttempts: startedCount };
    }
    const dueMs = Math.floor(this.#options.clock.wallMs());
    return { kind: "retry", offset: result.offset, attempts, dueMs, reason };
  }
}
