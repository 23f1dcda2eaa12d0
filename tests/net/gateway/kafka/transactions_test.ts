/** Tests Kafka transactions on real replicas, on virtual time. */
import assert from "node:assert/strict";
import { TRANSACTIONAL_ID_EXPIRY_DEFAULT_MS } from "../../../../core/limits.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { JOIN_GROUP } from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import {
  FETCH,
  INIT_PRODUCER_ID,
  LIST_OFFSETS,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  DESCRIBE_PRODUCERS,
  DESCRIBE_TRANSACTIONS,
  END_TXN,
  LIST_TRANSACTIONS,
  TXN_OFFSET_COMMIT,
} from "../../../../net/protocol/kafka/messages/transactions.ts";
import { TableGate } from "../../../../net/service/limits/table_gate.ts";
import { append } from "../../../../net/service/records/produce.ts";
import { TransactionExpiry } from "../../../../net/service/kafka/transactions/expiry.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { compressBatch } from "../../../support/kafka_compression.ts";
import { batchOf, TestBroker, testBroker } from "./support/partition_world.ts";
import {
  delayBatches,
  failOver,
  fetchOffset,
  read,
  request,
  toBatches,
  toRecords,
} from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const { open } = TransactionalProducer;
const FENCED = KAFKA_ERROR.INVALID_PRODUCER_EPOCH;
const INVALID_STATE = KAFKA_ERROR.INVALID_TXN_STATE;
const NOT_LEADER = KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER;
const UNSTABLE = [KAFKA_ERROR.UNSTABLE_OFFSET_COMMIT, -1];

function startExpiry({ group }: TestBroker): Disposable {
  const expiry = new TransactionExpiry(group, assert.ifError);
  return { [Symbol.dispose]: () => expiry.stop() };
}

testBroker(
  "EndTxn commits the records and offsets of a transaction with one entry",
  async (broker) => {
    const producer = await open(broker);
    await producer.add("b");
    await producer.produce("b", "y");
    const { lastIndex } = broker.node.replica.status();
    assert.deepEqual(
      [await producer.addGroup(), await producer.commitOffset(1)],
      [0, 0],
    );
    assert.equal(broker.node.replica.status().lastIndex, lastIndex + 1);
    assert.deepEqual([await read(broker), await read(broker, "b")], [[], []]);
    const waiting = broker.startFetch({ a: 0 }, { maxWaitMs: 300_000 });
    assert.equal(await producer.end("commit"), 0);
    assert.equal(broker.node.replica.status().lastIndex, lastIndex + 2);
    assert.deepEqual(toRecords((await broker.settled(waiting))[0].records), [
      "0 x",
    ]);
    assert.deepEqual(await read(broker, "b"), ["0 y"]);
    assert.deepEqual(await fetchOffset(broker), [0, 1]);
    assert.equal(await producer.end("commit"), 0);
    assert.equal(await producer.end("abort"), INVALID_STATE);
  },
);

testBroker(
  "Fetch and ListOffsets report the stable offset and the high watermark",
  async (broker) => {
    await broker.produce("a", batchOf(["before"]));
    const producer = await open(broker);
    await broker.produce("a", batchOf(["after"]));
    assert.deepEqual(await read(broker), ["0 before"]);
    for (const offset of [1, 2, 3]) {
      const [{ errorCode, records, lastStableOffset, highWatermark }] =
        await broker.fetch({ a: offset });
      assert.deepEqual(
        [errorCode, records.length, lastStableOffset, highWatermark],
        [0, 0, 1, 3],
      );
    }
    assert.equal(
      (await broker.fetch({ a: 4 }))[0].errorCode,
      KAFKA_ERROR.OFFSET_OUT_OF_RANGE,
    );
    const topics = [{ name: "a", partitions: [{ timestamp: -1 }] }];
    for (const [isolationLevel, offset] of [[0, 3], [1, 1]]) {
      const response = await request(broker, LIST_OFFSETS, {
        isolationLevel,
        topics,
      });
      assert.equal(response.topics[0].partitions[0].offset, offset);
    }
    await producer.end("abort");
    assert.deepEqual(await read(broker), ["0 before", "2 after"]);
  },
);

