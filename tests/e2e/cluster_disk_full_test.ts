/**
 * Tests a cluster in which one node's disk fills up. The node gives up
 * leadership and reports the problem, writes continue, and the node catches up
 * once space is freed.
 */
import { testWith, tmpfsMounts } from "../support/requirements.ts";
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { fillDisk, mountTmpfs, unmount } from "./support/small_disk.ts";
import { until, Workspace } from "./support/process.ts";

const DISK_BYTES = 4 * 1024 * 1024;
const SMALL_DISK_NODE = "node-1";

testWith(
  tmpfsMounts(),
  "the cluster accepts writes while the disk of the leader or a follower is full",
  async () => {
    await Workspace.use(async (workspace) => {
      const disk = workspace.path("disk");
      await Deno.mkdir(disk);
      await mountTmpfs(disk, DISK_BYTES);
      try {
        await fillLeaderThenFollower(workspace, disk);
      } finally {
        await unmount(disk);
      }
    });
  },
);

async function fillLeaderThenFollower(workspace: Workspace, disk: string) {
  const cluster = await Cluster.start(workspace, {
    dataDirectory: (name) =>
      name === SMALL_DISK_NODE ? `${disk}/data` : workspace.path(name),
  });
  const load = new Load(cluster);
  await load.untilAcknowledged(20);
  if (await cluster.leader() !== SMALL_DISK_NODE) {
    await cluster.run("cluster", "transfer-leader", "--to", SMALL_DISK_NODE);
  }
  fillDisk(disk);
  await cluster.leader(cluster.others(SMALL_DISK_NODE));
  await load.untilAcknowledged(100);
  await untilBlocked(cluster, /full|space/i);
  await Deno.remove(`${disk}/ballast`);
  await untilBlocked(cluster, /^$/);
  await load.untilAcknowledged(50);

  fillDisk(disk);
  await untilBlocked(cluster, /full|space/i);
  await load.untilAcknowledged(100);
  await Deno.remove(`${disk}/ballast`);
  await untilBlocked(cluster, /^$/);
  await load.check();
  for (const name of cluster.names) await cluster.agent(name).stop("SIGKILL");
}

/**
 * Waits until the `append_blocked` status of the node with the small disk
 * matches `reason`.
 */
async function untilBlocked(cluster: Cluster, reason: RegExp): Promise<void> {
  let last: string | undefined;
  try {
    await until(`${SMALL_DISK_NODE} reports ${reason}`, async () => {
      last = (await cluster.logStatus(SMALL_DISK_NODE))?.append_blocked;
      return last !== undefined && reason.test(last);
    });
  } catch (cause) {
    throw new Error(`The last reported status was "${last}"`, { cause });
  }
}
