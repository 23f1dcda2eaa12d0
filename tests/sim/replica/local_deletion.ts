/**
 * The fault in which one node has dropped segments on its own, and therefore
 * lacks live records. No other node may delete
 * those records, and the node must recover them.
 */
import { deleteLocally } from "../../support/local_deletion.ts";
import type { LocalFaults } from "../world/local_faults.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { DIRECTORY, type ReplicaNode } from "./replica_node.ts";

const EVERY_MS = 500;
/**
 * Long enough for the node with missing records to be elected as a last resort
 * and to apply retention.
 */
const DRAIN_MS = 2_500;

/**
 * Schedules local deletions if the run's data loss mode is "deleted_locally".
 */
export function scheduleLocalDeletions(
  cluster: ReplicaCluster,
  localFaults: LocalFaults,
): void {
  if (localFaults.dataLoss !== "deleted_locally") return;
  const random = cluster.random.fork();
  // The node with the smallest segments is the first to seal one.
  const [node] = [...cluster.nodes.values()]
    .filter(({ initialVoters }) => initialVoters.length > 0)
    .toSorted((left, other) => left.segmentBytesMax - other.segmentBytesMax);
  if (node === undefined) return;
  const host = cluster.hosts.get(node.id);
  cluster.every(EVERY_MS, () => {
    if (host === undefined || !cluster.isReachable(node)) return;
    // Do not restart a node that already lacks records, or it would never
    // become leader.
    if (node.replica?.stats.gap !== undefined) return;
    const { commitIndex = 0 } = node.replica?.status() ?? {};
    host.kill();
    node.hasDamagedFiles = true;
    const deleting = deleteLocally(node.disk, {
      directory: DIRECTORY,
      commitIndex,
      pick: (lastIndexes) => random.pick(lastIndexes),
      sections: node.sectionOptions,
    });
    cluster.awaitRealIo(
      deleting.then((isDeleted) => {
        if (isDeleted) cluster.recordEvent("local_deletion", node.id);
        host.start();
        if (!isDeleted || random.chance(0.3)) return;
        // It can only win an election once it has caught up.
        const delayMs = random.between({ from: 0, to: 120 });
        cluster.events.after(delayMs, () => drainOthers(cluster, node));
      }).catch((error) => cluster.reportViolation(error)),
    );
  });
  cluster.every(EVERY_MS / 10, () => {
    if (node.replica?.stats.gap === undefined) return;
    cluster.countEvent("missing_records");
    if (!node.replica.isLeader) return;
    cluster.countEvent("leader_with_missing_records");
    const before = random.below(Math.ceil(cluster.history.knownEnd / 2) + 1);
    if (random.chance(0.2)) cluster.trimBefore(node, before);
  });
}

/**
 * Prevents all other nodes from leading for a while, as `proglog cluster drain` does.
 */
function drainOthers(cluster: ReplicaCluster, node: ReplicaNode): void {
  const everyone = new Set(cluster.nodes.keys());
  const onError = () => cluster.countEvent("drain_ended");
  for (const other of cluster.nodes.values()) {
    const { id, replica } = other;
    if (id === node.id || replica === undefined) continue;
    if (replica.isLeader) cluster.pause(cluster.hosts.get(id), () => DRAIN_MS);
    else replica.transferBeforeStop(everyone).catch(onError);
    cluster.events.after(DRAIN_MS, () => {
      // A call would revive the replica of a process that has crashed.
      if (other.replica === replica) replica.resumeCampaigning().catch(onError);
    });
  }
}