testBroker(
  "Fetch moves a consumer past the aborted end of a partition",
  async (broker) => {
    const producer = await open(broker);
    await producer.produce("a", "y");
    await producer.end("abort");
    const [{ records }] = await broker.fetch({ a: 0 });
    const [batch] = toBatches(records);
    const lastOffset = Number(batch.readBigInt64BE(0)) + batch.readInt32BE(23);
    assert.deepEqual([toRecords(records), lastOffset], [[], 1]);
  },
);

testBroker(
  "Fetch on a follower waits for the end of a transaction",
  async (broker) => {
    const { world, node } = broker;
    const aborted = await open(broker, { id: "other", value: "aborted" });
    const producer = await open(broker);
    await aborted.end("abort");
    await world.converge();
    const listed = await request(broker, LIST_OFFSETS, {
      topics: [{ name: "a", partitions: [{ timestamp: -2 }] }],
    });
    const currentLeaderEpoch = listed.topics[0].partitions[0].leaderEpoch;
    const follower = new TestBroker(world, world.getFollowers(node)[0]);
    const fetch = async (fetchOffset: number) => {
      const partitions = [{
        fetchOffset,
        currentLeaderEpoch,
        partitionMaxBytes: 1e6,
      }];
      const { topics } = await follower.start(FETCH, {
        topics: [{ name: "a", partitions }],
        rackId: "east",
        minBytes: 1,
        maxBytes: 1e6,
        maxWaitMs: 300_000,
      });
      const [{ records, lastStableOffset, highWatermark }] =
        topics[0].partitions;
      return [toRecords(records), lastStableOffset, highWatermark];
    };
    assert.deepEqual(await broker.settled(fetch(0)), [[], 1, 2]);
    const waiting = fetch(1);
    await producer.end("commit");
    assert.deepEqual(await broker.settled(waiting), [["1 x"], 2, 2]);
  },
);

testBroker(
  "Fetch serves committed compressed batches without the transactional bit",
  async (broker) => {
    const producer = new TransactionalProducer(broker);
    await producer.init();
    for (const outcome of ["commit", "abort", "commit"] as const) {
      await producer.add("a");
      const batch = compressBatch(
        producer.nextBatch("a", outcome.repeat(2_000)),
        "gzip",
      );
      assert.equal(await producer.produce("a", batch), 0);
      await producer.end(outcome);
    }
    const [{ records }] = await broker.fetch({ a: 0 });
    const value = "commit".repeat(2_000);
    assert.deepEqual(toRecords(records), [`0 ${value}`, `2 ${value}`]);
    // The only attribute is the codec, and there is no producer ID.
    const headers = toBatches(records).map((
      batch,
    ) => [batch.readInt16BE(21), batch.readBigInt64BE(43)]);
    assert.deepEqual(headers, [[1, -1n], [1, -1n]]);
  },
);

testBroker(
  "EndTxn waits for the batches in flight, and admits no others",
  async (broker) => {
    const producer = await open(broker);
    delayBatches(broker);
    const data = broker.connect();
    data.produce("a", [producer.nextBatch("a", "in flight")]);
    await broker.world.time.run(10);
    const ended = producer.connection.request(END_TXN, {
      ...producer.identity,
      committed: true,
    });
    await broker.world.time.run(10);
    data.produce("a", [producer.nextBatch("a", "late")]);
    assert.equal((await broker.settled(ended)).errorCode, 0);
    await broker.world.time.until(() => data.responses.length === 2);
    assert.deepEqual(data.errorCodes, [0, INVALID_STATE]);
    assert.deepEqual(await read(broker), ["0 x", "1 in flight"]);
  },
);

testBroker(
  "Produce keeps a deferred batch out of the next transaction",
  async (broker) => {
    const producer = await open(broker);
    broker.group.producePauses.pause("a");
    const data = broker.connect();
    data.produce("a", [producer.nextBatch("a", "deferred")]);
    await broker.world.time.run(10);
    await producer.end("abort");
    await producer.add("a");
    await broker.world.time.until(() => data.responses.length === 1);
    await producer.end("commit");
    assert.deepEqual(
      [data.errorCodes, await read(broker)],
      [[INVALID_STATE], []],
    );
  },
);

