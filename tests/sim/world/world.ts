/**
 * The base class of the replica and node simulators, which run asynchronous
 * production code. It adds the history checker, the first violation, and an
 * event loop that lets promises settle after every event.
 */
import { isProglogError } from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { settle } from "../../support/virtual_time.ts";
import type { EventQueue } from "./event_queue.ts";
import { fail } from "./fail.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { Machines } from "./machines.ts";
import { SeededRandom } from "./random.ts";
import { HistoryChecker } from "./history_checker.ts";
import type { Trace } from "./trace.ts";

const STOP_MAX_MS = 5_000;
const CHECK_MAX_MS = 60_000;

/** A simulated node that runs a replica. */
export interface WorldNode {
  readonly id: string;
  /** The name of the node's host. */
  readonly name: string;
  /** Changes whenever the node starts or stops. */
  readonly incarnation: number;
  /** The node's replica; undefined while the node is down or starting. */
  readonly replica: Replica | undefined;
}

/** A simulated cluster of nodes that run production replicas. */
export abstract class World<N extends WorldNode> extends Machines {
  readonly history = new HistoryChecker();
  readonly nodes = new Map<string, N>();
  /** Real I/O in progress. Virtual time does not advance until it completes. */
  readonly #pending = new Set<Promise<unknown>>();
  /** The first invariant violation, which ends the run. */
  violation: Error | undefined;
  /** The default generator for the intervals of `every`. */
  protected readonly intervals: SeededRandom;

  constructor(seed: number, trace: Trace, events?: EventQueue) {
    super(new SeededRandom(seed), trace, events);
    this.intervals = this.random.fork();
  }

  /**
   * Returns a random reachable node, usually a leader, or undefined if there is
   * none.
   */
  pickServer(random: SeededRandom): N | undefined {
    const up = [...this.nodes.values()].filter((node) =>
      this.isReachable(node)
    );
    const leaders = up.filter(({ replica }) => replica?.isLeader);
    const choices = leaders.length > 0 && random.chance(0.8) ? leaders : up;
    return choices.length === 0 ? undefined : random.pick(choices);
  }

  /**
   * Reports whether a node can serve requests: it is up, not paused and not
   * fenced.
   */
  isReachable({ name, replica }: N): boolean {
    return replica !== undefined && replica.fencedError === undefined &&
      this.hosts.get(name)?.isPaused === false;
  }

  /**
   * Runs a request on a random server. A `ProglogError` is an expected outcome,
   * and any other error is a violation.
   */
  request(
    random: SeededRandom,
    run: (replica: Replica) => Promise<void>,
  ): void {
    const node = this.pickServer(random);
    if (node?.replica === undefined) return;
    const { incarnation } = node;
    run(node.replica).catch((error) => {
      // No client receives the errors of a process that has crashed.
      if (incarnation !== node.incarnation || isProglogError(error)) return;
      this.reportViolation(error);
    });
  }

  override every(
    meanMs: number,
    action: () => void,
    random: SeededRandom = this.intervals,
  ): void {
    super.every(meanMs, action, random);
  }

  /** Stops virtual time until `work`, which does real I/O, has settled. */
  awaitRealIo(work: Promise<unknown>): void {
    const ended = work.then(() => {}, () => {});
    const held = ended.finally(() => this.#pending.delete(held));
    this.#pending.add(held);
  }

  /**
   * Runs the next event and the promise callbacks that it triggers. Returns
   * false if no event is due by `endMs`.
   */
  async step(endMs: number): Promise<boolean> {
    if (!this.events.step(endMs)) return false;
    // All pending microtasks run before the next macrotask.
    await settle();
    while (this.#pending.size > 0) {
      await Promise.all(this.#pending);
      await settle();
    }
    for (const host of this.hosts.values()) host.endTurn();
    return true;
  }

  /**
   * Runs the simulation until all of `stopping` have resolved. Fails if that
   * takes longer than `STOP_MAX_MS`.
   */
  async runUntilStopped(
    stopping: readonly (Promise<unknown> | undefined)[],
  ): Promise<void> {
    if (await this.#runUntilSettled(stopping, STOP_MAX_MS)) return;
    fail("Shutdown: a replica did not stop in time");
  }

  /** Runs the simulation until all `checks`, which may wait for reads, have passed. */
  async runChecks(checks: readonly Promise<unknown>[]): Promise<void> {
    if (await this.#runUntilSettled(checks, CHECK_MAX_MS)) return;
    fail("Liveness: a read did not complete");
  }

  /** Reports whether all of `work` resolved within `maxMs`. Throws on a violation. */
  async #runUntilSettled(
    work: readonly (Promise<unknown> | undefined)[],
    maxMs: number,
  ): Promise<boolean> {
    let isDone = false;
    Promise.all(work).then(
      () => isDone = true,
      (error) => this.reportViolation(error),
    );
    await settle();
    const endMs = this.events.nowMs + maxMs;
    while (!isDone && this.violation === undefined && await this.step(endMs));
    if (this.violation !== undefined) throw this.violation;
    return isDone;
  }

  /** Adds the status of each replica to the trace. */
  traceStatus(): void {
    for (const { id, replica } of this.nodes.values()) {
      const status = { ...replica?.status(), ...replica?.packStatus };
      this.addTrace(`${id} ends with ${JSON.stringify(status)}`);
    }
  }

  /**
   * Records `error` as the violation of this run, unless there already is one.
   */
  reportViolation(error: unknown): void {
    this.violation ??= error instanceof Error
      ? error
      : new Error(String(error));
  }

  /**
   * Trims the default log up to a random offset, even if followers lag behind
   * it.
   */
  trim(node: N, random: SeededRandom): void {
    const { knownEnd } = this.history;
    const isAll = random.chance(0.5);
    this.trimBefore(node, isAll ? knownEnd : random.below(knownEnd + 1));
  }

  /**
   * Trims the default log at the leader, then makes `node` reclaim the space.
   */
  trimBefore(node: N, before: number): void {
    const { replica } = node;
    const leader = [...this.nodes.values()].find((node) =>
      this.isReachable(node) && node.replica?.isLeader
    );
    if (leader?.replica === undefined) return;
    const { deletions } = this.history;
    deletions.recordTrimRequest(before);
    const leaderReplica = leader.replica;
    leaderReplica.trim(offset(before)).then(async (leaderBytes) => {
      if (leader.replica === leaderReplica) deletions.recordTrimSuccess(before);
      // The node may have crashed meanwhile, and a new replica may own its
      // disk.
      const isUp = node.replica === replica && this.isReachable(node);
      const bytes = isUp ? await replica?.reclaim() ?? 0 : 0;
      if (leaderBytes + bytes > 0) {
        this.recordEvent("trim", `${node.id} ${before}`);
      }
    }).catch(() => this.countEvent("trim_refused"));
  }

  /** Asks `replica` to transfer leadership to node `to`. */
  transfer(replica: Replica | undefined, to: string): void {
    replica?.transferLeadership(to).then(
      ({ ok }) => {
        if (ok) this.recordEvent("transfer", to);
      },
      () => this.countEvent("transfer_ended"),
    );
  }

  /** Runs a check and records what it throws as a violation. */
  check(assertion: () => void): void {
    try {
      assertion();
    } catch (error) {
      this.reportViolation(error);
    }
  }
}
