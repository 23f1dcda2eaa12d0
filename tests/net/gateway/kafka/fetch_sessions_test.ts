/** Tests fetch sessions (KIP-227). The differential test covers their IDs and epochs. */
import assert from "node:assert/strict";
import {
  ATTRIBUTES_AT,
  CONTROL_BIT,
} from "../../../../core/log/kafka/batch_format.ts";
import { TopicIds } from "../../../../net/gateway/kafka/topic_ids.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DELETE_RECORDS,
  FETCH,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  estimateTopicBytes,
  REFRESH_INTERVAL_MS,
} from "../../../../net/service/kafka/partitions/fetch_session.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  batchOf,
  TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const NOT_LEADER = KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER;
const NOT_FOUND = KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND;
/** A wait that is longer than `TestBroker.settled` allows. */
const WAIT = { maxWaitMs: 300_000 };

/** A consumer of one-partition topics. */
class Consumer {
  sessionId = 0;
  sessionEpoch = 0;
  /** The last response. */
  response;

  constructor(readonly broker: TestBroker, readonly defaults = {}) {}

  /** Returns a consumer that is idle at the start of the topics "a" and "b". */
  static async open(broker: TestBroker, defaults = {}): Promise<Consumer> {
    const consumer = new Consumer(broker, defaults);
    assert.deepEqual(await consumer.fetch({ a: 0, b: 0 }), { a: "", b: "" });
    assert.deepEqual(await consumer.fetch(), {});
    return consumer;
  }

  /** The first partition of the last response. */
  get partition() {
    return this.response.topics[0].partitions[0];
  }

  /** Starts a fetch that sets offsets, and resolves to the error or the values by topic. */
  async start(offsets: Record<string, number> = {}, fields = {}) {
    const { broker, sessionId } = this;
    const { version = 12, ...rest } = { ...this.defaults, ...fields };
    const topics = Object.entries(offsets).map(([name, fetchOffset]) => {
      const [id] = broker.group.replica.topics.find(name).logIds;
      const currentLeaderEpoch = broker.service.topics.getEpoch({ id });
      return {
        name,
        topicId: new TopicIds("test").fromLogId(id),
        partitions: [{
          fetchOffset,
          currentLeaderEpoch,
          partitionMaxBytes: 1e6,
        }],
      };
    });
    this.response = await broker.start(FETCH, {
      sessionId,
      sessionEpoch: this.sessionEpoch++,
      minBytes: 1,
      maxBytes: 1e6,
      topics,
      ...rest,
    }, version);
    assert.equal(this.response.errorCode, 0);
    this.sessionId = this.response.sessionId;
    return Object.fromEntries(
      this.response.topics.map((
        { name, partitions: [{ errorCode, records }] },
      ) => [
        name,
        // A control batch stands for a gap.
        errorCode ||
        (records[ATTRIBUTES_AT + 1] & CONTROL_BIT
          ? "gap"
          : valuesOf(records).join()),
      ]),
    );
  }

  fetch(offsets = {}, fields = {}) {
    return this.broker.settled(this.start(offsets, fields));
  }
}

function testSession(
  name: string,
  test: (broker: TestBroker) => Promise<void>,
): void {
  testBroker(`a fetch session ${name}`, test);
}

/** Creates topics, and returns a consumer that is idle on all of them. */
async function subscribe(broker: TestBroker, count: number): Promise<Consumer> {
  const names = Array.from({ length: count }, (_, index) => `t${index}`);
  await broker.create(...names);
  const consumer = new Consumer(broker);
  await consumer.fetch(Object.fromEntries(names.map((name) => [name, 0])));
  return consumer;
}

testSession(
  "repeats records until the consumer advances or forgets them",
  async (broker) => {
    const consumer = await Consumer.open(broker);
    await broker.produce("a", batchOf(["x"]));
    assert.deepEqual(await consumer.fetch(), { a: "x" });
    assert.deepEqual(await consumer.fetch(), { a: "x" });
    assert.deepEqual(await consumer.fetch({ a: 1 }), {});
    assert.deepEqual(await consumer.fetch({ a: 0 }), { a: "x" });
    const forgottenTopics = [{ name: "a", partitions: [0] }];
    assert.deepEqual(await consumer.fetch({}, { forgottenTopics }), {});
    assert.deepEqual(await consumer.fetch({ a: 1 }), { a: "" });
  },
);

testSession(
  "examines only the partitions that have changed",
  async (broker) => {
    const consumer = await subscribe(broker, 30);
    const examined = new Set<string>();
    broker.group.guard.authorize = (_caller, topic) => void examined.add(topic);
    const waiting = consumer.start({}, WAIT);
    await broker.world.time.run(100);
    await broker.produce("t7", batchOf(["x"]));
    assert.deepEqual(await broker.settled(waiting), { t7: "x" });
    assert.deepEqual([...examined], ["t7"]);
  },
);

