/** Tests ShareFetch and ShareAcknowledge. */
import assert from "node:assert/strict";
import { getFreeBytes } from "../../../../core/node_budget.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { lostRecordsError } from "../../../../core/pack/lost_records.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { DELETE_RECORDS } from "../../../../net/protocol/kafka/messages/records.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../../../net/protocol/kafka/messages/share_records.ts";
import { changeCursor } from "../../../../net/service/cursors/cursor_changes.ts";
import {
  compressBatch,
  splitBatches,
} from "../../../support/kafka_compression.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { batchOf, testBroker, valuesOf } from "./support/partition_world.ts";
import { format, Member, setUp } from "./support/share_member.ts";
import { stallDisk, testSingle } from "./support/single_broker.ts";
import { failOver } from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4];
const { INVALID_RECORD_STATE, INVALID_REQUEST, NOT_LEADER_OR_FOLLOWER } =
  KAFKA_ERROR;
const LOCK_MS = 30_000;
const LONG_WAIT = { maxWaitMs: 50_000 };

for (const version of [1, 2]) {
  testSingle(
    `ShareFetch ${version} applies each acknowledge type`,
    async (broker) => {
      const [x, y] = await setUp(broker, 8);
      assert.deepEqual(await x.fetch({ version, maxRecords: 6 }), ["0-5/1"]);
      const acks = [
        [0, 4, ACCEPT, RELEASE, GAP, REJECT, RELEASE],
        [5, 5, RELEASE],
      ];
      assert.equal(await x.acknowledge(acks, { version }), 0);
      const response = await y.send(SHARE_FETCH, { version });
      assert.deepEqual(format(response), ["1-1/2", "4-5/2", "6-7/1"]);
      assert.equal(response.acquisitionLockTimeoutMs, LOCK_MS);
      const { records } = response.responses[0].partitions[0];
      assert.deepEqual(valuesOf(records), ["v1", "v4", "v5", "v6", "v7"]);
    },
  );
}

testSingle("an invalid acknowledgement changes no record", async (broker) => {
  const [x, y] = await setUp(broker, 4);
  await x.fetch({ maxRecords: 3 });
  await y.fetch();
  const cases = [
    [INVALID_RECORD_STATE, [0, 0, ACCEPT], [3, 3, ACCEPT]],
    [INVALID_RECORD_STATE, [0, 2 ** 52, ACCEPT]],
    [INVALID_REQUEST, [1, 0, ACCEPT]],
    [INVALID_REQUEST, [-1, 0, ACCEPT]],
    [INVALID_REQUEST, [0, 1, ACCEPT], [1, 2, ACCEPT]],
    [INVALID_REQUEST, [0, 0]],
    [INVALID_REQUEST, [0, 2, ACCEPT, ACCEPT]],
    [INVALID_REQUEST, [0, 1, ACCEPT, 5]],
    [INVALID_REQUEST, [0, 0, RENEW]],
  ];
  for (const [code, ...acks] of cases) {
    assert.equal(await x.acknowledge(acks), code, JSON.stringify(acks));
  }
  assert.equal(await x.acknowledge([[0, 2, ACCEPT]]), 0);
  assert.equal(await x.acknowledge([[0, 2, ACCEPT]]), INVALID_RECORD_STATE);
});

testSingle(
  "the last delivery of a record is alone in its response if its member has vanished",
  async (broker) => {
    const [x, y] = await setUp(broker, 4, {
      "share.delivery.count.limit": "2",
    });
    await y.fetch();
    assert.equal(
      await y.acknowledge([[2, 3, RELEASE]], { shareSessionEpoch: -1 }),
      0,
    );
    await broker.produce("a", batchOf(["new"]));
    assert.deepEqual(await x.fetch(), ["0-0/2"]);
    assert.deepEqual(await x.fetch({ acks: [[0, 0, RELEASE]] }), ["1-1/2"]);
    assert.deepEqual(await x.fetch(), ["2-3/2", "4-4/1"]);
    assert.deepEqual(await x.fetch(), []);
  },
);

