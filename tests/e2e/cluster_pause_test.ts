/**
 * Pauses agents with SIGSTOP under load, to simulate swapping or a VM
 * migration. The other nodes must continue, and the paused node must catch up
 * when it resumes.
 */
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { Workspace } from "./support/process.ts";

Deno.test("a paused agent does not block the cluster, and catches up when it resumes", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const load = new Load(cluster);

    await t.step("a paused leader is replaced", async () => {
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
