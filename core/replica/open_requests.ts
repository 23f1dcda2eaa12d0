/**
 * All that callers of a replica wait for: proposals on their way into the log,
 * entries that are not decided yet, and fresh reads.
 */
import { outcomeUnknown, type ProglogError } from "../errors.ts";
import { electionTimeoutOf } from "./election_timeout.ts";
import { ReadBarriers } from "./loop/read_barriers.ts";
import type { NodeMemory } from "./node_memory.ts";
import { Proposals, type ProposalsParts } from "./proposals/proposals.ts";
import type { ReplicaOptions } from "./types.ts";

/** How long a stopping leader waits for its last entries to be committed. */
const DRAIN_MAX_MS = 1_000;

export interface OpenRequestsParts extends Omit<ProposalsParts, "barriers"> {
  readonly options: ReplicaOptions & { readonly memory: NodeMemory };
}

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

  /** Somebody waits until an entry is committed here. */
  get isCommitAwaited(): boolean {
    return !this.#isDecided || this.barriers.isAsked;
  }

  /** `reason` for what was not begun, `why` for what is in the log. */
  refuseAll(reason: ProglogError, why: string): void {
    this.proposals.refuseAll(reason);
    this.#parts.openEntries.refuse(outcomeUnknown(why));
    this.barriers.refuseAll(reason);
  }

  /** Refuses all, and the reads that come later. */
  end(reason: ProglogError, why: string): void {
    this.refuseAll(reason, why);
    this.barriers.stop(reason);
  }

  /**
   * Resolves when all proposals are decided, after a second in any case. Those in
   * `watchers` are called after each turn.
   */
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

  /** Nothing more will be decided. */
  endDrain(): void {
    this.#drained?.();
  }

  get #isDecided(): boolean {
    return this.proposals.pendingCount === 0 &&
      !this.#parts.openEntries.hasWaiters;
  }
}
