/** Tests the consumer protocol with permissions, elections and backups. */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../net/protocol/kafka/messages/offsets.ts";
import { expireGroups } from "../../../../net/service/kafka/consumer_groups/deletions.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import type { AccessCluster } from "../../service/access/cluster.ts";
import {
  startCluster,
  withPartitionLogs,
  withTopic,
} from "../../service/access/operation.ts";
import { createPolicy } from "../../service/access/permissions.ts";
import { kafka as toRequest } from "../../service/access/requests.ts";
import { GroupClient } from "./support/group_client.ts";

const MEMBER = { groupId: "g", memberId: "a" };
const JOIN = {
  ...MEMBER,
  rebalanceTimeoutMs: 60_000,
  subscribedTopicNames: ["orders"],
  topicPartitions: [],
};

/** Returns a function that sends a heartbeat of "alice", and returns her assigned topics. */
function createMember(cluster: AccessCluster) {
  let memberEpoch = 0;
  return async (fields = {}): Promise<string[]> => {
    const [form] = toRequest(CONSUMER_GROUP_HEARTBEAT, {
      ...MEMBER,
      memberEpoch,
      topicPartitions: [],
      ...fields,
    }).forms;
    const { status, body } = await cluster.settled(
      form.send(cluster.leader, "alice"),
    );
    assert.equal(status, "OK");
    memberEpoch = JSON.parse(body).memberEpoch;
    const [member] =
      cluster.leader.group.coordinator.describe("g").consumer.members;
    return member?.assignment.map(({ topic }) => topic).sort();
  };
}

for (
  const [name, subscription] of Object.entries({
    names: { subscribedTopicNames: ["orders", "orders-topic"] },
    pattern: { subscribedTopicNames: null, subscribedTopicRegex: "ord.*" },
  })
) {
  Deno.test(`a subscription by ${name} follows topics and permissions, and survives an election`, async () => {
    const cluster = await startCluster();
    const heartbeat = createMember(cluster);
    assert.deepEqual(await heartbeat({ ...JOIN, ...subscription }), ["orders"]);
    await withPartitionLogs(cluster);
    assert.deepEqual(await heartbeat(), ["orders", "orders-topic"]);
    cluster.setPolicy(await createPolicy(["consume"], ["orders-topic"]));
    assert.deepEqual(await heartbeat(), ["orders-topic"]);
    const before = cluster.leader.group.coordinator.describe("g");
    await cluster.withDeposedLeader(() => Promise.resolve());
    await heartbeat();
    assert.deepEqual(cluster.leader.group.coordinator.describe("g"), before);
    cluster.setPolicy(await createPolicy(["consume"], ["*"]));
    assert.deepEqual(await heartbeat(), ["orders", "orders-topic"]);
    await cluster.stop();
  });
}

Deno.test("a new topic is divided at once among members with different patterns", async () => {
  const cluster = await startCluster();
  const [first, second] = [createMember(cluster), createMember(cluster)];
  const join = { ...JOIN, subscribedTopicNames: null };
  await first({ ...join, subscribedTopicRegex: "orders-.*" });
  await second({
    ...join,
    memberId: "b",
    subscribedTopicRegex: "(^orders-.*$)",
  });
  await withTopic(cluster);
  await first();
  const { members } = cluster.leader.group.coordinator.describe("g").consumer;
  assert.deepEqual(members.map(({ target }) => target[0]?.partitions), [
    [0],
    [1],
  ]);
  await cluster.stop();
});

Deno.test("a group of the consumer protocol expires only after its members have left", async () => {
  const cluster = await startCluster();
  const heartbeat = createMember(cluster);
  await heartbeat(JOIN);
  const { group } = cluster.leader;
  group.replica.expiryClock.nowMs = () =>
    group.clock.wallMs() + 365 * 86_400_000;
  assert.deepEqual(await cluster.settled(expireGroups(group)), []);
  await heartbeat({ memberEpoch: -1 });
  assert.deepEqual(await cluster.settled(expireGroups(group)), ["g"]);
  await cluster.stop();
});

Deno.test("a group of the consumer protocol commits by topic ID, and is restored without members", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await cluster.create("orders", "a", "b");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { memberEpoch, assignment } = await kafka.request(
    CONSUMER_GROUP_HEARTBEAT,
    1,
    JOIN,
  );
  const ids = [
    assignment.topicPartitions[0].topicId,
    new Uint8Array(16).fill(1),
    new Uint8Array(16).fill(2),
  ];
  const topics = ids.map((topicId) => ({
    topicId,
    partitions: [{ committedOffset: 1 }],
    partitionIndexes: [0],
  }));
  const toCodes = ({ topics }) =>
    topics.map(({ topicId, partitions }) => [topicId, partitions[0].errorCode]);
  const expected = ids.map((
    id,
    index,
  ) => [id, index === 0 ? 0 : KAFKA_ERROR.UNKNOWN_TOPIC_ID]);
  const commit = { ...MEMBER, generationId: memberEpoch, topics };
  assert.deepEqual(
    toCodes(await kafka.request(OFFSET_COMMIT, 10, commit)),
    expected,
  );
  const { groups } = await kafka.request(OFFSET_FETCH, 10, {
    groups: [{ ...MEMBER, memberEpoch, topics }],
  });
  assert.deepEqual(toCodes(groups[0]), expected);
  assert.equal(
    await new GroupClient(kafka, "g").delete(),
    KAFKA_ERROR.NON_EMPTY_GROUP,
  );
  await assert.rejects(
    cluster.client.groups.reset("g", { offset: 0 }),
    /member/,
  );

  const file = `${cluster.directory}/all.backup`;
  assert.equal((await cluster.run(["backup", file])).code, 0);
  await cluster.replace();
  assert.equal((await cluster.run(["backup", "restore", file])).code, 0);
  await using restored = await KafkaClient.connect(cluster.kafkaPort);
  const group = new GroupClient(restored, "g");
  assert.equal(await group.fetch("orders"), 1);
  const successor = { ...JOIN, memberId: "b" };
  const joined = await restored.request(CONSUMER_GROUP_HEARTBEAT, 1, successor);
  assert.deepEqual(joined.assignment.topicPartitions[0].partitions, [0]);
  await restored.request(CONSUMER_GROUP_HEARTBEAT, 1, {
    ...successor,
    memberEpoch: -1,
  });
  await cluster.client.groups.reset("g", { offset: 0 });
  assert.equal(await group.fetch("orders"), 0);
  assert.equal(await group.delete(), 0);
});