testSingle("a lock expires unless it is renewed", async (broker) => {
  const [x, y] = await setUp(broker, 2);
  await x.fetch();
  await broker.world.time.run(LOCK_MS / 2);
  const renewal = { isRenewAck: true, acks: [[0, 0, RENEW]] };
  assert.deepEqual(await x.fetch(renewal), [INVALID_REQUEST]);
  x.epoch -= 1;
  assert.deepEqual(
    await x.fetch({ ...renewal, maxBytes: 0, maxRecords: 0 }),
    [],
  );
  assert.deepEqual(await y.fetch(LONG_WAIT), ["1-1/2"]);
  assert.equal(await x.acknowledge([[1, 1, ACCEPT]]), INVALID_RECORD_STATE);
  assert.equal(await x.acknowledge([[0, 0, ACCEPT]]), 0);
});

testSingle(
  "a record whose last lock expires is dead",
  async (broker) => {
    const [x, y] = await setUp(broker, 1, {
      "share.delivery.count.limit": "2",
    });
    assert.deepEqual(await x.fetch(), ["0-0/1"]);
    await broker.world.time.run(LOCK_MS + 1);
    assert.deepEqual(await y.fetch(), ["0-0/2"]);
    await broker.world.time.run(LOCK_MS + 1_000);
    assert.deepEqual(await x.fetch(), []);
    const [queue] = broker.group.replica.queues.values();
    assert.equal(queue.store.summary.dead, 1);
  },
);

testSingle(
  "a lock does not expire while its acceptance is being committed",
  async (broker) => {
    const [x, y] = await setUp(broker, 1);
    await x.fetch();
    await broker.world.time.run(LOCK_MS - 100);
    const resume = stallDisk(broker);
    const accepted = x.start(SHARE_ACKNOWLEDGE, { acks: [[0, 0, ACCEPT]] });
    await broker.world.time.run(1_000);
    assert.deepEqual(await y.fetch(), []);
    resume();
    const { responses } = await broker.settled(accepted);
    assert.equal(responses[0].partitions[0].errorCode, 0);
    assert.deepEqual(await y.fetch(), []);
  },
);

testSingle(
  "a record that is deleted while its release is being committed stays deleted",
  async (broker) => {
    const [x, y] = await setUp(broker, 3);
    await x.fetch({ maxRecords: 2 });
    const resume = stallDisk(broker);
    const deleted = broker.start(DELETE_RECORDS, {
      topics: [{ name: "a", partitions: [{ offset: 2 }] }],
    });
    const released = x.start(SHARE_ACKNOWLEDGE, { acks: [[0, 1, RELEASE]] });
    await broker.world.time.run(100);
    resume();
    await broker.settled(Promise.all([deleted, released]));
    assert.deepEqual(await y.fetch(), ["2-2/1"]);
    assert.equal(await y.acknowledge([[2, 2, ACCEPT]]), 0);
    const [{ finished }] = broker.group.replica.queues.values();
    assert.equal(finished.floor, 3);
  },
);

testSingle(
  "a waiting fetch continues after its queue is reset",
  async (broker) => {
    const [x] = await setUp(broker, 2);
    await x.fetch();
    const waiting = x.start(SHARE_FETCH, {
      ...LONG_WAIT,
      acks: [[0, 1, ACCEPT]],
    });
    await broker.world.time.run(100);
    const [{ logId, name }] = broker.group.replica.queues.values();
    await broker.settled(
      changeCursor(broker.group, { kind: "reset", logId, name, offset: 1 }),
    );
    const response = await broker.world.time.settled(waiting, 1_000);
    assert.deepEqual(format(response), ["1-1/1"]);
  },
);

testSingle(
  "a record does not make the waiting members ask their idle queues",
  async (broker) => {
    await setUp(broker, 0);
    const { time } = broker.world;
    const members = ["v", "w"].map((id) => new Member(broker, id, ["a", "b"]));
    const wait = (member) => member.start(SHARE_FETCH, { maxWaitMs: 500 });
    const fetches = members.map(wait);
    await time.run(100);
    const logId = broker.group.replica.logs.findId("b");
    const { transient } = broker.group.consumers.queues
      .get({ logId, name: "kafka/g" });
    const peek = transient.peek.bind(transient);
    let peekCount = 0;
    transient.peek = (...args) => (peekCount += 1, peek(...args));
    await broker.produce("a", batchOf(["x"]));
    assert.deepEqual(format(await time.settled(fetches[0], 20)), ["0-0/1"]);
    fetches[0] = wait(members[0]);
    await time.run(20);
    assert.equal(peekCount, 0);
    await broker.produce("b", batchOf(["y"]));
    const first = await time.settled(Promise.race(fetches), 20);
    assert.deepEqual(format(first), ["0-0/1"]);
    await broker.settled(Promise.all(fetches));
    for (const { connection } of members) connection.end();
    await time.run(10);
    assert.equal(transient.size, 0);
  },
);

