/** Tests Produce and InitProducerId, including idempotence. */
import assert from "node:assert/strict";
import { ProducerTable } from "../../../../core/cluster/producers/producer_table.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { encodeBatch } from "../../../../net/protocol/kafka/records/encode_batch.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  batchOf,
  TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";

async function initProducer(broker: TestBroker): Promise<bigint> {
  return (await broker.settled(broker.start(INIT_PRODUCER_ID, {}))).producerId;
}

/** Deletes the topic "a" and creates it again, which loses its producers. */
async function recreateTopic({ service, world }: TestBroker): Promise<void> {
  const call = createTestCall();
  await world.time.settled(service.logs.delete(call, { name: "a" }));
  await world.time.settled(service.logs.create(call, { name: "a" }));
}

testBroker("Produce reports each failure with Kafka's code", async (broker) => {
  const batch = batchOf(["x"]);
  const damaged = batch.with(-1, 7);
  broker.forbidden.add("b");
  const labels = { "proglog.compact": "on" };
  await broker.settled(broker.service.logs.create(createTestCall(), {
    name: "keyed",
    settings: { labels },
  }));
  const cases = {
    "a wrong CRC": [2, "a", damaged],
    "an unknown topic": [3, "unknown", batch],
    "an invalid name": [3, "", batch],
    "a large record": [10, "a", batchOf(["x".repeat(2 ** 20)])],
    "invalid acks": [21, "a", batch, { acks: 2 }],
    "a denial, before decoding": [29, "b", damaged],
    "a transactional batch without a producer": [
      87,
      "a",
      batchOf(["x"], { attributes: 0x10 }),
    ],
    "an unknown transactional producer": [
      49,
      "a",
      batchOf(["x"], { id: 5n, attributes: 0x10 }),
    ],
    "a null key in a compacted topic": [87, "keyed", batch],
  } as const;
  for (const [name, [code, topic, records, fields]] of Object.entries(cases)) {
    assert.deepEqual(
      await broker.produce(topic, records, fields),
      [code, -1],
      name,
    );
  }
  assert.deepEqual(await broker.produce("a", batch), [0, 0]);
});

testBroker("Produce identifies the records without a key", async (broker) => {
  await broker.settled(broker.service.logs.create(createTestCall(), {
    name: "keyed",
    settings: { labels: { "proglog.compact": "on" } },
  }));
  const value = Uint8Array.of(1);
  const findInvalid = async (keys: readonly string[]) => {
    const buffer = encodeRecords(
      keys.map((key) => ({ key: Uint8Array.from(key, () => 1), value })),
    );
    const stored = { baseOffset: 0, count: keys.length, recordsStart: 0 };
    const records = encodeBatch(
      { ...stored, buffer, appendTimeMs: 1 },
      { timestampType: "CreateTime" },
    );
    const topics = [{ name: "keyed", partitions: [{ records }] }];
    const response = await broker.settled(
      broker.start(PRODUCE, { acks: -1, topics }),
    );
    const { errorCode, recordErrors } = response.topics[0].partitions[0];
    assert.equal(errorCode, 87);
    return recordErrors.map(({ batchIndex }) => batchIndex);
  };
  assert.deepEqual(await findInvalid(["k", "", "k", ""]), [1, 3]);
  assert.equal((await findInvalid(Array(100).fill(""))).length, 100);
  // A partial list would declare the remaining records valid.
  assert.deepEqual(await findInvalid(Array(101).fill("")), []);
});

testBroker(
  "acks=0 has no response, and closes only if the node fails",
  async (broker) => {
    const batch = batchOf(["x"]);
    assert.deepEqual(await broker.produce("a", batch, { acks: 0 }), undefined);
    assert.deepEqual(broker.closeReasons, []);
    assert.deepEqual(
      await broker.produce("unknown", batch, { acks: 0 }),
      undefined,
    );
    assert.deepEqual(broker.closeReasons, []);
    assert.match(broker.warnings.join(), /"unknown".*does not exist/);
    assert.deepEqual(await broker.produce("a", batch), [0, 1]);
    const [follower] = broker.world.getFollowers(broker.node);
    await broker.settled(broker.node.replica.transferLeadership(follower.id));
    await broker.produce("a", batch, { acks: 0 });
    assert.equal(broker.closeReasons.length, 1);
  },
);

