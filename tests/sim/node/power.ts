/**
 * Power loss under an fsync policy other than "always". One node loses its
 * unsynced writes while all others have what they acknowledged.
 *
 * No record may be lost, even though the latest records are on a minimal
 * majority and the leader may be isolated at the same moment. See "What an
 * acknowledgement promises" in docs/cluster.md.
 */
import type { SeededRandom } from "../world/random.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

/** How long some followers lag before the power loss. */
const LATE_MS = 1_000;
/** How long the leader is isolated after the power loss. */
const CUT_MS = 5_000;

/** The dependencies of `losePower`. */
export interface PowerParts {
  readonly world: NodeWorld;
  readonly random: SeededRandom;
  /** Reports whether all members are running voters. */
  readonly isWhole: () => boolean;
  /** Tells the nemesis not to lose another disk for a while. */
  readonly lost: () => void;
  readonly crash: (node: SimNode) => void;
}

/**
 * Cuts the power of one follower, provided that the cluster can tolerate it.
 */
export function losePower(parts: PowerParts): void {
  const { world, random, lost } = parts;
  const nodes = [...world.nodes.values()]
    .filter(({ name }) => !world.gone.has(name));
  const leader = nodes.find(({ replica }) => replica?.isLeader);
  if (leader === undefined || !isRemembered(nodes, parts)) return;
  const others = nodes.filter((node) => node !== leader);
  const forgetful = random.pick(others);
  const late = others.filter((node) => node !== forgetful)
    .slice(0, Math.floor((nodes.length - 1) / 2));
  lost();
  cutOff(world, leader, late);
  world.events.after(LATE_MS, () => {
    if (!world.isStormy) return;
    world.did("unsynced_loss", forgetful.id);
    forgetful.losesPower = true;
    parts.crash(forgetful);
    if (random.chance(0.5)) return world.network.heal();
    cutOff(world, leader, others);
    world.events.after(CUT_MS, () => world.network.heal());
  });
}

/**
 * Reports whether the cluster is healthy and every node has recovered any
 * entries that it lost.
 */
function isRemembered(
  nodes: readonly SimNode[],
  { isWhole }: PowerParts,
): boolean {
  return isWhole() &&
    nodes.every(({ replica }) => replica?.status().memory === "whole");
}

function cutOff(
  { network }: NodeWorld,
  leader: SimNode,
  others: readonly SimNode[],
): void {
  const to = others.map(({ name }) => name);
  network.split({ from: [leader.name], to, ways: "both" });
}
