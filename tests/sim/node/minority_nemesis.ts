/**
 * The faults of the liveness mode, which never heal. They keep a minority of the
 * nodes down, cut off or too slow, while the others must finish every request and
 * every background task.
 */
import { voterIds } from "../../../core/raft/configuration.ts";
import { SeededRandom } from "../world/random.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

const FAULTS = [
  "crash",
  "pause",
  "isolation",
  "deafness",
  "muteness",
  "hung_disk",
  "full_disk",
] as const;

/** The interval at which a fault is renewed, since earlier timers may end it. */
const RENEW_MS = 500;
const HUNG_SYNC_MS = 1e9;

/**
 * Gives the largest minority of the nodes a permanent fault each, and records them
 * in `world.outsiders`. Exemption: it does nothing unless every machine is a voter,
 * since the others might then not be a majority.
 */
export function disableMinority(world: NodeWorld, seed: number): void {
  const nodes = [...world.nodes.values()];
  const isStable = nodes.some(({ replica }) => {
    const status = replica?.status();
    return status !== undefined &&
      status.configurationIndex <= status.commitIndex &&
      voterIds(status.configuration).length === nodes.length;
  });
  if (!isStable) return;
  const random = new SeededRandom(seed ^ 0x11fe);
  while (2 * (world.outsiders.size + 1) < nodes.length) {
    const others = nodes.filter(({ name }) => !world.outsiders.has(name));
    const leader = others.find(({ replica }) => replica?.isLeader);
    const node = leader && random.chance(0.6) ? leader : random.pick(others);
    const fault = random.pick(FAULTS);
    world.outsiders.add(node.name);
    world.recordEvent(`permanent_${fault}`, node.id);
    const renew = (): void => {
      injectPermanentFault(world, node, fault);
      world.events.after(RENEW_MS, renew);
    };
    world.events.after(0, renew);
  }
}

/** Injects a fault that no timer ends. */
export function injectPermanentFault(
  world: NodeWorld,
  node: SimNode,
  fault: typeof FAULTS[number],
): void {
  const host = world.hosts.get(node.name)!;
  const self = [node.name];
  const peers = [...world.nodes.keys()].filter((name) => name !== node.name);
  switch (fault) {
    case "crash":
      return host.decommission();
    case "pause":
      return host.pause();
    // Clients still reach a node that is cut off from its peers.
    case "isolation":
      world.network.splitPermanently(self, peers);
      return world.network.splitPermanently(peers, self);
    case "deafness":
      return world.network.splitPermanently(peers, self);
    case "muteness":
      return world.network.splitPermanently(self, peers);
    case "hung_disk":
      node.diskFault = "slow disk";
      node.syncMaxMs = HUNG_SYNC_MS;
      return;
    case "full_disk":
      node.diskFault = "full disk";
      return node.disk.setFreeBytes(0);
  }
}
