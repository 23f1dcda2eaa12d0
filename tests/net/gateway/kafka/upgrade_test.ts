/** Tests a leader that has data of the previous release, before and after it raises the level. */
import assert from "node:assert/strict";
import {
  PREVIOUS_RELEASE_LEVEL,
  SUPPORTED_LEVEL,
} from "../../../../core/cluster/features/feature_levels.ts";
import { getLevelVersion } from "../../../../core/migration/levels.ts";
import { createFenceRequest } from "../../../../core/cluster/transactions/fence_label.ts";
import { reportAdminError } from "../../../../net/gateway/kafka/admin_results.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import {
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_DELETE,
} from "../../../../net/protocol/kafka/messages/offsets.ts";
import { SHARE_GROUP_HEARTBEAT } from "../../../../net/protocol/kafka/messages/share_groups.ts";
import { expireGroups } from "../../../../net/service/kafka/consumer_groups/deletions.ts";
import { TransactionExpiry } from "../../../../net/service/kafka/transactions/expiry.ts";
import { ReplicaWorld } from "../../../core/replica/support/replica_world.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { batchOf, TestBroker } from "./support/partition_world.ts";
import { Member, setUp as setUpShareGroup } from "./support/share_member.ts";
import { read, request } from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const NODE_IDS = ["a", "b", "c"];
const { COORDINATOR_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER } = KAFKA_ERROR;

/** A leader below the current level. */
interface Upgrade {
  readonly broker: TestBroker;
  /** Lets the leader raise the level, and checks that it does so in the same term. */
  raise(): Promise<void>;
}

/** Defines a test on a cluster that `prepare` has filled at the previous level. */
function testUpgrade<T>(
  name: string,
  prepare: (broker: TestBroker) => Promise<T>,
  test: (upgrade: Upgrade, prepared: T) => Promise<void>,
): void {
  Deno.test(name, async () => {
    const world = new ReplicaWorld();
    const supported = getLevelVersion(PREVIOUS_RELEASE_LEVEL);
    for (const id of NODE_IDS) await world.open(id, { supported });
    for (const id of NODE_IDS) await world.bootstrap(id, NODE_IDS);
    const previous = new TestBroker(world, await world.leader());
    await previous.create("a", "b");
    const prepared = await prepare(previous);
    previous.group.close();
    await world.stopAll();

    // The leader waits until the other members have announced their release.
    let announcement;
    const upgrade = { findMember: () => announcement, onRaised() {} };
    for (const id of NODE_IDS) await world.open(id, { upgrade });
    const broker = new TestBroker(world, await world.leader());
    const { group } = broker;
    const { term, features } = group.replica;
    group.leaderChanged();
    const expiry = new TransactionExpiry(group, assert.ifError);
    await world.time.run(100);
    const raise = async (): Promise<void> => {
      assert.equal(group.replica.upgrade.error.details.kind, "upgrade_pending");
      announcement = { supportedLevel: SUPPORTED_LEVEL, hasStopped: false };
      await world.time.run(3_000);
      assert.deepEqual([features.isCurrent, group.replica.term], [true, term]);
    };
    await test({ broker, raise }, prepared);
    expiry.stop();
    group.close();
    await world.stopAll();
  });
}

/** Joins a classic group as its only member, and returns the first error code, or 0. */
async function joinClassic(broker: TestBroker, groupId: string) {
  const joined = await broker.settled(broker.start(JOIN_GROUP, {
    groupId,
    sessionTimeoutMs: 6_000,
    rebalanceTimeoutMs: 6_000,
    protocolType: "consumer",
    protocols: [{ name: "range", metadata: new Uint8Array() }],
  }, 3));
  const { errorCode, generationId, memberId } = joined;
  const sync = { groupId, generationId, memberId };
  return errorCode || (await request(broker, SYNC_GROUP, sync)).errorCode;
}

/** Sends a request about the offset of the group "offsets", and returns its error code. */
async function changeOffset(
  broker: TestBroker,
  api,
  committedOffset = 1,
): Promise<number> {
  const { errorCode, topics } = await request(broker, api, {
    groupId: "offsets",
    topics: [{ name: "b", partitions: [{ committedOffset }] }],
  });
  return errorCode || topics[0].partitions[0].errorCode;
}

/** Joins a group with a heartbeat, and returns the error code. */
async function join(broker: TestBroker, api): Promise<number> {
  const { errorCode } = await request(broker, api, {
    groupId: api.name,
    memberId: "m",
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: ["a"],
    topicPartitions: [],
  });
  return errorCode;
}

