// Scenarios of the consumer protocol (KIP-848) in which Apache Kafka once had a bug.

import assert from "node:assert/strict";
import {
  decodeAssignment,
  encodeAssignment,
  encodeSubscription,
} from "../../../../core/kafka/consumer_protocol.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_DESCRIBE } from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import {
  HEARTBEAT,
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { CREATE_TOPICS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { until } from "../../../e2e/support/process.ts";
import { HeartbeatMember } from "../../../support/heartbeat_member.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";

/** A topic with four partitions. */
const TOPIC = "orders";
const STATIC = { instanceId: "instance" };

/** The requests of one group. */
class Group {
  readonly kafka: KafkaClient;
  readonly groupId = `${TOPIC}-${crypto.randomUUID()}`;

  constructor(kafka: KafkaClient) {
    this.kafka = kafka;
  }

  /** Joins with the consumer protocol, and waits for `count` partitions. */
  async join(memberId: string, count: number, fields = {}) {
    const { kafka, groupId } = this;
    const member = new HeartbeatMember(kafka, {
      groupId,
      memberId,
      subscribedTopicNames: [TOPIC],
      ...fields,
    });
    await untilOwns(member, count);
    return member;
  }

  /** Joins as a static classic member, and returns its identity. */
  async joinClassic(topics = [TOPIC]) {
    const identity = {
      groupId: this.groupId,
      groupInstanceId: STATIC.instanceId,
    };
    const { errorCode, memberId, generationId } = await this.kafka.request(
      JOIN_GROUP,
      5,
      {
        ...identity,
        sessionTimeoutMs: 60_000,
        rebalanceTimeoutMs: 60_000,
        protocolType: "consumer",
        protocols: [{
          name: "range",
          metadata: encodeSubscription({ topics }),
        }],
      },
    );
    assert.equal(errorCode, 0);
    return { ...identity, memberId, generationId };
  }

  async describe() {
    const request = { groupIds: [this.groupId] };
    return (await this.kafka.request(CONSUMER_GROUP_DESCRIBE, 1, request))
      .groups[0];
  }
}

function untilOwns(member: HeartbeatMember, count: number, fields = {}) {
  return until(`the member owns ${count} partitions`, async () => {
    const { errorCode, errorMessage } = await member.heartbeat(fields);
    assert.equal(errorCode, 0, `${errorCode}: ${errorMessage}`);
    return member.owned.length === count;
  }, 20_000);
}

const SCENARIOS: Record<string, (group: Group) => Promise<void>> = {
  async "a known member can join again with epoch 0"(group) {
    const [a, b] = [await group.join("a", 4), await group.join("b", 0)];
    await untilOwns(a, 2);
    a.reset();
    await untilOwns(a, 2);
    await untilOwns(b, 2);
  },

  async "a partition that returns during its revocation keeps one owner"(
    group,
  ) {
    const [a, b] = [await group.join("a", 4), await group.join("b", 0)];
    const unrevoked = { topicPartitions: a.assignment };
    await untilOwns(a, 2);
    await b.heartbeat({ memberEpoch: -1 });
    await a.heartbeat(unrevoked);
    await untilOwns(a, 4);
    const c = await group.join("c", 0);
    await untilOwns(a, 2);
    await c.heartbeat();
    assert.deepEqual(c.owned, []);
  },

  async "an acknowledgment counts although the target has changed"(group) {
    const [a, b] = [await group.join("a", 4), await group.join("b", 0)];
    await untilOwns(a, 2);
    await b.heartbeat({ memberEpoch: -1 });
    await a.heartbeat();
    await untilOwns(a, 4, { topicPartitions: null });
  },

  async "the removal of a pattern reassigns its partitions"(group) {
    const pattern = {
      subscribedTopicNames: [],
      subscribedTopicRegex: `${TOPIC}.*`,
    };
    const [a, b] = [
      await group.join("a", 4, pattern),
      await group.join("b", 0),
    ];
    await until("the other member owns all partitions", async () => {
      await a.heartbeat({ subscribedTopicRegex: "" });
      await b.heartbeat();
      return b.owned.length === 4;
    });
  },

  async "the assignment epoch of an empty group is its group epoch"(group) {
    await (await group.join("a", 4)).heartbeat({ memberEpoch: -1 });
    const { groupState, groupEpoch, assignmentEpoch } = await group.describe();
    assert.deepEqual([groupState, assignmentEpoch], ["Empty", groupEpoch]);
  },

  async "a commit that races with a new epoch succeeds"(group) {
    const a = await group.join("a", 4);
    const generationId = a.epoch;
    await group.join("b", 0);
    await untilOwns(a, 2);
    await a.heartbeat();
    assert(a.epoch > generationId);
    const [partitionIndex] = a.assignment[0].partitions;
    const { topics } = await group.kafka.request(OFFSET_COMMIT, 9, {
      groupId: group.groupId,
      memberId: "a",
      generationId,
      topics: [{ name: TOPIC, partitions: [{ partitionIndex }] }],
    });
    assert.equal(topics[0].partitions[0].errorCode, 0);
  },

  async "an upgrade accepts a classic member without an assignment"(group) {
    await group.joinClassic();
    await group.join("a", 2);
  },

  async "a static member replaces a classic one that has not left"(group) {
    const old = await group.joinClassic();
    const assignment = encodeAssignment([{
      topic: TOPIC,
      partitions: [0, 1, 2, 3],
    }]);
    await group.kafka.request(SYNC_GROUP, 3, {
      ...old,
      assignments: [{ memberId: old.memberId, assignment }],
    });
    await group.join("a", 4, STATIC);
    const { errorCode } = await group.kafka.request(HEARTBEAT, 3, old);
    assert.equal(errorCode, KAFKA_ERROR.FENCED_INSTANCE_ID);
  },

  async "the replacement of the last static member downgrades the group"(
    group,
  ) {
    await (await group.join("a", 4, STATIC)).heartbeat({ memberEpoch: -2 });
    await group.joinClassic();
    assert.equal(
      (await group.describe()).errorCode,
      KAFKA_ERROR.GROUP_ID_NOT_FOUND,
    );
  },

  async "a downgrade with a new subscription does not keep the old assignment"(
    group,
  ) {
    await (await group.join("a", 4, STATIC)).heartbeat({ memberEpoch: -2 });
    const member = await group.joinClassic([`${TOPIC}-other`]);
    const { assignment } = await group.kafka.request(SYNC_GROUP, 3, member);
    assert.deepEqual(decodeAssignment(assignment), []);
  },
};

Deno.test("ConsumerGroupHeartbeat handles races and migrations", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await kafka.request(CREATE_TOPICS, 5, {
    topics: [{ name: TOPIC, numPartitions: 4, replicationFactor: 1 }],
    timeoutMs: 30_000,
  });
  for (const [name, run] of Object.entries(SCENARIOS)) {
    await t.step(name, () => run(new Group(kafka)));
  }
});
