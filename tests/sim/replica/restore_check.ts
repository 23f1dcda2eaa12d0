/**
 * The final check of a run with an archive. After all nodes have stopped, the
 * archive must be intact, and a new cluster is restored from it alone.
 */
import { Catalog } from "../../../core/archive/catalog.ts";
import type { RestoreTarget } from "../../../core/archive/restore_plan.ts";
import { verifyArchive } from "../../../core/archive/verify.ts";
import { restoreFromArchive } from "../../../core/node/restore_from_archive.ts";
import { ARCHIVE_ADDRESS } from "../world/archive.ts";
import { fail } from "../world/fail.ts";
import { createClock, createScheduler } from "../world/host.ts";
import { SIM_COMPRESSION } from "../world/storage_options.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { DATA_DIRECTORY, type ReplicaNode } from "./replica_node.ts";

/**
 * Fails if the archive lacks an object that it needs, or has a damaged one. Only
 * earlier states may suffer from the objects that were lost.
 */
export async function checkArchive(
  cluster: ReplicaCluster,
  prefix: string,
): Promise<void> {
  const { archive } = cluster;
  const store = archive.bucket.open("verify");
  // A late restore point that no intact one precedes cannot be told from damage,
  // and is reported until the next sweep deletes it.
  const { points } = await Catalog.load({ store, clusterId: prefix });
  const oldestIntact = points.find(({ key }) => !archive.latePoints.has(key));
  const list: typeof store.list = async (folder, token) => {
    const page = await store.list(folder, token);
    const objects = page.objects.filter(({ key }) =>
      !archive.latePoints.has(key) || key > (oldestIntact?.key ?? "")
    );
    return { ...page, objects };
  };
  const { problems } = await verifyArchive({
    store: { list, get: (key, range) => store.get(key, range) },
    clusterId: prefix,
    compression: SIM_COMPRESSION,
    nowMs: createTrueClock(cluster).wallMs(),
    deep: true,
  });
  for (const { key, message } of problems) {
    const isLost = archive.lostKeys.values().some((lost) =>
      lost === key || message.includes(lost)
    );
    if (!isLost) fail(`Archive: ${message}`);
  }
}

/**
 * Restores the latest state of a prefix onto the empty disk of `node`, and starts the
 * node. The new cluster may not change the objects of the old one.
 */
export async function restoreNode(
  cluster: ReplicaCluster,
  node: ReplicaNode,
  prefix: string,
): Promise<void> {
  cluster.archive.freeze(prefix);
  await restoreOnto(cluster, node, {
    prefix,
    client: node.id,
    target: { kind: "latest" },
  });
  cluster.recordEvent("restore", node.id);
  cluster.hosts.get(node.id)?.start();
}

/** Restores a state onto the empty disk of `node`. It must meet no damage. */
export async function restoreOnto(
  cluster: ReplicaCluster,
  node: ReplicaNode,
  { prefix, client, target }: {
    prefix: string;
    client: string;
    target: RestoreTarget;
  },
): Promise<void> {
  const { clusterId } = await restoreFromArchive({
    disk: node.disk,
    clock: createTrueClock(cluster),
    scheduler: createScheduler(cluster.events),
    random: cluster.random.fork(),
  }, {
    store: cluster.archive.bucket.open(client),
    clusterId: prefix,
    target,
    address: ARCHIVE_ADDRESS,
    compression: SIM_COMPRESSION,
    directory: DATA_DIRECTORY,
    replica: { nodeId: node.id, ...node.sectionOptions },
    onDamage: (error) => cluster.reportViolation(error),
  });
  node.clusterId = clusterId;
}

/** Returns a clock without skew and jumps. */
export function createTrueClock({ events }: ReplicaCluster) {
  return createClock({ nowMs: () => events.nowMs, wallOffsetMs: () => 0 });
}
