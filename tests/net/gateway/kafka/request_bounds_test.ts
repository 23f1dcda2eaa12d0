/** Tests Kafka requests at the boundaries of what is valid, on virtual time. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { TopicIds } from "../../../../net/gateway/kafka/topic_ids.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { PRODUCE } from "../../../../net/protocol/kafka/messages/records.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import { encodeBatch } from "../../../../net/protocol/kafka/records/encode_batch.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import {
  startCluster,
  withGroups,
  withKey,
  withTopic,
} from "../../service/access/operation.ts";
import { kafka, rpc } from "../../service/access/requests.ts";

/** Defines a test that sends requests to the leader of a cluster with `setup`. */
function testRequests(name: string, setup, test): void {
  Deno.test(name, async () => {
    const cluster = await startCluster(setup);
    const send = ({ forms: [form] }) =>
      cluster.settled(form.send(cluster.leader, "bob"));
    await test(send, cluster.leader.replica);
    await cluster.stop();
  });
}

testRequests(
  "a dry run of CreateTopics applies the limits of a real one",
  withTopic,
  async (send) => {
    const cases = [
      ["x".repeat(249), 1, "OK"],
      ["x".repeat(250), 1, "INVALID_TOPIC"],
      ["new", 10_000, "OK"],
      ["new", 10_001, "INVALID_PARTITIONS"],
      ["orders-topic", 2, "TOPIC_ALREADY_EXISTS"],
    ];
    for (const [name, numPartitions, expected] of cases) {
      const fields = { topics: [{ name, numPartitions }], validateOnly: true };
      const { status } = await send(kafka(CREATE_TOPICS, fields));
      assert.equal(status, expected, `${name}, ${numPartitions} partitions`);
    }
  },
);

testRequests(
  "a dry run of Topics.Create fails if a partition's log exists",
  undefined,
  async (send) => {
    await send(rpc(Logs.method.create, { name: "new/1" }));
    const topic = { name: "new", partitionCount: 2, dryRun: true };
    const { status } = await send(rpc(Topics.method.create, topic));
    assert.equal(status, "ALREADY_EXISTS");
  },
);

testRequests(
  "CreatePartitions reports a missing topic for any valid count",
  undefined,
  async (send) => {
    const grow = (count: number) =>
      send(kafka(CREATE_PARTITIONS, { topics: [{ name: "missing", count }] }));
    assert.equal((await grow(0)).status, "INVALID_PARTITIONS");
    assert.equal((await grow(1)).status, "UNKNOWN_TOPIC_OR_PARTITION");
  },
);

testRequests(
  "IncrementalAlterConfigs rejects a null value unless it deletes",
  withTopic,
  async (send) => {
    const alter = (configOperation: number) =>
      send(kafka(INCREMENTAL_ALTER_CONFIGS, {
        resources: [{
          resourceType: 2,
          resourceName: "orders-topic",
          configs: [{ name: "retention.ms", configOperation, value: null }],
        }],
      }));
    const { status, body } = await alter(0);
    assert.equal(status, "INVALID_REQUEST");
    assert.match(body, /it is null/);
    assert.equal((await alter(1)).status, "OK");
  },
);

testRequests(
  "OffsetCommit appends no entry for an unchanged offset",
  withGroups,
  async (send, replica) => {
    const { lastIndex } = replica.status();
    const topics = [{ name: "orders", partitions: [{ committedOffset: 1 }] }];
    const { status } = await send(
      kafka(OFFSET_COMMIT, { groupId: "foreign", topics }),
    );
    assert.deepEqual([status, replica.status().lastIndex], ["OK", lastIndex]);
  },
);

testRequests(
  "Produce appends a record with a key to a compacted topic",
  withKey,
  async (send) => {
    const buffer = encodeRecords([{
      key: new Uint8Array(1),
      value: new Uint8Array(1),
    }]);
    const records = encodeBatch(
      { buffer, baseOffset: 0, count: 1, recordsStart: 0, appendTimeMs: 1 },
      { timestampType: "CreateTime" },
    );
    const topics = [{ name: "orders-keys", partitions: [{ records }] }];
    assert.equal(
      (await send(kafka(PRODUCE, { acks: -1, topics }))).status,
      "OK",
    );
  },
);

Deno.test("TopicIds.toLogId() finds no log for the topic ID of another cluster", () => {
  const [ours, theirs] = [new TopicIds("ours"), new TopicIds("theirs")];
  assert.equal(ours.toLogId(ours.fromLogId(7)), 7);
  assert.equal(ours.toLogId(theirs.fromLogId(7)), 0);
});
