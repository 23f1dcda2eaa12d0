/**
 * Tracks how long a client has been able to reach a connected majority, which
 * determines whether its requests may fail. The state is sampled several times
 * a second. A restart between two samples is detected from the node's
 * incarnation.
 */
import { voterIds } from "../../../core/raft/configuration.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

const LOOK_MS = 100;

/** Tracks the reachability of the cluster from one client machine. */
export class ReachWatch {
  readonly #world: NodeWorld;
  readonly #client: string;
  /**
   * The machines in the client's configuration. It can discover others only
   * through them.
   */
  readonly #named: readonly string[];
  /**
   * The time since which each node has been healthy, and each pair connected,
   * without interruption.
   */
  readonly #sinceMs = new Map<string, number>();
  /** The keys of the nodes and pairs that were healthy at the last sample. */
  #seen = new Set<string>();
  /** Every set of voters that has been in effect. */
  readonly #electorates: Electorate[] = [];

  /** `client` is the name of the client's machine. */
  constructor(world: NodeWorld, client: string) {
    this.#world = world;
    this.#client = client;
    this.#named = [...world.nodes.keys()];
    this.#lookLater();
  }

  /**
   * Reports whether the same majority has been connected and reachable from the
   * client since `sinceMs`.
   */
  hadMajoritySince(sinceMs: number): boolean {
    this.#look();
    const electorates = this.#electorates
      .filter(({ untilMs }) => untilMs >= sinceMs)
      .map(({ voters }) => voters);
    const up = [...this.#world.nodes.values()].filter((node) =>
      this.#isSince(nodeKey(node), sinceMs)
    );
    return up.some((one) => {
      const group = up.filter((other) =>
        one === other || this.#isSince(pairKey(one, other), sinceMs)
      );
      const isWhole = group.every((left) =>
        group.every((right) =>
          left === right || this.#isSince(pairKey(left, right), sinceMs)
        )
      );
      return isWhole && isMajorityOfAll(group, electorates) &&
        group.some(({ name }) => this.#named.includes(name)) &&
        !this.#isLedFromNowhere(group);
    });
  }

  /**
   * Reports whether some node of `group` does not know the leader's current
   * address, and so cannot direct clients to it.
   */
  #isLedFromNowhere(group: readonly SimNode[]): boolean {
    return [...this.#world.nodes.values()].some((leader) =>
      leader.replica?.isLeader &&
      group.some((node) => node !== leader && !knows(node, leader))
    );
  }

  #isSince(key: string, sinceMs: number): boolean {
    return (this.#sinceMs.get(key) ?? Infinity) <= sinceMs;
  }

  #lookLater(): void {
    this.#world.events.after(LOOK_MS, () => {
      this.#look();
      this.#lookLater();
    });
  }

  #look(): void {
    this.#noteVoters();
    const { nodes, events } = this.#world;
    const up = [...nodes.values()].filter((node) => this.#isWell(node));
    const seen = new Set<string>();
    for (const node of up) {
      seen.add(nodeKey(node));
      for (const other of up) {
        if (node !== other && this.#areJoined(node, other)) {
          seen.add(pairKey(node, other));
        }
      }
    }
    for (const key of this.#seen) {
      if (!seen.has(key)) this.#sinceMs.delete(key);
    }
    for (const key of seen) {
      if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, events.nowMs);
    }
    this.#seen = seen;
  }

  #isWell(node: SimNode): boolean {
    // A node that may have lost entries cannot vote until it has heard from a
    // leader.
    return this.#world.isReachable(node) && node.trouble === undefined &&
      node.replica?.status().memory === "whole" &&
      this.#isJoined(this.#client, node.name);
  }

  #areJoined(one: SimNode, other: SimNode): boolean {
    return this.#isJoined(one.name, other.name) && knows(one, other) &&
      knows(other, one);
  }

  #isJoined(one: string, other: string): boolean {
    const { network } = this.#world;
    return network.isOpen({ from: one, to: other }) &&
      network.isOpen({ from: other, to: one });
  }

  /**
   * Records the current voter sets. A group counts as a majority only if it is
   * one in every set since the request began.
   */
  #noteVoters(): void {
    const { nowMs } = this.#world.events;
    for (const voters of this.#votersInForce()) {
      const known = this.#electorates.findLast((it) =>
        it.voters.join() === voters.join()
      );
      if (known === undefined) {
        this.#electorates.push({ voters, untilMs: nowMs });
      } else known.untilMs = nowMs;
    }
  }

  /**
   * Returns the voters of the latest committed configuration and of all later
   * ones. A node uses a configuration as soon as it is in its log.
   */
  #votersInForce(): readonly (readonly string[])[] {
    const all = [...this.#world.nodes.values()]
      .flatMap(({ replica }) => replica?.status() ?? []);
    const committed = all
      .filter((it) => it.configurationIndex <= it.commitIndex)
      .map((it) => it.configurationIndex);
    const newest = Math.max(-1, ...committed);
    return all.filter((it) => it.configurationIndex >= newest)
      .map((it) => voterIds(it.configuration));
  }
}

interface Electorate {
  readonly voters: readonly string[];
  /** The last time that this set was in effect. */
  untilMs: number;
}

function isMajorityOfAll(
  group: readonly SimNode[],
  electorates: readonly (readonly string[])[],
): boolean {
  return electorates.every((voters) => {
    const here = group.filter(({ nodeId }) => voters.includes(nodeId ?? ""));
    return 2 * here.length > voters.length;
  });
}

/**
 * Reports whether gossip on `node` lists `other` as alive at its current
 * address.
 */
function knows(one: SimNode, other: SimNode): boolean {
  return one.members().some(({ name, host, status }) =>
    name === other.name && host === other.address && status === "alive"
  );
}

/** Returns a key that identifies a node and changes when it restarts. */
function nodeKey({ id, life }: SimNode): string {
  return `${id}/${life}`;
}

function pairKey(one: SimNode, other: SimNode): string {
  return `${nodeKey(one)} ${nodeKey(other)}`;
}
