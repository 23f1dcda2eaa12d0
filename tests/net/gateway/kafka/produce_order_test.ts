/**
 * Tests that pressure delays the pipelined requests of a producer without
 * idempotence, and that no failure reorders them.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { POOL_LIMITS_MAX } from "../../../../core/node_budget.ts";
import { BLOCK_MAX_MS } from "../../../../net/service/kafka/partitions/partition_blocks.ts";
import { compressBatch } from "../../../support/kafka_compression.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  batchOf,
  type TestBroker,
  testBroker,
} from "./support/partition_world.ts";
import { readValues, stallDisk, testSingle } from "./support/single_broker.ts";
import type { TestConnection } from "./support/test_connection.ts";

const MIB = 1024 * 1024;
const NOT_LEADER = 6;
/** The shortest default backoff of a producer: 100 ms, less its jitter. */
const RETRY_BACKOFF_MS = 80;

/** Returns a gzip batch of a few kilobytes that holds one record of `sizeBytes`. */
function compressedBatch(sizeBytes: number): Uint8Array {
  return compressBatch(batchOf(["x".repeat(sizeBytes)]));
}

const LARGE_BATCH = compressedBatch(MIB - 100);
const WRITE_WINDOW_BYTES = POOL_LIMITS_MAX.proposals / 4;
const BATCHES_PER_WINDOW = WRITE_WINDOW_BYTES / MIB;

function fillWindow(broker: TestBroker, topic: string): TestConnection {
  const connection = broker.connect();
  for (let n = 0; n <= BATCHES_PER_WINDOW; n++) {
    connection.produce(topic, [LARGE_BATCH]);
  }
  return connection;
}

function countTo(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n);
}

testSingle("a slow disk delays a compressed backlog", async (broker, parts) => {
  const { time } = broker.world;
  // The proposals then have the decompressed size, which the window counts.
  const changes = [{
    key: "compression.type",
    value: "uncompressed",
    operation: 0,
  }];
  await broker.settled(
    broker.service.topics.configure(createTestCall(), { name: "a", changes }),
  );
  const resume = stallDisk(broker);
  const [backlog, other] = [broker.connect(), broker.connect()];
  const count = BATCHES_PER_WINDOW + 8;
  for (let n = 0; n < count; n++) backlog.produce("a", [LARGE_BATCH]);
  await time.run(1_000);
  other.produce("a", [batchOf(["other"])]);
  await time.run(1_000);
  const pendingBytes = parts.memory.proposals.usedBytes;
  assert.ok(pendingBytes >= WRITE_WINDOW_BYTES, `${pendingBytes}`);
  assert.ok(pendingBytes < WRITE_WINDOW_BYTES + 2 * MIB, `${pendingBytes}`);
  resume();
  await time.until(() => backlog.responses.length === count);
  const getOffsets = ({ responses }: TestConnection) =>
    responses.map(({ topics }) => topics[0]!.partitions[0]!.baseOffset);
  // The other connection waits for one batch, not for the whole backlog.
  const turn = BATCHES_PER_WINDOW + 1;
  assert.deepEqual(getOffsets(other), [turn]);
  assert.deepEqual(getOffsets(backlog), countTo(count + 1).toSpliced(turn, 1));
});

testSingle("subjects take turns at a slow disk", async (broker) => {
  const { time } = broker.world;
  const resume = stallDisk(broker);
  fillWindow(broker, "a");
  await time.run(100);
  for (let n = 0; n < 20; n++) broker.connect().produce("b", [batchOf(["x"])]);
  broker.connect("other").produce("b", [batchOf(["other"])]);
  await time.run(100);
  resume();
  await time.run(1_000);
  assert.deepEqual(await readValues(broker, "b"), [
    "other",
    ...Array(20).fill("x"),
  ]);
});