testUpgrade(
  "Kafka writes fail with retryable codes before the raise, and succeed after it",
  (broker) => changeOffset(broker, OFFSET_COMMIT, 0),
  async ({ broker, raise }) => {
    const write = async (attempt: string) => ({
      produce: (await broker.produce("a", batchOf(["x"])))[0],
      deleteOffset: await changeOffset(broker, OFFSET_DELETE),
      commit: await changeOffset(broker, OFFSET_COMMIT),
      classic: await joinClassic(broker, attempt),
      consumer: await join(broker, CONSUMER_GROUP_HEARTBEAT),
      share: await join(broker, SHARE_GROUP_HEARTBEAT),
      init: await new TransactionalProducer(broker).init(),
      admin: await broker.settled(
        broker.service.topics.create(createTestCall(), {
          name: "new",
          partitionCount: 1,
          configs: {},
          dryRun: false,
        }).then(
          () => 0,
          (error) => reportAdminError({ reject() {} }, error).errorCode,
        ),
      ),
    });
    assert.deepEqual(await write("before"), {
      produce: NOT_LEADER_OR_FOLLOWER,
      deleteOffset: COORDINATOR_NOT_AVAILABLE,
      commit: COORDINATOR_NOT_AVAILABLE,
      classic: COORDINATOR_NOT_AVAILABLE,
      consumer: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
      share: COORDINATOR_NOT_AVAILABLE,
      init: COORDINATOR_NOT_AVAILABLE,
      admin: KAFKA_ERROR.NOT_CONTROLLER,
    });
    await raise();
    // After a failed batch without idempotence, the next one ends the connection.
    const [blocked] = await broker.produce("a", batchOf(["x"]));
    assert.equal(blocked, NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual(
      new Set(Object.values(await write("after"))),
      new Set([0]),
    );
    assert.deepEqual(await read(broker), ["0 x"]);
  },
);

testUpgrade(
  "an open transaction gets retryable codes before the raise, and commits after it",
  async (broker) => {
    const producer = new TransactionalProducer(broker);
    await producer.init(900_000);
    await producer.add("a");
    await producer.addGroup();
    return producer;
  },
  async ({ broker, raise }, previous) => {
    const producer = new TransactionalProducer(broker);
    Object.assign(producer.identity, previous.identity);
    const batch = producer.nextBatch("a", "x");
    const write = async () => {
      const codes = [];
      for (
        const send of [
          async () => (await producer.add("b"))[0],
          () => producer.produce("a", batch),
          () => producer.commitOffset(0),
          () => producer.end("commit"),
        ]
      ) {
        if (producer.connection.isClosed) {
          producer.connection = broker.connect();
        }
        codes.push(await send());
      }
      return codes;
    };
    assert.deepEqual(await write(), [
      COORDINATOR_NOT_AVAILABLE,
      NOT_LEADER_OR_FOLLOWER,
      COORDINATOR_NOT_AVAILABLE,
      COORDINATOR_NOT_AVAILABLE,
    ]);
    await raise();
    assert.deepEqual(await write(), [0, 0, 0, 0]);
    assert.deepEqual(await read(broker), ["0 x"]);
  },
);

testUpgrade(
  "a share member gets its records after the raise",
  (broker) => setUpShareGroup(broker, 2),
  async ({ broker, raise }) => {
    const member = new Member(broker, "x");
    assert.deepEqual(await member.fetch(), [KAFKA_ERROR.KAFKA_STORAGE_ERROR]);
    await raise();
    assert.deepEqual(await member.fetch(), ["0-1/1"]);
  },
);

testUpgrade(
  "members, transactions and groups that expire before the raise are removed after it",
  async (broker) => {
    assert.equal(await joinClassic(broker, "g"), 0);
    await TransactionalProducer.open(broker);
  },
  async ({ broker: { group, world }, raise }) => {
    const { consumerGroups, transactions } = group.replica;
    const describe = () => [
      consumerGroups.get("g").generation.members.length,
      transactions.get("t").state,
    ];
    await world.time.run(13_000);
    assert.deepEqual(describe(), [1, "open"]);
    await raise();
    assert.deepEqual(describe(), [0, "aborted"]);
    group.groupExpiryMs = 1;
    assert.deepEqual(await world.time.settled(expireGroups(group)), ["g"]);
  },
);

testUpgrade(
  "a recovery fence that is due before the raise ends after it",
  async (broker) => {
    assert.equal(await joinClassic(broker, "g"), 0);
    await TransactionalProducer.open(broker);
    await broker.settled(broker.node.replica.execute(createFenceRequest()));
  },
  async ({ broker: { group, world }, raise }) => {
    const { consumerGroups, transactions } = group.replica;
    await world.time.run(2_500);
    assert.ok(group.transactions.recoveryFence.isDue);
    await raise();
    assert.ok(!group.transactions.recoveryFence.isDue);
    assert.deepEqual(consumerGroups.get("g").generation.members, []);
    assert.equal(transactions.get("t").state, "empty");
  },
);

testUpgrade(
  "a linearizable read, on which readiness depends, succeeds on every node before the raise",
  () => Promise.resolve(),
  async ({ broker: { world }, raise }) => {
    const { signal } = new AbortController();
    for (const { replica } of world.nodes.values()) {
      await world.time.settled(replica.readBarrier("linearizable", signal));
      assert.equal(replica.fencedError, undefined);
    }
    await raise();
  },
);