testSession(
  "collects its minimum size from idle partitions with linear work",
  async (broker) => {
    const consumer = await subscribe(broker, 20);
    let readCount = 0;
    broker.intercept = () => void (readCount += 1);
    const waiting = consumer.start({}, { ...WAIT, minBytes: 20_000 });
    for (let n = 0; n < 20; n++) {
      await broker.produce(
        `t${n}`,
        batchOf(["x".repeat(1_000)]),
      );
    }
    assert.equal(Object.keys(await broker.settled(waiting)).length, 20);
    assert.equal(readCount, 40);
  },
);

testSession(
  "serves a backlog while other partitions keep becoming active",
  async (broker) => {
    const consumer = await subscribe(broker, 4);
    for (let n = 0; n < 4; n++) await broker.produce(`t${n}`, batchOf(["x"]));
    const served: string[] = [];
    let forgotten: string | undefined;
    for (let turn = 0; turn < 12; turn++) {
      // Like the Java client, the consumer removes a partition while it has its records.
      const offsets = forgotten ? { [forgotten]: 0 } : {};
      forgotten = served.at(-1) === "t0" ? undefined : served.at(-1);
      const forgottenTopics = [{ name: forgotten, partitions: [0] }];
      const values = await consumer.fetch(offsets, {
        maxBytes: 1,
        forgottenTopics,
      });
      served.push(
        ...Object.keys(values).filter((name) => values[name] === "x"),
      );
    }
    assert.ok(served.filter((name) => name === "t0").length >= 3, `${served}`);
    assert.equal(new Set(served.slice(-5)).size, 4);
  },
);

for (const [outcome, value] of [["commit", "x"], ["abort", "gap"]] as const) {
  testSession(`wakes for the ${outcome} of a transaction`, async (broker) => {
    const consumer = await Consumer.open(broker, { isolationLevel: 1 });
    const producer = await TransactionalProducer.open(broker);
    assert.deepEqual(await consumer.fetch(), { a: "" });
    assert.deepEqual(await consumer.fetch(), {});
    const waiting = consumer.start({}, WAIT);
    await producer.end(outcome);
    assert.deepEqual(await broker.settled(waiting), { a: value });
  });

  testSession(
    `reports the stable offset after the ${outcome} of records that it has read`,
    async (broker) => {
      broker.context.servesUncommitted = true;
      const consumer = await Consumer.open(broker);
      const producer = await TransactionalProducer.open(broker);
      assert.deepEqual(await consumer.fetch(), { a: "x" });
      assert.deepEqual(await consumer.fetch({ a: 1 }), {});
      await producer.end(outcome);
      assert.deepEqual(await consumer.fetch(), { a: "" });
      assert.equal(consumer.partition.lastStableOffset, 1);
    },
  );
}

testSession("reports a trim", async (broker) => {
  const consumer = await Consumer.open(broker);
  await broker.produce("a", batchOf(["x"]));
  await consumer.fetch({ a: 1 });
  const topics = [{ name: "a", partitions: [{ offset: 1 }] }];
  await broker.settled(broker.start(DELETE_RECORDS, { topics }));
  assert.deepEqual(await consumer.fetch(), { a: "" });
  assert.equal(consumer.partition.logStartOffset, 1);
});

for (const version of [12, 18]) {
  const missing = version === 12
    ? KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION
    : KAFKA_ERROR.UNKNOWN_TOPIC_ID;
  for (const action of ["delete", "rename"]) {
    testSession(
      `of version ${version} wakes when a client ${action}s its topic`,
      async (broker) => {
        const consumer = new Consumer(broker, { version });
        await consumer.fetch({ a: 0, b: 0 });
        const waiting = consumer.start({}, WAIT);
        await broker.settled(
          broker.service.logs[action](createTestCall(), {
            name: "a",
            newName: "c",
          }),
        );
        assert.deepEqual(Object.values(await broker.settled(waiting)), [
          missing,
        ]);
      },
    );
  }

  testSession(
    `of version ${version} does not continue in a topic that was created again`,
    async (broker) => {
      const consumer = new Consumer(broker, { version });
      await broker.produce("a", batchOf(["old"]));
      await consumer.fetch({ a: 1 });
      await broker.settled(
        broker.service.logs.delete(createTestCall(), { name: "a" }),
      );
      await broker.create("a");
      await broker.produce("a", batchOf(["x", "y"]));
      assert.deepEqual(Object.values(await consumer.fetch()), [
        version === 12 ? KAFKA_ERROR.FENCED_LEADER_EPOCH : missing,
      ]);
      assert.equal(Object.values(await consumer.fetch({ a: 0 })).at(-1), "x,y");
    },
  );
}

