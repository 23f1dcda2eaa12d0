/** Tests that a node issues distinct producer IDs when its random numbers repeat. */
import assert from "node:assert/strict";
import { INIT_PRODUCER_ID } from "../../../../net/protocol/kafka/messages/records.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import {
  batchOf,
  type TestBroker,
  testBroker,
} from "./support/partition_world.ts";

/** Initializes one producer per transactional ID, while all random numbers are equal. */
async function initColliding(
  broker: TestBroker,
  transactionalIds: readonly (string | null)[],
): Promise<bigint[]> {
  const { nextU32 } = SeededRandom.prototype;
  SeededRandom.prototype.nextU32 = () => 2 ** 31;
  try {
    const responses = await broker.settled(Promise.all(
      transactionalIds.map((transactionalId) =>
        broker.start(INIT_PRODUCER_ID, {
          transactionalId,
          transactionTimeoutMs: 10_000,
        })
      ),
    ));
    for (const { errorCode } of responses) assert.equal(errorCode, 0);
    return responses.map(({ producerId }) => producerId);
  } finally {
    SeededRandom.prototype.nextU32 = nextU32;
  }
}

testBroker(
  "producers of the same second keep their batches",
  async (broker) => {
    const ids = await initColliding(broker, [null, null]);
    for (const [offset, id] of ids.entries()) {
      const batch = batchOf([`${offset}`], { id, epoch: 0, sequence: 0 });
      assert.deepEqual(await broker.produce("a", batch), [0, offset]);
    }
  },
);

testBroker(
  "InitProducerId issues distinct IDs of both kinds",
  async (broker) => {
    const ids = await initColliding(broker, [null, "t", "u"]);
    assert.equal(new Set(ids).size, 3);
  },
);