testBroker("no wait reorders the produces of a connection", async (broker) => {
  broker.group.producePauses.pause("a");
  const values = Array.from({ length: 20 }, (_, index) => `${index}`);
  const responses: Promise<unknown>[] = [];
  for (const value of values) {
    responses.push(broker.startProduce("a", batchOf([value])));
    // An unknown topic makes its request wait for a barrier.
    if (value === "3") {
      void broker.startProduce("unknown", batchOf(["x"], { id: 1n }));
    }
    if (Number(value) > 6) await broker.world.time.run(30);
  }
  await broker.settled(Promise.all(responses));
  assert.deepEqual(valuesOf((await broker.fetch({ a: 0 }))[0].records), values);
});

testBroker("a follower responds 6, a lost leader 7", async (broker) => {
  const { world, node } = broker;
  const follower = new TestBroker(world, world.getFollowers(node)[0]!);
  assert.deepEqual(await follower.produce("a", batchOf(["x"])), [6, -1]);
  await broker.produce("a", batchOf(["x"]));
  world.isolate(node.id);
  assert.deepEqual(await broker.produce("a", batchOf(["y"])), [7, -1]);
});

testBroker("sequence numbers count records", async (broker) => {
  broker.setSoftwareName("apache-kafka-java");
  const id = await initProducer(broker);
  const send = (values: string[], sequence: number, epoch = 0) =>
    broker.startProduce("a", batchOf(values, { id, sequence, epoch }));
  const requests: [string[], number, number?][] = [
    [["a", "b"], 0],
    [["c"], 2],
    [["a", "b"], 0],
    [["a"], 0],
    [["e"], 4],
  ];
  const expected = [[0, 0], [0, 2], [0, 0], [45, -1], [45, -1]];
  // The originals are in flight in the first round, and committed in the second.
  for (let round = 0; round < 2; round++) {
    const responses = Promise.all(requests.map((args) => send(...args)));
    assert.deepEqual(await broker.settled(responses), expected);
  }
  assert.deepEqual(await broker.settled(send(["d"], 3, 1)), [45, -1]);
  assert.deepEqual(await broker.settled(send(["d"], 0, 1)), [0, 3]);
  assert.deepEqual(await broker.settled(send(["e"], 3, 0)), [47, -1]);
});

testBroker("duplicates are found after failover and restart", async (first) => {
  const { world } = first;
  const id = await initProducer(first);
  const original = batchOf(["a", "b"], { id });
  await first.produce("a", original);
  const second = new TestBroker(world, await world.electSuccessor(first.node));
  // The new leader cannot commit yet.
  assert.deepEqual(await second.produce("a", original), [6, -1]);
  world.filter = () => true;
  const again = new TestBroker(world, await world.leader());
  assert.deepEqual(await again.produce("a", original), [0, 0]);
  await world.stopAll();
  for (const node of world.nodes.keys()) await world.open(node);
  const third = new TestBroker(world, await world.leader());
  assert.deepEqual(await third.produce("a", original), [0, 0]);
  const next = batchOf(["c"], { id, sequence: 2 });
  assert.deepEqual(await third.produce("a", next), [0, 2]);
});

testBroker("only a forgotten producer may start late", async (broker) => {
  broker.setSoftwareName("apache-kafka-java");
  const old = await initProducer(broker);
  const late = (id: bigint) => batchOf(["x"], { id, sequence: 5 });
  assert.deepEqual(await broker.produce("a", late(old)), [45, -1]);
  await recreateTopic(broker);
  await broker.world.time.run(2_000);
  const recent = await initProducer(broker);
  assert.deepEqual(await broker.produce("a", late(recent)), [45, -1]);
  assert.deepEqual(await broker.produce("a", late(old)), [0, 0]);
});