for (const codec of ["none", "gzip"]) {
  testSingle(
    `a large request (${codec}) is stored in parts`,
    async (broker, parts) => {
      const { time } = broker.world;
      const partitionCount = BATCHES_PER_WINDOW + 4;
      const topic = {
        name: "wide",
        partitionCount,
        configs: {},
        dryRun: false,
      };
      await time.settled(broker.service.topics.create(createTestCall(), topic));
      const resume = stallDisk(broker);
      const batch = codec === "gzip"
        ? LARGE_BATCH
        : batchOf(["x".repeat(MIB - 100)]);
      const connection = broker.connect();
      connection.produce("wide", Array(partitionCount).fill(batch));
      await time.run(1_000);
      assert.ok(
        parts.memory.proposals.usedBytes < WRITE_WINDOW_BYTES + 2 * MIB,
      );
      resume();
      await time.until(() => connection.responses.length > 0);
      assert.deepEqual(connection.errorCodes, Array(partitionCount).fill(0));
    },
  );
}

testSingle("a full proposal queue rejects no batch", async (b, { memory }) => {
  memory.proposals.usedBytes += POOL_LIMITS_MAX.proposals;
  await assert.rejects(b.world.produce(b.node, ["x"]), { code: "overloaded" });
  assert.deepEqual(await b.produce("a", batchOf(["x"])), [0, 0]);
});

testSingle("a waiting batch is dropped if it is obsolete", async (broker) => {
  const { time } = broker.world;
  const resume = stallDisk(broker);
  fillWindow(broker, "a");
  await time.run(100);
  const [timedOut, unacknowledged, denied] = countTo(3).map(() =>
    broker.connect()
  );
  timedOut!.produce("b", [batchOf(["timed out"])]);
  unacknowledged!.produce("b", [batchOf(["no acks"])], { acks: 0 });
  denied!.produce("a", [batchOf(["denied"])]);
  await time.run(100);
  timedOut!.end();
  unacknowledged!.end();
  broker.forbidden.add("a");
  resume();
  await time.run(1_000);
  assert.deepEqual(await readValues(broker, "b"), ["no acks"]);
  assert.deepEqual(denied!.errorCodes, [29]);
});

for (const acks of [0, -1]) {
  testSingle(`a quota delays requests with acks=${acks}`, async (broker) => {
    const { time } = broker.world;
    broker.limits.rules = [{ subject: "*", resource: "bytes", max: 50_000 }];
    const [throttled, other] = [broker.connect(), broker.connect("other")];
    const values = countTo(10).map((n) => `${n}`.repeat(100_000));
    for (const value of values) {
      throttled.produce("a", [batchOf([value])], { acks });
    }
    other.produce("b", [batchOf(["x"])]);
    await time.run(10_000);
    assert.deepEqual(other.errorCodes, [0]);
    assert.equal(other.responses[0]!.throttleTimeMs, 0);
    assert.equal((await readValues(broker, "a")).length, 6);
    assert.ok(throttled.hasUnreadInput);
    await time.run(10_000);
    assert.deepEqual(await readValues(broker, "a"), values);
    assert.equal(throttled.isClosed, false);
    if (acks === 0) return;
    // The last request takes two seconds of the quota.
    const { throttleTimeMs } = throttled.responses.at(-1)!;
    assert.equal(Math.round(throttleTimeMs / 100), 20);
  });
}

testSingle("a quota drops nothing of a closed connection", async (broker) => {
  broker.limits.rules = [{ subject: "*", resource: "requests", max: 1 }];
  const connection = broker.connect();
  const values = countTo(20).map(String);
  for (const value of values) {
    connection.produce("a", [batchOf([value])], { acks: 0 });
  }
  connection.end();
  await broker.world.time.run(100);
  assert.deepEqual(await readValues(broker, "a"), values);
  const next = broker.connect();
  next.produce("b", [batchOf(["x"])]);
  await broker.world.time.run(18_000);
  assert.deepEqual(next.errorCodes, []);
  await broker.world.time.run(2_000);
  assert.deepEqual(next.errorCodes, [0]);
});

