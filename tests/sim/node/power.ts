/**
 * Power loss that costs one node its last entries, because they were not synced
 * or are damaged. All other nodes have what they acknowledged.
 *
 * No record may be lost, even though the latest records are on a minimal
 * majority and the leader may be isolated at the same moment. See "What an
 * acknowledgement promises" in docs/guarantees.md.
 */
import type { SeededRandom } from "../world/random.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

/** How long some followers lag before the power loss. */
const LAG_MS = 1_000;
/** How long the leader is isolated after the power loss. */
const ISOLATION_MS = 5_000;

/** The dependencies of `losePower`. */
export interface PowerLossOptions {
  readonly world: NodeWorld;
  readonly random: SeededRandom;
  /** Reports whether all members are running voters. */
  readonly isHealthy: () => boolean;
  /** Tells the nemesis not to lose another disk for a while. */
  readonly onLoss: () => void;
  /** Crashes the node, whose power is about to be cut. */
  readonly crash: (node: SimNode) => void;
}

/**
 * Cuts the power of one follower, provided that the cluster can tolerate it.
 */
export function losePower(options: PowerLossOptions): void {
  const { world, random, onLoss } = options;
  const nodes = [...world.nodes.values()]
    .filter(({ name }) => !world.departed.has(name));
  const leader = nodes.find(({ replica }) => replica?.isLeader);
  if (leader === undefined || !canTolerateLoss(nodes, options)) return;
  const others = nodes.filter((node) => node !== leader);
  const victim = random.pick(others);
  const lagging = others.filter((node) => node !== victim)
    .slice(0, Math.floor((nodes.length - 1) / 2));
  onLoss();
  isolate(world, leader, lagging);
  world.events.after(LAG_MS, () => {
    if (!world.isSafetyPhase) return;
    victim.losesPower = true;
    options.crash(victim);
    if (random.chance(0.5)) return world.network.heal();
    isolate(world, leader, others);
    world.events.after(ISOLATION_MS, () => world.network.heal());
  });
}

/**
 * Reports whether the cluster is healthy and every node has recovered any
 * entries that it lost.
 */
function canTolerateLoss(
  nodes: readonly SimNode[],
  { isHealthy }: PowerLossOptions,
): boolean {
  return isHealthy() &&
    nodes.every(({ replica }) => replica?.status().memory === "whole");
}

function isolate(
  world: NodeWorld,
  leader: SimNode,
  others: readonly SimNode[],
): void {
  const to = others.map(({ name }) => name);
  world.recordEvent("isolation", `${leader.id} from ${to.join(",")}`);
  world.network.split({ from: [leader.name], to, ways: "both" });
}
