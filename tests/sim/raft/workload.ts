/**
 * The workload of the Raft simulator: proposals, reads, membership changes,
 * leadership transfers and log compaction. It records the acknowledged values,
 * each of which must be in the log exactly once at the end.
 */
import type { ConfigurationChange } from "../../../core/raft/configuration.ts";
import { type LogIndex, logIndex } from "../../../core/ids.ts";
import type { MemoryNode } from "../../core/raft/support/memory_node.ts";
import type { Cluster } from "./cluster.ts";
import type { SimOptions } from "../world/options.ts";
import type { SeededRandom } from "../world/random.ts";

/** A proposal that is not yet committed. */
interface Pending {
  readonly text: string;
  readonly index: LogIndex;
  readonly term: number;
}

type Action = (node: MemoryNode, nowMs: number) => void;

/** Sends random client and operator requests to the nodes of a cluster. */
export class Workload {
  /** The values that were acknowledged to a client. */
  readonly acknowledged: string[] = [];
  readonly #cluster: Cluster;
  readonly #random: SeededRandom;
  #pending: (Pending & { nodeId: string })[] = [];
  #valueCount = 0;
  #readCount = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#random = cluster.random.fork();
  }

  /** Schedules requests until the safety phase ends. */
  start(options: SimOptions): void {
    const repeat = (meanMs: number, action: Action) =>
      this.#cluster.every(
        meanMs,
        () => this.#runOnRandomNode(action),
        this.#random,
      );
    repeat(options.proposeEveryMs, (...args) => this.propose(...args));
    repeat(options.readEveryMs, (...args) => this.#read(...args));
    repeat(options.changeEveryMs, (...args) => this.#change(...args));
    repeat(options.transferEveryMs, (node, nowMs) => {
      const to = this.#random.pick([...this.#cluster.nodes.keys()]);
      node.raft.transferLeadership(to, nowMs);
    });
    repeat(options.compactEveryMs, (node) => this.#compact(node));
  }

  /** Proposes a new unique value on `node`. */
  propose(node: MemoryNode, nowMs: number): void {
    const text = `v${++this.#valueCount}`;
    const result = node.raft.propose({ text, sizeBytes: 80 }, nowMs);
    if (!result.ok) return;
    const { index, term } = result;
    this.#pending.push({ text, index, term, nodeId: node.id });
  }

  /**
   * Acknowledges the proposals that `node` has committed, and discards those
   * that were overwritten.
   */
  resolveProposals(node: MemoryNode): void {
    const isOpen = (pending: Pending & { nodeId: string }): boolean => {
      if (pending.nodeId !== node.id) return true;
      if (pending.index > node.committedIndex) return true;
      const entry = node.log.entryAt(pending.index);
      if (entry?.term !== pending.term) return false;
      this.acknowledged.push(pending.text);
      this.#cluster.countEvent("acknowledged");
      return false;
    };
    this.#pending = this.#pending.filter(isOpen);
  }

  /**
   * Discards the pending proposals of a crashed node, whose clients get no
   * response.
   */
  dropProposals(nodeId: string): void {
    this.#pending = this.#pending.filter((pending) =>
      pending.nodeId !== nodeId
    );
  }

  /**
   * Runs `action` on a random node, usually a leader. Other nodes must reject
   * it safely.
   */
  #runOnRandomNode(action: Action): void {
    const nodes = [...this.#cluster.nodes.values()].map(({ node }) => node);
    const leaders = nodes.filter(({ raft }) => raft.status.role === "leader");
    const choices = leaders.length > 0 && this.#random.chance(0.8)
      ? leaders
      : nodes;
    this.#cluster.call(this.#random.pick(choices).id, action);
  }

  #read(node: MemoryNode, nowMs: number): void {
    const context = ++this.#readCount;
    const isLeader = node.raft.status.role === "leader";
    this.#cluster.checker.reads.recordStart(context);
    if (!node.raft.readIndex(context, nowMs).ok) return;
    this.#cluster.countEvent(isLeader ? "quorum_read" : "follower_read");
  }

  #change(node: MemoryNode, nowMs: number): void {
    const change = this.#drawChange(node);
    const result = node.raft.proposeConfigurationChange(change, nowMs);
    const id = change.kind === "add_learner" ? change.member.id : change.id;
    if (result.ok) {
      this.#cluster.addTrace(`${node.id} changes ${change.kind} ${id}`);
    }
  }

  #drawChange(node: MemoryNode): ConfigurationChange {
    const members = node.raft.configuration.members.map(({ id }) => id);
    const others = [...this.#cluster.nodes.keys()].filter((id) =>
      !members.includes(id)
    );
    if (others.length > 0 && this.#random.chance(0.6)) {
      const id = this.#random.pick(others);
      return {
        kind: "add_learner",
        member: { id, name: id, address: `${id}:1` },
      };
    }
    if (members.length === 0 || this.#random.chance(0.2)) {
      const id = this.#random.pick([...this.#cluster.nodes.keys()]);
      return { kind: "readdress", id, address: `${id}:${this.#readCount}` };
    }
    return { kind: "remove", id: this.#random.pick(members) };
  }

  /**
   * Compacts the log up to a random index that is committed and durable on
   * `node`.
   */
  #compact(node: MemoryNode): void {
    const { durableIndex } = node.raft.status;
    const last = Math.min(node.committedIndex, durableIndex);
    const first = node.log.start.index + 1;
    if (last < first) return;
    const index = this.#random.between({ from: first, to: last });
    node.compact(logIndex(index));
    this.#cluster.addTrace(`${node.id} trims its log up to ${index}`);
  }
}
