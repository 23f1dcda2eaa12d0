/**
 * A leader that is about to stop has another voter take its place first, so that
 * nobody has to wait for an election: the one with the longest log of those that
 * are heard, and the next one where that does not take over. Serving goes on
 * meanwhile: what comes in waits for the outcome.
 */
import type { Clock, Scheduler } from "../env.ts";
import type { RaftConfig } from "../raft/config.ts";
import { type NodeId, votersOf } from "../raft/configuration.ts";
import type { RaftStatus } from "../raft/status.ts";
import { electionTimeoutOf } from "./election_timeout.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { TransferBeforeStopOutcome } from "./types.ts";

export interface TransferBeforeStopOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly loop: Pick<
    ReplicaLoop,
    "call" | "raft" | "leadership" | "watchers"
  >;
  readonly raft?: Partial<RaftConfig>;
}

/** All tries together, in election timeouts. */
const TIMEOUTS_MAX = 2;

export class TransferBeforeStop {
  readonly #options: TransferBeforeStopOptions;
  /** A voter that was not heard for this long is taken for dead. */
  readonly #electionTimeoutMs: number;

  constructor(options: TransferBeforeStopOptions) {
    this.#options = options;
    this.#electionTimeoutMs = electionTimeoutOf(options);
  }

  /**
   * Resolves when another node leads, after two election timeouts at the latest;
   * at once where this one does not lead or nobody could take over. Those to
   * `avoid` are not asked.
   */
  async run(avoid: ReadonlySet<NodeId>): Promise<TransferBeforeStopOutcome> {
    const { clock, loop } = this.#options;
    if (loop.leadership.role !== "leader") return "not_leader";
    const endMs = clock.monotonicMs() + TIMEOUTS_MAX * this.#electionTimeoutMs;
    const failed = new Set(avoid);
    while (loop.leadership.role === "leader") {
      const to = this.#successor(failed);
      if (to === undefined) {
        return failed.size > avoid.size ? "timed_out" : "nobody";
      }
      const result = await loop.call((raft, nowMs) =>
        raft.transferLeadership(to, nowMs)
      );
      // A transfer that an operator began may succeed: wait for it.
      if (result.ok || result.reason !== "transferring") failed.add(to);
      if (!await this.#until(() => !this.#isTransferring, endMs)) break;
    }
    const isDone = await this.#until(() => this.#isReplaced, endMs);
    return isDone ? "transferred" : "timed_out";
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

  /** The voter that lacks least, of those that the leader hears. */
  #successor(failed: ReadonlySet<NodeId>): NodeId | undefined {
    const { loop } = this.#options;
    const { configuration, peers }: RaftStatus = loop.raft.status;
    const voters = new Set(votersOf(configuration));
    return peers
      .filter(({ id, state, silentMs }) =>
        voters.has(id) && !failed.has(id) && state === "replicate" &&
        silentMs < this.#electionTimeoutMs
      )
      .toSorted((one, other) =>
        other.matchIndex - one.matchIndex || one.silentMs - other.silentMs
      )[0]?.id;
  }

  /** False when it is not so by `endMs`. */
  #until(isSo: () => boolean, endMs: number): Promise<boolean> {
    const { clock, scheduler, loop: { watchers } } = this.#options;
    if (isSo()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const look = () => {
        if (isSo()) end();
      };
      const end = () => {
        cancel();
        watchers.delete(look);
        resolve(isSo());
      };
      const delayMs = Math.max(0, endMs - clock.monotonicMs());
      const cancel = scheduler.after(delayMs, end);
      watchers.add(look);
    });
  }
}
