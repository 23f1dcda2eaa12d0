/** Tests that every transactional producer is fenced when history may have been lost. */
import assert from "node:assert/strict";
import { createLabelCommand } from "../../../../core/cluster/features/feature_state.ts";
import { CONSUMER_GROUPS } from "../../../../core/cluster/section_tags.ts";
import { createFenceRequest } from "../../../../core/cluster/transactions/fence_label.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { LOG_LABELS_MAX } from "../../../../core/limits.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { INIT_PRODUCER_ID } from "../../../../net/protocol/kafka/messages/records.ts";
import { saveGeneration } from "../../../../net/service/kafka/consumer_groups/group_store.ts";
import { TransactionExpiry } from "../../../../net/service/kafka/transactions/expiry.ts";
import { blackOut } from "../../../core/replica/support/last_entry.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { TestBroker, testBroker } from "./support/partition_world.ts";
import { delayBatches, failOver, read } from "./support/transaction_helpers.ts";
import { TransactionalProducer } from "./support/transactional_producer.ts";

const { open } = TransactionalProducer;

function requestFence(broker: TestBroker) {
  return broker.settled(broker.node.replica.execute(createFenceRequest()));
}

async function commit(broker: TestBroker, options) {
  const producer = await open(broker, options);
  assert.equal(await producer.end("commit"), 0);
  return producer;
}

/** Stores the group "g" with the member "m". */
async function storeMember(broker: TestBroker): Promise<void> {
  const member = {
    id: "m",
    clientId: "",
    clientHost: "",
    sessionTimeoutMs: 60_000,
    rebalanceTimeoutMs: 60_000,
    metadata: new Uint8Array(),
    assignment: new Uint8Array(),
  };
  const generation = {
    id: 1,
    protocolType: "consumer",
    protocolName: "range",
    leaderId: "m",
    members: [member],
  };
  await broker.settled(
    saveGeneration(broker.group, { groupId: "g", owner: "", generation }),
  );
}

/** Returns the error of a commit by the member of `storeMember`, if any. */
async function checkCommit(broker: TestBroker): Promise<string | undefined> {
  await broker.settled(broker.group.leaderTerm.confirm());
  return broker.group.coordinator.checkCommit("g", {
    generationId: 1,
    memberId: "m",
  });
}

testBroker(
  "RecoveryFence fences idle and open producers",
  async (broker) => {
    const { transactions } = broker.node.replica.sections;
    const producers = [
      await commit(broker, { id: "idle", value: "committed" }),
      await open(broker, { id: "open", value: "open" }),
    ];
    await requestFence(broker);
    for (const producer of producers) await producer.assertFenced();
    const successor = await open(broker, { id: "idle", value: "new" });
    for (const producer of producers) await producer.assertFenced();
    assert.equal(await successor.end("commit"), 0);
    assert.deepEqual(await read(broker), ["0 committed", "2 new"]);
    assert.equal(transactions.get("open")?.owner, "root");
    await requestFence(broker);
    await commit(broker, { id: "other" });
    await successor.assertFenced();
  },
);

testBroker(
  "RecoveryFence runs once after a forced election, and reissues no lost epoch",
  async (broker) => {
    const { world, node } = broker;
    const halfDone = await commit(broker, { id: "half", value: "kept" });
    await commit(broker, { id: "bumped", value: "kept" });
    await world.converge();
    const ids = world.getFollowers(node).map(({ id }) => id);
    for (const id of ids) {
      await world.stop(id);
      await world.open(id, { fsync: { kind: "never" } });
      await world.time.run(500);
    }
    await halfDone.add("a");
    assert.equal(await halfDone.produce("a", "lost"), 0);
    const producers = [
      halfDone,
      await open(broker, { id: "bumped", value: "lost" }),
      await open(broker, { id: "created", value: "lost" }),
    ];
    await blackOut(world);
    for (const id of ids) await world.open(id, { raft: { doubtMaxMs: 2_000 } });
    const forced = new TestBroker(world, await world.leader(ids));
    assert.equal(
      forced.node.replica.sections.transactions.get("created"),
      undefined,
    );
    const successor = await open(forced, { id: "bumped", value: "new" });
    for (const producer of producers) {
      producer.connection = forced.connect();
      await producer.assertFenced();
    }
    await world.stop(forced.node.id);
    await world.open(forced.node.id);
    const next = new TestBroker(world, await world.leader(ids));
    successor.connection = next.connect();
    assert.equal(await successor.end("commit"), 0);
    assert.deepEqual(await read(next), ["0 kept", "1 kept", "2 new"]);
  },
);

for (const hasLostHistory of [false, true]) {
  testBroker(
    `a new leader ${
      hasLostHistory ? "removes" : "keeps"
    } the members of a group ${
      hasLostHistory ? "after" : "without"
    } a loss of history`,
    async (broker) => {
      await storeMember(broker);
      if (hasLostHistory) await requestFence(broker);
      const { broker: next } = await failOver(broker);
      assert.equal(
        await checkCommit(next),
        hasLostHistory ? "unknown_member" : undefined,
      );
      await next.world.time.run(500);
      assert.equal(
        next.node.replica.sections.consumerGroups.get("g").generation.members
          .length,
        hasLostHistory ? 0 : 1,
      );
    },
  );
}

testBroker(
  "TransactionExpiry ends a fence without transactions, so that later leaders keep the members",
  async (broker) => {
    await requestFence(broker);
    const expiry = new TransactionExpiry(broker.group, assert.ifError);
    await broker.world.time.run(1_500);
    expiry.stop();
    await storeMember(broker);
    const { broker: next } = await failOver(broker);
    assert.equal(await checkCommit(next), undefined);
  },
);

