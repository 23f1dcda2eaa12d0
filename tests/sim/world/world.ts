/**
 * What the worlds of production nodes have in common: the nodes, what was promised,
 * and the first promise that was broken.
 */
import { offset } from "../../../core/ids.ts";
import { settle } from "../../support/virtual_time.ts";
import { fail } from "./fail.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { Machines } from "./machines.ts";
import { SeededRandom } from "./random.ts";
import { Truth } from "./truth.ts";
import type { Trace } from "./trace.ts";

const STOP_MAX_MS = 5_000;

export interface WorldNode {
  readonly id: string;
  /** Of its machine. */
  readonly name: string;
  /** Undefined while it is down, or not yet open. */
  readonly replica: Replica | undefined;
}

export abstract class World<N extends WorldNode> extends Machines {
  readonly truth = new Truth();
  readonly nodes = new Map<string, N>();
  /** What waits for the machine that the simulator runs on; time stands still. */
  readonly #pending = new Set<Promise<unknown>>();
  /** The first breach of an invariant. */
  violation: Error | undefined;
  protected readonly rhythm: SeededRandom;

  constructor(seed: number, trace: Trace) {
    super(new SeededRandom(seed), trace);
    this.rhythm = this.random.fork();
  }

  /** A node that is up and opened; mostly the leader. */
  pickServer(random: SeededRandom): N | undefined {
    const up = [...this.nodes.values()].filter((it) => this.isReachable(it));
    const leaders = up.filter(({ replica }) => replica?.isLeader);
    const choices = leaders.length > 0 && random.chance(0.8) ? leaders : up;
    return choices.length === 0 ? undefined : random.pick(choices);
  }

  /** One that has stopped serving is as good as down. */
  isReachable({ name, replica }: N): boolean {
    return replica !== undefined && replica.fenced === undefined &&
      this.hosts.get(name)?.isPaused === false;
  }

  override every(
    meanMs: number,
    action: () => void,
    random: SeededRandom = this.rhythm,
  ): void {
    super.every(meanMs, action, random);
  }

  hold(work: Promise<unknown>): void {
    const ended = work.then(() => {}, () => {});
    const held = ended.finally(() => this.#pending.delete(held));
    this.#pending.add(held);
  }

  /** One event and all that follows from it at once; false if none is up to `endMs`. */
  async step(endMs: number): Promise<boolean> {
    if (!this.events.step(endMs)) return false;
    // One macrotask: all promises have gone on by then.
    await settle();
    while (this.#pending.size > 0) {
      await Promise.all(this.#pending);
      await settle();
    }
    return true;
  }

  /** Goes on until all of `stopping` have ended, which must not take long. */
  async untilStopped(
    stopping: readonly (Promise<unknown> | undefined)[],
  ): Promise<void> {
    let isStopped = false;
    const stopped = Promise.all(stopping).then(
      () => isStopped = true,
      (error) => this.broke(error),
    );
    const endMs = this.events.nowMs + STOP_MAX_MS;
    while (!isStopped && await this.step(endMs));
    if (this.violation !== undefined) throw this.violation;
    if (!isStopped) fail("Stop: a log does not end");
    await stopped;
  }

  broke(error: unknown): void {
    this.violation ??= error instanceof Error
      ? error
      : new Error(String(error));
  }

  /** Trims the default log at the leader, without regard for slow followers. */
  trim(node: N, random: SeededRandom): void {
    const { knownEnd } = this.truth;
    const isAll = random.chance(0.5);
    this.trimBefore(node, isAll ? knownEnd : random.below(knownEnd + 1));
  }

  /** Trims the default log at the leader, then has `node` free its space. */
  trimBefore(node: N, before: number): void {
    const { replica } = node;
    const leader = [...this.nodes.values()].find((it) =>
      this.isReachable(it) && it.replica?.isLeader
    );
    if (leader?.replica === undefined) return;
    const { deletions } = this.truth;
    deletions.trimSent(before);
    const leaderReplica = leader.replica;
    leaderReplica.trim(offset(before)).then(async (leaderBytes) => {
      if (leader.replica === leaderReplica) deletions.trimAcknowledged(before);
      // The node may have crashed meanwhile, and its disk be another's.
      const isUp = node.replica === replica && this.isReachable(node);
      const bytes = isUp ? await replica?.reclaim() ?? 0 : 0;
      if (leaderBytes + bytes > 0) this.did("trim", `${node.id} ${before}`);
    }).catch(() => this.saw("trim_refused"));
  }

  transfer(replica: Replica | undefined, to: string): void {
    replica?.transferLeadership(to).then(
      ({ ok }) => {
        if (ok) this.did("transfer", to);
      },
      () => this.saw("transfer_ended"),
    );
  }

  protected check(judge: () => void): void {
    try {
      judge();
    } catch (error) {
      this.broke(error);
    }
  }
}