/** The changes that end the queue of topic "a", and the next fetch of another member. */
const QUEUE_ENDINGS = {
  reset: {
    end: ({ group }) => {
      const logId = group.replica.logs.findId("a");
      const [{ name }] = group.replica.queues.values();
      return changeCursor(group, { kind: "reset", logId, name, offset: 2 });
    },
    next: ["2-2/1"],
  },
  deleted: {
    end: ({ service }) => service.logs.delete(createTestCall(), { name: "a" }),
    next: [KAFKA_ERROR.UNKNOWN_TOPIC_ID],
  },
};

for (const [ending, { end, next }] of Object.entries(QUEUE_ENDINGS)) {
  testSingle(
    `a response omits the records of a queue that is ${ending} after they were locked`,
    async (broker) => {
      const [, y] = await setUp(broker, 3);
      await broker.produce("b", batchOf(["w0", "w1"]));
      const x = new Member(broker, "x", ["b", "a"]);
      // After this record of "b", the next fetch reads "a" first.
      assert.deepEqual(await x.fetch({ maxRecords: 1 }), ["0-0/1"]);
      // The response waits for the commit of the acknowledgement.
      const resume = stallDisk(broker);
      const fetching = x.start(SHARE_FETCH, { acks: [[0, 0, ACCEPT]] });
      await broker.world.time.run(1);
      const ended = end(broker);
      await broker.world.time.run(100);
      resume();
      const [{ responses }] = await broker.settled(
        Promise.all([fetching, ended]),
      );
      const values = responses.flatMap(({ partitions: [{ records }] }) =>
        valuesOf(records)
      );
      assert.deepEqual(values, ["w1"]);
      assert.deepEqual(await y.fetch(), next);
    },
  );
}

testSingle("a share session follows its epochs", async (broker) => {
  const { SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH } = KAFKA_ERROR;
  const [x, y] = await setUp(broker, 3);
  const at = (shareSessionEpoch) => ({ shareSessionEpoch });
  assert.deepEqual(await x.fetch(at(1)), [SHARE_SESSION_NOT_FOUND]);
  assert.equal(await x.acknowledge([], at(0)), INVALID_SHARE_SESSION_EPOCH);
  assert.deepEqual(await x.fetch({ maxRecords: 1 }), ["0-0/1"]);
  assert.deepEqual(await x.fetch(at(5)), [INVALID_SHARE_SESSION_EPOCH]);
  assert.deepEqual(await x.fetch({ maxRecords: 1, topics: [] }), ["1-1/1"]);
  const forgottenTopicsData = [{ topicId: x.topicIds[0], partitions: [0] }];
  assert.deepEqual(await x.fetch({ topics: [], forgottenTopicsData }), []);
  // A new session keeps the locks, and its end releases those that remain.
  assert.deepEqual(await x.fetch(at(0)), ["2-2/1"]);
  assert.equal(await x.acknowledge([[0, 0, ACCEPT]], at(-1)), 0);
  assert.deepEqual(await x.fetch(at(1)), [SHARE_SESSION_NOT_FOUND]);
  assert.deepEqual(await y.fetch(), ["1-2/2"]);
});

testSingle(
  "a closed connection releases its records and its memory",
  async (broker) => {
    const { nodeBudget } = broker.context;
    const [x, y] = await setUp(broker, 2);
    const freeBytes = getFreeBytes(nodeBudget, "fetch_sessions");
    await x.fetch();
    const waiting = y.start(SHARE_FETCH, LONG_WAIT);
    x.connection.end();
    assert.deepEqual(format(await broker.world.time.settled(waiting, 1_000)), [
      "0-1/2",
    ]);
    y.connection.end();
    await broker.world.time.run(10);
    assert.equal(getFreeBytes(nodeBudget, "fetch_sessions"), freeBytes);
    nodeBudget.track("fetch_sessions", () => freeBytes - 100);
    assert.deepEqual(await new Member(broker, "z").fetch(), [
      KAFKA_ERROR.SHARE_SESSION_LIMIT_REACHED,
    ]);
  },
);

