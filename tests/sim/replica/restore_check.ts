/**
 * The final check of a run with an archive. After all nodes have stopped, the
 * archive must be intact, and a new cluster is restored from it alone.
 */
import { Catalog } from "../../../core/archive/catalog.ts";
import { verifyArchive } from "../../../core/archive/verify.ts";
import { restoreFromArchive } from "../../../core/node/restore_from_archive.ts";
import { ARCHIVE_ADDRESS } from "../world/archive.ts";
import { fail } from "../world/fail.ts";
import { createClock, createScheduler } from "../world/host.ts";
import { SIM_COMPRESSION } from "../world/storage_options.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import {
  CLUSTER_ID,
  DATA_DIRECTORY,
  type ReplicaNode,
} from "./replica_node.ts";

/** Fails if the archive lacks an object that it needs, or has a damaged one. */
export async function checkArchive({ archive }: ReplicaCluster): Promise<void> {
  const store = archive.bucket.open("verify");
  // A late restore point that no intact one precedes cannot be told from damage,
  // and is reported until the next sweep deletes it.
  const { points } = await Catalog.load({ store, clusterId: CLUSTER_ID });
  const oldestIntact = points.find(({ key }) => !archive.latePoints.has(key));
  const list: typeof store.list = async (prefix, token) => {
    const page = await store.list(prefix, token);
    const objects = page.objects.filter(({ key }) =>
      !archive.latePoints.has(key) || key > (oldestIntact?.key ?? "")
    );
    return { ...page, objects };
  };
  const { problems } = await verifyArchive({
    store: { list, get: (key, range) => store.get(key, range) },
    clusterId: CLUSTER_ID,
    compression: SIM_COMPRESSION,
    deep: true,
  });
  for (const { message } of problems) fail(`Archive: ${message}`);
}

/**
 * Restores the archive onto the empty disk of `node`, and starts the node. The
 * new cluster may not change the objects of the old one.
 */
export async function restoreNode(
  cluster: ReplicaCluster,
  node: ReplicaNode,
): Promise<void> {
  const { events, archive } = cluster;
  archive.freeze(CLUSTER_ID);
  const { clusterId } = await restoreFromArchive({
    disk: node.disk,
    clock: createClock({ nowMs: () => events.nowMs, wallOffsetMs: () => 0 }),
    scheduler: createScheduler(events),
    random: cluster.random.fork(),
  }, {
    store: archive.bucket.open(node.id),
    clusterId: CLUSTER_ID,
    address: ARCHIVE_ADDRESS,
    directory: DATA_DIRECTORY,
    replica: { nodeId: node.id, ...node.sectionOptions },
    onDamage: (error) => cluster.reportViolation(error),
  });
  node.clusterId = clusterId;
  cluster.recordEvent("restore", node.id);
  cluster.hosts.get(node.id)?.start();
}
