/** Tests the offsets that consumer groups get in the new partitions of a topic. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import { ProglogError } from "../../../../core/errors.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { OffsetWriter } from "../../../../net/service/kafka/consumer_groups/offset_writer.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { GroupClient } from "../../gateway/kafka/support/group_client.ts";
import { testAgent } from "../../gateway/kafka/support/kafka_agent.ts";

/** Returns the offsets at which a group resumes in the three partitions of "orders". */
async function fetchOffsets(kafka, groupId: string): Promise<number[]> {
  const { topics } = await kafka.request(OFFSET_FETCH, 7, {
    groupId,
    topics: [{ name: "orders", partitionIndexes: [0, 1, 2] }],
  });
  return topics[0].partitions.map(({ committedOffset }) => committedOffset);
}

/** Joins a group, and commits the offset 0 in partition 0 of a topic. */
async function subscribe(kafka, groupId: string, topic: string) {
  const group = new GroupClient(kafka, groupId);
  assert.equal(await group.commit(topic, 0, await group.join(topic)), 0);
}

testAgent(
  "growTopic() starts the groups that subscribe to a topic at the beginning of its new partitions",
  async (kafka, client) => {
    await client.topics.create("orders", { partitionCount: 2 });
    await client.topics.create("other");
    await subscribe(kafka, "billing", "orders");
    await subscribe(kafka, "unrelated", "other");
    await new GroupClient(kafka, "assigner").commit("orders", 0);
    await client.topics.grow("orders", 3, "dry_run");
    assert.deepEqual(await fetchOffsets(kafka, "billing"), [0, -1, -1]);
    await client.topics.grow("orders", 3);
    assert.deepEqual(await fetchOffsets(kafka, "billing"), [0, -1, 0]);
    assert.deepEqual(await fetchOffsets(kafka, "unrelated"), [-1, -1, -1]);
    assert.deepEqual(await fetchOffsets(kafka, "assigner"), [0, -1, -1]);
  },
);

Deno.test("topics grow warns of a group that it cannot extend, with a remedy that works", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.client.topics.create("orders", { partitionCount: 2 });
  const group = new GroupClient(kafka, "billing");
  const member = await group.join("orders");
  assert.equal(await group.commit("orders", 0, member), 0);
  const write = mock.method(
    OffsetWriter.prototype,
    "write",
    () => Promise.reject(new ProglogError("not_leader", "The term has ended")),
  );
  const { code, out, err } = await cluster
    .run("topics grow orders --partitions 3 --json --yes".split(" "))
    .finally(() => write.mock.restore());
  assert.equal(code, 0, err);
  assert.doesNotMatch(out, /warning/);
  assert.match(
    err,
    /warning: 1 group \("billing"\) may skip .* partition 2 of topic orders.*The term has ended/,
  );
  assert.deepEqual(await fetchOffsets(kafka, "billing"), [0, -1, -1]);
  await group.leave(member);
  const remedy = /`proglog (groups reset .*?)`/.exec(err)[1]
    .replace("GROUP", "billing").replace(/\bN\b/, "2");
  const reset = await cluster.run(remedy.split(" "));
  assert.equal(reset.code, 0, reset.err);
  assert.deepEqual(await fetchOffsets(kafka, "billing"), [0, -1, 0]);
});

Deno.test("growTopic() warns of a queue that it cannot extend", async () => {
  await using cluster = await TestCluster.start({ tableLimits: { queues: 2 } });
  const { topics, queues } = cluster.client;
  await queues.open({ topic: "mail", attemptsMax: 7 });
  await queues.open({ topic: "other" });
  const { warnings } = await topics.grow("mail", 2);
  assert.match(warnings.join(), /^a queue of topic mail does not cover/);
  await topics.delete("other");
  const remedy = /`proglog (.*?)`/.exec(warnings[0])[1];
  await cluster.run(remedy.replace("QUEUE", "workers").split(" "));
  const [queue] = await Array.fromAsync(await queues.list({ log: "mail/1" }));
  assert.equal(queue.attemptsMax, 7);
});
