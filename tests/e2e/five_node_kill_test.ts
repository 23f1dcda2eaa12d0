/** Kills two of five nodes at once with SIGKILL, repeatedly and under load. */
import { scale } from "../support/scale.ts";
import { Cluster } from "./support/cluster.ts";
import { Load, SHORT_PAUSE_MS } from "./support/load.ts";
import { Workspace } from "./support/process.ts";

/** The number of times that two nodes are killed. */
const ROUNDS = scale({ small: 1, full: 2 });

Deno.test("killing the leader and a follower of five nodes at once causes no loss or duplicates", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 5 });
    const load = new Load(cluster, { pauseMs: SHORT_PAUSE_MS });
    await load.untilAcknowledged(20);
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.leader();
      const victims = [leader, ...cluster.others(leader).slice(0, 1)];
      for (const victim of victims) {
        await cluster.agent(victim).stop("SIGKILL");
      }
      await load.untilAcknowledged(20);
      for (const victim of victims) await cluster.launch(victim);
      await load.untilAcknowledged(20);
    }
    await load.check();
  });
});