testSingle(
  "no batch overtakes one that hit a full disk",
  async (b, { appendGate }) => {
    const { time } = b.world;
    const resume = stallDisk(b);
    const connection = b.connect();
    connection.produce("a", [batchOf(["1"])]);
    await time.run(10);
    appendGate.error = new ProglogError("disk_full", "The disk is full");
    connection.produce("a", [batchOf(["2"])]);
    await time.run(10);
    appendGate.error = undefined;
    connection.produce("a", [batchOf(["3"])]);
    resume();
    await time.run(100);
    assert.equal(connection.isClosed, false);
    connection.produce("a", [batchOf(["4"])]);
    await time.until(() => connection.isClosed);
    assert.deepEqual(connection.errorCodes, [0, 56, 56, 56]);
    assert.deepEqual(await readValues(b, "a"), ["1"]);
  },
);

testSingle("no batch overtakes a corrupt one", async (broker) => {
  const connection = broker.connect();
  connection.produce("a", [batchOf(["1"]).with(-1, 7)]);
  connection.produce("a", [batchOf(["2"])]);
  connection.produce("b", [batchOf(["3"])]);
  await broker.world.time.until(() => connection.responses.length === 3);
  assert.deepEqual(connection.errorCodes, [2, NOT_LEADER, 0]);
  await broker.world.time.run(RETRY_BACKOFF_MS);
  for (const value of ["1", "2"]) connection.produce("a", [batchOf([value])]);
  await broker.world.time.run(100);
  assert.deepEqual(await readValues(broker, "a"), ["1", "2"]);
});

testSingle(
  "a partition stays blocked until its failure is reported",
  async (broker) => {
    const { time } = broker.world;
    const resume = stallDisk(broker);
    const connection = broker.connect();
    connection.produce("b", [batchOf(["slow"])]);
    connection.produce("a", [batchOf(["1"]).with(-1, 7)]);
    await time.run(2 * BLOCK_MAX_MS);
    connection.produce("a", [batchOf(["2"])]);
    resume();
    await time.run(100);
    assert.deepEqual(connection.errorCodes, [0, 2, NOT_LEADER]);
  },
);

testSingle(
  "a block covers a batch that crosses the error response",
  async (broker) => {
    const { time } = broker.world;
    const connection = broker.connect();
    connection.produce("a", [batchOf(["0"])]);
    connection.produce("a", [batchOf(["1"]).with(-1, 7)]);
    await time.until(() => connection.responses.length === 2);
    await time.run(30);
    connection.produce("a", [batchOf(["2"])]);
    await time.run(RETRY_BACKOFF_MS - 30);
    for (const value of ["1", "2"]) connection.produce("a", [batchOf([value])]);
    await time.run(100);
    assert.deepEqual(await readValues(broker, "a"), ["0", "1", "2"]);
    assert.equal(connection.isClosed, false);
  },
);

testSingle(
  "a producer that does not pipeline may retry at once",
  async (broker) => {
    const connection = broker.connect();
    connection.produce("a", [batchOf(["1"]).with(-1, 7)]);
    await broker.world.time.until(() => connection.responses.length === 1);
    connection.produce("a", [batchOf(["1"])]);
    await broker.world.time.run(100);
    assert.deepEqual(connection.errorCodes, [2, 0]);
  },
);

testSingle(
  "a block covers a batch that waits in a paused socket",
  async (broker) => {
    broker.limits.rules = [{ subject: "*", resource: "requests", max: 1 }];
    const connection = broker.connect();
    connection.produce("a", [batchOf(["1"]).with(-1, 7)]);
    for (let n = 0; n < 3; n++) {
      connection.produce("b", [
        batchOf(["x".repeat(100_000)]),
      ]);
    }
    connection.produce("a", [batchOf(["2"])]);
    await broker.world.time.run(20_000);
    assert.deepEqual(connection.errorCodes, [2, 0, 0, 0, NOT_LEADER]);
    assert.equal(connection.isClosed, false);
  },
);

for (const sizeBytes of [1, 100_000]) {
  testSingle(
    `a block covers a throttled backlog of ${sizeBytes}-byte records`,
    async (broker) => {
      broker.limits.rules = [{ subject: "*", resource: "requests", max: 1 }];
      const connection = broker.connect();
      connection.produce("a", [batchOf(["1"]).with(-1, 7)]);
      for (let n = 0; n < 10; n++) {
        connection.produce("a", [batchOf(["x".repeat(sizeBytes)])]);
      }
      await broker.world.time.run(20_000);
      assert.match(connection.errorCodes.join(""), /^26{4,}$/);
      assert.equal(connection.isClosed, true);
    },
  );
}

