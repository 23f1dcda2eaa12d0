// Tests of relative resets: `groups reset --by` and `cursors reset --by`.

import assert from "node:assert/strict";
import { resolveShift } from "../../../../net/service/cursors/destination.ts";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("reset --by moves relative to the committed offset", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const run = (line: string) => cluster.run(line.split(" "));
  const group = new GroupClient(kafka, "g");
  const cursor = { log: "t", cursor: "c" };
  await client.topics.create("t", { partitionCount: 2 });
  await client.produce(Array(50).fill("x"), { log: "t" });
  await client.trim({ log: "t", before: 2 });
  await client.cursors.put({ ...cursor, offset: 10 });
  await group.commit("t", 10);
  const readers = [{
    command: "groups reset g",
    read: () => group.fetch("t"),
    shift: () => client.groups.shift("g", { by: 1 }),
    commit: (offset: number) => group.commit("t", offset),
  }, {
    command: "groups reset c -t t",
    read: async () => (await client.cursors.get(cursor)).nextOffset,
    shift: () => client.cursors.shift({ ...cursor, by: 1 }),
    commit: (nextOffset: number) =>
      client.cursors.commit({ ...cursor, nextOffset }),
  }];

  for (const { command, read, shift, commit } of readers) {
    await t.step(`${command} reports a clamped offset`, async () => {
      const cases = [
        ["--by +1 --yes", 11],
        ["--by -3", 8],
        ["--by 5 --dry-run", 8],
        [
          "--by 99 --yes",
          50,
          "offset 107 is clamped to 50: the end of partition 0 of topic t",
        ],
        [
          "--by -99",
          2,
          "offset -49 is clamped to 2: the start of partition 0 of topic t",
        ],
      ];
      for (const [options, offset, remark] of cases) {
        const { code, out, err } = await run(`${command} ${options}`);
        assert.equal(code, 0, err);
        assert.equal(await read(), offset);
        assert.equal(/.*clamped.*/.exec(out)?.[0], remark);
      }
      const { out } = await run(`${command} --to 0 --dry-run`);
      assert.match(out, /offset 0 is clamped to 2/);
    });

    await t.step(`${command} loses no concurrent update`, async () => {
      const tryShift = () =>
        shift().then(() => 1, (error) => {
          assert.equal(error.code, "conflict");
          return 0;
        });
      const distances = await Promise.all(Array.from({ length: 16 }, tryShift));
      assert.equal(await read(), distances.reduce((a, b) => a + b, 2));
      await Promise.all([commit(40), tryShift()]);
      assert.ok(await read() >= 40);
    });

    await t.step(`${command} rejects an invalid position`, async () => {
      for (
        const options of [
          "--yes",
          "--by 1.5",
          "--by=",
          "--by 2147483648",
          "--by 1 --to 1",
          "--to +1",
        ]
      ) {
        const { code, err } = await run(`${command} ${options}`);
        assert.equal(code, 2, options);
        assert.match(err, /--by/);
      }
    });
  }

  await t.step("a partition without an offset does not move", async () => {
    assert.match(
      (await run("groups reset g --by 1 --yes")).out,
      /no committed offset to shift in 1 of 2/,
    );
    assert.match(
      (await run("groups reset g -t t -p 1 --by 1")).err,
      /no committed offset/,
    );
    assert.match(
      (await run("groups reset h -t t --by 1")).err,
      /no consumer group/,
    );
  });

  await t.step("a shift covers more partitions than one batch", async () => {
    await client.topics.create("wide", { partitionCount: 300 });
    await client.produce("x", { log: "wide/299" });
    await client.groups.reset("w", { topics: ["wide"], offset: 0 });
    const { plan } = await client.groups.shift("w", { by: 1 });
    assert.equal(plan.remarks.at(-1), "299 offsets are clamped in total");
    assert.equal((await client.groups.describe("w")).lag.records, 0);
  });

  await t.step("a queue and a group with members are rejected", async () => {
    await client.queues.put({ log: "t", queue: "q" });
    assert.match((await run("groups reset q -t t --by 1")).err, /as a cursor/);
    await group.join("t");
    assert.match((await run("groups reset g --by 1")).err, /it has members/);
  });
});

Deno.test("resolveShift() does not skip withheld records", () => {
  const opened = { log: { lowestOffset: 0, stableOffset: 5, endOffset: 9 } };
  assert.equal(resolveShift(opened, { from: 4, by: 3 }).toOffset, 5);
  assert.equal(resolveShift(opened, { from: 7, by: 1 }).toOffset, 7);
});
