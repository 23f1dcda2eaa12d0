// Tests of `proglog consume --group`.

import assert from "node:assert/strict";
import { until } from "../../../e2e/support/process.ts";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("consume --group resumes at and commits the offsets of a consumer group", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const run = (group: string, options: string) =>
    cluster.run(["consume", "--group", group, ...options.split(" ")]);
  const output = async (group: string, options: string): Promise<string> => {
    const { code, out, err } = await run(group, `${options} --raw`);
    assert.equal(code, 0, err);
    return out;
  };
  const readOffsets = async (group: string) =>
    (await client.groups.describe(group)).topics[0].partitions.map((
      { committedOffset },
    ) => committedOffset);
  await client.topics.create("t", { partitionCount: 2 });
  await client.produce(["a", "b", "c", "d"], { log: "t" });

  await t.step("--count commits only the printed records", async () => {
    for (const group of ["g", "my group/ü"]) {
      assert.equal(await output(group, "-t t -n 1"), "a");
      assert.deepEqual(await readOffsets(group), [1, 0]);
      assert.equal(await output(group, "-t t -n 2"), "bc");
    }
  });

  await t.step("--offset applies only to a new group", async () => {
    for (const source of ["--log", "--topic"]) {
      const group = source.slice(2);
      assert.equal(await output(group, `${source} t -o 2 -n 1`), "c");
      assert.equal(await output(group, `${source} t -o 2 -n 1`), "d");
      assert.equal((await readOffsets(group))[0], 4);
    }
  });

  await t.step("a new group adopts the cursor with its name", async () => {
    await client.cursors.put({ log: "t", cursor: "kafka/old", offset: 1 });
    assert.equal(await output("old", "--log t -o 3 -n 1"), "b");
    assert.equal(await new GroupClient(kafka, "old").fetch("t"), 2);
  });

  await t.step("--to commits the offsets with the output", async () => {
    await cluster.create("out");
    await output("copy", "-t t -n 2 --exec cat --to out");
    assert.deepEqual(await cluster.values("out"), ["a", "b"]);
    assert.deepEqual(await readOffsets("copy"), [2, 0]);
  });

  await t.step("a group with members is left unchanged", async () => {
    const live = new GroupClient(kafka, "live");
    const member = await live.join("t");
    const { code, out, err } = await run("live", "-t t -o latest");
    assert.deepEqual([code, out], [1, ""]);
    assert.match(err, /members/);
    await assert.rejects(
      client.cursors.get({ log: "t/1", cursor: "kafka/live" }),
      { code: "not_found" },
    );
    assert.equal(await live.commit("t", 2, member), 0);
    await live.leave(member);
    assert.equal(await output("live", "-t t -n 1"), "c");
  });

  await t.step("a member that joins takes over", async () => {
    const reading = run("g", "-t t");
    await until(
      "the reader commits",
      async () => (await readOffsets("g"))[0] === 4,
    );
    const joining = new GroupClient(kafka, "g");
    const member = await joining.join("t");
    assert.equal(await joining.commit("t", 1, member), 0);
    const { code, err } = await reading;
    assert.equal(code, 1);
    assert.match(err, /members/);
    assert.deepEqual(await readOffsets("g"), [1, 0]);
  });

  await t.step("a new partition gets an offset of the group", async () => {
    const reading = output("live", "-t t -n 2");
    await until(
      "the reader commits",
      async () => (await readOffsets("live"))[0] === 4,
    );
    await client.topics.grow("t", 3);
    await client.produce("e", { log: "t/2" });
    assert.equal(await reading, "de");
    assert.deepEqual(await readOffsets("live"), [4, 0, 1]);
  });

  await t.step("options that would skip records are rejected", async () => {
    for (
      const option of ["--cursor c", "-k a", "-p 0", "--since 1h", "--until 1h"]
    ) {
      assert.equal((await run("g", `-t t ${option}`)).code, 2);
    }
    assert.equal((await run("", "-t t")).code, 2);
  });
});

Deno.test("consume --group does not blame retention alone for trimmed records", async () => {
  await using cluster = await TestCluster.start();
  const run = (line: string) => cluster.run(line.split(" "));
  await cluster.create("t", "a", "b", "c", "d");
  await run("consume -t t --group g -n 1");
  const { out } = await run("topics trim t --before 3 --yes");
  assert.match(out, /\ngroup g .* its members, if any\n/);
  const { err } = await run("consume -t t --group g -n 1");
  assert.match(err, /a trim or retention deleted 2 records/);
});
