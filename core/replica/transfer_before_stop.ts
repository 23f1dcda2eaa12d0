/**
 * Transfers leadership before a leader shuts down, so that the cluster need not
 * wait for an election timeout. The responsive voter with the longest log is
 * tried first, then the next. The node keeps serving meanwhile, and incoming
 * requests wait for the outcome.
 */
import type { Clock, Scheduler } from "../env.ts";
import type { RaftConfig } from "../raft/config.ts";
import { type NodeId, voterIds } from "../raft/configuration.ts";
import type { RaftStatus } from "../raft/status.ts";
import { getElectionTimeoutMs } from "./election_timeout.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { TransferBeforeStopOutcome } from "./types.ts";

/** The dependencies of `TransferBeforeStop`. */
export interface TransferBeforeStopOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly loop: Pick<
    ReplicaLoop,
    "call" | "raft" | "leadership" | "addTurnListener" | "removeTurnListener"
  >;
  readonly raft?: Partial<RaftConfig>;
}

/** Time limit for all attempts together, in election timeouts. */
const DEADLINE_ELECTION_TIMEOUTS = 2;

/** Transfers leadership away from a node that is about to stop. */
export class TransferBeforeStop {
  readonly #options: TransferBeforeStopOptions;
  /**
   * The election timeout. A voter that has been silent for this long is
   * considered down.
   */
  readonly #electionTimeoutMs: number;

  constructor(options: TransferBeforeStopOptions) {
    this.#options = options;
    this.#electionTimeoutMs = getElectionTimeoutMs(options);
  }

  /**
   * Transfers leadership to a voter that is not in `avoid`. Resolves when
   * another node is the leader, or after two election timeouts. Resolves
   * immediately if this node is not the leader or no voter can take over.
   */
  async run(avoid: ReadonlySet<NodeId>): Promise<TransferBeforeStopOutcome> {
    const { clock, loop } = this.#options;
    if (loop.leadership.role !== "leader") return "not_leader";
    const deadlineMs = clock.monotonicMs() +
      DEADLINE_ELECTION_TIMEOUTS * this.#electionTimeoutMs;
    const excluded = new Set(avoid);
    while (loop.leadership.role === "leader") {
      const successor = this.#findSuccessor(excluded);
      if (successor === undefined) {
        return excluded.size > avoid.size ? "timed_out" : "nobody";
      }
      const result = await loop.call((raft, nowMs) =>
        raft.transferLeadership(successor, nowMs)
      );
      // If an operator's transfer is in progress, wait for it: it may succeed.
      if (result.ok || result.reason !== "transferring") {
        excluded.add(successor);
      }
      if (!await this.#waitUntil(() => !this.#isTransferring, deadlineMs)) {
        break;
      }
    }
    const isReplaced = await this.#waitUntil(
      () => this.#isReplaced,
      deadlineMs,
    );
    return isReplaced ? "transferred" : "timed_out";
  }

  get #isTransferring(): boolean {
    const { loop } = this.#options;
    return loop.leadership.role === "leader" &&
      loop.raft.status.transferTo !== undefined;
  }

  get #isReplaced(): boolean {
    const { role, leaderId } = this.#options.loop.leadership;
    return role !== "leader" && leaderId !== undefined;
  }

  /**
   * Returns the responsive voter with the highest match index that is not in
   * `excluded`.
   */
  #findSuccessor(excluded: ReadonlySet<NodeId>): NodeId | undefined {
    const { loop } = this.#options;
    const { configuration, peers }: RaftStatus = loop.raft.status;
    const voters = new Set(voterIds(configuration));
    return peers
      .filter(({ id, state, silentMs }) =>
        voters.has(id) && !excluded.has(id) && state === "replicate" &&
        silentMs < this.#electionTimeoutMs
      )
      .toSorted((left, right) =>
        right.matchIndex - left.matchIndex || left.silentMs - right.silentMs
      )[0]?.id;
  }

  /**
   * Waits until `condition` holds. Resolves to false if it does not hold by
   * `deadlineMs`.
   */
  #waitUntil(condition: () => boolean, deadlineMs: number): Promise<boolean> {
    const { clock, scheduler, loop } = this.#options;
    if (condition()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const check = () => {
        if (condition()) finish();
      };
      const finish = () => {
        cancel();
        loop.removeTurnListener(check);
        resolve(condition());
      };
      const delayMs = Math.max(0, deadlineMs - clock.monotonicMs());
      const cancel = scheduler.after(delayMs, finish);
      loop.addTurnListener(check);
    });
  }
}
