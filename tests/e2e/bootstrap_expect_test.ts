/**
 * Tests that agents started with `--bootstrap-expect` form exactly one cluster
 * and lose no records.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { Workspace } from "./support/process.ts";

const EXPECT_3 = ["--bootstrap-expect", "3"];

function joinFlags(cluster: Cluster): string[] {
  return cluster.names.flatMap((name) => ["--join", cluster.seed(name)]);
}

/** Returns the nodes that logged that they bootstrapped a cluster. */
function findBootstrappers(cluster: Cluster): string[] {
  return cluster.names.filter((name) =>
    cluster.agent(name).log.includes("bootstrapped a cluster")
  );
}

Deno.test("five agents with --bootstrap-expect 3 form one cluster of five", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.prepare(workspace, { count: 5 });
    const args = [...EXPECT_3, ...joinFlags(cluster)];
    await Promise.all(cluster.names.map((name) => cluster.launch(name, args)));
    await cluster.untilVoters(cluster.names);
    assert.equal(
      findBootstrappers(cluster).length,
      1,
      `bootstrapped by ${findBootstrappers(cluster)}`,
    );
  });
});

Deno.test("the first record survives the loss of the node that bootstrapped the cluster", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.prepare(workspace);
    const args = [...EXPECT_3, ...joinFlags(cluster)];
    const [first = "", ...others] = cluster.names;
    await cluster.launch(first, args);
    await cluster.agent(first).untilLogged("1 of 3 nodes");
    await workspace.assertRejected(
      ["produce", "early", ...cluster.agent(first).address],
      /in no cluster yet: 1 of 3 nodes with --bootstrap-expect 3 have met: node-1/,
    );
    const status = await workspace.run([
      "status",
      ...cluster.agent(first).address,
    ]);
    assert.match(status.stdout, /1 of 3 nodes with --bootstrap-expect 3/);

    await Promise.all(others.map((name) => cluster.launch(name, args)));
    assert.equal(await cluster.run("produce", "one"), "0\n");
    const [founder = ""] = findBootstrappers(cluster);
    await cluster.agent(founder).stop("SIGKILL");
    await Deno.remove(cluster.dataDirectory(founder), { recursive: true });
    assert.equal(await cluster.run("consume"), "one\n");
  });
});
