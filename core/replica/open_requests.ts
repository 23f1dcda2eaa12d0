/**
 * Groups the requests that are pending on a replica: queued proposals,
 * uncommitted entries and consistent reads.
 */
import { outcomeUnknown, type ProglogError } from "../errors.ts";
import { electionTimeoutOf } from "./election_timeout.ts";
import { ReadBarriers } from "./loop/read_barriers.ts";
import type { NodeMemory } from "./node_memory.ts";
import { Proposals, type ProposalsParts } from "./proposals/proposals.ts";
import type { ReplicaOptions } from "./types.ts";

/** Maximum time that a stopping leader waits for its last entries to commit. */
const DRAIN_MAX_MS = 1_000;

/** The dependencies of `OpenRequests`. */
export interface OpenRequestsParts extends Omit<ProposalsParts, "barriers"> {
  readonly options: ReplicaOptions & { readonly memory: NodeMemory };
}

/**
 * The pending requests of a replica, which can be drained or rejected together.
 */
export class OpenRequests {
  readonly proposals: Proposals;
  readonly barriers: ReadBarriers;
  readonly #parts: OpenRequestsParts;
  #drained: (() => void) | undefined;

  constructor(parts: OpenRequestsParts) {
    const { options, loop } = parts;
    this.#parts = parts;
    const retryMs = electionTimeoutOf(options);
    this.barriers = new ReadBarriers({ ...options, loop, retryMs });
    this.proposals = new Proposals({ ...parts, barriers: this.barriers });
  }

  /** Whether any request is waiting for an entry to be committed. */
  get isCommitAwaited(): boolean {
    return !this.#isDecided || this.barriers.isAsked;
  }

  /**
   * Rejects all pending requests. Those not yet in the log fail with `reason`.
   * Those in the log fail with an unknown outcome, which `why` explains.
   */
  refuseAll(reason: ProglogError, why: string): void {
    this.proposals.refuseAll(reason);
    this.#parts.openEntries.refuse(outcomeUnknown(why));
    this.barriers.refuseAll(reason);
  }

  /** Rejects all pending requests and all future reads. */
  end(reason: ProglogError, why: string): void {
    this.refuseAll(reason, why);
    this.barriers.stop(reason);
  }

  /** Resolves when all proposals have completed, or after `DRAIN_MAX_MS`. */
  drain(watchers: Set<() => void>): Promise<void> {
    if (this.#isDecided) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.#parts.options.scheduler.after(DRAIN_MAX_MS, resolve);
      this.#drained = () => {
        cancel();
        resolve();
      };
      watchers.add(() => {
        if (this.#isDecided) this.endDrain();
      });
    });
  }

  /** Ends a drain early, because no more proposals can complete. */
  endDrain(): void {
    this.#drained?.();
  }

  get #isDecided(): boolean {
    return this.proposals.pendingCount === 0 &&
      !this.#parts.openEntries.hasWaiters;
  }
}
