/**
 * Agents that stand still for seconds under load, as a machine that swaps or is
 * moved does: others go on, and the paused one follows when it runs again.
 */
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { Workspace } from "./support/process.ts";

Deno.test("agents: one that stands still holds up nobody, and follows when it runs again", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const load = new Load(cluster);

    await t.step("a leader is replaced", async () => {
      await load.untilAcknowledged(20);
      const paused = await cluster.leader();
      cluster.agent(paused).kill("SIGSTOP");
      await cluster.leader(cluster.others(paused));
      await load.untilAcknowledged(50);
      cluster.agent(paused).kill("SIGCONT");
      await cluster.untilFollows(paused, cluster.others(paused));
      await load.untilAcknowledged(20);
    });

    await t.step(
      "writes continue without a follower, which then catches up",
      async () => {
        const paused = cluster.others(await cluster.leader())[0] ?? "";
        cluster.agent(paused).kill("SIGSTOP");
        await load.untilAcknowledged(300);
        cluster.agent(paused).kill("SIGCONT");
        await load.untilAcknowledged(100);
      },
    );
    await load.check();
  });
});
