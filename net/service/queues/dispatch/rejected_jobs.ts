/** Makes jobs dead without an attempt, because their records do not say when they may run. */
import type { JobDispatcher } from "../../../../core/cluster/queues/job_dispatcher.ts";
import {
  type JobOutcome,
  type OutcomeWriter,
  truncateReason,
} from "../outcomes/outcome_writer.ts";

/** The dependencies of `RejectedJobs`. */
export interface RejectedJobsOptions {
  readonly dispatcher: JobDispatcher;
  /** Reports whether a worker has used the queue under this leader. */
  readonly hasHadWorker: () => boolean;
  readonly writer: OutcomeWriter;
}

/**
 * The scanned jobs of one queue that must not run. They are not replicated, so they must
 * stay on the main line, where the next leader finds them again.
 */
export class RejectedJobs {
  readonly #options: RejectedJobsOptions;
  readonly #reasons = new Map<number, string>();

  constructor(options: RejectedJobsOptions) {
    this.#options = options;
  }

  /** Rejects a job that the scan has found. */
  add(offset: number, reason: string): void {
    this.#reasons.set(offset, truncateReason(reason));
  }

  /** Reports whether a job is rejected, and its outcome has yet to be written. */
  has(offset: number): boolean {
    return this.#reasons.has(offset);
  }

  /**
   * Makes the jobs dead. Call it before any assignment. It waits for the first worker, so
   * that inspecting a queue has no side effects.
   */
  settle(): void {
    const { dispatcher, hasHadWorker, writer } = this.#options;
    if (this.#reasons.size === 0 || !hasHadWorker()) return;
    const outcomes: JobOutcome[] = [];
    for (const [offset, reason] of this.#reasons) {
      const state = dispatcher.get(offset)?.state ?? "settling";
      // An operator has decided, or the worker of an earlier leader has claimed the job.
      if (state === "settling" || state === "running") continue;
      dispatcher.settle(offset);
      outcomes.push({ kind: "dead", offset, attempts: 0, reason });
    }
    this.#reasons.clear();
    writer.write(outcomes);
  }
}
