/** Tests what a connection does after a retriable failure of a batch. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { BLOCK_MAX_MS } from "../../../../net/service/kafka/partitions/partition_blocks.ts";
import { batchOf, testBroker } from "./support/partition_world.ts";
import { readValues, stallDisk, testSingle } from "./support/single_broker.ts";

const {
  CORRUPT_MESSAGE: CORRUPT,
  KAFKA_STORAGE_ERROR: STORAGE,
  MESSAGE_TOO_LARGE: TOO_LARGE,
  NOT_LEADER_OR_FOLLOWER: NOT_LEADER,
  OUT_OF_ORDER_SEQUENCE_NUMBER: OUT_OF_ORDER,
  UNKNOWN_TOPIC_OR_PARTITION: UNKNOWN_TOPIC,
} = KAFKA_ERROR;
const DISK_FULL = new ProglogError("disk_full", "The disk is full");

/** Returns the batch of an idempotent producer whose value is its sequence number. */
function numbered(sequence: number): Uint8Array {
  return batchOf([`${sequence}`], { id: 1n, sequence });
}

/** Moves the leadership away from a broker, and returns the function that moves it back. */
async function stepDown({ world, node }) {
  const [successor] = world.getFollowers(node);
  await world.time.settled(node.replica.transferLeadership(successor.id));
  await world.leader([successor.id]);
  return async () => {
    await world.converge();
    await world.time.settled(successor.replica.transferLeadership(node.id));
    await world.leader([node.id]);
  };
}

testBroker(
  "a node that leads again repeats its failure for the batches in flight",
  async (broker) => {
    const { time } = broker.world;
    const connection = broker.connect();
    connection.produce("a", [numbered(0)]);
    await time.run(100);
    const leadAgain = await stepDown(broker);
    connection.produce("a", [numbered(1)]);
    await time.run(100);
    await leadAgain();
    for (const round of [[2, 3], [1, 2, 3]]) {
      for (const n of round) connection.produce("a", [numbered(n)]);
      await time.run(300);
    }
    const failures = Array(3).fill(NOT_LEADER);
    assert.deepEqual(connection.errorCodes, [0, ...failures, 0, 0, 0]);
    assert.deepEqual(await readValues(broker, "a"), ["0", "1", "2", "3"]);
    assert.equal(connection.isClosed, false);
  },
);

testSingle(
  "the success of an earlier batch does not hide a failure",
  async (broker, { appendGate }) => {
    const { time } = broker.world;
    const resume = stallDisk(broker);
    const connection = broker.connect();
    connection.produce("a", [numbered(0)]);
    await time.run(10);
    appendGate.error = DISK_FULL;
    connection.produce("a", [numbered(1)]);
    await time.run(10);
    appendGate.error = undefined;
    resume();
    await time.run(1_000);
    for (const round of [[2], [1, 2]]) {
      for (const n of round) connection.produce("a", [numbered(n)]);
      await time.run(1_000);
    }
    assert.deepEqual(connection.errorCodes, [0, STORAGE, STORAGE, 0, 0]);
  },
);

testSingle(
  "a batch behind a failure of its partition is retriable",
  async (broker) => {
    const { time } = broker.world;
    const connection = broker.connect();
    connection.produce("late", [numbered(0)]);
    connection.produce("a", [numbered(0).with(-1, 7)]);
    await time.run(300);
    await broker.create("late");
    for (const topic of ["late", "a"]) connection.produce(topic, [numbered(1)]);
    await time.run(300);
    assert.deepEqual(connection.errorCodes, [
      UNKNOWN_TOPIC,
      CORRUPT,
      NOT_LEADER,
      NOT_LEADER,
    ]);
  },
);

testSingle(
  "a gap that no retry will fill is a sequence error",
  async (broker, { appendGate }) => {
    const { time } = broker.world;
    const connection = broker.connect();
    appendGate.error = DISK_FULL;
    connection.produce("a", [numbered(0)]);
    await time.run(100);
    appendGate.error = undefined;
    connection.produce("a", [numbered(0)]);
    await time.run(100);
    const large = batchOf(["x".repeat(2 ** 20)], { id: 1n, sequence: 1 });
    connection.produce("a", [large]);
    connection.produce("a", [numbered(2)]);
    await time.run(100);
    assert.deepEqual(connection.errorCodes, [
      STORAGE,
      0,
      TOO_LARGE,
      OUT_OF_ORDER,
    ]);
  },
);

testSingle(
  "a producer that starts again without a failed batch gets a sequence error",
  async (broker, { appendGate }) => {
    const connection = broker.connect();
    for (const round of [[0], [1], [2, 3], [1], [2, 3], [2]]) {
      appendGate.error = round[0] === 1 ? DISK_FULL : undefined;
      for (const n of round) connection.produce("a", [numbered(n)]);
      await broker.world.time.run(2 * BLOCK_MAX_MS);
    }
    const failures = Array(6).fill(STORAGE);
    assert.deepEqual(connection.errorCodes, [0, ...failures, OUT_OF_ORDER]);
    assert.equal(connection.isClosed, false);
  },
);

for (
  const [library, firstCode] of [
    ["confluent-kafka-python", NOT_LEADER],
    ["apache-kafka-java", OUT_OF_ORDER],
  ] as const
) {
  testSingle(
    `a batch of ${library} after an unexplained gap first gets error ${firstCode}`,
    async (broker) => {
      const { time } = broker.world;
      const connection = broker.connect();
      await time.settled(connection.identify(library));
      for (const n of [0, 2, 2, 1, 2]) {
        connection.produce("a", [numbered(n)]);
        await time.run(100);
      }
      assert.deepEqual(connection.errorCodes, [
        0,
        firstCode,
        OUT_OF_ORDER,
        0,
        0,
      ]);
    },
  );
}

testBroker(
  "a former leader keeps serving a producer without idempotence",
  async (broker) => {
    const { time } = broker.world;
    const connection = broker.connect();
    await stepDown(broker);
    for (const value of ["1", "2"]) {
      connection.produce("a", [batchOf([value])]);
      await time.run(2 * BLOCK_MAX_MS);
    }
    assert.deepEqual(connection.errorCodes, [NOT_LEADER, NOT_LEADER]);
    assert.equal(connection.isClosed, false);
  },
);

for (const library of ["apache-kafka-java", "sarama"]) {
  testBroker(
    `a node that leads again makes ${library} retry on a new connection`,
    async (broker) => {
      const { time } = broker.world;
      const connection = broker.connect();
      await time.settled(connection.identify(library));
      const leadAgain = await stepDown(broker);
      connection.produce("a", [batchOf(["1"])]);
      await time.run(100);
      await leadAgain();
      connection.produce("b", [batchOf(["2"])]);
      await time.run(1_000);
      const responseCount = library === "sarama" ? 1 : 2;
      assert.deepEqual(
        connection.errorCodes,
        Array(responseCount).fill(NOT_LEADER),
      );
      assert.equal(connection.isClosed, true);
      assert.deepEqual(await readValues(broker, "b"), []);
    },
  );
}