/** Passes the commands for consumer groups to `execute` instead of the replica. */
function interceptGroupCommands(
  { node: { replica } }: TestBroker,
  execute: () => Promise<never>,
): () => void {
  const original = replica.execute.bind(replica);
  replica.execute = (command) =>
    command.section === CONSUMER_GROUPS ? execute() : original(command);
  return () => replica.execute = original;
}

/** Rejects like a command that the leader did not accept. */
function rejectCommand(): Promise<never> {
  return Promise.reject(
    new ProglogError("unavailable", "The test rejects the command"),
  );
}

for (
  const [state, execute] of [
    ["is in flight", () => new Promise<never>(() => {})],
    ["has failed", rejectCommand],
  ] as const
) {
  testBroker(
    `RecoveryFence stays due for the next leader while the removal of members ${state}`,
    async (broker) => {
      await commit(broker, {});
      await storeMember(broker);
      await requestFence(broker);
      interceptGroupCommands(broker, execute);
      assert.equal(await checkCommit(broker), "unknown_member");
      const expiry = new TransactionExpiry(broker.group, assert.ifError);
      await broker.world.time.run(1_500);
      expiry.stop();
      const { broker: next } = await failOver(broker);
      assert.equal(await checkCommit(next), "unknown_member");
    },
  );
}

testBroker(
  "RecoveryFence admits producers once a failed removal of members is stored",
  async (broker) => {
    await storeMember(broker);
    await requestFence(broker);
    const stopIntercepting = interceptGroupCommands(broker, rejectCommand);
    assert.equal(
      await new TransactionalProducer(broker).init(),
      KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
    );
    stopIntercepting();
    await broker.world.time.run(3_000);
    await commit(broker, {});
    const { generation } = broker.node.replica.sections.consumerGroups.get("g");
    assert.deepEqual(generation.members, []);
  },
);

testBroker("RecoveryFence aborts a batch that is in flight", async (broker) => {
  delayBatches(broker);
  const producer = await open(broker);
  producer.connection.produce("a", [producer.nextBatch("a", "in flight")]);
  await broker.world.time.run(10);
  await requestFence(broker);
  await commit(broker, { id: "other", value: "new" });
  assert.deepEqual(await read(broker), ["2 new"]);
});

for (const commandCount of [1, 2, 3]) {
  testBroker(
    `RecoveryFence is repeated by the next leader after ${commandCount} of its commands`,
    async (broker) => {
      const { replica } = broker.node;
      const producer = await open(broker);
      await requestFence(broker);
      const execute = replica.execute.bind(replica);
      let remaining = commandCount;
      replica.execute = (command) =>
        remaining-- > 0 ? execute(command) : new Promise(() => {});
      broker.group.transactions.recoveryFence.run();
      await broker.world.time.until(() => remaining < 0);
      const { broker: next } = await failOver(broker);
      producer.connection = next.connect();
      await producer.assertFenced();
      await commit(next, { value: "new" });
      assert.deepEqual(await read(next), ["1 new"]);
    },
  );
}

testBroker(
  "TransactionExpiry runs a requested fence, so that readers do not wait",
  async (broker) => {
    await open(broker);
    await commit(broker, { id: "other", value: "behind" });
    await requestFence(broker);
    const expiry = new TransactionExpiry(broker.group, assert.ifError);
    await broker.world.time.run(1_500);
    expiry.stop();
    assert.deepEqual(await read(broker), ["1 behind"]);
  },
);

testBroker(
  "RecoveryFence lets a later producer continue after its ID was evicted",
  async (broker) => {
    await requestFence(broker);
    const producer = await commit(broker, {});
    await broker.settled(
      broker.group.transactions.execute({
        kind: "evict",
        idleBeforeMs: 2 ** 50,
      }),
    );
    assert.deepEqual(await producer.add("a"), [
      KAFKA_ERROR.INVALID_PRODUCER_ID_MAPPING,
    ]);
    const response = await producer.request(INIT_PRODUCER_ID, {
      transactionTimeoutMs: 1,
    }, 4);
    assert.equal(response.errorCode, 0);
  },
);

testBroker(
  "EndRestore fences nothing when it is repeated after the restore",
  async (broker) => {
    const producer = await open(broker);
    await broker.settled(
      broker.service.restores.end(createTestCall(), { backupId: "earlier" }),
    );
    assert.equal(await producer.end("commit"), 0);
  },
);

testBroker(
  "RecoveryFence keeps every ID if two new producer IDs collide",
  async (broker) => {
    for (const id of ["first", "second"]) await commit(broker, { id });
    await requestFence(broker);
    const numbers = [2, 2, 4];
    broker.group.random = { nextU32: () => numbers.shift() };
    await broker.settled(broker.group.transactions.recoveryFence.run());
    assert.equal(broker.node.replica.sections.transactions.size, 2);
  },
);

testBroker(
  "RecoveryFence completes although the default topic has all of its labels, and logs that once",
  async (broker) => {
    const { group, world, node: { replica } } = broker;
    const setLabel = (n: number, value: string) =>
      broker.settled(replica.execute(createLabelCommand(`label${n}`, value)));
    const producer = await open(broker);
    for (let n = 0; n < LOG_LABELS_MAX; n++) await setLabel(n, "x");
    const warnings: unknown[][] = [];
    group.warn = (...args) => warnings.push(args);
    Object.defineProperty(group.replica, "forcedElectionTerm", { value: 1 });
    const expiry = new TransactionExpiry(group, assert.ifError);
    await world.time.run(1_500);
    assert.equal(replica.sections.transactions.open.size, 0);
    await world.time.run(3_000);
    expiry.stop();
    await producer.assertFenced();
    await commit(broker, {});
    assert.deepEqual(warnings.map(([, fields]) => fields), [{
      cause: "forced election",
      ids: 1,
    }]);
  },
);
