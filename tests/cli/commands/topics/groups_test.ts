// Tests of `proglog groups`, with a group of a Kafka client.

import assert from "node:assert/strict";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

/** A ConsumerProtocolAssignment of the partitions 1 and 0 of "orders". */
const ASSIGNMENT = Uint8Array.fromHex(
  "0000 00000001 0006 6f7264657273 00000002 00000001 00000000 ffffffff"
    .replaceAll(" ", ""),
);

Deno.test("proglog groups manages a group in all partitions", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const run = (line: string) => cluster.run(["groups", ...line.split(" ")]);
  const json = async (line: string) => {
    const { code, out, err } = await run(`${line} --json`);
    assert.equal(code, 0, err);
    return JSON.parse(out);
  };
  const readOffsets = async () =>
    (await json("describe billing")).topics[0].partitions
      .map(({ committed_offset }) => committed_offset);
  const listNames = async (filter: string) =>
    (await json(`list ${filter}`)).groups.map(({ name }) => name);

  await client.topics.create("orders", { partitionCount: 3 });
  await client.produce(["a", "b", "c", "d"], { log: "orders" });
  await client.produce(["e", "f"], { log: "orders/1" });
  await cluster.create("orders-eu", "g");
  const billing = new GroupClient(kafka, "billing");
  const member = await billing.join("orders", ASSIGNMENT);

  await t.step("list finds a group by its assignment alone", async () => {
    assert.deepEqual(await listNames("--topic orders"), ["billing"]);
    assert.equal(
      (await run("list --topic orders-eu")).out,
      "no groups, cursors or queues\n",
    );
  });

  await t.step("the lag of a group without commits is unknown", async () => {
    assert.match(
      (await run("list")).out,
      /billing +group +orders +Stable +1 +0\+ +unknown /,
    );
    const { out } = await run("describe billing");
    assert.match(out, /lag +unknown: 2 partitions /);
    assert.match(out, /no commit +up to 6 records unread/);
  });

  await t.step("describe shows members, assignments and lag", async () => {
    assert.equal(await billing.commit("orders", 1, member), 0);
    const { out } = await run("describe billing");
    assert.match(out, /state +Stable \(range\)/);
    assert.match(out, /lag +3 records, .*not counting 1 partition without/);
    assert.match(out, / orders:0-1\n/);
    assert.match(out, new RegExp(`orders +0 +1 +4 +3 .* ${member.memberId}\n`));
    assert.match(out, /orders +2 +- +0 +- +- +-\n/);
  });

  await t.step("list marks a lag that omits a partition", async () => {
    const { out } = await run("list");
    assert.match(out, /billing +group +orders +Stable +1 +3\+ /);
    assert.match(out, /\n\+ not counting .*commit\n$/);
    const [{ topics }] = (await json("list")).groups;
    assert.equal(topics[0].uncommitted_count, 1);
  });

  await t.step("a group with members is not reset or deleted", async () => {
    for (const line of ["reset billing --to latest", "delete billing"]) {
      for (const suffix of ["", " --dry-run"]) {
        const { code, err } = await run(line + suffix);
        assert.equal(code, 1);
        assert.match(err, /it has members/);
      }
    }
    assert.deepEqual((await json("delete --prefix b")).active, ["billing"]);
    assert.deepEqual(await listNames("--idle 0"), []);
    assert.deepEqual(await readOffsets(), [1, null, null]);
    await billing.leave(member);
  });

  await t.step("a dry run of reset changes nothing", async () => {
    const result = await json("reset billing --to latest --dry-run");
    assert.deepEqual([result.done, result.skipped_records], [false, 3]);
    assert.deepEqual(await readOffsets(), [1, null, null]);
  });

  await t.step("reset resolves the position in each partition", async () => {
    const positions = [
      ["latest", [4, 2, 0]],
      ["earliest", [0, 0, 0]],
      ["3", [3, 2, 0]],
      ["-1", [3, 1, 0]],
      ["@1h", [0, 0, 0]],
      ["2 --topic orders --partition 1", [0, 2, 0]],
    ] as const;
    for (const [position, offsets] of positions) {
      await json(`reset billing --to ${position} --yes`);
      assert.deepEqual(await readOffsets(), offsets, position);
      assert.equal(await billing.fetch("orders"), offsets[0]);
    }
    const afterLastRecord = {
      start: "time",
      offset: Date.now() + 60_000,
    } as const;
    await client.groups.reset("billing", afterLastRecord);
    assert.deepEqual(await readOffsets(), [4, 2, 0]);
  });

  await t.step(
    "reset names the partitions that it does not count",
    async () => {
      const { out } = await run(
        "reset fresh --topic orders --to latest --dry-run",
      );
      assert.match(
        out,
        /omit \d partitions? .* no offset/,
      );
    },
  );

  await t.step("reset rejects what does not exist", async () => {
    const cases = [
      ["biling --to 0", /no consumer group "biling"/],
      ["billing --to 0 --topic order", /no topic "order"/],
      ["billing --to 0 --topic orders --partition 3", /no partition 3/],
      ["billing --to 0 --partition 1", /name exactly one/],
    ] as const;
    for (const [line, message] of cases) {
      assert.match((await run(`reset ${line}`)).err, message);
    }
  });

  await t.step("the lag counts only records that exist", async () => {
    const readLag = async (offset: number) => {
      assert.equal(await billing.commit("orders", offset), 0);
      const { lag } = await json("describe billing");
      return [lag.records, lag.lost_records];
    };
    assert.deepEqual(await readLag(99), [0, 0]);
    assert.deepEqual(await readLag(-1), [0, 0]);
    await client.trim({ log: "orders", before: 4 });
    assert.deepEqual(await readLag(1), [0, 3]);
  });

  await t.step("names are escaped", async () => {
    const name = "x\u001b[2J/y";
    assert.equal(await new GroupClient(kafka, name).commit("orders-eu", 0), 0);
    const lines = [
      "list",
      `describe ${name}`,
      `reset ${name} --to 0`,
      `delete ${name} --yes`,
    ];
    for (const line of lines) {
      const { out } = await run(line);
      assert.ok(out.includes("x\\u{1b}[2J/y") && !out.includes("\u001b"), out);
    }
  });

  await t.step("list and delete cover more groups than a page", async () => {
    const names = Array.from({ length: 1_001 }, (_, n) => `tmp-${n}`).sort();
    const reset = { topics: ["orders-eu"], offset: 0 };
    for (let from = 0; from < names.length; from += 91) {
      const chunk = names.slice(from, from + 91);
      await Promise.all(chunk.map((name) => client.groups.reset(name, reset)));
    }
    assert.deepEqual(await listNames("--prefix tmp-"), names);
    assert.equal((await json("delete --idle 1h")).deleted_count, 0);
    assert.equal((await json("delete --owner alice")).deleted_count, 0);
    assert.match((await run("delete tmp-1 tmp-x")).err, /no consumer group/);
    assert.equal((await run("delete --prefix  --idle 0")).code, 2);
    const { out } = await run("delete --prefix tmp- --idle 0 --yes");
    assert.match(out, /^deleted 1001 groups\n[^]*and 901 more\n$/);
    assert.deepEqual(await listNames("--idle 0"), ["billing"]);
  });

  await t.step("a deleted topic leaves the group's description", async () => {
    await billing.join("orders", ASSIGNMENT);
    await client.topics.delete("orders");
    assert.deepEqual((await json("describe billing")).topics, []);
  });
});
