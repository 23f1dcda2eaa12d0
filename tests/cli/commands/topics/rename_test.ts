/** Tests what `proglog topics rename` and `topics delete` say about dead letters and schedules. */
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

Deno.test("a rename names the schedules that keep adding jobs to the topic", async () => {
  await using cluster = await TestCluster.start();
  await cluster.run("topics create mail".split(" "));
  await cluster.run("queues set mail".split(" "));
  await cluster.run("queues schedule mail hourly x --every 1h".split(" "));
  const { err } = await cluster.run("topics rename mail old".split(" "));
  assert.match(err, /now add their jobs to old: hourly\./);
  assert.match(err, /`proglog queues schedule old ID --delete`/);
});

Deno.test("the deletion of a topic names its schedules", async () => {
  await using cluster = await TestCluster.start();
  await cluster.run("queues set mail".split(" "));
  await cluster.run("queues schedule mail hourly x --every 1h".split(" "));
  for (const flag of ["--dry-run", "--yes"]) {
    const { out } = await cluster.run(["topics", "delete", "mail", flag]);
    assert.match(out, /^the deletion includes these schedules: hourly$/m);
  }
});
