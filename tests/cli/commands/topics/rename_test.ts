/** Tests `proglog topics rename`. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("a rename warns only if it leaves the dead letters behind", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const rename = async (name, newName) => {
    const { code, err } = await cluster.run([
      "topics",
      "rename",
      name,
      newName,
    ]);
    assert.equal(code, 0, err);
    return err;
  };
  await client.queue("a").add("data", { id: "x" });
  await client.queues.discardJobs({ log: "a", queue: "workers", ids: ["x"] });
  await client.queues.job({
    log: "a",
    queue: "workers",
    id: "x",
    waitMs: 5_000,
  });
  assert.match(
    await rename("a", "b"),
    /^proglog: its dead jobs are in b\.dead/,
  );
  await client.topics.create("c.dead");
  assert.match(
    await rename("b", "c"),
    /b\.dead was not renamed/,
  );
});
