/** Helpers for the tests of packs in a cluster that has an archive. */
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { PackLimits } from "../../../../core/pack/limits.ts";
import { packKey } from "../../../../core/pack/names.ts";
import type { WorkerListener } from "../../../../core/replica/packs/worker/messages.ts";
import {
  type SimWorkerOptions,
  startSimWorker,
} from "../../../sim/world/sim_worker.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { SYNC_COMPRESSION } from "../../../support/sync_compression.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import {
  createLog,
  encodeValues,
  type WorldNode,
} from "../support/replica_world.ts";

/** The directory of each replica. */
export const DIRECTORY = "/data/groups/0";

/** Returns a cluster that has no archive yet. */
export async function createCluster(
  ids: string[],
  limits: Partial<PackLimits> = {},
) {
  const cluster = new ArchiveWorld();
  cluster.limits = { ...cluster.limits, ...limits };
  await cluster.start(ids);
  return cluster;
}

/** Requests an erasure, which packs all records. */
export async function requestErasure(
  cluster: ArchiveWorld,
): Promise<WorldNode> {
  const leader = await cluster.leader();
  await cluster.time.settled(
    leader.replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  return leader;
}

/** Packs all records, and waits for the nodes that respond. */
export async function packAll(cluster: ArchiveWorld): Promise<WorldNode> {
  const leader = await requestErasure(cluster);
  await cluster.time.until(() => leader.replica.packStatus.isErased, 60_000);
  await cluster.time.run(2_000);
  return leader;
}

/** Creates a log with one batch of records of 200 bytes. */
export async function addLog(
  cluster: ArchiveWorld,
  name: string,
  count: number,
) {
  const { replica } = await cluster.leader();
  const id = await cluster.time.settled(createLog(replica, name));
  const values = Array.from(
    { length: count },
    (_, n) => `${name}-${n}-`.padEnd(200, "x"),
  );
  await cluster.time.settled(
    replica.log(id).propose({ records: encodeValues(values), count }),
  );
  return { id, values };
}

/** Returns the extent that holds a record, with the key and the path of its pack. */
export function locate({ replica }: WorldNode, offset: number, logId = 1) {
  const extent = replica.manifest.findExtent(logId as LogId, offset)!;
  const { name } = extent.pack;
  return {
    ...extent,
    name,
    key: packKey(extent.pack),
    path: `${DIRECTORY}/packs/${name}.pack`,
  };
}

/** Returns the keys of the packs in the archive that a node's manifest does not list. */
export function listUnlistedPacks(
  { bucket }: ArchiveWorld,
  { replica }: WorldNode,
): string[] {
  return bucket.keys().filter((key) =>
    key.includes("/packs/") && !replica.manifest.packs.has(key.split("/")[2]!)
  );
}

/** Makes a node the leader. */
export async function transferTo(cluster: ArchiveWorld, { id }: WorldNode) {
  await cluster.world.converge();
  await cluster.time.settled(
    (await cluster.leader()).replica.transferLeadership(id),
  );
  return await cluster.world.leader([id]);
}

/** Returns the pack options for a simulated worker thread. */
export function createWorkerOptions(
  { time }: ArchiveWorld,
  faults: Partial<SimWorkerOptions>,
) {
  return {
    startWorker: (listener: WorkerListener) =>
      startSimWorker(listener, {
        compression: SYNC_COMPRESSION,
        clock: time,
        scheduler: time,
        disk: new MemoryDisk(),
        getDelayMs: () => 0,
        shouldExit: () => false,
        ...faults,
      }),
  };
}
