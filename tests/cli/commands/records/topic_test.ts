// Tests of --topic on `proglog produce`, `consume`, `get` and `trim`.

import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

// With Kafka's hash, "21" is in partition 0 of 4, "foobar" in 2, and "abc" in 3.
const WARNING =
  /only partition 0 of a topic with 4 partitions.*(--topic|topics trim) users/;

Deno.test("--topic covers all partitions, and --log warns that it does not", async (t) => {
  await using cluster = await TestCluster.start();
  const configs = { "cleanup.policy": "compact" };
  await cluster.client.topics.create("users", { partitionCount: 4, configs });
  const run = (line: string, ...rest: string[]) =>
    cluster.run([...line.split(" "), ...rest]);
  const output = async (line: string, ...rest: string[]) => {
    const { code, out, err } = await run(line, ...rest);
    assert.deepEqual({ code, err }, { code: 0, err: "" });
    return out;
  };
  const read = (options: string) =>
    output(`consume --topic users ${options} --format`, "%p:%v ");

  await t.step("produce prints the partition and the offsets", async () => {
    const produce = (options: string) =>
      output(`produce --topic users ${options}`);
    assert.equal(await produce("--key 21 a"), "0:0\n");
    assert.equal(
      await produce("--key foobar --partition 1 b --json"),
      '{"partition":1,"offset":0,"count":1}\n',
    );
    assert.equal(await produce("--key abc c d"), "3:0..1\n");
  });

  await t.step("consume selects records from all partitions", async () => {
    assert.equal(await read("--offset earliest"), "0:a 1:b 3:c 3:d ");
    assert.equal(await read("--offset -3 --count 2"), "1:b 3:c ");
    assert.equal(await read("--offset 1"), "3:d ");
    assert.equal(await read("--partition 0 --partition 1"), "0:a 1:b ");
    assert.equal(await read("--key foobar"), "1:b ");
    assert.equal(await read("--until 1h"), "");
    assert.equal(await read("--since 1h --follow --count 1"), "0:a ");
    assert.match(await output("consume --topic users --table"), /^PARTITION /);
  });

  await t.step(
    "a cursor stays at the record whose command failed",
    async () => {
      const { out, err } = await run(
        "consume --topic users --cursor c --exec",
        'test "$PROGLOG_RECORD_PARTITION:$PROGLOG_RECORD_OFFSET" != 3:1',
      );
      assert.match(out + err, /at offset 1 of partition 3/);
      assert.equal(await read("--cursor c --count 1"), "3:d ");
    },
  );

  await t.step("a tombstone erases a key in another partition", async () => {
    assert.equal(await output("get foobar --log users"), "b\n");
    const found = JSON.parse(await output("get foobar --topic users --json"));
    assert.equal(found.partition, 1);
    await output("produce --topic users --key foobar --tombstone");
    assert.match((await run("get foobar --log users/1")).err, /was deleted/);
  });

  await t.step("--log covers only partition 0", async () => {
    const lines = [
      "consume --log users",
      "consume --log users --cursor first --count 1",
      "produce --log users --key abc --tombstone",
    ];
    for (const line of lines) assert.match((await run(line)).err, WARNING);
    await output("topics trim users --partition 0 --before 2 --yes");
    assert.equal(await read("--partition 0 --partition 3"), "3:c 3:d ");
  });

  await t.step("options that do not apply are errors", async () => {
    const errors = {
      "consume --partition 1": /--partition requires --topic/,
      "produce --topic users --log users a": /cannot be used with/,
      "consume --topic users --partition 4": /no partition 4/,
      "topics trim users --before 1": /choose one with --partition/,
    };
    for (const [line, message] of Object.entries(errors)) {
      const { code, err } = await run(line);
      assert.notEqual(code, 0);
      assert.match(err, message);
    }
  });

  await t.step("trim deletes from all partitions", async () => {
    const line = "topics trim users --before 0s --json --yes";
    assert.equal(JSON.parse(await output(`${line} --dry-run`)).records, 5);
    assert.equal(JSON.parse(await output(line)).records, 5);
    assert.equal(await read("--offset earliest"), "");
  });
});
