/** Tests how the rate limits of a subject apply to its Kafka requests. */
import assert from "node:assert/strict";
import {
  FETCH,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { compressBatch } from "../../../support/kafka_compression.ts";
import {
  batchOf,
  type TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";

const BYTES_PER_SECOND = 10_000;
/** A batch of under 200 bytes whose records take two seconds of the quota. */
const EXPANDING_BATCH = compressBatch(
  batchOf(["x".repeat(2 * BYTES_PER_SECOND)]),
);
const LATEST = { topics: [{ name: "a", partitions: [{ timestamp: -1 }] }] };

function limitBytes({ limits }: TestBroker, max = BYTES_PER_SECOND): void {
  limits.rules = [{ subject: "*", resource: "bytes", max }];
}

function countRecords({ node }: TestBroker): number {
  return node.replica.findLog("a")!.stableOffset;
}

for (const connectionCount of [1, 10]) {
  testBroker(
    `a quota counts the decompressed records of ${connectionCount} connection(s)`,
    async (broker) => {
      const { time } = broker.world;
      limitBytes(broker);
      for (let n = 0; n < connectionCount; n++) {
        const connection = broker.connect();
        for (let left = 10 / connectionCount; left > 0; left--) {
          connection.produce("a", [EXPANDING_BATCH]);
        }
        await time.run(1);
      }
      // After the burst of one second, batches start at 0, 1, 3, 5, 7 and 9 s.
      await time.run(10_000);
      assert.equal(countRecords(broker), 6);
      await time.run(8_000);
      assert.equal(countRecords(broker), 10);
    },
  );
}

testBroker(
  "a byte quota does not delay a request without records",
  async (broker) => {
    const { time } = broker.world;
    limitBytes(broker, 10);
    const connection = broker.connect();
    connection.produce("a", [EXPANDING_BATCH]);
    const response = await time.settled(
      connection.request(LIST_OFFSETS, LATEST),
      500,
    );
    assert.equal(response.topics[0]!.partitions[0]!.offset, 1);
    assert.equal(response.throttleTimeMs, 0);
  },
);

testBroker(
  "a request quota delays any request, and reports the delay",
  async (broker) => {
    const { time } = broker.world;
    broker.limits.rules = [{ subject: "*", resource: "requests", max: 1 }];
    const startMs = time.monotonicMs();
    const responses = await broker.settled(Promise.all(
      Array.from(
        { length: 10 },
        () => broker.connect().request(LIST_OFFSETS, LATEST),
      ),
    ));
    assert.equal(Math.round((time.monotonicMs() - startMs) / 1_000), 8);
    for (const { topics, throttleTimeMs } of responses) {
      assert.equal(topics[0]!.partitions[0]!.errorCode, 0);
      assert.ok(throttleTimeMs > 0);
    }
  },
);

testBroker(
  "the producers of a subject do not starve its consumer",
  async (broker) => {
    await broker.produce("b", batchOf(["wanted"]));
    limitBytes(broker);
    const batch = batchOf(["x".repeat(2 * BYTES_PER_SECOND)]);
    const [producer, consumer] = [broker.connect(), broker.connect()];
    for (let n = 0; n < 20; n++) producer.produce("a", [batch]);
    await broker.world.time.run(100);
    const partitions = [{ fetchOffset: 0, partitionMaxBytes: 1_000 }];
    const request = { maxBytes: 1_000, topics: [{ name: "b", partitions }] };
    const fetch = () => broker.settled(consumer.request(FETCH, request));
    for (const seconds of [2, 1]) {
      const { topics, throttleTimeMs } = await fetch();
      assert.deepEqual(
        [topics, Math.round(throttleTimeMs / 1_000)],
        [[], seconds],
      );
    }
    const { topics } = await fetch();
    assert.deepEqual(valuesOf(topics[0]!.partitions[0]!.records), ["wanted"]);
  },
);

testBroker(
  "a fetch returns at most one second of its quota",
  async (broker) => {
    await broker.produce("a", batchOf(Array(300).fill("x".repeat(1_000))));
    limitBytes(broker, 100_000);
    const [{ records: { length } }] = await broker.fetch({ a: 0 });
    assert.ok(length > 50_000 && length <= 100_000, `${length}`);
  },
);

testBroker(
  "removing a quota releases the requests that wait for it",
  async (broker) => {
    limitBytes(broker, 1);
    const connection = broker.connect();
    for (let n = 0; n < 3; n++) connection.produce("a", [EXPANDING_BATCH]);
    await broker.world.time.run(2_000);
    assert.deepEqual(connection.errorCodes, [0]);
    broker.limits.rules = [];
    await broker.world.time.run(2_000);
    assert.deepEqual(connection.errorCodes, [0, 0, 0]);
  },
);
