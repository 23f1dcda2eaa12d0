/** Tests share groups with the CLI and backups. */
import assert from "node:assert/strict";
import { API_VERSIONS } from "../../../../net/protocol/kafka/messages/connection.ts";
import {
  ALTER_SHARE_GROUP_OFFSETS,
  SHARE_GROUP_HEARTBEAT,
} from "../../../../net/protocol/kafka/messages/share_groups.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { testAgent } from "./support/kafka_agent.ts";

const JOIN = { groupId: "g", memberId: "a", subscribedTopicNames: ["orders"] };

testAgent(
  "ApiVersions announces share groups and the consumer protocol",
  async (kafka) => {
    const { finalizedFeatures } = await kafka.request(API_VERSIONS, 3, {});
    assert.deepEqual(finalizedFeatures.map(({ name }) => name).sort(), [
      "group.version",
      "share.version",
      "transaction.version",
    ]);
  },
);

Deno.test("groups lists a share group once, resets its queue, and deletes it after a restore", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await cluster.create("orders", "a", "b", "c");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await kafka.request(ALTER_SHARE_GROUP_OFFSETS, 0, {
    groupId: "g",
    topics: [{ name: "orders", partitions: [{ startOffset: 1 }] }],
  });
  await kafka.request(SHARE_GROUP_HEARTBEAT, 1, JOIN);
  const list = async () => {
    const { out } = await cluster.run(["groups", "list", "--json"]);
    return JSON.parse(out);
  };
  const summarize = async () => {
    const { type, memberCount, lag } = await cluster.client.groups.describe(
      "g",
    );
    return [type, memberCount, lag.records];
  };
  assert.deepEqual(await summarize(), ["share", 1, 2]);
  const listed = await list();
  assert.deepEqual([listed.groups.length, listed.queues.length], [1, 0]);
  const reset = (...args) =>
    cluster.run(["groups", "reset", ...args, "--to", "earliest", "--yes"]);
  assert.match(
    (await reset("g")).err,
    /groups reset kafka\/g --kind queue --topic/,
  );
  const resetQueue = () =>
    reset("kafka/g", "--kind", "queue", "--topic", "orders");
  assert.match((await resetQueue()).err, /stop its members first/);

  const file = `${cluster.directory}/all.backup`;
  assert.equal((await cluster.run(["backup", file])).code, 0);
  await cluster.replace();
  assert.equal((await cluster.run(["backup", "restore", file])).code, 0);
  assert.deepEqual(await summarize(), ["share", 0, 2]);
  assert.equal((await resetQueue()).code, 0);
  assert.deepEqual(await summarize(), ["share", 0, 3]);
  assert.equal((await cluster.run(["groups", "delete", "g", "--yes"])).code, 0);
  assert.deepEqual(await list(), { groups: [], cursors: [], queues: [] });
});