testSession(
  "reports revoked access until it is granted again",
  async (broker) => {
    const consumer = await Consumer.open(broker);
    const denied = { a: KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED };
    broker.forbidden.add("a");
    broker.group.guard.generation += 1;
    assert.deepEqual(await consumer.fetch(), denied);
    assert.deepEqual(await consumer.fetch(), denied);
    broker.forbidden.clear();
    assert.deepEqual(await consumer.fetch(), { a: "" });
  },
);

testSession("fails all partitions when the leadership ends", async (broker) => {
  const consumer = await Consumer.open(broker);
  const waiting = consumer.start({}, WAIT);
  broker.world.isolate(broker.node.id);
  await broker.world.time.run(5_000);
  broker.group.leaderChanged();
  const failed = { a: NOT_LEADER, b: NOT_LEADER };
  assert.deepEqual(await broker.settled(waiting), failed);
  assert.deepEqual(await consumer.fetch(), failed);
});

testSession(
  "on a follower wakes at once, and fails when the follower is unfit",
  async (leader) => {
    const { world } = leader;
    await world.converge();
    const follower = new TestBroker(world, world.getFollowers(leader.node)[0]);
    const consumer = await Consumer.open(follower, { rackId: "east" });
    let waiting = consumer.start({}, WAIT);
    await world.time.run(1_537);
    await leader.produce("a", batchOf(["x"]));
    assert.deepEqual(await world.time.settled(waiting, 5), { a: "x" });
    waiting = consumer.start({ a: 1 }, WAIT);
    await world.time.run(100);
    follower.rack.mayServeAsFollower = () => false;
    assert.deepEqual(await leader.settled(waiting), {
      a: NOT_LEADER,
      b: NOT_LEADER,
    });
  },
);

testSession(
  "redirects idle partitions to a follower that has become fit",
  async (broker) => {
    broker.rack.chooseFollower = () => undefined;
    const consumer = await Consumer.open(broker, { rackId: "east" });
    broker.rack.chooseFollower = () => 7;
    await broker.world.time.run(REFRESH_INTERVAL_MS);
    assert.deepEqual(await consumer.fetch({}, WAIT), { a: "", b: "" });
    assert.equal(consumer.partition.preferredReadReplica, 7);
  },
);

testSession("keeps the changes of a throttled request", async (broker) => {
  const consumer = await Consumer.open(broker);
  await broker.produce("a", batchOf(["x".repeat(9_000)]));
  broker.limits.rules = [{ subject: "*", resource: "bytes", max: 1_000 }];
  await consumer.fetch();
  await broker.produce("b", batchOf(["y"]));
  assert.deepEqual(await consumer.fetch({ a: 1 }), {});
  await broker.world.time.run(consumer.response.throttleTimeMs);
  assert.deepEqual(await consumer.fetch(), { b: "y" });
});

testSession(
  "cannot be used or closed on another connection",
  async (broker) => {
    const consumer = await Consumer.open(broker);
    const { sessionId, sessionEpoch } = consumer;
    const other = broker.connect("other");
    for (
      const [epoch, expected] of [
        [sessionEpoch, NOT_FOUND],
        [-1, 0],
        [0, 0],
        [1, NOT_FOUND],
      ]
    ) {
      const { errorCode, topics } = await broker.settled(
        other.request(FETCH, { sessionId, sessionEpoch: epoch }),
      );
      assert.deepEqual([errorCode, topics], [expected, []]);
    }
    assert.deepEqual(await consumer.fetch(), {});
  },
);

testSession(
  "is refused beyond the memory limit, and ends with its connection",
  async (broker) => {
    const { fetchSessionStats: stats, nodeBudget } = broker.context;
    const name = "n".repeat(30_000);
    const send = (connection, fraction: number, fields = {}) => {
      const length = 2 * fraction * nodeBudget.limits.fetch_sessions /
        estimateTopicBytes(name, 1);
      const partitions = Array.from(
        { length },
        (_, partitionIndex) => ({ partitionIndex }),
      );
      const topics = [{ name, partitions }, { name: "a", partitions: [{}] }];
      return broker.settled(
        connection.request(FETCH, { sessionEpoch: 0, topics, ...fields }),
      );
    };
    const [first, second, other] = ["app", "app", "other"].map((subject) =>
      broker.connect(subject)
    );
    for (let n = 0; n < 3; n++) {
      assert.ok(
        (await send(first, 0.7)).sessionId > 0,
      );
    }
    const refused = await send(second, 0.1);
    assert.deepEqual([refused.sessionId, refused.topics.length], [0, 2]);
    const { sessionId } = await send(other, 0.1);
    assert.equal(stats.openCount, 2);
    const grown = await send(other, 0.3, { sessionId, sessionEpoch: 1 });
    assert.equal(grown.errorCode, NOT_FOUND);
    first.end();
    assert.deepEqual(stats, { openCount: 0, refusedCount: 2 });
    assert.ok(nodeBudget.measure().every(({ usedBytes }) => usedBytes === 0));
  },
);
