/** Tests consumer groups on a leader whose memory budget is exhausted. */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { TableGate } from "../../../../net/service/limits/table_gate.ts";
import { testBroker } from "./support/partition_world.ts";
import { fetchOffset } from "./support/transaction_helpers.ts";

testBroker(
  "OffsetCommit stores an existing offset that is batched with a group rejected for memory",
  async (broker) => {
    const commit = async (groupId: string, committedOffset: number) => {
      const { topics } = await broker.start(OFFSET_COMMIT, {
        groupId,
        topics: [{ name: "b", partitions: [{ committedOffset }] }],
      });
      return topics[0].partitions[0].errorCode;
    };
    assert.equal(await broker.settled(commit("g", 1)), 0);
    broker.group.replica.tables = new TableGate(broker.node.replica, {
      isMemoryExhausted: () => true,
    });
    const commits = [commit("g", 2), commit("new", 1), commit("g", 3)];
    assert.deepEqual(await broker.settled(Promise.all(commits)), [
      0,
      KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
      0,
    ]);
    assert.deepEqual(await fetchOffset(broker), [0, 3]);
  },
);
