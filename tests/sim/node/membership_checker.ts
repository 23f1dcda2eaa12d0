/**
 * Checks the membership invariants: all nodes have the same cluster ID, voters
 * change one at a time, and no removal leaves less than a quorum of running
 * nodes.
 */
import {
  type Configuration,
  voterIds,
} from "../../../core/raft/configuration.ts";
import { fail } from "../world/fail.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

/**
 * How long a leader may take to notice a failure: Raft's timeout plus a margin.
 * Exemption: a node counts as up for that long.
 */
const DETECTION_DELAY_MS = 4_000;

/** The configuration that a leader had at its last change. */
interface LeaderView {
  readonly incarnation: number;
  readonly term: number;
  readonly configuration: Configuration;
}

/** Checks the membership changes that nodes report in their logs. */
export class MembershipChecker {
  readonly #world: NodeWorld;
  /** The last configuration of each leader, by node ID. */
  readonly #views = new Map<string, LeaderView>();
  readonly #lastUpMs = new Map<string, number>();
  readonly #lastStoppingMs = new Map<string, number>();
  readonly #lastPausedMs = new Map<SimNode, number>();
  #clusterId: string | undefined;
  /** The highest number of voters that any leader has had. */
  largestVoterCount = 0;

  constructor(world: NodeWorld) {
    this.#world = world;
    world.every(500, () => this.#sample());
  }

  /** Checks that a node has joined the same cluster as all others. */
  checkJoin(node: SimNode, clusterId: string): void {
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId) return;
    fail(
      `Single cluster: ${node.id} is in ${clusterId}, not ${this.#clusterId}`,
    );
  }

  /** Checks that a quorum was recently up when a leader proposes a change. */
  checkProposal(node: SimNode): void {
    this.#sample();
    const status = node.replica?.status();
    // Exemption: a leader that has just resumed acts on what it knew before its
    // pause.
    if (status === undefined || this.#wasPaused(node)) return;
    const voters = voterIds(status.configuration);
    // Exemption: a node that is shutting down still votes and replicates, and a
    // leader that has restarted since the announcement cannot know of it.
    const up = voters.filter((id) => this.#wasUp(id) || this.#wasStopping(id));
    if (2 * up.length > voters.length) return;
    fail(
      `Quorum: ${node.id} changes the membership with only ${up.length} of the voters ${voters} up`,
    );
  }

  /** Checks a leader's new configuration against its previous one. */
  checkChange(node: SimNode): void {
    this.#sample();
    const status = node.replica?.status();
    if (status === undefined) return;
    const { role, term, configuration } = status;
    if (role !== "leader") return;
    this.largestVoterCount = Math.max(
      this.largestVoterCount,
      voterIds(configuration).length,
    );
    const before = this.#views.get(node.id);
    this.#views.set(node.id, {
      incarnation: node.incarnation,
      term,
      configuration,
    });
    if (before?.incarnation !== node.incarnation || before.term !== term) {
      return;
    }
    const old = new Set(voterIds(before.configuration));
    const now = new Set(voterIds(configuration));
    const difference = old.symmetricDifference(now).size;
    if (difference > 1) {
      fail(`One change at a time: ${node.id} changed ${difference} voters`);
    }
    const up = [...now].filter((id) => this.#wasUp(id));
    if (now.size < old.size && 2 * up.length <= now.size) {
      fail(`Quorum: ${node.id} leaves ${up.length} of ${now.size} voters up`);
    }
  }

  #wasPaused(node: SimNode): boolean {
    const pausedMs = this.#lastPausedMs.get(node) ?? -Infinity;
    return this.#world.events.nowMs - pausedMs <= DETECTION_DELAY_MS;
  }

  #wasUp(nodeId: string): boolean {
    const upMs = this.#lastUpMs.get(nodeId) ?? -Infinity;
    return this.#world.events.nowMs - upMs <= DETECTION_DELAY_MS;
  }

  #wasStopping(nodeId: string): boolean {
    const stoppingMs = this.#lastStoppingMs.get(nodeId) ?? -Infinity;
    return this.#world.events.nowMs - stoppingMs <= DETECTION_DELAY_MS;
  }

  /** Records which nodes are currently up, shutting down or paused. */
  #sample(): void {
    const { nowMs } = this.#world.events;
    for (const node of this.#world.nodes.values()) {
      const { nodeId, stoppingReplica } = node;
      const host = this.#world.hosts.get(node.name);
      if (host?.isPaused) this.#lastPausedMs.set(node, nowMs);
      else if (stoppingReplica && stoppingReplica.fencedError === undefined) {
        this.#lastStoppingMs.set(stoppingReplica.nodeId, nowMs);
      }
      if (nodeId === undefined || !this.#world.isReachable(node)) continue;
      this.#lastUpMs.set(nodeId, nowMs);
    }
  }
}
