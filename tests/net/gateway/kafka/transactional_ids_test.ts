/** Tests transactional IDs after a timeout, after their compaction and at their limits. */
import assert from "node:assert/strict";
import { producerKey } from "../../../../core/cluster/producers/producer_table.ts";
import { createFenceRequest } from "../../../../core/cluster/transactions/fence_label.ts";
import { COMPACT_ID_BYTES_MAX } from "../../../../core/limits.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import {
  readStaticConfigs,
  RESOURCE,
} from "../../../../net/gateway/kafka/static_configs.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { LIST_TRANSACTIONS } from "../../../../net/protocol/kafka/messages/transactions.ts";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import { TransactionExpiry } from "../../../../net/service/kafka/transactions/expiry.ts";
import { type TestBroker, testBroker } from "./support/partition_world.ts";
import {
  delayBatches,
  fetchOffset,
  read,
  request,
} from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const { open } = TransactionalProducer;
const STALE_EPOCH = KAFKA_ERROR.INVALID_PRODUCER_EPOCH;

async function expire(broker: TestBroker): Promise<void> {
  const { replica, transactions } = broker.group;
  assert(
    await broker.settled(
      transactions.abort(replica.transactions.get("t"), "timeout"),
    ),
  );
}

function compact(broker: TestBroker): Promise<number> {
  return broker.settled(broker.group.transactions.compactIds());
}

async function commitNext(producer: TransactionalProducer): Promise<void> {
  assert.deepEqual(await producer.add("a"), [0]);
  assert.equal(await producer.produce("a", "next"), 0);
  assert.equal(await producer.end("commit"), 0);
}

for (const storage of ["recent", "compacted"]) {
  testBroker(
    `EndTxn lets the producer of a ${storage} ID abort after a timeout, and keep its epoch`,
    async (broker) => {
      const producer = await open(broker);
      await producer.addGroup();
      await producer.commitOffset(1);
      await expire(broker);
      if (storage === "compacted") assert.equal(await compact(broker), 1);
      const { sections } = broker.node.replica;
      sections.reset(sections.encode());
      assert.deepEqual(await producer.add("b"), [0]);
      assert.equal(await producer.produce("b", "second half"), STALE_EPOCH);
      assert.equal(await producer.end("commit"), STALE_EPOCH);
      assert.deepEqual(
        [await producer.end("abort"), await producer.end("abort")],
        [0, 0],
      );
      assert.equal(await producer.end("commit"), KAFKA_ERROR.INVALID_TXN_STATE);
      await commitNext(producer);
      assert.deepEqual(
        [await read(broker), await read(broker, "b")],
        [["1 next"], []],
      );
      assert.deepEqual(await fetchOffset(broker), [0, -1]);
    },
  );
}

testBroker(
  "EndTxn does not restore an expired epoch after a later one was issued",
  async (broker) => {
    const producer = await open(broker);
    const delayed = new TransactionalProducer(broker);
    Object.assign(delayed.identity, producer.identity);
    await expire(broker);
    const { producerEpoch } = await producer.request(INIT_PRODUCER_ID, {
      transactionTimeoutMs: 10_000,
    }, 4);
    assert.equal(producer.identity.producerEpoch = producerEpoch, 1);
    assert.equal(await delayed.end("abort"), STALE_EPOCH);
    assert.deepEqual(await producer.add("b"), [0]);
    assert.equal(await producer.end("commit"), 0);
    await producer.add("a");
    await expire(broker);
    await new TransactionalProducer(broker).init();
    await producer.assertFenced();
  },
);

for (const cause of ["a timeout", "another producer"]) {
  testBroker(
    `compactIds() skips an ID whose batch was overtaken by ${cause}`,
    async (broker) => {
      const producer = await open(broker);
      delayBatches(broker);
      const topics = [{
        name: "a",
        partitions: [{ records: producer.nextBatch("a", "late") }],
      }];
      const response = producer.connection.request(PRODUCE, {
        ...producer.identity,
        acks: -1,
        topics,
      });
      await broker.world.time.run(5);
      await (cause === "a timeout"
        ? expire(broker)
        : new TransactionalProducer(broker).init());
      assert.equal(await compact(broker), 0);
      await broker.settled(response);
      assert.deepEqual([await read(broker), await compact(broker)], [[], 1]);
    },
  );
}

testBroker(
  "TransactionExpiry keeps an ID until its overtaken batch is applied",
  async (broker) => {
    const { group, world: { time } } = broker;
    const producer = await open(broker);
    delayBatches(broker, 3_500);
    const partitions = [{ records: producer.nextBatch("a", "late") }];
    const response = producer.connection.request(PRODUCE, {
      ...producer.identity,
      acks: -1,
      timeoutMs: 30_000,
      topics: [{ name: "a", partitions }],
    });
    await time.run(5);
    await expire(broker);
    group.transactionalIdExpiryMs = 1_000;
    const expiry = new TransactionExpiry(group, assert.ifError);
    await time.run(5_000);
    await broker.settled(response);
    expiry.stop();
    assert.deepEqual(await read(broker), []);
    assert.equal(group.replica.transactions.size, 0);
  },
);

