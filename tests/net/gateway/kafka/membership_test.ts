import assert from "node:assert/strict";
import {
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";

const METADATA = Uint8Array.of(1, 2);
const JOIN = {
  sessionTimeoutMs: 60_000,
  rebalanceTimeoutMs: 60_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: METADATA }],
};

/** Runs each step against a new agent, all with the same data directory. */
async function withBrokers(
  ...steps: ((connect: () => Promise<KafkaClient>) => Promise<void>)[]
): Promise<void> {
  const directory = await Deno.makeTempDir();
  const options = {
    ...agentOptions(directory, { kind: "insecure" }),
    kafkaAddress: KAFKA_LOOPBACK,
  };
  try {
    for (const step of steps) {
      await withAgent(options, async ({ agent }) => {
        await step(() => KafkaClient.connect(agent.kafkaPort));
      });
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("membershipRoutes() take a member through its life in every version", () =>
  withBrokers(async (connect) => {
    await Promise.all(Array.from({ length: 10 }, async (_, version) => {
      await using client = await connect();
      const groupId = `group${version}`;
      let joined = await client.request(JOIN_GROUP, version, {
        ...JOIN,
        groupId,
      });
      const { memberId } = joined;
      if (version >= 4) {
        assert.deepEqual([joined.errorCode, joined.generationId], [79, -1]);
        joined = await client.request(JOIN_GROUP, version, {
          ...JOIN,
          groupId,
          memberId,
        });
      }
      assert.deepEqual(
        [joined.errorCode, joined.protocolName, joined.leader],
        [0, "range", memberId],
      );
      assert.deepEqual(joined.members, [{
        memberId,
        groupInstanceId: null,
        metadata: METADATA,
      }]);
      const member = { groupId, memberId, generationId: 1 };
      const assignment = Uint8Array.of(version);
      const synced = await client.request(SYNC_GROUP, version % 6, {
        ...member,
        assignments: [{ memberId, assignment }],
      });
      assert.deepEqual([synced.errorCode, synced.assignment], [0, assignment]);
      const before = await client.request(HEARTBEAT, version % 5, member);
      const left = await client.request(LEAVE_GROUP, version % 6, {
        ...member,
        members: [{ memberId }],
      });
      const after = await client.request(HEARTBEAT, version % 5, member);
      assert.deepEqual(
        [before.errorCode, left.errorCode, after.errorCode],
        [0, 0, 25],
      );
      assert.deepEqual(
        left.members.map(({ errorCode }) => errorCode),
        version % 6 >= 3 ? [0] : [],
      );
    }));
  }));

Deno.test("membershipRoutes() reject an invalid group ID or session timeout", () =>
  withBrokers(async (connect) => {
    await using client = await connect();
    const unnamed = await client.request(JOIN_GROUP, 5, JOIN);
    const hasty = await client.request(JOIN_GROUP, 5, {
      ...JOIN,
      groupId: "g",
      sessionTimeoutMs: 1,
    });
    assert.deepEqual([unnamed.errorCode, hasty.errorCode], [24, 26]);
  }));

Deno.test("membershipRoutes() continue a generation with a large assignment after a restart", async () => {
  const instance = { groupId: "g", groupInstanceId: "a" };
  const assignment = new Uint8Array(200_000).fill(7);
  let member = { ...instance, memberId: "", generationId: 1 };
  await withBrokers(async (connect) => {
    await using client = await connect();
    const { memberId } = await client.request(JOIN_GROUP, 9, {
      ...JOIN,
      ...instance,
    });
    member = { ...member, memberId };
    const synced = await client.request(SYNC_GROUP, 5, {
      ...member,
      assignments: [{ memberId, assignment }],
    });
    assert.deepEqual(synced.errorCode, 0);
  }, async (connect) => {
    await using client = await connect();
    assert.deepEqual((await client.request(HEARTBEAT, 4, member)).errorCode, 0);
    const { memberId, generationId, skipAssignment } = await client.request(
      JOIN_GROUP,
      9,
      { ...JOIN, ...instance },
    );
    assert.deepEqual([generationId, skipAssignment], [1, true]);
    const synced = await client.request(SYNC_GROUP, 5, { ...member, memberId });
    assert.deepEqual(synced.assignment, assignment);
    assert.deepEqual(
      (await client.request(HEARTBEAT, 4, member)).errorCode,
      82,
    );
  });
});
