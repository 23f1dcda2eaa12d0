// Tests that `backup` and `restore` carry the offsets of Kafka consumer groups.

import assert from "node:assert/strict";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { toCursorName } from "../../../../net/group_cursor_names.ts";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("a backup has the offsets of a consumer group", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await cluster.create("orders", "a", "b");
  const file = `${cluster.directory}/all.backup`;
  const withGroup = async (use: (group: GroupClient) => Promise<void>) => {
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    await use(new GroupClient(kafka, "billing"));
  };
  await withGroup(async (group) => {
    assert.equal(
      await group.commit("orders", 9, await group.join("orders")),
      0,
    );
  });
  assert.equal((await cluster.run(["backup", file])).code, 0);

  await t.step(
    "a restored log has an offset past its end at the end",
    async () => {
      const { code, err } = await cluster.run([
        "backup",
        "restore",
        file,
        "--log",
        "orders=copy",
      ]);
      assert.equal(code, 0, err);
      await withGroup(async (group) =>
        assert.equal(await group.fetch("copy"), 2)
      );
    },
  );

  await t.step("a restored cluster has the group without members", async () => {
    await cluster.replace();
    const { code, err } = await cluster.run(["backup", "restore", file]);
    assert.equal(code, 0, err);
    // The idle time of a group starts anew after a restore.
    const idle = await cluster.client.groups.delete({ idleMs: 3_600_000 });
    assert.deepEqual(idle.deleted, []);
    await withGroup(async (group) => {
      assert.equal(await group.fetch("orders"), 9);
      assert.equal(await group.delete(), 0);
    });
  });
});

Deno.test("restore --topic gives no position to a group that has committed a negative offset", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await cluster.create("orders", "a", "b");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const group = new GroupClient(kafka, "billing");
  assert.equal(await group.commit("orders", -1, await group.join("orders")), 0);
  const file = `${cluster.directory}/all.backup`;
  assert.equal((await cluster.run(["backup", file])).code, 0);
  const restore = ["backup", "restore", file, "--topic", "orders=copy"];
  assert.equal((await cluster.run(restore)).code, 0);
  assert.equal(await group.fetch("copy"), -1);
});

Deno.test("Kafka clients list and delete a position that is restored as a plain cursor", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await cluster.create("orders", "a", "b");
  await cluster.create("copy", "a", "b");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const group = new GroupClient(kafka, "billing");
  assert.equal(await group.commit("orders", 2, { generationId: -1 }), 0);
  const cursor = toCursorName("billing");
  await cluster.client.cursors.put({ log: "copy", cursor, offset: 1 });
  const listTopics = async (): Promise<string[]> => {
    const request = { groupId: "billing", topics: null };
    const { topics } = await kafka.request(OFFSET_FETCH, 7, request);
    return topics.map(({ name }) => name).sort();
  };
  assert.deepEqual(await listTopics(), ["copy", "orders"]);
  assert.equal(await group.deleteOffset("copy"), 0);
  assert.deepEqual(await listTopics(), ["orders"]);
  assert.equal(await group.fetch("copy"), -1);
});
