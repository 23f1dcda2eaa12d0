/** Tests that backups, restores and `logs delete` treat a topic as a whole. */
import assert from "node:assert/strict";
import { Sections } from "../../../../core/cluster/sections.ts";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { TestCluster } from "../../support/cluster.ts";

/** Returns the number of partitions and the configuration of a topic. */
async function readTopic({ client }: TestCluster, name: string) {
  const sections = new Sections({});
  sections.reset(concatBytes((await client.backups.readState()).parts));
  const topic = sections.topics.find(name);
  return topic && [topic.logIds.length, Object.fromEntries(topic.configs)];
}

Deno.test("the commands keep the partitions of a topic together", async (t) => {
  await using cluster = await TestCluster.start();
  await cluster.create("a", "zero");
  await cluster.create("a/1", "one");
  await cluster.create("other");
  const configs = { "segment.ms": "5" };
  await cluster.client.logs.adoptTopic({
    name: "a",
    partitionCount: 2,
    configs,
  });
  const file = `${cluster.directory}/a.backup`;
  const run = async (...args: string[]) => {
    const { code, out, err } = await cluster.run(args);
    assert.equal(code, 0, err);
    return out;
  };
  await run("backup", file, "--log", "a");

  await t.step(
    "restore --log restores a topic under another name",
    async () => {
      await run("backup", "restore", file, "--log", "a=b,a/1=b/1");
      assert.deepEqual(await readTopic(cluster, "b"), [2, configs]);
      assert.deepEqual(await cluster.values("b/1"), ["one"]);
    },
  );

  await t.step("topics delete removes all partitions", async () => {
    const plan = await run(
      "topics",
      "delete",
      "b",
      "--dry-run",
      "--json",
    );
    assert.equal(JSON.parse(plan).records, 2);
    await run("topics", "delete", "b", "--yes");
    assert.equal(await readTopic(cluster, "b"), undefined);
    await assert.rejects(cluster.values("b/1"), { code: "not_found" });
  });

  await t.step("a new cluster gets the topic from the backup", async () => {
    await cluster.replace();
    await run("backup", "restore", file);
    assert.deepEqual(await readTopic(cluster, "a"), [2, configs]);
    assert.deepEqual(await cluster.values("a/1"), ["one"]);
    assert.equal(await readTopic(cluster, "other"), undefined);
  });
});

Deno.test("restore handles the longest topic name, and records that only the topic allows", async () => {
  await using cluster = await TestCluster.start({ recordBytesMax: 1_000 });
  const [name, newName] = ["a".repeat(249), "b".repeat(249)];
  const value = "x".repeat(2_000);
  const configs = { "max.message.bytes": "5000" };
  await cluster.client.topics.create(name, { partitionCount: 2, configs });
  const file = `${cluster.directory}/a.backup`;
  const run = async (...args: string[]) => {
    const { code, err } = await cluster.run(args);
    assert.equal(code, 0, err);
  };
  await run("produce", "--topic", name, "--partition", "1", value);
  await run("backup", file);
  await run("backup", "restore", file, "--log", `${name}=${newName}`);
  assert.deepEqual(await cluster.values(`${newName}/1`), [value]);
  await cluster.replace();
  await run("backup", "restore", file);
  assert.deepEqual(await cluster.values(`${name}/1`), [value]);
});

Deno.test("get returns the newest value of a restored or copied key that is in two partitions", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string) => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  const file = `${cluster.directory}/f`;
  await run("topics create users --compact --partitions 2");
  for (
    const write of ["1 -k a old", "0 -k b old", "0 -k a new", "1 -k b new"]
  ) {
    await run(`produce --topic users --partition ${write}`);
  }
  await run(`backup take ${file}`);
  await run(`backup restore ${file} --topic users=copy`);
  await run("copy --topic users --to other");
  for (const key of ["a", "b"]) {
    assert.equal(await run(`get ${key} --topic copy`), "new\n");
    assert.equal(await run(`get ${key} --topic other`), "new\n");
  }
  await run("produce --topic copy --partition 1 -k a newer");
  assert.equal(await run("get a --topic copy"), "newer\n");
});
