/** The cluster is lost, and its backup is restored into a new one at the same address. */
import { join } from "node:path";
import { runCommand } from "../support/commands.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  restarts: true,
  async apply(cluster) {
    const { directory, directAddrs: addrs } = cluster;
    const file = join(directory, "backup");
    await runCommand(["backup", "take", file], { addrs, directory });
    await cluster.stop();
    // As in the runbook, clients are kept away until the restore is complete.
    cluster.proxy!.cut();
    await cluster.wipe();
    await cluster.start();
    await runCommand(["restore", file], { addrs, directory });
  },
};
