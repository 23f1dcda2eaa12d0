// Tests of `proglog groups` and the metrics, with a group that uses KIP-848.

import assert from "node:assert/strict";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { until } from "../../../e2e/support/process.ts";
import { HeartbeatMember } from "../../../support/heartbeat_member.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("proglog groups manages a group with the consumer protocol", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
    httpAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const run = (line: string) => cluster.run(["groups", ...line.split(" ")]);
  await client.topics.create("orders", { partitionCount: 2 });
  await client.produce(["a", "b", "c", "d"], { log: "orders" });
  await client.produce(["e", "f"], { log: "orders/1" });
  const groupId = "billing";
  const [first, second] = ["first", "second"].map((memberId) =>
    new HeartbeatMember(kafka, {
      groupId,
      memberId,
      subscribedTopicRegex: "ord.*",
      serverAssignor: "range",
    })
  );
  const untilOwns = (member: HeartbeatMember, count: number) =>
    until(`the member owns ${count} partitions`, async () => {
      assert.equal((await member.heartbeat()).errorCode, 0);
      return member.owned.length === count;
    });
  await untilOwns(first, 2);

  await t.step("list finds the group by its assignment", async () => {
    assert.match(
      (await run("list --topic orders")).out,
      /billing +group +orders +Stable +1 /,
    );
    const { groups } = JSON.parse((await run("list --json")).out);
    assert.equal(groups[0].type, "consumer");
  });

  await t.step("describe and the metrics show the lag", async () => {
    await kafka.request(OFFSET_COMMIT, 9, {
      groupId,
      memberId: "first",
      generationId: first.epoch,
      topics: [{ name: "orders", partitions: [{ committedOffset: 1 }] }],
    });
    const { out } = await run("describe billing");
    assert.match(out, /state +Stable \(range\)\ntype +consumer\n/);
    assert.match(out, /orders +0 +1 +4 +3 .* first\n/);
    assert.doesNotMatch(out, /TARGET/);
    const url = `http://127.0.0.1:${cluster.httpPort}/metrics`;
    const text = await (await fetch(url)).text();
    assert.match(text, /group_lag_records\{.*billing.*\} 5\n/);
    assert.match(text, /group_uncommitted_records\{.*billing.*\} 2\n/);
  });

  await t.step(
    "describe shows which member a rebalance waits for",
    async () => {
      await second.heartbeat();
      await untilOwns(first, 1);
      const { out } = await run("describe billing");
      assert.match(out, /state +Reconciling/);
      assert.match(out, /\nfirst .* orders:0-1 +orders:0\n/);
      assert.match(out, /\nsecond .* - +orders:1\n/);
    },
  );

  const consume = () =>
    cluster.run([
      "consume",
      "--group",
      groupId,
      "--log=orders",
      "-n",
      "1",
      "--raw",
    ]);
  await t.step(
    "consume --group fails while the group has members",
    async () => {
      const { code, out, err } = await consume();
      assert.deepEqual([code, out], [1, ""]);
      assert.match(err, /members/);
    },
  );

  await t.step("reset and delete wait until the group is empty", async () => {
    const lines = ["reset billing --to latest --yes", "delete billing --yes"];
    for (const line of lines) {
      assert.match((await run(line)).err, /has members/);
    }
    for (const member of [first, second]) {
      await member.heartbeat({ memberEpoch: -1 });
    }
    assert.equal((await consume()).out, "b");
    for (const line of lines) assert.equal((await run(line)).code, 0);
    assert.equal(
      (await run("list")).out,
      "no groups, cursors or queues\n",
    );
  });
});