/** The requests of a producer, each with its status on a superseded connection. */
const DELAYED_REQUESTS: Record<
  string,
  [(producer: TransactionalProducer) => Promise<unknown>, unknown]
> = {
  EndTxn: [(producer) => producer.end("commit"), "closed"],
  AddPartitionsToTxn: [(producer) => producer.add("b"), ["closed"]],
  AddOffsetsToTxn: [(producer) => producer.addGroup(), "closed"],
  TxnOffsetCommit: [(producer) => producer.commitOffset(9), "closed"],
  Produce: [(producer) => producer.produce("a", "delayed"), NOT_LEADER],
};

for (const [api, [send, status]] of Object.entries(DELAYED_REQUESTS)) {
  testBroker(
    `${api} on a superseded connection does not affect the next transaction`,
    async (broker) => {
      const producer = await open(broker);
      const superseded = producer.connection;
      producer.connection = broker.connect();
      await producer.end("commit");
      await producer.add("a");
      await producer.produce("a", "next");
      await producer.commitOffset(1);
      const { lastIndex } = broker.node.replica.status();
      producer.connection = superseded;
      assert.deepEqual(await send(producer), status);
      await broker.world.time.until(() => superseded.isClosed);
      assert.equal(broker.node.replica.status().lastIndex, lastIndex);
    },
  );
}

testBroker(
  "a new leader continues a transaction only on a connection of its term",
  async (first) => {
    const producer = await open(first);
    await producer.commitOffset(1);
    const { broker, oldConnection } = await failOver(first);
    const newcomer = new TransactionalProducer(broker, "new");
    newcomer.connection = producer.connection = oldConnection;
    assert.deepEqual(
      [await newcomer.init(), await newcomer.add("b")],
      [0, [
        0,
      ]],
    );
    assert.equal(await producer.end("abort"), "closed");
    assert.deepEqual(await fetchOffset(broker), UNSTABLE);
    producer.connection = broker.connect();
    assert.deepEqual(
      [await producer.add("b"), await producer.addGroup()],
      [[0], 0],
    );
    assert.equal(await producer.produce("a", "y"), 0);
    assert.equal(await producer.end("commit"), 0);
    assert.deepEqual(await read(broker), ["0 x", "1 y"]);
    assert.deepEqual(await fetchOffset(broker), [0, 1]);
  },
);

testBroker(
  "acceptRelay() requires that the leader knows all requests since the sender's term",
  async (first) => {
    await open(first);
    const { transactions, replica } = (await failOver(first)).broker.group;
    const accepts = (age: number) =>
      transactions.acceptRelay("t", replica.term - age) !== undefined;
    assert.deepEqual([0, 1, 2].map(accepts), [false, true, false]);
    for (const value of [false, true]) {
      Object.defineProperty(replica, "isLeader", { value, configurable: true });
      transactions.leaderChanged();
    }
    assert.ok(!accepts(1), "a fence has discarded the sessions");
  },
);

testBroker(
  "an isolated leader reports no fatal error from its stale state",
  async (broker) => {
    const producer = await open(broker);
    broker.world.isolate(broker.node.id);
    assert.equal(await producer.produce("b", "added elsewhere"), NOT_LEADER);
    assert.equal(await producer.end("commit"), KAFKA_ERROR.NOT_COORDINATOR);
  },
);

testBroker(
  "OffsetFetch withholds an offset that an open transaction may replace",
  async (broker) => {
    const producer = await open(broker);
    await producer.commitOffset(1);
    await producer.end("commit");
    assert.equal(await producer.commitOffset(2), INVALID_STATE);
    await producer.addGroup();
    await producer.commitOffset(2);
    assert.deepEqual(await fetchOffset(broker), UNSTABLE);
    assert.deepEqual(await fetchOffset(broker, { requireStable: false }), [
      0,
      1,
    ]);
    await producer.end("abort");
    assert.deepEqual(await fetchOffset(broker), [0, 1]);
  },
);