testBroker("a batch does not overtake a rejected first one", async (broker) => {
  const id = await initProducer(broker);
  await recreateTopic(broker);
  const first = batchOf(["a"], { id });
  const second = batchOf(["b"], { id, sequence: 1 });
  assert.deepEqual(await broker.produce("a", first.with(-1, 7)), [2, -1]);
  assert.deepEqual(await broker.produce("a", second), [6, -1]);
  assert.deepEqual(await broker.produce("a", first), [0, 0]);
  assert.deepEqual(await broker.produce("a", second), [0, 1]);
});

testBroker("sequence numbers wrap at 2^31", async (broker) => {
  const id = await initProducer(broker);
  await recreateTopic(broker);
  const last = batchOf(["a", "b", "c"], { id, sequence: 2 ** 31 - 2 });
  assert.deepEqual(await broker.produce("a", last), [0, 0]);
  const wrapped = batchOf(["d"], { id, sequence: 1 });
  assert.deepEqual(await broker.produce("a", wrapped), [0, 3]);
  assert.deepEqual(await broker.produce("a", last), [0, 0]);
});

testBroker(
  "the settings of a topic apply to its partitions",
  async (broker) => {
    await broker.settled(broker.service.topics.create(createTestCall(), {
      name: "orders",
      partitionCount: 2,
      configs: {
        "max.message.bytes": "200",
        "message.timestamp.type": "LogAppendTime",
      },
      dryRun: false,
    }));
    // The policy applies to the topic, not to the logs of its partitions.
    broker.forbidden.add("orders/1");
    const partitions = ["x".repeat(200), "y", "z"].map((value, index) => ({
      partitionIndex: index,
      records: batchOf([value]),
    }));
    const request = { acks: 1, topics: [{ name: "orders", partitions }] };
    const beforeMs = broker.world.time.wallMs();
    const { topics } = await broker.settled(broker.start(PRODUCE, request));
    const results = topics[0].partitions;
    assert.deepEqual(results.map(({ errorCode }) => errorCode), [10, 0, 3]);
    assert.ok(results[1].logAppendTimeMs >= beforeMs);
    assert.ok(results[1].logAppendTimeMs <= broker.world.time.wallMs());
  },
);

testBroker("InitProducerId issues distinct IDs", async (broker) => {
  const id = await initProducer(broker);
  assert.ok(id >= 0n && id !== await initProducer(broker));
});

Deno.test("evictedUntilMs covers every evicted producer", () => {
  const limits = { ageMaxMs: 10_000, countMax: 3, requestsMax: 1_000 };
  const table = new ProducerTable(limits);
  const use = (producerId: bigint, appendTimeMs: number) => {
    const mark = { producerId, epoch: 0, sequence: 1, relativeOffset: 0 };
    const marks = [{ ...mark, count: 1 }];
    table.apply({ logId: DEFAULT_LOG_ID, baseOffset: 0, appendTimeMs, marks });
  };
  use(1n, 1_000);
  use(2n, 2_000);
  assert.deepEqual(table.evictedUntilMs, -Infinity);
  use(3n, 3_000);
  use(4n, 4_000);
  assert.deepEqual(table.evictedUntilMs, 2_000);
  use(5n, 20_000);
  assert.deepEqual(table.evictedUntilMs, 10_000);
});

testBroker(
  "Produce requests that arrive together share an entry",
  async (broker) => {
    const { time } = broker.world;
    const connection = broker.connect();
    await broker.produce("a", batchOf(["first"]));
    await time.run(100);
    const { lastIndex } = broker.node.replica.status();
    for (let n = 0; n < 5; n++) connection.produce("a", [batchOf(["x"])]);
    await time.run(100);
    assert.deepEqual(connection.errorCodes, [0, 0, 0, 0, 0]);
    assert.equal(broker.node.replica.status().lastIndex, lastIndex + 1);
  },
);
