/** Tests the records that are read for a consumer before it requests them. */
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
import { encodeValues } from "../../../core/replica/support/replica_world.ts";
import {
  batchOf,
  type TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";
import { testSingle } from "./support/single_broker.ts";
import { TOPIC, TopicWorld } from "./support/topic_world.ts";
import { toRecords } from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** A limit that one batch of `fill` reaches. */
const ONE_BATCH = { partitionMaxBytes: 1 };

/** Writes `count` batches, each with one record whose value ends in its number. */
async function fill(broker: TestBroker, { count = 6, prefix = "" } = {}) {
  for (let n = 0; n < count; n++) {
    await broker.produce("a", batchOf([`${prefix}${n}`]));
  }
}

/** Fetches the first two batches, after which the third is prepared. */
async function start(broker: TestBroker, { topic = "a", ...fields } = {}) {
  for (const offset of [0, 1]) {
    await broker.fetch({ [topic]: offset }, { ...ONE_BATCH, ...fields });
  }
  await broker.world.time.run(1);
  assert.ok(broker.memory.cachedBytes > 0, "Nothing is prepared");
}

/** Returns the records of one fetch, or its error code. */
async function fetchAt(broker: TestBroker, offset: number, fields = {}) {
  const [partition] = await broker.fetch(
    { a: offset },
    { ...ONE_BATCH, ...fields },
  );
  return partition.errorCode || toRecords(partition.records);
}

/** Counts the reads of logs from now on. */
function countReads(broker: TestBroker) {
  const reads = { count: 0 };
  broker.intercept = () => void reads.count++;
  return reads;
}

const RECORD_BYTES = 10 * KIB;
const BACKLOGS = [
  {
    partitions: 100,
    records: 50,
    limit: 64 * KIB,
    writer: "Kafka",
    batches: 1,
  },
  { partitions: 16, records: 20, limit: 64 * KIB, writer: "native" },
  { partitions: 4, records: 10, limit: 2 * KIB, writer: "Kafka" },
  { partitions: 2, records: 150, limit: MIB, writer: "Kafka", batches: 5 },
];

for (const { partitions, records, limit, writer, batches = 2 } of BACKLOGS) {
  testSingle(
    `Fetch reads each byte about once from ${partitions} partitions with ${writer} batches of ${records} records and a limit of ${limit}`,
    async (broker) => {
      const names = Array.from({ length: partitions }, (_, n) => `t${n}`);
      await broker.create(...names);
      const valueAt = (offset) => `${offset}`.padEnd(RECORD_BYTES, "x");
      for (let base = 0; base < batches * records; base += records) {
        const values = Array.from(
          { length: records },
          (_, n) => valueAt(base + n),
        );
        const [batch, encoded] = [batchOf(values), encodeValues(values)];
        for (const name of names) {
          if (writer === "Kafka") await broker.produce(name, batch);
          else {
            const log = broker.node.replica.findLog(name);
            await broker.settled(
              log.propose({ records: encoded, count: records }),
            );
          }
        }
      }
      const offsets = Object.fromEntries(names.map((name) => [name, 0]));
      broker.node.disk.bytesRead = 0;
      while (names.some((name) => offsets[name] < batches * records)) {
        const fetched = await broker.fetch(offsets, {
          partitionMaxBytes: limit,
        });
        const oversized = fetched.filter((p) => p.records.length > limit);
        assert.ok(oversized.length <= 1);
        names.forEach((name, index) => {
          for (const value of valuesOf(fetched[index].records)) {
            assert.equal(value, valueAt(offsets[name]++));
          }
        });
        await broker.world.time.run(1);
        assert.ok(broker.memory.cachedBytes < 10 * MIB);
      }
      const ratio = broker.node.disk.bytesRead /
        (batches * records * partitions * RECORD_BYTES);
      assert.ok(ratio < 1.25, `${ratio}`);
      assert.equal(broker.memory.cachedBytes, 0);
    },
  );
}

testSingle("a prepared response is served without a read", async (broker) => {
  await fill(broker, { count: 3 });
  await start(broker);
  const reads = countReads(broker);
  await broker.produce("a", batchOf(["3"]));
  const [{ records, highWatermark }] = await broker.startFetch(
    { a: 2 },
    ONE_BATCH,
  );
  assert.deepEqual(
    [toRecords(records), highWatermark, reads.count],
    [["2 2"], 4, 0],
  );
});

testSingle(
  "nothing is prepared for a consumer that is slow or at the end",
  async (broker) => {
    await fill(broker);
    const reads = countReads(broker);
    for (const offset of [0, 1, 2]) {
      await fetchAt(broker, offset);
      await broker.world.time.run(3_000);
    }
    for (const offset of [3, 3]) {
      await fetchAt(broker, offset, {
        partitionMaxBytes: MIB,
      });
    }
    await broker.world.time.run(1);
    assert.deepEqual([reads.count, broker.memory.cachedBytes], [5, 0]);
  },
);

testSingle("a cold partition is prepared after its load", async (broker) => {
  await fill(broker);
  await fetchAt(broker, 0);
  await broker.startFetch({ a: 1 }, ONE_BATCH);
  const load = Promise.withResolvers<void>();
  broker.intercept = () => load.promise;
  await broker.world.time.run(10);
  assert.equal(broker.memory.cachedBytes, 0);
  const reads = countReads(broker);
  load.resolve();
  await broker.world.time.run(1);
  assert.equal(reads.count, 1);
  const [{ records }] = await broker.startFetch({ a: 2 }, ONE_BATCH);
  assert.deepEqual([toRecords(records), reads.count], [["2 2"], 1]);
});

const RELEASES = {
  "the consumer stalls": (broker) => broker.world.time.run(5_000),
  "the connection closes": (broker) => broker.disconnected.abort(),
  "responses need the memory": ({ memory }) =>
    memory.join(() => assert.fail("A connection was evicted")).add(25 * MIB),
};

for (const [cause, release] of Object.entries(RELEASES)) {
  testSingle(`a prepared response is freed when ${cause}`, async (broker) => {
    await fill(broker);
    await start(broker);
    await release(broker);
    assert.equal(broker.memory.cachedBytes, 0);
    assert.deepEqual(await fetchAt(broker, 2), ["2 2"]);
  });
}

testSingle("nothing is prepared while memory is short", async (broker) => {
  await fill(broker);
  broker.memory.join(() => undefined).add(25 * MIB);
  const reads = countReads(broker);
  for (const offset of [0, 1, 2]) await fetchAt(broker, offset);
  await broker.world.time.run(1);
  assert.deepEqual([reads.count, broker.memory.cachedBytes], [3, 0]);
});

const call = createTestCall();

/** Events after the preparation of offset 2, and the result of the next fetch. */
const EVENTS = {
  "a trim": [KAFKA_ERROR.OFFSET_OUT_OF_RANGE, (broker) => {
    const topics = [{ name: "a", partitions: [{ offset: 3 }] }];
    return broker.settled(broker.start(DELETE_RECORDS, { topics }));
  }],
  "a deletion": [
    KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    (broker) => broker.settled(broker.service.logs.delete(call, { name: "a" })),
  ],
  "a re-creation": [["2 new2"], async (broker) => {
    await broker.settled(broker.service.logs.delete(call, { name: "a" }));
    await broker.create("a");
    await fill(broker, { prefix: "new" });
  }],
  "a rename": [["2 new2"], async (broker) => {
    await broker.settled(
      broker.service.logs.rename(call, { name: "a", newName: "c" }),
    );
    await broker.create("a");
    await fill(broker, { prefix: "new" });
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
  testBroker(
    `a prepared response is not served after ${event}`,
    async (broker) => {
      await fill(broker);
      await start(broker);
      await cause(broker);
      assert.ok(broker.memory.cachedBytes > 0, "The response has expired");
      assert.deepEqual(await fetchAt(broker, 2), expected);
    },
  );
}

testSingle(
  "a prepared response is not served for another offset or epoch",
  async (broker) => {
    await fill(broker);
    await start(broker);
    const partitions = [{
      fetchOffset: 2,
      partitionMaxBytes: 1,
      currentLeaderEpoch: 2 ** 31 - 1,
    }];
    const { topics } = await broker.settled(
      broker.start(FETCH, { topics: [{ name: "a", partitions }] }),
    );
    assert.equal(
      topics[0].partitions[0].errorCode,
      KAFKA_ERROR.FENCED_LEADER_EPOCH,
    );
    assert.deepEqual(await fetchAt(broker, 1), ["1 1"]);
  },
);

for (const limit of ["partitionMaxBytes", "maxBytes"]) {
  testSingle(
    `a prepared response observes a lower ${limit}`,
    async (broker) => {
      await fill(broker, { count: 100, prefix: "x".repeat(30_000) });
      let offset = 0;
      for (const _ of [1, 2]) {
        offset +=
          (await fetchAt(broker, offset, { partitionMaxBytes: MIB })).length;
      }
      await broker.world.time.run(1);
      assert.ok(broker.memory.cachedBytes > MIB / 2);
      const fields = { partitionMaxBytes: MIB, [limit]: 40_000 };
      assert.equal((await fetchAt(broker, offset, fields)).length, 1);
    },
  );
}

testSingle(
  "a prepared response observes a new quota, and is charged to it",
  async (broker) => {
    const batch = batchOf(Array(200).fill("x".repeat(KIB)));
    for (const _ of [1, 2, 3, 4]) await broker.produce("a", batch);
    const limits = { maxBytes: 1 };
    for (const offset of [0, 200]) await fetchAt(broker, offset, limits);
    await broker.world.time.run(1);
    assert.ok(broker.memory.cachedBytes > 200 * KIB);
    broker.limits.rules = [{ subject: "*", resource: "bytes", max: 100 }];
    assert.equal((await fetchAt(broker, 400, limits)).length, 1);
    assert.deepEqual(await broker.fetch({ a: 401 }), []);
  },
);

/** Changes after which a consumer must not receive a Zstandard batch. */
const CODEC_CHANGES = {
  "fetch version": () => 9,
  "client library": (broker) => void broker.setSoftwareName("kafkajs"),
  "topic setting": async (broker) => {
    const changes = [{
      key: "compression.type",
      value: "uncompressed",
      operation: 0,
    }];
    const request = { name: "a", changes, replace: false, dryRun: false };
    await broker.settled(broker.service.topics.configure(call, request));
  },
};

for (const [change, apply] of Object.entries(CODEC_CHANGES)) {
  testSingle(
    `a prepared response is not served after a change of the ${change}`,
    async (broker) => {
      const batch = compressBatch(batchOf(["x".repeat(1_000)]), "zstd");
      for (const _ of [1, 2, 3, 4]) await broker.produce("a", batch);
      const fetchCodecs = async (fetchOffset, version = 11) => {
        const topics = [{
          name: "a",
          partitions: [{ fetchOffset, partitionMaxBytes: 1 }],
        }];
        const response = await broker.settled(
          broker.start(FETCH, { topics }, version),
        );
        await broker.world.time.run(1);
        return splitBatches(response.topics[0].partitions[0].records).map((
          { codec },
        ) => codec);
      };
      for (const offset of [0, 1]) {
        assert.deepEqual(await fetchCodecs(offset), ["zstd"]);
      }
      assert.ok(broker.memory.cachedBytes > 0);
      assert.deepEqual(await fetchCodecs(2, await apply(broker)), ["none"]);
    },
  );
}

for (const outcome of ["open", "abort"]) {
  testBroker(
    `the records of a transaction are not prepared: ${outcome}`,
    async (broker) => {
      broker.context.servesUncommitted = true;
      const producer = await TransactionalProducer.open(broker);
      const large = "x".repeat(40_000);
      for (const value of [large, large, large]) {
        await producer.produce("a", value);
      }
      for (const offset of [0, 1]) {
        assert.equal((await fetchAt(broker, offset)).length, 1);
      }
      await broker.world.time.run(1);
      assert.equal(broker.memory.cachedBytes, 0);
      if (outcome === "abort") {
        await producer.end("abort");
      }
      const isolationLevel = outcome === "open" ? 1 : 0;
      assert.deepEqual(await fetchAt(broker, 2, { isolationLevel }), []);
    },
  );
}

testBroker(
  "the rest of an entry of an open transaction is not held",
  async (broker) => {
    broker.context.servesUncommitted = true;
    const producer = await TransactionalProducer.open(broker);
    const { producerId: id, producerEpoch: epoch } = producer.identity;
    const values = Array(2_000).fill("x".repeat(KIB));
    await producer.produce(
      "a",
      batchOf(values, { id, epoch, sequence: 1, attributes: 16 }),
    );
    await fetchAt(broker, 0);
    const { length } = await fetchAt(broker, 1, { partitionMaxBytes: MIB });
    assert.ok(length > 0 && length < values.length);
    await producer.end("abort");
    assert.deepEqual(
      await fetchAt(broker, 1 + length, { partitionMaxBytes: MIB }),
      [],
    );
  },
  { segmentBytesMax: 64e6 },
);

Deno.test("a prepared response is not served after its record was erased", async () => {
  await using cluster = await TopicWorld.create({
    "cleanup.policy": "compact",
    "max.compaction.lag.ms": "30000",
  });
  const { broker, time } = cluster;
  for (const [key, value] of ["a1", "b1", ["c", "erased"], "c2"]) {
    await cluster.produce([{ key, value }]);
  }
  await start(broker, { topic: TOPIC });
  const { replica } = broker.node;
  await broker.settled(
    replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await time.until(() => replica.findLog(TOPIC).compactedOffset === 4);
  assert.ok(broker.memory.cachedBytes > 0, "The response has expired");
  const [{ records }] = await broker.fetch({ [TOPIC]: 2 }, ONE_BATCH);
  assert.deepEqual(toRecords(records), ["3 2"]);
});

testSingle(
  "a prepared response is read again after a restore",
  async (broker) => {
    await fill(broker);
    await start(broker);
    // A restored backup reuses log IDs and offsets, and is marked by its entry.
    const { replica } = broker.node;
    replica.sections.storage.markReset(replica.status().commitIndex);
    const reads = countReads(broker);
    await broker.startFetch({ a: 2 }, ONE_BATCH);
    assert.equal(reads.count, 1);
  },
);

testSingle(
  "a server charges a prepared response to its pool until the client leaves",
  async (broker) => {
    await fill(broker);
    const getUsedBytes = () =>
      broker.context.nodeBudget.measure().find(({ name }) =>
        name === "kafka_responses"
      ).usedBytes;
    const connection = broker.connect();
    for (const fetchOffset of [0, 1]) {
      const partitions = [{ fetchOffset, partitionMaxBytes: 1 }];
      await broker.settled(
        connection.request(FETCH, { topics: [{ name: "a", partitions }] }),
      );
    }
    await broker.world.time.run(1);
    assert.ok(getUsedBytes() > 0);
    connection.end();
    assert.equal(getUsedBytes(), 0);
  },
);

for (const memory of ["ample", "short"]) {
  testSingle(
    `oversized batches starve no partition while memory is ${memory}`,
    async (broker) => {
      if (memory === "short") broker.memory.join(() => undefined).add(25 * MIB);
      await broker.create("c", "live");
      const batch = batchOf(Array(10).fill("x".repeat(RECORD_BYTES)));
      for (let n = 0; n < 12; n++) {
        for (const name of ["a", "b", "c"]) await broker.produce(name, batch);
      }
      const offsets = { a: 0, b: 0, c: 0, live: 0 };
      const names = Object.keys(offsets);
      for (let round = 0; round < 3; round++) {
        await broker.produce("live", batchOf(["x"]));
        const before = { ...offsets };
        for (const _ of names) {
          const fetched = await broker.fetch(offsets, {
            partitionMaxBytes: 32 * KIB,
          });
          names.forEach((name, n) =>
            offsets[name] += valuesOf(fetched[n].records).length
          );
          await broker.world.time.run(1);
        }
        assert.deepEqual(
          names.filter((name) => offsets[name] === before[name]),
          [],
        );
      }
    },
  );
}