testBroker(
  "OffsetFetch waits for transactional offsets in flight",
  async (broker) => {
    const { node: { replica }, world: { time } } = broker;
    const { connection, identity } = await open(broker);
    const execute = replica.execute.bind(replica);
    replica.execute = (command) =>
      new Promise((resolve) =>
        time.after(100, () => resolve(execute(command)))
      );
    const topics = [{ name: "b", partitions: [{ committedOffset: 1 }] }];
    const stored = connection.request(TXN_OFFSET_COMMIT, {
      ...identity,
      groupId: "g",
      topics,
    });
    await time.run(10);
    assert.deepEqual(await fetchOffset(broker), UNSTABLE);
    await broker.settled(stored);
  },
);

testBroker(
  "TxnOffsetCommit rejects stale members, and accepts a current one during a rebalance",
  async (broker) => {
    const { generationId, memberId } = await request(broker, JOIN_GROUP, {
      groupId: "g",
      groupInstanceId: "i",
      sessionTimeoutMs: 60_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: "test",
      protocols: [{ name: "range" }],
    });
    const producer = await open(broker);
    const commit = (fields) =>
      producer.commitOffset(1, { generationId, memberId, ...fields });
    assert.equal(
      await commit({ generationId: generationId + 1 }),
      KAFKA_ERROR.ILLEGAL_GENERATION,
    );
    assert.equal(
      await commit({ memberId: "other" }),
      KAFKA_ERROR.UNKNOWN_MEMBER_ID,
    );
    assert.equal(
      await commit({ memberId: "other", groupInstanceId: "i" }),
      KAFKA_ERROR.FENCED_INSTANCE_ID,
    );
    assert.deepEqual(await fetchOffset(broker), [0, -1]);
    assert.equal(await commit({}), 0);
    assert.equal(await producer.commitOffset(1), 0);
  },
);

testBroker(
  "TxnOffsetCommit divides offsets that exceed one command",
  async (broker) => {
    const names = Array.from({ length: 40 }, (_, n) => `t${n}`);
    await broker.create(...names);
    const producer = await open(broker, { id: "t".repeat(255) });
    const partitions = [{ committedOffset: 1, metadata: "m".repeat(4_000) }];
    await producer.request(TXN_OFFSET_COMMIT, {
      groupId: "g",
      topics: names.map((name) => ({ name, partitions })),
    });
    await producer.end("commit");
    const { groups } = await request(broker, OFFSET_FETCH, {
      groups: [{ groupId: "g", topics: null }],
    });
    assert.deepEqual(groups[0].topics.map(({ name }) => name), names);
  },
);

testBroker(
  "TxnOffsetCommit and EndTxn observe the quota on groups",
  async (broker) => {
    broker.group.replica.tables = new TableGate(broker.node.replica, {
      getRules: () => [{ subject: "*", resource: "groups", max: 1 }],
    });
    const first = await open(broker);
    const second = await open(broker, { id: "second" });
    assert.equal(await first.commitOffset(1), 0);
    assert.equal(await second.commitOffset(1, { groupId: "other" }), 0);
    assert.equal(await first.end("commit"), 0);
    assert.equal(
      await second.commitOffset(2, { groupId: "other" }),
      KAFKA_ERROR.POLICY_VIOLATION,
    );
    assert.equal(await second.end("commit"), KAFKA_ERROR.POLICY_VIOLATION);
    assert.equal(await second.end("abort"), 0);
    assert.deepEqual(await read(broker), ["0 x"]);
  },
);

testBroker(
  "InitProducerId aborts the open transaction and fences its producer",
  async (broker) => {
    const fenced = await open(broker, { value: "fenced" });
    const producer = await open(broker);
    assert.deepEqual(
      [fenced.identity.producerEpoch, producer.identity.producerEpoch],
      [0, 1],
    );
    await fenced.assertFenced();
    await producer.end("commit");
    assert.deepEqual(await read(broker), ["1 x"]);
  },
);

