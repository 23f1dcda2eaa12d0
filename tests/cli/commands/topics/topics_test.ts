// Tests of `proglog topics`, and of `proglog groups` on the cursors of a topic.

import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

const PARTITIONS = ["orders", "orders/1", "orders/2"];

Deno.test("proglog topics changes all partitions of a topic", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const run = (line: string, env = {}) => cluster.run(line.split(" "), env);
  const json = async (line: string) => {
    const { code, out, err } = await run(`${line} --json`);
    assert.equal(code, 0, err);
    return JSON.parse(out);
  };
  const readRetention = (logs: readonly string[]) =>
    Promise.all(
      logs.map(async (log) => (await client.logs.describe(log)).retentionMs),
    );
  const readCursors = async () =>
    (await Array.fromAsync(client.cursors.list()))
      .filter(({ log }) => log.startsWith("orders"))
      .map(({ log, nextOffset }) => `${log}@${nextOffset}`);

  await t.step("create ignores the retention options of an agent", async () => {
    const line = "topics create orders --partitions 3";
    assert.match((await run(`${line} --dry-run`)).out, /^would create/);
    const { out } = await run(line, { PROGLOG_RETENTION_AGE: "1h" });
    assert.equal(out, "created topic orders with 3 partitions\n");
    for (const log of PARTITIONS) await client.produce(["a", "b"], { log });
  });

  await t.step("list has one row for each topic, with its totals", async () => {
    assert.match((await run("topics")).out, /\ndefault .*\norders +3 +6 .*\n$/);
    const { partitions } = await json("topics describe orders");
    assert.deepEqual(partitions.map(({ log }) => log), PARTITIONS);
  });

  await t.step("set reports the records that it would delete", async () => {
    const plan = await json("topics set orders --retention-age 1ms --dry-run");
    assert.deepEqual([plan.records, plan.done], [6, false]);
    assert.deepEqual(await readRetention(["orders/2"]), ["default"]);
    const { out } = await run("topics set orders --compact --dry-run");
    assert.match(out, /compaction will delete .* of orders/);
  });

  await t.step("set applies to present and future partitions", async () => {
    assert.ok((await json("topics set orders --retention-age 1h")).done);
    await json("topics grow orders --partitions 4 --yes");
    const logs = [...PARTITIONS, "orders/3"];
    assert.deepEqual(await readRetention(logs), Array(4).fill(3_600_000));
    await json("topics set orders --unset retention.ms");
    assert.deepEqual(await readRetention(logs), Array(4).fill("default"));
  });

  await t.step("set rejects missing, unknown and repeated keys", async () => {
    const cases = [
      ["topics set orders", /at least one setting/],
      ["topics set orders --config retension.ms=1", /Unknown topic config/],
      ["topics set orders --compact --unset cleanup.policy", /twice/],
    ] as const;
    for (const [line, message] of cases) {
      const { code, err } = await run(line);
      assert.notEqual(code, 0);
      assert.match(err, message);
    }
  });

  await t.step("a limit that would have no effect is refused", async () => {
    const created = await run("topics create u --compact --retention-age 1d");
    assert.equal((await run("topics create u --compact")).code, 0);
    const changed = await run("topics set u --retention-age 1d --yes");
    for (const { code, err } of [created, changed]) {
      assert.equal(code, 1);
      assert.match(err, /retention\.ms has no effect/);
    }
  });

  await t.step(
    "cursors reset changes no partition if one rejects it",
    async () => {
      for (const log of PARTITIONS) {
        await client.cursors.put({
          log,
          cursor: "c",
        });
      }
      await client.cursors.put({ log: "u", cursor: "c" });
      await client.produce(["c"], { log: "orders" });
      assert.equal(
        (await run("groups reset c --topic orders --to 3")).code,
        1,
      );
      assert.deepEqual(
        await readCursors(),
        PARTITIONS.map((log) => `${log}@0`),
      );
    },
  );

  await t.step("groups reset and delete cover the topic", async () => {
    const { out } = await run(
      "groups reset c --topic orders -p 0 -p 1 -p 2 -p 3 --to latest --yes",
      {
        PROGLOG_LOG: "u",
      },
    );
    assert.match(out, /does not exist in 1 of 4 partitions/);
    assert.deepEqual(await readCursors(), [
      "orders@3",
      "orders/1@2",
      "orders/2@2",
    ]);
    await json("groups delete c --topic orders --yes");
    assert.deepEqual(await readCursors(), []);
    assert.equal((await json("groups list --topic u")).cursors.length, 1);
    const { err } = await run("groups delete c --kind cursor --topic orders");
    assert.match(err, /no cursor "c"/);
  });

  await t.step("completion offers topics, but not partitions", async () => {
    const { out } = await run("completion bash --values topic");
    assert.equal(out, "default\norders\nu\n");
  });

  await t.step("delete removes all partitions", async () => {
    assert.equal((await json("topics delete orders --dry-run")).records, 7);
    await json("topics delete orders --yes");
    assert.deepEqual((await json("topics list orders")).topics, []);
  });
});
