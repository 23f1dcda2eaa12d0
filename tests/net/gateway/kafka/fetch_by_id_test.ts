/** Tests the versions of Fetch that identify topics by ID. */
import assert from "node:assert/strict";
import { TopicIds } from "../../../../net/gateway/kafka/topic_ids.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  batchOf,
  TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";

const { UNKNOWN_TOPIC_ID } = KAFKA_ERROR;

function idOf(broker: TestBroker, name: string, cluster = "test"): Uint8Array {
  return new TopicIds(cluster).fromLogId(
    broker.group.replica.topics.find(name).logIds[0],
  );
}

function startFetch(
  broker: TestBroker,
  ids: Uint8Array[],
  { version = 18, maxWaitMs = 0, ...fields } = {},
) {
  const partitions = [{ partitionMaxBytes: 1_000, ...fields }];
  const topics = ids.map((topicId) => ({ topicId, partitions }));
  return broker.start(FETCH, {
    minBytes: 1,
    maxBytes: 1_000,
    maxWaitMs,
    topics,
  }, version);
}

/** Returns the error code or the values of each topic. */
async function fetch(broker: TestBroker, ids: Uint8Array[], fields = {}) {
  const { topics } = await broker.settled(startFetch(broker, ids, fields));
  assert.deepEqual(topics.map(({ topicId }) => topicId), ids);
  return topics.map(({ partitions: [p] }) =>
    p.errorCode || valuesOf(p.records).join()
  );
}

testBroker(
  "Fetch finds and authorizes topics by ID in every version",
  async (broker) => {
    await broker.produce("a", batchOf(["x"]));
    broker.forbidden.add("b");
    const ids = [
      idOf(broker, "a", "other"),
      idOf(broker, "a"),
      idOf(broker, "b"),
    ];
    for (let version = 13; version <= FETCH.versionMax; version++) {
      assert.deepEqual(await fetch(broker, ids, { version }), [
        UNKNOWN_TOPIC_ID,
        "x",
        KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
      ]);
    }
    assert.deepEqual(await fetch(broker, [ids[1]], { partitionIndex: 1 }), [
      KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
  },
);

testBroker(
  "Fetch applies neither the ID nor the offset of a deleted topic to its successor",
  async (broker) => {
    const oldId = idOf(broker, "a");
    await broker.produce("a", batchOf(["old"]));
    assert.deepEqual(await fetch(broker, [oldId]), ["old"]);
    await broker.settled(
      broker.service.logs.delete(createTestCall(), { name: "a" }),
    );
    await broker.create("a");
    await broker.produce("a", batchOf(["x", "y"]));
    const newId = idOf(broker, "a");
    assert.deepEqual(await fetch(broker, [oldId], { fetchOffset: 1 }), [
      UNKNOWN_TOPIC_ID,
    ]);
    assert.deepEqual(await fetch(broker, [newId], { fetchOffset: 1 }), [
      KAFKA_ERROR.OFFSET_OUT_OF_RANGE,
    ]);
    assert.deepEqual(await fetch(broker, [newId]), ["x,y"]);
  },
);

testBroker(
  "Fetch fails once when its topic is renamed, even while it waits",
  async (broker) => {
    const id = idOf(broker, "a");
    const waiting = startFetch(broker, [id], { maxWaitMs: 200_000 });
    await broker.settled(
      broker.service.logs.rename(createTestCall(), { name: "a", newName: "c" }),
    );
    const { topics } = await broker.settled(waiting);
    assert.equal(topics[0].partitions[0].errorCode, UNKNOWN_TOPIC_ID);
    await broker.produce("c", batchOf(["x"]));
    assert.deepEqual(await fetch(broker, [id]), ["x"]);
  },
);

testBroker(
  "Fetch on a follower names the leader from version 16 on",
  async (broker) => {
    const { world, node } = broker;
    const follower = new TestBroker(
      world,
      world.node(node.id === "a" ? "b" : "a"),
    );
    for (
      const [version, leaderId, hosts] of [[15, -1, []], [16, 7, ["leader"]]]
    ) {
      const { topics, nodeEndpoints } = await follower.settled(
        startFetch(follower, [idOf(broker, "a")], { version }),
      );
      assert.partialDeepStrictEqual(topics[0].partitions[0], {
        errorCode: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
        currentLeader: { leaderId },
      });
      assert.deepEqual(nodeEndpoints.map(({ host }) => host), hosts);
    }
  },
);
