/**
 * Groups the requests that are pending on a replica: queued proposals,
 * uncommitted entries and consistent reads.
 */
import { type ProglogError, unknownOutcomeError } from "../errors.ts";
import { getElectionTimeoutMs } from "./election_timeout.ts";
import { ReadBarriers } from "./reads/read_barriers.ts";
import type { NodeMemory } from "./node_memory.ts";
import { Proposals, type ProposalsParts } from "./proposals/proposals.ts";
import type { ReplicaOptions } from "./types.ts";

/** Maximum time that a stopping leader waits for its last entries to commit. */
const DRAIN_TIMEOUT_MS = 1_000;

/** The dependencies of `PendingRequests`. */
export interface PendingRequestsParts extends Omit<ProposalsParts, "barriers"> {
  readonly options: ReplicaOptions & { readonly memory: NodeMemory };
}

/**
 * The pending requests of a replica, which can be drained or rejected together.
 */
export class PendingRequests {
  readonly proposals: Proposals;
  readonly barriers: ReadBarriers;
  readonly #parts: PendingRequestsParts;
  /** Resolves the promise returned by `drain`. */
  #resolveDrain: (() => void) | undefined;

  constructor(parts: PendingRequestsParts) {
    const { options, loop } = parts;
    this.#parts = parts;
    const retryMs = getElectionTimeoutMs(options);
    this.barriers = new ReadBarriers({ ...options, loop, retryMs });
    this.proposals = new Proposals({ ...parts, barriers: this.barriers });
  }

  /** Whether any request is waiting for an entry to be committed. */
  get isCommitAwaited(): boolean {
    return !this.#isDrained || this.barriers.hasRequestInFlight;
  }

  /**
   * Rejects all pending requests. Those not yet in the log fail with `reason`.
   * Those in the log fail with an unknown outcome, and `explanation` is added
   * to their error message.
   */
  rejectAll(reason: ProglogError, explanation: string): void {
    this.proposals.rejectAll(reason);
    this.#parts.pendingEntries.failWaiters(unknownOutcomeError(explanation));
    this.barriers.rejectAll(reason);
  }

  /** Rejects all pending requests and all future reads. */
  close(reason: ProglogError, explanation: string): void {
    this.rejectAll(reason, explanation);
    this.barriers.stop(reason);
  }

  /** Resolves when all proposals have completed, or after `DRAIN_TIMEOUT_MS`. */
  drain(loop: { addTurnListener(listener: () => void): void }): Promise<void> {
    if (this.#isDrained) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.#parts.options.scheduler.after(
        DRAIN_TIMEOUT_MS,
        resolve,
      );
      this.#resolveDrain = () => {
        cancel();
        resolve();
      };
      loop.addTurnListener(() => {
        if (this.#isDrained) this.endDrain();
      });
    });
  }

  /** Ends a drain early, because no more proposals can complete. */
  endDrain(): void {
    this.#resolveDrain?.();
  }

  get #isDrained(): boolean {
    return this.proposals.pendingCount === 0 &&
      !this.#parts.pendingEntries.hasWaiters;
  }
}
