/**
 * Tests restarts of an entire cluster: at new addresses, one node at a time
 * under load, and all at once without flags.
 */
import assert from "node:assert/strict";
import { scale } from "../support/scale.ts";
import { Cluster } from "./support/cluster.ts";
import { checkHistory, Load } from "./support/load.ts";
import { until, Workspace } from "./support/process.ts";
import { readNode } from "./support/read_node.ts";

/** The number of times that all nodes are killed under load. */
const ROUNDS = scale({ small: 1, full: 2 });

Deno.test("a cluster restarts at new addresses with a single seed", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const values = Array.from({ length: 500 }, (_, n) => `${n}`);
    await cluster.run("produce", ...values);
    for (const signal of ["SIGKILL", "SIGTERM"] as const) {
      await Promise.all(
        cluster.names.map((name) => cluster.agent(name).stop(signal)),
      );
      await cluster.assignPorts();
      const [first = "", ...others] = cluster.names;
      const join = ["--join", cluster.seed(first)];
      await Promise.all([
        cluster.launch(first),
        ...others.map((name) => cluster.launch(name, join)),
      ]);
      await cluster.run("produce", "--timeout", "30s", `after ${signal}`);
      values.push(`after ${signal}`);
    }
    await cluster.untilVoters(cluster.names);
    const expected = values.map((value, offset) => ({ value, offset }));
    for (const name of cluster.names) {
      const history = await readNode(cluster, name);
      checkHistory(history, [expected]);
    }
    const expectedAddresses = cluster.names
      .map((name) => `127.0.0.1:${cluster.agent(name).rpcPort}`).sort();
    await until("the configuration has the new addresses", async () => {
      const raft = (await cluster.logStatus(await cluster.leader()))?.raft;
      const known = raft?.replicas.map(({ address }) => address) ?? [];
      return known.sort().join() === expectedAddresses.join();
    });
  });
});

Deno.test("graceful restarts and kills under load lose no records", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const load = new Load(cluster);

    await t.step(
      "a leader that is stopped transfers its leadership",
      async () => {
        for (const signal of ["SIGTERM", "SIGINT"] as const) {
          await load.untilAcknowledged(50);
          const leader = await cluster.leader();
          const agent = cluster.agent(leader);
          assert.equal(await agent.stop(signal), 0);
          await load.untilAcknowledged(50);
          assert.match(agent.log, /transferred leadership/);
          await cluster.launch(leader);
          await cluster.untilVoters(cluster.names);
        }
      },
    );

    await t.step(
      "a rolling restart with SIGTERM causes no client errors",
      async () => {
        for (const name of cluster.names) {
          await load.untilAcknowledged(20);
          assert.equal(await cluster.agent(name).stop("SIGTERM"), 0);
          await load.untilAcknowledged(10);
          await cluster.launch(name);
          await cluster.untilVoters(cluster.names);
        }
      },
    );

    await t.step(
      "a cluster restarts without flags after all nodes are killed (reference defects 1 and 7)",
      async () => {
        for (let round = 0; round < ROUNDS; round++) {
          await load.untilAcknowledged(30);
          await Promise.all(
            cluster.names.map((name) => cluster.agent(name).stop("SIGKILL")),
          );
          await Promise.all(cluster.names.map((name) => cluster.launch(name)));
        }
        await load.untilAcknowledged(30);
        await cluster.untilVoters(cluster.names);
      },
    );
    await load.check();
  });
});
