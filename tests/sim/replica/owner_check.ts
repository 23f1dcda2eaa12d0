/**
 * Checks that an idle cluster without faults keeps its prefix while a clone of its
 * devices starts, and while its members move to other directories one at a time.
 */
import { fail } from "../world/fail.ts";
import type { SimOptions } from "../world/options.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { type Runner, Twin } from "./twin.ts";

/** The time within which a started node has received a heartbeat. */
const HEARTBEAT_MAX_MS = 300;
const CLONE = {
  kind: "device",
  copyAtFraction: 1,
  startAfterMs: 0,
  role: "idle",
} as const;

/** Runs the check on a cluster that has converged. */
export async function checkOwnerStays(
  cluster: ReplicaCluster,
  { options, runner, converge }: {
    options: SimOptions;
    runner: Runner;
    converge: () => Promise<unknown>;
  },
): Promise<void> {
  const findLeader = () =>
    cluster.nodes.values().find(({ replica }) => replica?.isLeader)?.replica ??
      fail("Owner: there is no leader");
  if (findLeader().sections.storage.archive === undefined) return;
  const { prefix } = findLeader().archiveStatus;
  await new Twin(cluster, { ...options, options: CLONE }).runBesideOwner(
    prefix,
    runner,
  );
  const { id: leaderId, configuration } = findLeader().status();
  const followerIds = configuration.members.map(({ id }) => id).filter((id) =>
    id !== leaderId
  );
  for (const id of followerIds.length > 0 ? [...followerIds, leaderId] : []) {
    const host = cluster.hosts.get(id)!;
    host.kill();
    cluster.nodes.get(id)!.disk.filesCreatedMs += 1;
    host.start();
    await converge();
    await runner.runFor(HEARTBEAT_MAX_MS);
    cluster.countEvent("directory_moved");
  }
  await converge();
  if (findLeader().archiveStatus.prefix !== prefix) {
    fail("Owner: the cluster has had to leave its prefix");
  }
}
