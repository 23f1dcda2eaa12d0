/**
 * Tracks how long a client has been able to reach a connected majority, which
 * determines whether its requests may fail. The state is sampled several times
 * a second. A restart between two samples is detected from the node's
 * incarnation.
 */
import { voterIds } from "../../../core/raft/configuration.ts";
import type { ReplicaStatus } from "../../../core/cluster/replica_status.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

const POLL_MS = 100;

/** Tracks the reachability of the cluster from one client machine. */
export class ReachabilityTracker {
  readonly #world: NodeWorld;
  readonly #client: string;
  /**
   * The machines in the client's configuration. It can discover others only
   * through them.
   */
  readonly #configured: readonly string[];
  /**
   * The time since which each node has been healthy, and each pair connected,
   * without interruption.
   */
  readonly #sinceMs = new Map<string, number>();
  /** The keys of the nodes and pairs that were healthy at the last sample. */
  #healthyKeys = new Set<string>();
  /** Every set of voters that has been in effect. */
  readonly #voterSets: VoterSet[] = [];

  /** `client` is the name of the client's machine. */
  constructor(world: NodeWorld, client: string) {
    this.#world = world;
    this.#client = client;
    this.#configured = [...world.nodes.keys()];
    this.#scheduleSample();
  }

  /**
   * Reports whether the same majority has been connected and reachable from the
   * client since `sinceMs`.
   */
  hadMajoritySince(sinceMs: number): boolean {
    this.#sample();
    const voterSets = this.#voterSets
      .filter(({ untilMs }) => untilMs >= sinceMs)
      .map(({ voters }) => voters);
    const up = [...this.#world.nodes.values()].filter((node) =>
      this.#isHealthySince(nodeKey(node), sinceMs)
    );
    return up.some((node) => {
      const group = up.filter((other) =>
        node === other || this.#isHealthySince(pairKey(node, other), sinceMs)
      );
      const isConnected = group.every((left) =>
        group.every((right) =>
          left === right || this.#isHealthySince(pairKey(left, right), sinceMs)
        )
      );
      return isConnected && isMajorityOfAll(group, voterSets) &&
        group.some(({ name }) => this.#configured.includes(name)) &&
        !this.#isLeaderAddressUnknown(group);
    });
  }

  /**
   * Reports whether some node of `group` does not know the leader's current
   * address, and so cannot direct clients to it.
   */
  #isLeaderAddressUnknown(group: readonly SimNode[]): boolean {
    return [...this.#world.nodes.values()].some((leader) =>
      leader.replica?.isLeader &&
      group.some((node) =>
        node !== leader && !listsAddress(node.members(), leader)
      )
    );
  }

  #isHealthySince(key: string, sinceMs: number): boolean {
    return (this.#sinceMs.get(key) ?? Infinity) <= sinceMs;
  }

  #scheduleSample(): void {
    this.#world.events.after(POLL_MS, () => {
      this.#sample();
      this.#scheduleSample();
    });
  }

  #sample(): void {
    const { nodes, events } = this.#world;
    const statuses = new Map(
      [...nodes.values()].map((node) => [node, node.replica?.status()]),
    );
    this.#recordVoters([...statuses.values()].flatMap((it) => it ?? []));
    const up = [...nodes.values()].filter((node) =>
      this.#isHealthy(node, statuses.get(node))
    );
    const members = new Map(up.map((node) => [node, node.members()]));
    const knows = (node: SimNode, other: SimNode) =>
      listsAddress(members.get(node)!, other);
    const healthyKeys = new Set<string>();
    for (const node of up) {
      healthyKeys.add(nodeKey(node));
      for (const other of up) {
        const isConnected = node !== other &&
          this.#isLinkOpen(node.name, other.name) &&
          knows(node, other) && knows(other, node);
        if (isConnected) healthyKeys.add(pairKey(node, other));
      }
    }
    for (const key of this.#healthyKeys) {
      if (!healthyKeys.has(key)) this.#sinceMs.delete(key);
    }
    for (const key of healthyKeys) {
      if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, events.nowMs);
    }
    this.#healthyKeys = healthyKeys;
  }

  #isHealthy(node: SimNode, status: ReplicaStatus | undefined): boolean {
    // Exemption: a request may fail if its majority needs a node with a disk
    // fault, or a doubtful one, whose vote does not count yet.
    return this.#world.isReachable(node) && node.diskFault === undefined &&
      status?.memory === "whole" &&
      this.#isLinkOpen(this.#client, node.name);
  }

  #isLinkOpen(node: string, other: string): boolean {
    const { network } = this.#world;
    return network.isOpen({ from: node, to: other }) &&
      network.isOpen({ from: other, to: node });
  }

  /**
   * Records the current voter sets. A group counts as a majority only if it is
   * one in every set since the request began.
   */
  #recordVoters(statuses: readonly ReplicaStatus[]): void {
    const { nowMs } = this.#world.events;
    for (const voters of listActiveVoterSets(statuses)) {
      const known = this.#voterSets.findLast((set) =>
        set.voters.join() === voters.join()
      );
      if (known === undefined) {
        this.#voterSets.push({ voters, untilMs: nowMs });
      } else known.untilMs = nowMs;
    }
  }
}

/**
 * Returns the voters of the latest committed configuration and of all later
 * ones. A node uses a configuration as soon as it is in its log.
 */
function listActiveVoterSets(
  statuses: readonly ReplicaStatus[],
): readonly (readonly string[])[] {
  const committed = statuses
    .filter((status) => status.configurationIndex <= status.commitIndex)
    .map((status) => status.configurationIndex);
  const newest = Math.max(-1, ...committed);
  return statuses.filter((status) => status.configurationIndex >= newest)
    .map((status) => voterIds(status.configuration));
}

interface VoterSet {
  readonly voters: readonly string[];
  /** The last time that this set was in effect. */
  untilMs: number;
}

function isMajorityOfAll(
  group: readonly SimNode[],
  voterSets: readonly (readonly string[])[],
): boolean {
  return voterSets.every((voters) => {
    const present = group.filter(({ nodeId }) => voters.includes(nodeId ?? ""));
    return 2 * present.length > voters.length;
  });
}

/** Reports whether `members` lists `other` as alive at its current address. */
function listsAddress(members: readonly MemberView[], other: SimNode): boolean {
  return members.some(({ name, host, status }) =>
    name === other.name && host === other.address && status === "alive"
  );
}

/** Returns a key that identifies a node and changes when it restarts. */
function nodeKey({ id, incarnation }: SimNode): string {
  return `${id}/${incarnation}`;
}

function pairKey(node: SimNode, other: SimNode): string {
  return `${nodeKey(node)} ${nodeKey(other)}`;
}
