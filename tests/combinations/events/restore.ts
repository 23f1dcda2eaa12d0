/** The cluster is lost, and its backup is restored into a new one at the same address. */
import { join } from "node:path";
import { runCommand } from "../support/commands.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  restarts: true,
  async apply(cluster) {
    const { directory, directAddrs: addrs } = cluster;
    const file = join(directory, "backup");
    // No client writes after the backup, or while the restore is incomplete.
    cluster.proxy!.cut();
    await runCommand(["backup", "take", file], { addrs, directory });
    await cluster.stop();
    await cluster.wipe();
    await cluster.start();
    await runCommand(["restore", file], { addrs, directory });
  },
};