testSingle(
  "records of a response that is never sent use no delivery",
  async (broker) => {
    const [x, y] = await setUp(broker, 3);
    await x.fetch({ maxRecords: 1 });
    const resume = stallDisk(broker);
    let isConfirmed = false;
    x.start(SHARE_FETCH, { acks: [[0, 0, ACCEPT]] }).then(() =>
      isConfirmed = true
    );
    await broker.world.time.run(100);
    assert.deepEqual([isConfirmed, await y.fetch()], [false, []]);
    x.connection.end();
    await broker.world.time.run(10);
    resume();
    assert.deepEqual(await y.fetch(), ["1-2/1"]);
  },
);

testSingle(
  "records that do not fit or cannot be read are not locked",
  async (broker) => {
    const [x, y] = await setUp(broker, 0);
    const large = "x".repeat(10_000);
    for (let n = 0; n < 3; n++) await broker.produce("a", batchOf([large]));
    assert.deepEqual(await x.fetch({ maxBytes: 1 }), ["0-0/1"]);
    broker.intercept = () => {
      throw new ProglogError("corrupt", "Cannot read");
    };
    assert.deepEqual(await y.fetch(), [KAFKA_ERROR.KAFKA_STORAGE_ERROR]);
    const load = Promise.withResolvers<void>();
    broker.intercept = () => load.promise;
    const response = y.start(SHARE_FETCH);
    await broker.world.time.run(100);
    broker.intercept = () => undefined;
    load.resolve();
    assert.deepEqual(format(await broker.settled(response)), ["1-2/1"]);
  },
);

testSingle("records whose loss was accepted are skipped", async (broker) => {
  const [x] = await setUp(broker, 3);
  broker.intercept = () => {
    broker.intercept = () => undefined;
    throw lostRecordsError("a", { fromOffset: 0, endOffset: 2 });
  };
  assert.deepEqual(await x.fetch({ maxWaitMs: 500 }), ["2-2/1"]);
  assert.equal(
    await x.acknowledge([[2, 2, ACCEPT]], { shareSessionEpoch: -1 }),
    0,
  );
  assert.deepEqual(await new Member(broker, "z").fetch(), []);
});

testSingle("partitions take turns within one budget", async (broker) => {
  await setUp(broker, 5);
  await broker.produce("b", batchOf(["w0", "w1", "w2"]));
  const member = new Member(broker, "x", ["a", "b"]);
  const served = [];
  for (let n = 0; n < 4; n++) {
    const { responses } = await member.send(SHARE_FETCH, { maxRecords: 2 });
    const values = responses.flatMap(({ partitions: [one] }) =>
      valuesOf(one.records)
    );
    served.push(values.join());
  }
  assert.deepEqual(served, ["v0,v1", "w0,w1", "v2,v3", "w2,v4"]);
});

testSingle(
  "a compressed batch is sent as it is unless MaxRecords splits it",
  async (broker) => {
    const [x] = await setUp(broker, 0);
    const batch = compressBatch(
      batchOf(Array(20).fill("x".repeat(500))),
      "gzip",
    );
    for (let n = 0; n < 2; n++) await broker.produce("a", batch);
    const response = await x.send(SHARE_FETCH, { maxRecords: 25 });
    assert.deepEqual(format(response), ["0-24/1"]);
    const [whole, part] = splitBatches(
      response.responses[0].partitions[0].records,
    );
    assert.deepEqual(
      [whole.batch.length, valuesOf(part.batch).length],
      [batch.length, 5],
    );
  },
);

testSingle(
  "open, aborted and deleted records are not acquired",
  async (broker) => {
    const [x] = await setUp(broker, 2);
    await x.fetch({ maxRecords: 1 });
    await broker.settled(broker.start(DELETE_RECORDS, {
      topics: [{ name: "a", partitions: [{ offset: 2 }] }],
    }));
    const producer = new TransactionalProducer(broker);
    await producer.init(900_000);
    await producer.add("a");
    await producer.produce("a", "aborted");
    await broker.produce("a", batchOf(["kept"]));
    assert.deepEqual(await x.fetch({ acks: [[0, 0, ACCEPT]] }), []);
    const waiting = x.start(SHARE_FETCH, LONG_WAIT);
    await producer.end("abort");
    assert.deepEqual(format(await broker.settled(waiting)), ["3-3/1"]);
  },
);

