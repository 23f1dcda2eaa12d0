/**
 * The operator of a rolling upgrade. All machines start with the previous release, and
 * the operator restarts one after the other with the current one. During each step, a
 * random node crashes, and sometimes one is isolated. With a rollback, the operator
 * first upgrades some nodes and returns them to the previous release.
 */
import { SUPPORTED_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import { SeededRandom } from "../world/random.ts";
import type { NodeWorld, UpgradeObserver } from "./node_world.ts";
import type { NodeSimOptions } from "./options.ts";
import type { Release, SimNode } from "./sim_node.ts";
import { UpgradeChecker } from "./upgrade_checker.ts";

/** The time at which the first step may begin, when the previous release has written data. */
const BEGIN_MS = 4_000;
const POLL_MS = 100;
/** Maximum duration of a step, including the recovery from its faults. */
const STEP_MAX_MS = 20_000;
/** The time after which the checker expects all nodes to know each other. */
const SETTLE_MS = 1_200;
const ISOLATION_CHANCE = 0.2;

/** The restart of one machine with a release. */
interface Step {
  readonly node: SimNode;
  readonly release: Release;
}

/** Upgrades the machines of a `NodeWorld`, and injects the faults of each step. */
export class RollingUpgrade implements UpgradeObserver {
  /** The time within which the upgrade must end. */
  readonly durationMaxMs: number;
  readonly #world: NodeWorld;
  readonly #random: SeededRandom;
  readonly #checker: UpgradeChecker;
  readonly #nodes: readonly SimNode[];
  /** The steps that have not begun. */
  readonly #steps: Step[];
  /** The number of scheduled actions of the current step. */
  #pendingCount = 0;
  /** The node that the operator is restarting, which no one else may start. */
  #restarting: SimNode | undefined;
  #isolated: SimNode | undefined;
  #hasTransferred = false;

  constructor(world: NodeWorld, { seed, hasRollback }: NodeSimOptions) {
    this.#world = world;
    this.#random = new SeededRandom(seed ^ 0x5739);
    this.#checker = new UpgradeChecker(world);
    this.#nodes = [...world.nodes.values()];
    this.#steps = [
      ...hasRollback ? this.#planRollback() : [],
      ...planSteps(this.#shuffleNodes(), "current"),
    ];
    this.durationMaxMs = this.#steps.length * STEP_MAX_MS;
  }

  /** Installs the previous release. It must be called before the machines start. */
  start(): void {
    for (const node of this.#nodes) node.release = "previous";
    this.#world.upgrade = this;
    this.#poll();
  }

  /** The reason why the upgrade has not ended, or undefined if it has. */
  get problem(): string | undefined {
    if (this.#steps.length + this.#pendingCount > 0) {
      return `the upgrade has ${this.#steps.length} more steps`;
    }
    if (!this.#checker.isRaised) return "the level has not risen";
    const node = this.#nodes.find(({ replica }) =>
      replica?.sections.features.level !== SUPPORTED_LEVEL
    );
    return node && `${node.id} is not at the current level`;
  }

  onElection(node: SimNode, term: number): void {
    this.#checker.recordLeader(node, term);
  }

  /** Upgrades a node that the raise has overtaken, as its error tells the operator to. */
  onTooOld(node: SimNode): void {
    this.#checker.checkTooOld(node);
    this.#world.recordEvent("upgrade_too_old", node.id);
    const { incarnation } = node;
    this.#after(0, () => {
      if (incarnation !== node.incarnation) return;
      node.isExitVisible = true;
      this.#stop(node);
      node.release = "current";
      this.#after(POLL_MS, () => this.#startUnlessRestarting(node));
    });
  }

  /** Returns steps that upgrade some nodes, but never all, and then undo that. */
  #planRollback(): Step[] {
    const count = 1 + this.#random.below(this.#nodes.length - 1);
    const nodes = this.#shuffleNodes().slice(0, count);
    return [...planSteps(nodes, "current"), ...planSteps(nodes, "previous")];
  }

  #shuffleNodes(): SimNode[] {
    const remaining = [...this.#nodes];
    return this.#nodes.flatMap(() =>
      remaining.splice(this.#random.below(remaining.length), 1)
    );
  }

  #poll(): void {
    const { events } = this.#world;
    for (const node of this.#nodes) {
      if (node.isStarted && node !== this.#isolated) {
        this.#checker.recordContact(node, "connected");
      }
    }
    if (this.problem === undefined) return;
    events.after(POLL_MS, () => this.#poll());
    const isReady = events.nowMs >= BEGIN_MS && this.#pendingCount === 0;
    if (!isReady || !this.#isServing) return;
    if (this.#steps.length === 1 && !this.#hasTransferred) {
      return this.#transferToUpgraded();
    }
    const step = this.#steps.shift();
    if (step === undefined || step.node.release === step.release) return;
    // The raise ends the rollback.
    if (step.release === "previous" && this.#checker.isRaised) return;
    this.#restart(step);
    this.#scheduleFaults();
  }

  /** Lets an upgraded node lead while the last older one is in contact. */
  #transferToUpgraded(): void {
    this.#hasTransferred = true;
    this.#after(SETTLE_MS, () => {
      const leader = this.#nodes.find(({ replica }) => replica?.isLeader);
      const upgraded = this.#nodes.find(({ release }) => release === "current");
      this.#world.transfer(leader?.replica, upgraded?.nodeId ?? "");
      this.#after(2 * POLL_MS, () => {});
    });
  }

  /** Whether all machines run, and are the voters of one leader. */
  get #isServing(): boolean {
    const leader = this.#nodes.find(({ replica }) => replica?.isLeader)
      ?.replica;
    if (leader === undefined) return false;
    const voters = voterIds(leader.status().configuration);
    return this.#nodes.every(({ nodeId }) => voters.includes(nodeId ?? ""));
  }

  /** Stops a node, gracefully or not, and starts it with another release. */
  #restart({ node, release }: Step): void {
    const world = this.#world;
    const kind = release === "current" ? "upgrade_step" : "upgrade_rollback";
    world.recordEvent(kind, node.id);
    this.#restarting = node;
    this.#checker.recordContact(node, "absent");
    const stopping = this.#random.chance(0.7) ? node.leave() : undefined;
    let hasLeft = stopping === undefined;
    stopping?.then(() => hasLeft = true);
    const { incarnation } = node;
    const replace = (): void => {
      // A crash may end the process before its shutdown does.
      if (!hasLeft && incarnation === node.incarnation) {
        return this.#after(POLL_MS / 10, replace);
      }
      node.isExitVisible = true;
      this.#stop(node);
      node.release = release;
      this.#after(this.#random.pick([10, 300, 1_200]), () => {
        this.#restarting = undefined;
        this.#startUnlessRestarting(node);
      });
    };
    replace();
  }

  #scheduleFaults(): void {
    const random = this.#random;
    const drawDelayMs = (): number => random.below(random.pick([50, 1_000]));
    this.#after(drawDelayMs(), () => this.#crash(random.pick(this.#nodes)));
    if (!random.chance(ISOLATION_CHANCE)) return;
    this.#after(drawDelayMs(), () => this.#isolate(random.pick(this.#nodes)));
  }

  #crash(node: SimNode): void {
    this.#world.recordEvent("crash", node.id);
    node.isExitVisible = this.#random.chance(0.7);
    this.#stop(node);
    this.#after(
      this.#random.pick([10, 300, 2_000]),
      () => this.#startUnlessRestarting(node),
    );
  }

  #isolate(node: SimNode): void {
    const { network } = this.#world;
    this.#world.recordEvent("isolation", node.id);
    const to = this.#nodes.filter((other) => other !== node)
      .map(({ name }) => name);
    network.split({ from: [node.name], to, ways: "both" });
    this.#isolated = node;
    this.#checker.recordContact(node, "absent");
    this.#after(this.#random.pick([500, 2_500]), () => {
      network.heal();
      this.#isolated = undefined;
    });
  }

  #stop(node: SimNode): void {
    this.#checker.recordContact(node, "absent");
    this.#world.hosts.get(node.name)?.crash();
  }

  #startUnlessRestarting(node: SimNode): void {
    if (node !== this.#restarting) this.#world.hosts.get(node.name)?.start();
  }

  /** Schedules an action for which the next step waits. */
  #after(delayMs: number, action: () => void): void {
    this.#pendingCount += 1;
    this.#world.events.after(delayMs, () => {
      this.#pendingCount -= 1;
      action();
    });
  }
}

function planSteps(nodes: readonly SimNode[], release: Release): Step[] {
  return nodes.map((node) => ({ node, release }));
}
