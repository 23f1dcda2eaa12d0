/** Tests the offsets that consumer groups get in the new partitions of a topic. */
import assert from "node:assert/strict";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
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

testAgent(
  "growTopic() leaves the groups and the feature level of a pinned cluster as they are",
  async (kafka, client) => {
    await client.topics.create("orders", { partitionCount: 2 });
    await subscribe(kafka, "billing", "orders");
    await client.topics.grow("orders", 3);
    assert.deepEqual(await fetchOffsets(kafka, "billing"), [0, -1, -1]);
  },
  { featureLevelPin: 14 },
);
