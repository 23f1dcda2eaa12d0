/** Tests that a copy spares a group that has run on the target, also where it has not committed. */
import assert from "node:assert/strict";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";
import { runOnce } from "./migration_runs.ts";

Deno.test("a group that has run in another partition", async (t) => {
  await using cluster = await TestCluster.start();
  const { client, source, run, ends } = createFixture(cluster);
  await client.topics.create("other", { partitionCount: 1 });

  /** Copies a topic in which a group is at the end, and lets the group commit elsewhere. */
  const move = async (name, elsewhere) => {
    const [partition] = source.add(name, batches(0, 3), batches(0, 3));
    source.groups.clear();
    source.groups.set(name, new Map([[`${name}/0`, 3], [`${name}/1`, 2]]));
    await run(name, "release");
    await client.groups.reset(name, elsewhere);
    partition.batches.push(...batches(3, 7));
    return partition;
  };
  const places = {
    topic: (name) => ({ topics: [name], partitions: [1], offset: 3 }),
    cluster: () => ({ topics: ["other"], offset: 0 }),
  };

  for (const [scope, place] of Object.entries(places)) {
    await t.step(`of the ${scope} skips no gap`, async () => {
      const name = `gap-${scope}`;
      (await move(name, place(name))).startOffset = 6;
      assert.match(await run(name), RegExp(`^blocked\n.*get them: ${name}\\.`));
      source.groups.get(name).set(`${name}/0`, 6);
      assert.match(await run(name), /^can_switch/, "it has read the gap");
    });

    await t.step(`of the ${scope} keeps its unread records`, async () => {
      const name = `trim-${scope}`;
      const partition = await move(name, place(name));
      await run(name);
      partition.startOffset = 7;
      assert.doesNotMatch(await run(name, "keep", ["deletions"]), /not read/);
      assert.equal(await ends(name), "3-7 0-3");
    });
  }
});

Deno.test("a waiting group keeps a partition in which it has no valid offset", async () => {
  await using cluster = await TestCluster.start();
  const { source, run, ends } = createFixture(cluster);
  const partitions = source.add("wait", ...[0, 1, 2].map(() => batches(0, 9)));
  source.groups.set("g", new Map([["wait/1", 4], ["wait/2", 1]]));
  for (const partition of partitions) partition.startOffset = 2;
  await run("wait");
  assert.equal(await ends("wait"), "2-9 2-9 2-9", "no leading gap remains");
  for (const partition of partitions) partition.startOffset = 7;
  await run("wait");
  assert.equal(await ends("wait"), "2-9 4-9 2-9");
  source.groups.get("g").set("wait/1", 9).set("wait/2", 9);
  assert.match(await run("wait", "keep", ["deletions"]), /read all of them: g/);
  assert.equal(await ends("wait"), "7-9 7-9 7-9");
});

Deno.test("a dry run foresees the trim that follows a moved group's new offset", async () => {
  await using cluster = await TestCluster.start();
  const { client, source, run, ends } = createFixture(cluster);
  await client.topics.create("other", { partitionCount: 1 });
  const [partition] = source.add("seen", batches(0, 9));
  source.groups.set("g", new Map([["seen/0", 0]]));
  await run("seen");
  await client.groups.reset("g", { topics: ["other"], offset: 0 });
  source.groups.get("g").set("seen/0", 4);
  partition.startOffset = 7;
  const options = { selection: "seen", dryRun: true };
  const { problems } = await runOnce({ source, client }, options);
  assert.match(problems[0].message, /will delete up to 4 records/);
  await run("seen");
  assert.equal(await ends("seen"), "4-9");
});