testSingle(
  "a missing topic closes no connection with a backlog",
  async (broker) => {
    broker.limits.rules = [{ subject: "*", resource: "requests", max: 1 }];
    const connection = broker.connect();
    for (let n = 0; n < 6; n++) {
      for (const topic of ["late", "a"]) {
        connection.produce(topic, [
          batchOf(["x"]),
        ]);
      }
    }
    await broker.world.time.run(20_000);
    await broker.create("late");
    connection.produce("late", [batchOf(["x"])]);
    await broker.world.time.run(2_000);
    assert.equal(connection.errorCodes.join(""), "30".repeat(6) + "0");
  },
);

for (const acks of [0, 1]) {
  testSingle(
    `failed batches with acks=${acks} affect no other partition`,
    async (broker) => {
      const connection = broker.connect();
      broker.forbidden.add("secret");
      const failures = [
        ["missing", batchOf(["x"])],
        ["secret", batchOf(["x"])],
        ["a", batchOf(["x"]).with(-1, 7)],
        ["a", batchOf(["x".repeat(MIB)])],
        ["a", new Uint8Array(3)],
      ] as const;
      for (const [n, [topic, batch]] of failures.entries()) {
        connection.produce(topic, [batch], { acks });
        connection.produce("b", [batchOf([`${n}`])], { acks });
        await broker.world.time.run(100);
      }
      assert.equal(connection.isClosed, false);
      assert.deepEqual(await readValues(broker, "a"), []);
      assert.deepEqual(await readValues(broker, "b"), countTo(5).map(String));
    },
  );
}

testSingle("a batch that is not retried blocks no other", async (broker) => {
  const connection = broker.connect();
  connection.produce("a", [batchOf(["x".repeat(MIB)])]);
  connection.produce("a", [batchOf(["x"])]);
  await broker.world.time.run(2_000);
  assert.deepEqual(
    [connection.errorCodes, connection.isClosed],
    [[10, 0], false],
  );
});

testSingle("no batch overtakes one for a deleted topic", async (broker) => {
  const { world: { time }, service: { logs } } = broker;
  const connection = broker.connect();
  // The pause keeps the first batch in flight while its topic is replaced.
  broker.group.producePauses.pause("a");
  connection.produce("a", [batchOf(["1"])]);
  await time.run(1);
  await time.settled(logs.delete(createTestCall(), { name: "a" }));
  await broker.create("a");
  connection.produce("a", [batchOf(["2"])]);
  await time.until(() => connection.responses.length === 2);
  assert.deepEqual(connection.errorCodes, [3, NOT_LEADER]);
  assert.deepEqual(await readValues(broker, "a"), []);
});

testBroker("no batch overtakes one of an earlier term", async (broker) => {
  const { world, node } = broker;
  const connection = broker.connect();
  connection.produce("a", [batchOf(["1"])]);
  await world.time.run(100);
  world.isolate(node.id);
  connection.produce("a", [batchOf(["2"])]);
  const others = world.getFollowers(node).map(({ id }) => id);
  const successor = await world.leader(others);
  world.heal();
  await world.converge();
  await world.time.settled(successor.replica.transferLeadership(node.id));
  await world.leader([node.id]);
  connection.produce("a", [batchOf(["3"])]);
  await world.time.run(1_000);
  assert.equal(connection.isClosed, true);
  assert.deepEqual(await readValues(broker, "a"), ["1"]);
});

testSingle("a deferred batch needs a confirmed leader", async (broker) => {
  const { producePauses, leaderTerm } = broker.group;
  producePauses.pause("a");
  const response = broker.startProduce("a", batchOf(["1"]));
  await broker.world.time.run(100);
  leaderTerm.close();
  assert.deepEqual(await broker.settled(response), [NOT_LEADER, -1]);
});
