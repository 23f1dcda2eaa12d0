/** Tests the fetches of open transactions, and the reports of clients that wait. */
import assert from "node:assert/strict";
import { WaitTracker } from "../../../../net/agent/kafka_waits.ts";
import { ThrottledLogger } from "../../../../net/agent/throttled_logger.ts";
import {
  FETCH,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { getEndOffset } from "../../../sim/node/workloads/kafka_batches.ts";
import {
  CODEC_NAMES,
  compressBatch,
  splitBatches,
} from "../../../support/kafka_compression.ts";
import { batchOf, TestBroker, testBroker } from "./support/partition_world.ts";
import {
  failOver,
  read,
  request,
  toRecords,
} from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const COMMITTED = { isolationLevel: 1 };

/** Defines a test in which a transaction with a long timeout has written "x" to topic "a". */
function testOpen(name: string, { servesUncommitted }, test): void {
  testBroker(name, async (broker) => {
    broker.context.servesUncommitted = servesUncommitted;
    const producer = new TransactionalProducer(broker);
    await producer.init(900_000);
    await producer.add("a");
    assert.equal(await producer.produce("a", "x"), 0);
    await test(broker, producer);
  });
}

const ENABLED = { servesUncommitted: true };
const DISABLED = { servesUncommitted: false };

async function fetchRecords(broker: TestBroker, offset: number, fields = {}) {
  const [{ errorCode, records }] = await broker.fetch({ a: offset }, fields);
  assert.equal(errorCode, 0);
  return toRecords(records);
}

/** Attaches a tracker to a broker, and returns it with the lines that it logs. */
function trackWaits({ world: { time }, group, context }: TestBroker) {
  const lines = [];
  const warn = (message, fields) => lines.push({ message, ...fields });
  const logger = new ThrottledLogger({
    scheduler: time,
    logger: { warn, debug() {} },
  });
  context.waits = new WaitTracker({
    clock: time,
    logger,
    replica: () => group.replica,
  });
  const lookUp = (clientId: string, topic: string) =>
    context.waits.recordMissingTopic(
      {
        clientId,
        peer: { subject: "app", address: `10.0.0.1:${time.monotonicMs() | 0}` },
      },
      { topic, needsDefaults: true },
    );
  return { waits: context.waits, lines, lookUp, time };
}

testOpen(
  "Fetch returns open records only at the level read_uncommitted",
  ENABLED,
  async (broker) => {
    await broker.produce("a", batchOf(["after"]));
    assert.deepEqual(await read(broker), ["0 x", "1 after"]);
    for (const isolationLevel of [1, 2, -1]) {
      for (const a of [0, 1, 2]) {
        const [{ records }] = await broker.fetch({ a }, { isolationLevel });
        assert.equal(records.length, 0);
      }
    }
  },
);

testOpen(
  "Fetch wakes for open records, and counts them towards its minimum size",
  ENABLED,
  async (broker, producer) => {
    const fields = { maxWaitMs: 300_000, minBytes: 500 };
    const waiting = broker.startFetch({ a: 1 }, fields);
    for (const value of ["y", "z".repeat(600)]) {
      await producer.produce(
        "a",
        value,
      );
    }
    const [{ records }] = await broker.world.time.settled(waiting, 5);
    assert.equal(toRecords(records).length, 2);
  },
);

testOpen(
  "Fetch reaches the listed end across aborted records behind an open transaction",
  ENABLED,
  async (broker) => {
    const other = await TransactionalProducer.open(broker, {
      id: "other",
      value: "y",
    });
    await broker.produce("a", batchOf(["plain"]));
    await other.produce("a", "z");
    assert.deepEqual(await read(broker), ["0 x", "1 y", "2 plain", "3 z"]);
    await other.end("abort");
    assert.deepEqual(await read(broker), ["0 x", "2 plain"]);
    const { topics } = await request(broker, LIST_OFFSETS, {
      topics: [{ name: "a", partitions: [{ timestamp: -1 }] }],
    });
    assert.equal(topics[0].partitions[0].offset, 4);
    for (const a of [0, 1, 2, 3]) {
      const [{ records, lastStableOffset }] = await broker.fetch({ a });
      assert.deepEqual([getEndOffset(records), lastStableOffset], [4, 0]);
    }
  },
);

testOpen(
  "Fetch returns open compressed batches, and hides them after the abort",
  ENABLED,
  async (broker, producer) => {
    const value = "v".repeat(2_000);
    for (const codec of CODEC_NAMES) {
      await producer.produce(
        "a",
        compressBatch(producer.nextBatch("a", value), codec),
      );
    }
    const [{ records }] = await broker.fetch({ a: 1 });
    assert.deepEqual(
      splitBatches(records).map(({ codec }) => codec),
      CODEC_NAMES,
    );
    // The agent decodes the batches for a client that may lack their codecs.
    broker.setSoftwareName("");
    assert.deepEqual(await fetchRecords(broker, 4), [`4 ${value}`]);
    assert.deepEqual(await fetchRecords(broker, 4, COMMITTED), []);
    await producer.end("abort");
    assert.deepEqual(await fetchRecords(broker, 4, COMMITTED), []);
    assert.deepEqual(await read(broker), []);
  },
);

testOpen(
  "Fetch on a follower applies the setting of that follower",
  ENABLED,
  async (leader) => {
    const { world, node } = leader;
    await world.converge();
    const [{ records }] = await leader.fetch({ a: 0 });
    const currentLeaderEpoch = splitBatches(records)[0].batch.readInt32BE(12);
    const follower = new TestBroker(world, world.getFollowers(node)[0]);
    const fetch = async (isolationLevel: number) => {
      const partitions = [{ currentLeaderEpoch, partitionMaxBytes: 1e6 }];
      const fields = {
        topics: [{ name: "a", partitions }],
        rackId: "east",
        maxBytes: 1e6,
        isolationLevel,
      };
      const { topics } = await follower.settled(
        follower.start(FETCH, fields, 12),
      );
      assert.equal(topics[0].partitions[0].errorCode, 0);
      return toRecords(topics[0].partitions[0].records);
    };
    assert.deepEqual(await fetch(0), []);
    follower.context.servesUncommitted = true;
    assert.deepEqual([await fetch(0), await fetch(1)], [["0 x"], []]);
  },
);

testOpen(
  "Fetch past the stable offset waits on a new leader without the setting",
  ENABLED,
  async (first) => {
    assert.deepEqual(await read(first), ["0 x"]);
    await first.produce("a", batchOf(["after"]));
    const { broker } = await failOver(first);
    const [{ errorCode, records }] = await broker.fetch({ a: 1 });
    assert.deepEqual([errorCode, records.length], [0, 0]);
    assert.equal(await new TransactionalProducer(broker).init(), 0);
    assert.deepEqual(await fetchRecords(broker, 1), ["1 after"]);
  },
);

testOpen(
  "WaitTracker reports a consumer once, until the long transaction ends",
  DISABLED,
  async (broker, producer) => {
    const { waits, lines, time } = trackWaits(broker);
    await broker.fetch({ a: 0 });
    await time.run(10_000);
    await broker.fetch({ a: 1, b: 0 });
    await broker.fetch({ a: 0 }, COMMITTED);
    assert.deepEqual(waits.list(), []);
    for (let count = 0; count < 3; count++) {
      assert.deepEqual(
        await read(broker),
        [],
      );
    }
    assert.partialDeepStrictEqual(waits.list(), [
      {
        clientId: "test",
        topic: "a",
        transactionalId: "t",
        needsDefaults: true,
      },
    ]);
    assert.partialDeepStrictEqual(lines, [{
      client_id: "test",
      transactional_id: "t",
    }]);
    assert.match(lines[0].remedy, /start the agents with --kafka-defaults/);
    await time.run(290_000);
    assert.deepEqual([waits.list(), lines.length], [[], 1]);
    await broker.fetch({ a: 0 }, COMMITTED);
    assert.partialDeepStrictEqual(waits.list(), [{ needsDefaults: false }]);
    await producer.end("commit");
    await producer.add("a");
    await producer.produce("a", "y");
    assert.deepEqual(waits.list(), []);
  },
);

testBroker(
  "WaitTracker reports repeated lookups until the topic exists",
  async (broker) => {
    const { waits, lines, lookUp, time } = trackWaits(broker);
    lookUp("check", "c");
    for (let second = 0; second <= 10; second++) {
      assert.deepEqual(waits.list(), []);
      lookUp("source\n", "c");
      await time.run(1_000);
    }
    lookUp("check", "c");
    assert.deepEqual(waits.list().map(({ host }) => host), ["10.0.0.1"]);
    assert.partialDeepStrictEqual(lines, [{
      client_id: "source\\u{a}",
      subject: "app",
      topic: "c",
    }]);
    await broker.create("c");
    assert.deepEqual(waits.list(), []);
  },
);

testBroker(
  "WaitTracker bounds its clients, their topics and its log lines",
  async (broker) => {
    const { waits, lines, lookUp, time } = trackWaits(broker);
    for (let round = 0; round < 3; round++) {
      for (let client = 0; client < 300; client++) {
        for (let topic = 0; topic < 6; topic++) {
          lookUp(
            `c${client}`,
            `t${topic}`,
          );
        }
      }
      await time.run(5_000);
    }
    assert.deepEqual([waits.list().length, lines.length], [256 * 4, 31]);
    await time.run(60_000);
    for (let round = 0; round < 3; round++) {
      lookUp("late", "t");
      await time.run(5_000);
    }
    assert.deepEqual(waits.list().map(({ clientId }) => clientId), ["late"]);
  },
);
