/**
 * The fault in which a follower's disk is replaced with an older copy. The node
 * loses votes and entries, and detects this from the first heartbeat. After
 * that, no data may be lost.
 *
 * Exemption: other faults are suspended until then. An older copy is a valid
 * disk, so only the leader to which the node acknowledged the entries can tell.
 */
import type { MemoryDisk } from "../../support/memory_disk.ts";
import type { SeededRandom } from "../world/random.ts";
import type { LocalFaults } from "../world/local_faults.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";

const EVERY_MS = 250;
const POLL_MS = 1;

/** Schedules the fault if the run's data loss mode is "older_copy". */
export function scheduleOlderCopies(
  cluster: ReplicaCluster,
  { dataLoss }: LocalFaults,
): void {
  if (dataLoss !== "older_copy") return;
  const copies = new OlderCopies(cluster);
  cluster.every(EVERY_MS, () => copies.next());
}

class OlderCopies {
  readonly #cluster: ReplicaCluster;
  readonly #random: SeededRandom;
  #copy: { readonly id: string; readonly disk: MemoryDisk } | undefined;

  constructor(cluster: ReplicaCluster) {
    this.#cluster = cluster;
    this.#random = cluster.random.fork();
  }

  /** Alternates between copying a disk and restoring the copy. */
  next(): void {
    const { nodes } = this.#cluster;
    if (this.#copy === undefined) {
      const { id, disk, replica } = this.#random.pick([...nodes.values()]);
      if (replica !== undefined) this.#copy = { id, disk: disk.clone() };
      return;
    }
    const node = nodes.get(this.#copy.id);
    if (node === undefined || !this.#canRestore(node)) return;
    this.#restoreDisk(node, this.#copy.disk);
    this.#copy = undefined;
  }

  /**
   * Reports whether the disk of `node` can be restored safely. All nodes must
   * be up, have free space and follow the same leader, which is not `node`. The
   * leader must know that `node` has every committed entry, or the loss would
   * be undetectable.
   */
  #canRestore(node: ReplicaNode): boolean {
    const cluster = this.#cluster;
    const all = [...cluster.nodes.values()];
    const leaders = new Set(
      all.map(({ replica }) => replica?.leadership.leaderId),
    );
    const [leader] = leaders;
    const hasFreeSpace = all.every(({ disk }) =>
      disk.capacityBytes === Infinity
    );
    return hasFreeSpace && all.every((other) => cluster.isReachable(other)) &&
      leaders.size === 1 && leader !== undefined && leader !== node.id &&
      this.#knowsProgress(leader, node);
  }

  #knowsProgress(leader: string, node: ReplicaNode): boolean {
    const status = this.#cluster.nodes.get(leader)?.replica?.status();
    if (status?.role !== "leader") return false;
    const follower = status.followers.find(({ id }) => id === node.id);
    return follower === undefined ||
      follower.matchIndex >= Math.max(1, status.commitIndex);
  }

  #restoreDisk(node: ReplicaNode, disk: MemoryDisk): void {
    const cluster = this.#cluster;
    const host = cluster.hosts.get(node.id);
    host?.crash();
    node.restoreDisk(disk);
    cluster.recordEvent("older_copy", node.id);
    cluster.network.heal();
    cluster.areFaultsSuspended = true;
    host?.start();
    this.#waitForLeader(node);
  }

  /** Keeps other faults suspended until `node` has heard from a leader. */
  #waitForLeader(node: ReplicaNode): void {
    const cluster = this.#cluster;
    cluster.areFaultsSuspended =
      node.replica?.leadership.leaderId === undefined;
    if (cluster.areFaultsSuspended) {
      cluster.events.after(POLL_MS, () => this.#waitForLeader(node));
    }
  }
}