testBroker(
  "InitProducerId rejects an invalid request",
  async (broker) => {
    const cases = [
      [{ transactionTimeoutMs: 0 }, KAFKA_ERROR.INVALID_TRANSACTION_TIMEOUT],
      [
        { transactionTimeoutMs: 3_600_001 },
        KAFKA_ERROR.INVALID_TRANSACTION_TIMEOUT,
      ],
      [{ transactionalId: "t".repeat(256) }, KAFKA_ERROR.INVALID_REQUEST],
      [{ producerId: 1n }, KAFKA_ERROR.INVALID_REQUEST],
    ] as const;
    const valid = { transactionalId: "t", transactionTimeoutMs: 3_600_000 };
    for (const [fields, code] of cases) {
      assert.equal(
        (await request(broker, INIT_PRODUCER_ID, { ...valid, ...fields }))
          .errorCode,
        code,
      );
    }
    assert.equal((await request(broker, INIT_PRODUCER_ID, valid)).errorCode, 0);
  },
);

testBroker(
  "AddPartitionsToTxn adds no partition if one is rejected",
  async (broker) => {
    const producer = new TransactionalProducer(broker);
    assert.deepEqual(await producer.add("a"), [
      KAFKA_ERROR.INVALID_PRODUCER_ID_MAPPING,
    ]);
    await producer.init();
    broker.forbidden.add("b");
    assert.deepEqual(await producer.add("a", "b", "missing"), [
      KAFKA_ERROR.OPERATION_NOT_ATTEMPTED,
      KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
      KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
    assert.equal(
      await producer.produce("a", "x"),
      INVALID_STATE,
    );
    assert.equal(await producer.end("commit"), INVALID_STATE);
  },
);

testBroker(
  "EndTxn commits the other partitions after a topic was replaced",
  async (broker) => {
    const producer = await open(broker);
    await producer.add("b");
    await producer.produce("b", "deleted");
    await broker.settled(
      broker.service.logs.delete(createTestCall(), { name: "b" }),
    );
    await broker.create("b");
    assert.equal(
      await producer.produce("b", "not added"),
      INVALID_STATE,
    );
    assert.equal(await producer.end("commit"), 0);
    assert.deepEqual(
      [await read(broker), await read(broker, "b")],
      [["0 x"], []],
    );
  },
);

testBroker(
  "admitAppend() rejects other appends with a transaction's producer ID",
  async (broker) => {
    const { identity: { producerId: id } } = await open(broker);
    assert.deepEqual(
      await broker.produce("a", batchOf(["y"], { id, sequence: 1 })),
      [FENCED, -1],
    );
    const records = encodeRecords([{ value: Uint8Array.of(1) }]);
    const input = { records, count: 1, producer: { id, sequence: 1 } };
    await assert.rejects(
      broker.settled(
        append(broker.group, createTestCall(), { log: "b", input }),
      ),
      { code: "fenced" },
    );
  },
);

testBroker(
  "Produce fails with a retriable error at the limit on ranges",
  async (broker) => {
    const producer = await open(broker);
    let isAtLimit = true;
    Object.defineProperty(broker.group.replica.transactions, "isAtRangeLimit", {
      get: () => isAtLimit,
    });
    const batch = producer.nextBatch("a", "y");
    assert.equal(
      await producer.produce("a", batch),
      KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
    );
    isAtLimit = false;
    assert.equal(await producer.produce("a", batch), 0);
  },
);

testBroker(
  "TransactionExpiry aborts a transaction a full timeout after a leader change",
  async (first) => {
    const { time } = first.world;
    const producer = await open(first);
    await producer.commitOffset(1);
    await first.produce("a", batchOf(["after"]));
    await time.run(8_000);
    const { broker } = await failOver(first);
    using _expiry = startExpiry(broker);
    await time.run(9_000);
    assert.deepEqual(await read(broker), []);
    await time.run(4_000);
    assert.deepEqual(await read(broker), ["1 after"]);
    assert.deepEqual(await fetchOffset(broker), [0, -1]);
    producer.connection = broker.connect();
    assert.equal(await producer.end("commit"), FENCED);
    const response = await request(broker, INIT_PRODUCER_ID, {
      ...producer.identity,
      transactionTimeoutMs: 1,
    });
    assert.deepEqual([response.errorCode, response.producerEpoch], [0, 1]);
  },
);

testBroker(
  "TransactionExpiry restarts a timeout when the same node leads again",
  async (broker) => {
    const { world, node } = broker;
    using _expiry = startExpiry(broker);
    await open(broker);
    await broker.produce("a", batchOf(["after"]));
    await world.time.run(7_000);
    const [other] = world.getFollowers(node);
    for (const [from, to] of [[node, other], [other, node]]) {
      await broker.settled(from.replica.transferLeadership(to.id));
      await world.time.until(() => to.replica.isLeader);
      await world.converge();
      broker.group.leaderChanged();
    }
    await world.time.run(8_000);
    assert.deepEqual(await read(broker), []);
    await world.time.run(5_000);
    assert.deepEqual(await read(broker), ["1 after"]);
  },
);

testBroker(
  "TransactionExpiry times each transaction separately, and evicts an idle ID",
  async (broker) => {
    const { world: { time }, group: { replica } } = broker;
    using _expiry = startExpiry(broker);
    const producer = new TransactionalProducer(broker);
    await producer.init(3_000);
    for (let round = 0; round < 3; round++) {
      await producer.add("a");
      await time.run(2_500);
      assert.equal(await producer.end("commit"), 0);
    }
    await time.run(2_000);
    assert.equal(replica.transactions.size, 1);
    replica.expiryClock = {
      nowMs: () => time.wallMs() + TRANSACTIONAL_ID_EXPIRY_DEFAULT_MS,
    };
    await time.until(() => replica.transactions.size === 0);
    assert.deepEqual(await producer.add("a"), [
      KAFKA_ERROR.INVALID_PRODUCER_ID_MAPPING,
    ]);
  },
);

testBroker(
  "the listing APIs report and filter transactions",
  async (broker) => {
    const done = await open(broker, { id: "done" });
    await done.end("commit");
    const { identity } = await open(broker);
    const list = async (filter, node = broker) => {
      const { errorCode, transactionStates } = await request(
        node,
        LIST_TRANSACTIONS,
        filter,
      );
      assert.equal(errorCode, 0);
      return transactionStates.map((state) =>
        `${state.transactionalId} ${state.transactionState}`
      );
    };
    assert.deepEqual(await list({}), ["done CompleteCommit", "t Ongoing"]);
    for (
      const filter of [
        { stateFilters: ["Ongoing"] },
        { producerIdFilters: [identity.producerId] },
        { durationFilter: 0 },
      ]
    ) {
      assert.deepEqual(await list(filter), ["t Ongoing"]);
    }
    assert.deepEqual(await list({ durationFilter: 60_000 }), []);
    const { world, node } = broker;
    assert.deepEqual(
      await list({}, new TestBroker(world, world.getFollowers(node)[0])),
      [],
    );
    const unknown = await request(broker, LIST_TRANSACTIONS, {
      stateFilters: ["PrepareAbort", "Other"],
    });
    assert.deepEqual(
      [unknown.unknownStateFilters, unknown.transactionStates],
      [["Other"], []],
    );

    const topics = [{ name: "a", partitions: [0] }];
    const { transactionStates: [described, missing] } = await request(
      broker,
      DESCRIBE_TRANSACTIONS,
      { transactionalIds: ["t", "t", "missing"] },
    );
    assert.deepEqual(described, {
      ...described,
      ...identity,
      errorCode: 0,
      transactionState: "Ongoing",
      transactionTimeoutMs: 10_000,
      topics,
    });
    assert.equal(missing.errorCode, KAFKA_ERROR.TRANSACTIONAL_ID_NOT_FOUND);
    const producers = await request(broker, DESCRIBE_PRODUCERS, { topics });
    assert.deepEqual(
      producers.topics[0].partitions[0].activeProducers.map((
        active,
      ) => [active.producerId, active.currentTxnStartOffset]),
      [[identity.producerId, 1]],
    );
  },
);
