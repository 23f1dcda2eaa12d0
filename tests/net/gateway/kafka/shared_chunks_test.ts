/** Tests the newest records that the consumers of a partition share. */
import assert from "node:assert/strict";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DELETE_RECORDS,
  FETCH,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  compressBatch,
  splitBatches,
} from "../../../support/kafka_compression.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { batchOf, testBroker } from "./support/partition_world.ts";
import { testSingle } from "./support/single_broker.ts";
import { TOPIC, TopicWorld } from "./support/topic_world.ts";
import { toRecords } from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const call = createTestCall();

function getCachedBytes({ group }) {
  return group.nodeBudget.measure().find(({ name }) => name === "batch_cache")
    .usedBytes;
}

/** Returns the records of one fetch, or its error code. */
async function fetchAt(broker, offset, { topic = "a", ...fields } = {}) {
  const [partition] = await broker.fetch({ [topic]: offset }, fields);
  return partition.errorCode || toRecords(partition.records);
}

/** Fetches an offset twice, after which its records are cached. */
async function share(broker, offset, fields = {}) {
  for (const _ of [1, 2]) await fetchAt(broker, offset, fields);
  assert.ok(getCachedBytes(broker) > 0, "Nothing is cached");
}

testSingle("consumers share the read of new records", async (broker) => {
  await broker.produce("a", batchOf(["x"]));
  await share(broker, 0);
  await broker.produce("a", batchOf(["y", "z"]));
  const getReadBytes = () => broker.node.replica.stats.measures.readBytes;
  let readCount = 0;
  broker.intercept = () => void readCount++;
  const counted = new Set();
  for (let consumer = 0; consumer < 5; consumer++) {
    const before = getReadBytes();
    assert.deepEqual(await fetchAt(broker, 1), ["1 y", "2 z"]);
    counted.add(getReadBytes() - before);
  }
  assert.deepEqual(await fetchAt(broker, 0), ["0 x", "1 y", "2 z"]);
  assert.equal(readCount, 1);
  assert.equal(counted.size, 1, "A shared read counts as other traffic");
  assert.deepEqual(await fetchAt(broker, 2), ["2 z"]);
});

testSingle("nothing is cached for a single consumer", async (broker) => {
  for (let offset = 0; offset < 5; offset++) {
    await broker.produce("a", batchOf(["x"]));
    await fetchAt(broker, offset);
  }
  assert.equal(getCachedBytes(broker), 0);
});

testSingle("shared records observe the limit of a fetch", async (broker) => {
  for (let offset = 0; offset < 3; offset++) {
    await broker.produce("a", batchOf(["x".repeat(1_000)]));
    await share(broker, offset);
  }
  for (const [partitionMaxBytes, count] of [[1, 1], [2_500, 2], [4_000, 3]]) {
    const records = await fetchAt(broker, 0, { partitionMaxBytes });
    assert.equal(records.length, count);
  }
});

/** Events after offset 0 was cached, and the result of the next fetch. */
const EVENTS = {
  "a trim": [KAFKA_ERROR.OFFSET_OUT_OF_RANGE, (broker) => {
    const topics = [{ name: "a", partitions: [{ offset: 1 }] }];
    return broker.settled(broker.start(DELETE_RECORDS, { topics }));
  }],
  "a re-creation": [["0 new"], async (broker) => {
    await broker.settled(broker.service.logs.delete(call, { name: "a" }));
    await broker.create("a");
    await broker.produce("a", batchOf(["new"]));
  }],
  "a revoked permission": [
    KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
    (broker) => broker.forbidden.add("a"),
  ],
  "the loss of leadership": [
    KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
    async ({ world, node, group }) => {
      world.isolate(node.id);
      await world.time.until(() => !node.replica.isLeader);
      group.leaderChanged();
    },
  ],
};

for (const [event, [expected, cause]] of Object.entries(EVENTS)) {
  testBroker(`shared records are not served after ${event}`, async (broker) => {
    await broker.produce("a", batchOf(["old"]));
    await share(broker, 0);
    await cause(broker);
    assert.deepEqual(await fetchAt(broker, 0), expected);
  });
}

Deno.test("shared records are not served after their erasure", async () => {
  await using cluster = await TopicWorld.create({
    "cleanup.policy": "compact",
    "max.compaction.lag.ms": "30000",
  });
  const { broker, time } = cluster;
  for (const value of ["erased", "new"]) {
    await cluster.produce([{ key: "k", value }]);
  }
  await share(broker, 0, { topic: TOPIC });
  const { replica } = broker.node;
  await broker.settled(
    replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await time.until(() => replica.findLog(TOPIC).compactedOffset === 2);
  assert.deepEqual(await fetchAt(broker, 0, { topic: TOPIC }), ["1 new"]);
});

testSingle("shared records are read again after a restore", async (broker) => {
  await broker.produce("a", batchOf(["x"]));
  await share(broker, 0);
  // A restored backup reuses log IDs and offsets, and is marked by its entry.
  const { replica } = broker.node;
  replica.sections.storage.markReset(replica.status().commitIndex);
  let readCount = 0;
  broker.intercept = () => void readCount++;
  await fetchAt(broker, 0);
  assert.equal(readCount, 1);
});

/** Changes after which a consumer must not receive a Zstandard batch. */
const CODEC_CHANGES = {
  "fetch version": () => 9,
  "client library": (broker) => void broker.setSoftwareName("kafkajs"),
  "topic setting": async (broker) => {
    const changes = [
      { key: "compression.type", value: "uncompressed", operation: 0 },
    ];
    const request = { name: "a", changes, replace: false, dryRun: false };
    await broker.settled(broker.service.topics.configure(call, request));
  },
};

for (const [change, apply] of Object.entries(CODEC_CHANGES)) {
  testSingle(
    `a compressed batch is not shared across a change of the ${change}`,
    async (broker) => {
      const batch = compressBatch(batchOf(["x".repeat(1_000)]), "zstd");
      await broker.produce("a", batch);
      const fetchCodec = async (version = 11) => {
        const partitions = [{ fetchOffset: 0, partitionMaxBytes: 10_000 }];
        const request = {
          maxBytes: 10_000,
          topics: [{ name: "a", partitions }],
        };
        const { topics } = await broker.settled(
          broker.start(FETCH, request, version),
        );
        return splitBatches(topics[0].partitions[0].records)[0].codec;
      };
      for (const _ of [1, 2, 3]) assert.equal(await fetchCodec(), "zstd");
      assert.ok(getCachedBytes(broker) > 0);
      assert.equal(await fetchCodec(await apply(broker)), "none");
    },
  );
}

testBroker(
  "the records of an open transaction are not shared",
  async (broker) => {
    broker.context.servesUncommitted = true;
    const producer = await TransactionalProducer.open(broker);
    await producer.produce("a", "aborted");
    for (const _ of [1, 2, 3]) {
      assert.deepEqual(await fetchAt(broker, 1), ["1 aborted"]);
    }
    await producer.end("abort");
    assert.deepEqual(await fetchAt(broker, 1, { isolationLevel: 1 }), []);
  },
);