testBroker(
  "EndTxn rejects a delayed abort after the sessions of compacted IDs are pruned",
  async (broker) => {
    const producer = await open(broker);
    const delayed = new TransactionalProducer(broker);
    Object.assign(delayed.identity, producer.identity);
    // The producer retries its abort on a new connection.
    producer.connection = broker.connect();
    assert.equal(await producer.end("abort"), 0);
    await producer.add("a");
    assert.equal(await producer.produce("a", "first half"), 0);
    await expire(broker);
    assert.equal(await compact(broker), 1);
    for (let id = 1n; id <= 10_001n; id++) {
      broker.group.transactions.startSession(`${id}`, {
        producerId: id,
        epoch: 0,
      });
    }
    await Promise.allSettled([delayed.end("abort")]);
    producer.connection = broker.connect();
    await producer.add("b");
    await producer.produce("b", "second half");
    const errorCode = await producer.end("commit");
    assert.deepEqual([errorCode, await read(broker, "b")], [STALE_EPOCH, []]);
  },
);

testBroker(
  "Produce continues after other transactions have evicted the producer's sequence",
  async (broker) => {
    const producer = await open(broker);
    await producer.end("commit");
    await compact(broker);
    const { finished } = broker.node.replica.sections.producers;
    for (let id = 1n; id <= 20_000n; id++) {
      finished.add(producerKey(1, id), { epoch: 0, recentRequests: [] });
    }
    await commitNext(producer);
  },
);

testBroker("RecoveryFence fences compacted IDs", async (broker) => {
  const producer = await open(broker);
  await producer.end("commit");
  await compact(broker);
  await broker.settled(broker.node.replica.execute(createFenceRequest()));
  const successor = new TransactionalProducer(broker);
  await successor.init();
  assert.notEqual(successor.identity.producerId, producer.identity.producerId);
  await producer.assertFenced();
  await commitNext(successor);
});

testBroker(
  "TransactionExpiry deletes a compacted ID after the configured time",
  async (broker) => {
    const { group, world: { time } } = broker;
    await (await open(broker)).end("commit");
    await compact(broker);
    group.transactionalIdExpiryMs = 30 * DAY_MS;
    const expiry = new TransactionExpiry(group, assert.ifError);
    for (const [days, expected] of [[29, ["CompleteCommit"]], [31, []]]) {
      group.replica.expiryClock = {
        nowMs: () => time.wallMs() + days * DAY_MS,
      };
      await time.run(2_000);
      const { transactionStates } = await request(
        broker,
        LIST_TRANSACTIONS,
        {},
      );
      assert.deepEqual(
        transactionStates.map((it) => it.transactionState),
        expected,
      );
    }
    expiry.stop();
  },
);

testBroker(
  "InitProducerId rejects only the new IDs of a subject at its limit, and logs why",
  async (broker) => {
    const reasons: string[] = [];
    broker.group.warn = (_message, { reason }) => reasons.push(reason);
    const init = (subject: string, id: string) => {
      const producer = new TransactionalProducer(broker, id);
      producer.connection = broker.connect(subject);
      return producer.init();
    };
    await init("flink", "old");
    await compact(broker);
    const { holdings } = broker.group.replica.transactions.compacted;
    for (const subject of ["flink", "other"]) {
      holdings.add(subject, COMPACT_ID_BYTES_MAX / 2);
    }
    assert.equal(await init("flink", "new"), KAFKA_ERROR.POLICY_VIOLATION);
    assert.equal(await init("other", "new"), KAFKA_ERROR.POLICY_VIOLATION);
    assert.deepEqual(
      [await init("shop", "new"), await init("flink", "old")],
      [0, 0],
    );
    assert.equal(
      await init("shop", "x".repeat(300)),
      KAFKA_ERROR.INVALID_REQUEST,
    );
    assert.equal(reasons.length, 2);
    assert.match(reasons.join(), /quota of 16777216 bytes.*1 to 255 bytes/);
  },
);

testBroker(
  "readStaticConfigs() reports the expiry settings as 32-bit integers",
  async ({ group, context }) => {
    Object.assign(group, {
      groupExpiryMs: 60 * DAY_MS,
      transactionalIdExpiryMs: Infinity,
    });
    const view = { brokers: [{ id: 1, host: "a", port: 9092 }], voterIds: [1] };
    const listener = { name: "SSL", protocol: "ssl" };
    const call = { connection: { listener } };
    const configs = await readStaticConfigs(context, call, {
      view,
      resourceType: RESOURCE.broker,
      resourceName: "1",
    });
    const values = new Map(configs.map(([name, , value]) => [name, value]));
    assert.equal(values.get("offsets.retention.minutes"), 86_400);
    assert.equal(values.get("transactional.id.expiration.ms"), 2 ** 31 - 1);
  },
);