testSingle(
  "a waiting fetch delivers nothing after its grant is revoked",
  async (broker) => {
    const [x] = await setUp(broker, 0);
    const waiting = x.start(SHARE_FETCH, LONG_WAIT);
    await broker.world.time.run(100);
    const written = broker.startProduce("a", batchOf(["secret"]));
    broker.forbidden.add("a");
    assert.deepEqual(await broker.settled(written), [0, 0]);
    assert.deepEqual(format(await broker.settled(waiting)), [
      KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
    ]);
  },
);

testSingle(
  "a fetch reports a missing group, and a renamed or deleted topic",
  async (broker) => {
    const [x, y] = await setUp(broker, 0);
    assert.deepEqual(await y.fetch({ groupId: "other" }), [
      KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
    const { logs } = broker.service;
    const changes = [
      () => logs.rename(createTestCall(), { name: "a", newName: "c" }),
      () => logs.delete(createTestCall(), { name: "c" }),
    ];
    for (const change of changes) {
      const waiting = x.start(SHARE_FETCH, LONG_WAIT);
      await broker.world.time.run(100);
      await broker.settled(change());
      const response = await broker.world.time.settled(waiting, 1_000);
      assert.deepEqual(format(response), [KAFKA_ERROR.UNKNOWN_TOPIC_ID]);
    }
  },
);

testSingle("a throttled fetch still acknowledges", async (broker) => {
  const [x] = await setUp(broker, 0);
  const large = "x".repeat(100_000);
  for (let n = 0; n < 2; n++) await broker.produce("a", batchOf([large]));
  broker.limits.rules = [{ subject: "*", resource: "bytes", max: 1_000 }];
  assert.deepEqual(await x.fetch(), ["0-0/1"]);
  const response = await x.send(SHARE_FETCH, { acks: [[0, 0, ACCEPT]] });
  assert.deepEqual([format(response), response.throttleTimeMs > 0], [[], true]);
  assert.equal(response.responses[0].partitions[0].acknowledgeErrorCode, 0);
});

testBroker(
  "a deposed leader delivers nothing, and names its successor",
  async (broker) => {
    const [x, y] = await setUp(broker, 3);
    await x.fetch({ maxRecords: 2 });
    assert.equal(await x.acknowledge([[0, 0, ACCEPT]]), 0);
    const idle = new Member(broker, "z", ["b"]).start(SHARE_FETCH, LONG_WAIT);
    await broker.world.time.run(100);
    broker.world.isolate(broker.node.id);
    assert.deepEqual(await y.fetch(), [NOT_LEADER_OR_FOLLOWER]);
    broker.group.leaderChanged();
    const response = await broker.world.time.settled(idle, 10);
    assert.deepEqual(format(response), [NOT_LEADER_OR_FOLLOWER]);
    assert.equal(response.responses[0].partitions[0].currentLeader.leaderId, 7);
    assert.equal(response.nodeEndpoints[0].host, "leader");
    await broker.settled(y.connection.identify("apache-kafka-java"));
    const { responses } = await y.send(SHARE_FETCH);
    assert.equal(responses[0].partitions[0].currentLeader.leaderId, -1);
    assert.equal(await x.acknowledge([[1, 1, ACCEPT]]), NOT_LEADER_OR_FOLLOWER);
  },
);

testBroker(
  "a new leader delivers the unaccepted records at once",
  async (broker) => {
    const [x] = await setUp(broker, 3);
    await x.fetch();
    assert.equal(await x.acknowledge([[0, 1, ACCEPT, RELEASE]]), 0);
    const { broker: successor } = await failOver(broker);
    const returning = new Member(successor, "x");
    assert.equal(
      await returning.acknowledge([[2, 2, ACCEPT]], { shareSessionEpoch: 2 }),
      KAFKA_ERROR.SHARE_SESSION_NOT_FOUND,
    );
    assert.deepEqual(await new Member(successor, "y").fetch(), [
      "1-1/2",
      "2-2/1",
    ]);
  },
);
