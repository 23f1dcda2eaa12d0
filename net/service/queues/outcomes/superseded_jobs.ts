/**
 * The superseded jobs of a queue: those that were replaced while they were running. Such a
 * job may finish its attempt, and is canceled unless that attempt succeeds.
 *
 * Invariants:
 * 1. No worker is assigned a superseded job. Each turn of the pump cancels those that
 *    wait, before it assigns any job.
 * 2. A superseded job has `SUPERSEDED_DUE_MS` in the replicated table of failed jobs, so
 *    a later leader knows it. No failure overwrites that mark, because the failure
 *    is committed as a cancellation.
 */
import type {
  JobDispatcher,
  JobStatus,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import { isPassing } from "../../../../core/cluster/queues/job_states.ts";
import type { Outcome } from "../../../../core/cluster/queues/queue_commands.ts";
import {
  isJobActive,
  type QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import type { JobResult } from "../worker_link.ts";
import type { JobOutcome } from "./outcome_writer.ts";

/**
 * The due time that marks a superseded job. It is in 1970, so no clock yields it, and a
 * leader that does not know the mark finds an ordinary job that is due. It is permanent.
 */
export const SUPERSEDED_DUE_MS = DAY_MS - 1;

/** The reason with which a replaced job is canceled. */
export const REPLACED_REASON = "replaced by a newer job with its ID";

/** The dependencies of `SupersededJobs`. */
export interface SupersededJobsOptions {
  readonly state: QueueState;
  readonly dispatcher: JobDispatcher;
  /** Tells which jobs the workers of an earlier leader may be running. */
  readonly takeover: { mayBeRunning(job: JobStatus): boolean };
  /** Commits outcomes. */
  readonly write: (outcomes: readonly JobOutcome[]) => Promise<void>;
  /** Applies an operator's decisions. It takes active jobs from the dispatcher at once. */
  readonly decide: (results: readonly JobResult[]) => Promise<unknown>;
  readonly onFailure: (cause: unknown) => void;
}

/** Cancels the replaced jobs of one queue, each as soon as it is not running. */
export class SupersededJobs {
  readonly #options: SupersededJobsOptions;
  readonly #offsets = new Set<number>();

  constructor(options: SupersededJobsOptions) {
    this.#options = options;
    this.load();
  }

  /** Reads the committed marks. Call it again when those of an earlier instance have settled. */
  load(): void {
    for (const offset of listSupersededJobs(this.#options.state)) {
      this.#offsets.add(offset);
    }
  }

  /** The offsets of the superseded jobs. Some may have just ended. */
  get offsets(): ReadonlySet<number> {
    return this.#offsets;
  }

  /** Supersedes the running jobs among some offsets, and cancels the other open ones. */
  async replace(offsets: Iterable<number>): Promise<void> {
    const { dispatcher, decide } = this.#options;
    const replaced = [...offsets];
    for (const offset of replaced) {
      // A job whose failure is being committed could start again before it is canceled.
      if (dispatcher.get(offset)?.state === "settling") {
        this.#offsets.add(offset);
      }
    }
    await decide(replaced.map(toCancellation));
  }

  /** Supersedes active jobs that may be running. Resolves when their marks are committed. */
  mark(offsets: readonly number[]): Promise<void> {
    const { state, write } = this.#options;
    return write(offsets.map((offset) => {
      this.#offsets.add(offset);
      const { attempts = 0, reason = "" } = state.failed.get(offset) ?? {};
      const dueMs = SUPERSEDED_DUE_MS;
      return { kind: "retry", offset, attempts, dueMs, reason };
    }));
  }

  /** Returns the outcome to commit, which is a cancellation if a superseded job has failed. */
  amend(outcome: JobOutcome): JobOutcome {
    if (outcome.kind !== "retry" && outcome.kind !== "dead") return outcome;
    const { offset, attempts } = outcome;
    if (!this.#offsets.has(offset) || isSupersededMark(outcome)) return outcome;
    return {
      kind: "done",
      offset,
      count: 1,
      isCanceled: true,
      cancelReason: REPLACED_REASON,
      cancelAttempts: attempts,
    };
  }

  /** Cancels the superseded jobs that no worker holds, and forgets those that have ended. */
  cancelWaitingJobs(): void {
    if (this.#offsets.size === 0) return;
    const { state, dispatcher, takeover, decide, onFailure } = this.#options;
    const cancellations: JobResult[] = [];
    for (const offset of this.#offsets) {
      if (!isJobActive(state, offset)) {
        this.#offsets.delete(offset);
        continue;
      }
      const job = dispatcher.get(offset);
      // A job that has not been scanned yet may be running under an earlier leader's lease.
      const mayBeRunning = job === undefined || job.state === "running" ||
        takeover.mayBeRunning(job);
      if (mayBeRunning || isPassing(job.state)) continue;
      cancellations.push(toCancellation(offset));
    }
    if (cancellations.length > 0) decide(cancellations).catch(onFailure);
  }
}

/** Returns the offsets of the superseded jobs in the replicated state of a queue. */
export function listSupersededJobs({ failed }: QueueState): number[] {
  const offsets: number[] = [];
  for (const [offset, { dueMs }] of failed) {
    if (dueMs === SUPERSEDED_DUE_MS) offsets.push(offset);
  }
  return offsets;
}

/** Reports whether an outcome only marks a job as superseded, and so ends no attempt. */
export function isSupersededMark(outcome: Outcome): boolean {
  return outcome.kind === "retry" && outcome.dueMs === SUPERSEDED_DUE_MS;
}

function toCancellation(offset: number): JobResult {
  return {
    offset,
    attempt: 0,
    epoch: 0,
    outcome: "done",
    isCanceled: true,
    isReplacement: true,
    reason: REPLACED_REASON,
  };
}
