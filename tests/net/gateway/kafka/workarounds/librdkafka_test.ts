import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../../../net/protocol/kafka/error_codes.ts";
import { API_VERSIONS } from "../../../../../net/protocol/kafka/messages/connection.ts";
import {
  HEARTBEAT,
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../../../net/protocol/kafka/messages/groups.ts";
import { CREATE_TOPICS } from "../../../../../net/protocol/kafka/messages/topics.ts";
import type { KafkaClient } from "../../../../support/kafka_client.ts";
import { type Claim, GroupClient } from "../support/group_client.ts";
import { testAgent } from "../support/kafka_agent.ts";

const { FENCED_INSTANCE_ID, NONE, UNKNOWN_MEMBER_ID } = KAFKA_ERROR;
const INSTANCE = { groupId: "g", groupInstanceId: "a" };

/** Reports the name of the client's library, and creates the topic "t". */
async function setUp(
  kafka: KafkaClient,
  clientSoftwareName: string,
): Promise<void> {
  await kafka.request(API_VERSIONS, 3, {
    clientSoftwareName,
    clientSoftwareVersion: "1",
  });
  await kafka.request(CREATE_TOPICS, 5, {
    topics: [{ name: "t", numPartitions: 1, replicationFactor: -1 }],
  });
}

/** Joins as the static member, without a member ID. */
async function join(kafka: KafkaClient): Promise<Claim> {
  const { memberId, generationId } = await kafka.request(JOIN_GROUP, 5, {
    ...INSTANCE,
    sessionTimeoutMs: 60_000,
    rebalanceTimeoutMs: 60_000,
    protocolType: "consumer",
    protocols: [{ name: "range", metadata: new Uint8Array(1) }],
  });
  const claim = { ...INSTANCE, memberId, generationId };
  assert.equal((await kafka.request(SYNC_GROUP, 3, claim)).errorCode, NONE);
  return claim;
}

/** Sends a heartbeat and a commit, and returns their error codes. */
async function heartbeatAndCommit(
  kafka: KafkaClient,
  claim: Claim,
): Promise<(number | undefined)[]> {
  const { errorCode } = await kafka.request(HEARTBEAT, 3, claim);
  const group = new GroupClient(kafka, INSTANCE.groupId);
  return [errorCode, await group.commit("t", 0, claim)];
}

testAgent(
  "LibrdkafkaWorkaround lets a static member rejoin after it has cleared its member ID",
  async (kafka) => {
    await setUp(kafka, "confluent-kafka-python");
    const claim = await join(kafka);
    assert.deepEqual(
      await heartbeatAndCommit(kafka, { ...claim, memberId: "" }),
      [UNKNOWN_MEMBER_ID, UNKNOWN_MEMBER_ID],
    );
    assert.equal(await new GroupClient(kafka, INSTANCE.groupId).fetch("t"), -1);
    const rejoined = await join(kafka);
    assert.equal(rejoined.generationId, claim.generationId);
    assert.deepEqual(await heartbeatAndCommit(kafka, rejoined), [NONE, NONE]);
  },
);

testAgent(
  "LibrdkafkaWorkaround fences a static member that has been replaced",
  async (kafka) => {
    await setUp(kafka, "librdkafka");
    const replaced = await join(kafka);
    await join(kafka);
    assert.deepEqual(
      await heartbeatAndCommit(kafka, replaced),
      [FENCED_INSTANCE_ID, FENCED_INSTANCE_ID],
    );
  },
);

testAgent(
  "LibrdkafkaWorkaround fences a static member of another library that has no member ID",
  async (kafka) => {
    await setUp(kafka, "apache-kafka-java");
    const claim = await join(kafka);
    assert.deepEqual(
      await heartbeatAndCommit(kafka, { ...claim, memberId: "" }),
      [FENCED_INSTANCE_ID, FENCED_INSTANCE_ID],
    );
  },
);
