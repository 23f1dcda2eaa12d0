/** Kills two of five nodes at once with SIGKILL, repeatedly and under load. */
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { Workspace } from "./support/process.ts";

Deno.test("killing the leader and a follower of five nodes at once causes no loss or duplicates", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 5 });
    const load = new Load(cluster);
    await load.untilAcknowledged(20);
    for (let round = 0; round < 2; round++) {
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
