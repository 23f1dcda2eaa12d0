/**
 * Repeatedly kills leaders and followers with SIGKILL under load. No
 * acknowledged record may be lost, duplicated or reordered, and no client may
 * see an error.
 */
import { scale } from "../support/scale.ts";
import { Cluster } from "./support/cluster.ts";
import { Load, SHORT_PAUSE_MS } from "./support/load.ts";
import { Workspace } from "./support/process.ts";

const VICTIMS = scale({
  small: ["leader", "follower"],
  full: ["leader", "follower", "leader", "leader", "follower", "leader"],
});

Deno.test("killing leaders and followers under load causes no loss, duplicates or client errors", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const load = new Load(cluster, { pauseMs: SHORT_PAUSE_MS });
    await load.untilAcknowledged(20);
    for (const kind of VICTIMS) {
      const leader = await cluster.leader();
      const victim = kind === "leader"
        ? leader
        : cluster.others(leader)[0] ?? "";
      await cluster.agent(victim).stop("SIGKILL");
      await load.untilAcknowledged(20);
      await cluster.launch(victim);
      await load.untilAcknowledged(20);
    }
    await load.check();
  });
});
