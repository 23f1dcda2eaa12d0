/**
 * Event: the cluster is lost, and its backup is restored into a new cluster at
 * the same address.
 */
import { join } from "node:path";
import { runCommand } from "../support/commands.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  restarts: true,
  async apply(cluster) {
    const { directory, directAddrs: addrs } = cluster;
    const file = join(directory, "backup");
    // Keep clients from writing between the backup and the end of the restore.
    cluster.proxy!.cut();
    await runCommand(["backup", "take", file], { addrs, directory });
    await cluster.stop();
    await cluster.wipe();
    await cluster.start();
    await runCommand(["backup", "restore", file], { addrs, directory });
  },
};
