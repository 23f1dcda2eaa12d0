/** Tests that leader epochs tell a topic from earlier topics of the same name. */
import assert from "node:assert/strict";
import { createFenceRequest } from "../../../../core/cluster/transactions/fence_label.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../net/protocol/kafka/messages/offsets.ts";
import {
  FETCH,
  LIST_OFFSETS,
  OFFSET_FOR_LEADER_EPOCH,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { GroupClient } from "./support/group_client.ts";
import { testAgent } from "./support/kafka_agent.ts";
import { testBroker } from "./support/partition_world.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";
import { getNamingVersion } from "../../../support/kafka_versions.ts";

const NAME = "orders";

/** Sends a request about partition 1, and returns its part of the response. */
async function ask(kafka, api, fields = {}, common = {}) {
  const partitions = [{
    partitionIndex: 1,
    partitionMaxBytes: 1_000,
    ...fields,
  }];
  const { topics } = await kafka.request(
    api,
    api === OFFSET_FETCH ? 7 : getNamingVersion(api),
    {
      groupId: "billing",
      maxBytes: 1_000,
      topics: [{ name: NAME, partitions, partitionIndexes: [1] }],
      ...common,
    },
  );
  return topics[0].partitions.at(-1);
}

/** Creates the topic with three records in partition 1, and returns its epoch. */
async function create(kafka, client): Promise<number> {
  await client.topics.create(NAME, { partitionCount: 2 });
  await client.produce(["a", "b", "c"], { log: `${NAME}/1` });
  return (await ask(kafka, METADATA)).leaderEpoch;
}

/** Creates the topic twice, and returns both epochs. */
async function recreate(kafka, client) {
  const oldEpoch = await create(kafka, client);
  await client.topics.delete(NAME);
  return [oldEpoch, await create(kafka, client)];
}

testAgent(
  "a recreated topic has a higher epoch in every response",
  async (kafka, client) => {
    const [oldEpoch, epoch] = await recreate(kafka, client);
    assert.ok(epoch > oldEpoch && oldEpoch >= 0);
    const { records } = await ask(kafka, FETCH);
    assert.equal(
      new DataView(records.buffer, records.byteOffset).getInt32(12),
      epoch,
    );
    for (const timestamp of [-1, -2, 0]) {
      assert.equal(
        (await ask(kafka, LIST_OFFSETS, { timestamp })).leaderEpoch,
        epoch,
      );
    }
    assert.equal((await ask(kafka, OFFSET_FETCH)).committedLeaderEpoch, -1);
    await ask(kafka, OFFSET_COMMIT, { committedOffset: 1 });
    assert.equal((await ask(kafka, OFFSET_FETCH)).committedLeaderEpoch, epoch);
  },
);

testAgent(
  "Fetch fences only the epoch of another topic",
  async (kafka, client) => {
    const [oldEpoch, epoch] = await recreate(kafka, client);
    const fetch = (currentLeaderEpoch) =>
      ask(kafka, FETCH, { currentLeaderEpoch, fetchOffset: 1 });
    assert.equal(
      (await fetch(oldEpoch)).errorCode,
      KAFKA_ERROR.FENCED_LEADER_EPOCH,
    );
    for (const accepted of [epoch, -1, 0, 17]) {
      assert.equal((await fetch(accepted)).errorCode, 0);
    }
  },
);

testAgent(
  "OffsetForLeaderEpoch ends the epoch of another topic at the start",
  async (kafka, client) => {
    const [oldEpoch, epoch] = await recreate(kafka, client);
    const findEnd = (leaderEpoch) =>
      ask(kafka, OFFSET_FOR_LEADER_EPOCH, { leaderEpoch });
    assert.partialDeepStrictEqual(await findEnd(oldEpoch), {
      endOffset: 0,
      leaderEpoch: epoch,
    });
    assert.equal((await findEnd(epoch)).endOffset, 3);
    assert.equal((await findEnd(-1)).endOffset, -1);
    assert.equal((await findEnd(17)).endOffset, Number.MAX_SAFE_INTEGER);
  },
);

testBroker(
  "OffsetForLeaderEpoch reports no end after history may have been lost",
  async (broker) => {
    const request = async (api, partition) => {
      const topics = [{ name: "a", partitions: [partition] }];
      return (await broker.settled(broker.start(api, { topics }))).topics[0]
        .partitions[0];
    };
    const { leaderEpoch } = await request(LIST_OFFSETS, { timestamp: -1 });
    const findEnd = async () =>
      (await request(OFFSET_FOR_LEADER_EPOCH, { leaderEpoch })).endOffset;
    assert.equal(await findEnd(), 0);
    await broker.settled(broker.node.replica.execute(createFenceRequest()));
    assert.equal(await findEnd(), Number.MAX_SAFE_INTEGER);
    // The first transactional producer completes the fence.
    await TransactionalProducer.open(broker, { id: "first" });
    assert.equal(await findEnd(), Number.MAX_SAFE_INTEGER);
  },
);

testAgent(
  "OffsetFetch reports no epoch for an offset beyond the end",
  async (kafka, client) => {
    const epoch = await create(kafka, client);
    for (const [committedOffset, expected] of [[3, epoch], [4, -1]]) {
      await ask(kafka, OFFSET_COMMIT, { committedOffset });
      assert.equal(
        (await ask(kafka, OFFSET_FETCH)).committedLeaderEpoch,
        expected,
      );
    }
  },
);

testAgent(
  "OffsetCommit rejects a member's offset in an earlier topic",
  async (kafka, client) => {
    const [oldEpoch, epoch] = await recreate(kafka, client);
    const commit = async (committedLeaderEpoch, committedOffset, claim = {}) =>
      (await ask(kafka, OFFSET_COMMIT, {
        committedLeaderEpoch,
        committedOffset,
      }, claim)).errorCode;
    assert.equal(await commit(oldEpoch, 1), 0, "a tool may copy offsets");
    const claim = await new GroupClient(kafka, "billing").join(NAME);
    assert.equal(
      await commit(oldEpoch, 2, claim),
      KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    );
    assert.equal((await ask(kafka, OFFSET_FETCH)).committedOffset, 1);
    assert.equal(await commit(epoch, 2, claim), 0);
  },
);
