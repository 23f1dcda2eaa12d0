/** Scripted scenarios in which Kafka producers meet a leadership transfer or a stopped node. */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import {
  FIND_COORDINATOR,
  METADATA,
} from "../../../net/protocol/kafka/messages/cluster.ts";
import { API_VERSIONS } from "../../../net/protocol/kafka/messages/connection.ts";
import { OFFSET_FETCH } from "../../../net/protocol/kafka/messages/offsets.ts";
import {
  FETCH,
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from "../../../net/protocol/kafka/messages/transactions.ts";
import {
  ConnectionClosedError,
  KafkaClient,
} from "../../support/kafka_client.ts";
import { batchOf } from "../../net/gateway/kafka/support/partition_world.ts";
import { scale } from "../../support/scale.ts";
import { KafkaJsConsumer } from "./kafkajs_consumer.ts";
import { runFor, runUntilSettled, startCluster } from "./scenario.ts";
import { KAFKA_PORT } from "./sim_sockets.ts";

const {
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
  COORDINATOR_LOAD_IN_PROGRESS,
} = KAFKA_ERROR;
const TOPICS = [{ name: "default", partitions: [0] }];

/** Starts three nodes and a producer, whose requests have the versions of KafkaJS. */
async function start() {
  const { world, machine, leader, followers } = await startCluster();
  const settle = <T>(promise: Promise<T>) => runUntilSettled(world, promise);
  const dial = async ({ name: host }, clientSoftwareName?: string) => {
    const target = { host, port: KAFKA_PORT, protocol: "", subject: "root" };
    const client = KafkaClient.over((await machine.connect(target)).asSocket);
    if (clientSoftwareName === undefined) return client;
    const software = { clientSoftwareName, clientSoftwareVersion: "1" };
    await client.request(API_VERSIONS, 3, software);
    return client;
  };
  const connect = (node, software?: string) => settle(dial(node, software));
  const first = await connect(leader);
  const ids = { transactionalId: "t", groupId: "g" };
  const init = { ...ids, transactionTimeoutMs: 600_000 };
  const epoch = await settle(first.request(INIT_PRODUCER_ID, 1, init));
  const send = async (client: KafkaClient, api, fields = {}) => {
    const response = await client.request(api, 1, {
      ...ids,
      ...epoch,
      ...fields,
    });
    return response.errorCode ?? response.topics[0].partitions[0].errorCode;
  };
  const nodes = [leader, ...followers];
  for (const node of nodes) node.isExitVisible = true;
  const getLeader = () => nodes.find(({ replica }) => replica?.isLeader)!;
  return {
    ...{ world, machine, nodes, first, settle, dial, connect, send, getLeader },
    epoch,
    call: (client, api, fields?) => settle(send(client, api, fields)),
    getState: () => getLeader().replica.sections.transactions.get("t").state,
    async transfer(to) {
      await settle(getLeader().replica.transferLeadership(to.replica.nodeId));
      await runFor(world, 200);
      assert.ok(to.replica.isLeader);
    },
  };
}

function toOffsets(committedOffset: number, metadata = "") {
  const partitions = [{ committedOffset, metadata }];
  return { topics: [{ name: "default", partitions }] };
}

const TRANSFER_COUNT = scale({ small: 6, full: 24 });

Deno.test(`a producer that never retries commits through ${TRANSFER_COUNT} transfers`, async () => {
  const { world, machine, nodes, ...rig } = await start();
  const { brokers } = await rig.settle(
    rig.first.request(METADATA, 9, { topics: [] }),
  );
  const clients = new Map<string, KafkaClient>();
  const getClient = async (name: string) => {
    if (clients.get(name)?.isClosed !== false) {
      clients.set(name, await rig.dial({ name }));
    }
    return clients.get(name)!;
  };
  const findCoordinator = async (): Promise<KafkaClient> => {
    const client = await getClient(machine.random.pick(brokers).host);
    try {
      const fields = { key: "t", keyType: 1 };
      return getClient(
        (await client.request(FIND_COORDINATOR, 2, fields)).host,
      );
    } catch (error) {
      if (!(error instanceof ConnectionClosedError)) throw error;
      return findCoordinator();
    }
  };
  let isRunning = true;
  const produce = async () => {
    for (let n = 0; isRunning; n++) {
      for (
        const [api, fields] of [
          [ADD_OFFSETS_TO_TXN, {}],
          [TXN_OFFSET_COMMIT, toOffsets(0, `${n}`)],
          [END_TXN, { committed: true }],
        ]
      ) {
        const startMs = machine.nowMs;
        const code = await rig.send(await findCoordinator(), api, fields);
        assert.equal(code, 0, `${api.name} of transaction ${n}`);
        assert.ok(machine.nowMs - startMs < 200, `${api.name} has paused`);
      }
    }
  };
  const failure = produce().catch((error) => error);
  for (let n = 1; n <= TRANSFER_COUNT; n++) await rig.transfer(nodes[n % 3]);
  isRunning = false;
  assert.ifError(await runUntilSettled(world, failure));
});

Deno.test("a former leader relays offsets, a commit and an abort", async () => {
  const { nodes: [a, b], first, call, connect, transfer, ...rig } =
    await start();
  assert.equal(await call(first, ADD_OFFSETS_TO_TXN), 0);
  await transfer(b);
  assert.equal(await call(first, TXN_OFFSET_COMMIT, toOffsets(0, "m")), 0);
  const second = await connect(b);
  await transfer(a);
  assert.equal(await call(second, END_TXN, { committed: true }), 0);
  const third = await connect(a);
  const { topics } = await rig.settle(
    third.request(OFFSET_FETCH, 5, { groupId: "g", topics: null }),
  );
  assert.equal(topics[0].partitions[0].metadata, "m");
  assert.equal(await call(third, ADD_OFFSETS_TO_TXN), 0);
  await transfer(b);
  assert.equal(await call(third, END_TXN, { committed: false }), 0);
  assert.equal(rig.getState(), "aborted");
});

Deno.test("a relayed commit does not end a later transaction", async () => {
  const { nodes: [a, b, c], first, call, connect, transfer, ...rig } =
    await start();
  const retryAndContinue = async (node) => {
    const client = await connect(node);
    assert.equal(await call(client, END_TXN, { committed: true }), 0);
    assert.equal(await call(client, ADD_OFFSETS_TO_TXN), 0);
    return client;
  };
  const assertRejected = async (client: KafkaClient, reason: string) => {
    const code = await call(client, END_TXN, { committed: true });
    assert.deepEqual([code, rig.getState()], [NOT_COORDINATOR, "open"], reason);
  };
  assert.equal(await call(first, ADD_OFFSETS_TO_TXN), 0);
  const second = await retryAndContinue(a);
  await transfer(b);
  await assertRejected(first, "retried on the former leader");
  await retryAndContinue(b);
  await assertRejected(second, "retried on the new leader");
  await transfer(a);
  await transfer(c);
  await assertRejected(second, "older than the former leader's term");
});

Deno.test("a leader closes KafkaJS's connections at its election, and no others", async () => {
  const { nodes: [, b], connect, transfer, settle } = await start();
  const clients = [await connect(b), await connect(b), await connect(b, "kgo")];
  await settle(clients[0].request(API_VERSIONS, 2, {}));
  for (const client of clients.slice(1)) {
    await settle(client.request(FIND_COORDINATOR, 2, { key: "g" }));
  }
  await transfer(b);
  assert.deepEqual(clients.map(({ isClosed }) => isClosed), [
    true,
    true,
    false,
  ]);
});

Deno.test("Metadata omits a killed node at once, and KafkaJS must refresh it once", async () => {
  const { world, nodes: [, b], first, call, settle } = await start();
  const add = () => call(first, ADD_PARTITIONS_TO_TXN, { topics: TOPICS });
  const countBrokers = async () =>
    (await settle(first.request(METADATA, 9, { topics: [] }))).brokers.length;
  assert.equal(await add(), 0);
  world.hosts.get(b.name)!.crash();
  await runFor(world, 500);
  assert.equal(await countBrokers(), 2);
  assert.deepEqual(
    [await add(), await add()],
    [COORDINATOR_LOAD_IN_PROGRESS, 0],
  );
  world.hosts.get(b.name)!.start();
  await runFor(world, 2_000);
  assert.equal(await countBrokers(), 3);
  assert.deepEqual(
    [await add(), await add()],
    [COORDINATOR_LOAD_IN_PROGRESS, 0],
  );
});

Deno.test("a new leader makes KafkaJS consumers rejoin only if a node has stopped", async () => {
  const { world, nodes: [, b], connect, transfer, ...rig } = await start();
  const fetchTwice = async (software?: string) => {
    const client = await connect(rig.getLeader(), software);
    const topics = [{ name: "default", partitions: [{ fetchOffset: 0 }] }];
    const fetch = async () =>
      (await rig.settle(client.request(FETCH, 11, { topics }))).topics[0]
        .partitions[0].errorCode;
    const errorCodes = [await fetch(), await fetch()];
    await rig.settle(client.close());
    await runFor(world, 100);
    return errorCodes;
  };
  await transfer(b);
  assert.deepEqual(await fetchTwice(), [0, 0]);
  world.hosts.get(b.name)!.crash();
  await runFor(world, 3_000);
  assert.deepEqual(await fetchTwice(), [NOT_LEADER_OR_FOLLOWER, 0]);
  // Another consumer with the same client ID must also rejoin.
  assert.deepEqual(await fetchTwice(), [NOT_LEADER_OR_FOLLOWER, 0]);
  assert.deepEqual(await fetchTwice("kgo"), [0, 0]);
  await runFor(world, 30_000);
  assert.deepEqual(await fetchTwice(), [0, 0]);
});

/** The faults after which a leader cannot tell its consumers to rejoin. */
const LEADER_FAULTS = {
  "is killed": (world, { name }) => world.hosts.get(name).crash(),
  "is cut off": (world, { name }) => {
    const peers = [...world.nodes.keys()].filter((peer) => peer !== name);
    world.network.split({ from: [name], to: peers, ways: "both" });
  },
};

for (const [event, inject] of Object.entries(LEADER_FAULTS)) {
  Deno.test(`a KafkaJS consumer returns to a former coordinator when the leader ${event}`, async () => {
    const { world, machine, nodes: [a, b, c], transfer } = await start();
    const consumer = new KafkaJsConsumer(machine);
    const pollUntil = async (isDone: () => boolean) => {
      do {
        await consumer.poll();
        await machine.pause(200);
      } while (!isDone());
      await consumer.poll();
    };
    const follow = (...nodes) =>
      runUntilSettled(
        world,
        pollUntil(() =>
          nodes.some(({ name }) => world.resolve(name) === consumer.coordinator)
        ),
        20_000,
      );
    // Afterwards, the consumer has a connection to each possible successor.
    for (const node of [b, a, c]) {
      await transfer(node);
      await follow(node);
    }
    inject(world, c);
    await follow(a, b);
  });
}

Deno.test("a leader makes a KafkaJS consumer rejoin once per term, also if a node stops later", async () => {
  const { world, nodes: [a, b, c], connect, transfer, settle } = await start();
  const client = await connect(b);
  const topics = [{ name: "default", partitions: [{ fetchOffset: 0 }] }];
  const fetch = async () =>
    (await settle(client.request(FETCH, 11, { topics }))).topics[0]
      .partitions[0].errorCode;
  await transfer(b);
  assert.equal(await fetch(), 0);
  world.hosts.get(c.name)!.crash();
  await runFor(world, 500);
  assert.deepEqual([await fetch(), await fetch()], [NOT_LEADER_OR_FOLLOWER, 0]);
  await transfer(a);
  await transfer(b);
  assert.deepEqual([await fetch(), await fetch()], [NOT_LEADER_OR_FOLLOWER, 0]);
});

Deno.test("a new leader serves a consumer that reconnects after each error", async () => {
  const { world, nodes: [a], connect, ...rig } = await start();
  world.hosts.get(a.name)!.crash();
  await runFor(world, 3_000);
  const topics = [{ name: "default", partitions: [{ fetchOffset: 0 }] }];
  for (const errorCode of [NOT_LEADER_OR_FOLLOWER, 0, 0]) {
    const client = await connect(rig.getLeader());
    const response = await rig.settle(client.request(FETCH, 11, { topics }));
    assert.equal(response.topics[0].partitions[0].errorCode, errorCode);
    await rig.settle(client.close());
    await runFor(world, 100);
  }
});

Deno.test("a leader wakes librdkafka until its offsets arrive", async () => {
  const { world, nodes: [a], call, connect } = await start();
  const stalled = await connect(a, "confluent-kafka-python");
  assert.equal(await call(stalled, ADD_OFFSETS_TO_TXN), 0);
  await runFor(world, 1_000);
  assert.ok(!stalled.isClosed);
  await runFor(world, 200);
  assert.ok(stalled.isClosed);
  const [unused, other] = [
    await connect(a, "librdkafka"),
    await connect(a, "kgo"),
  ];
  await runFor(world, 2_000);
  assert.deepEqual([unused.isClosed, other.isClosed], [true, false]);
  const last = await connect(a, "librdkafka");
  assert.equal(await call(other, TXN_OFFSET_COMMIT, toOffsets(0)), 0);
  await runFor(world, 20_000);
  assert.ok(!last.isClosed);
});

Deno.test("a new leader wakes librdkafka only if an open transaction is silent", async () => {
  const { world, nodes: [, b, c], call, connect, transfer } = await start();
  await transfer(b);
  const idle = await connect(b, "librdkafka");
  await runFor(world, 5_000);
  assert.equal(await call(idle, ADD_OFFSETS_TO_TXN), 0);
  await transfer(c);
  const stalled = await connect(c, "librdkafka");
  await runFor(world, 5_000);
  assert.ok(stalled.isClosed);
});

Deno.test("a batch on a stale connection costs Sarama and franz-go only one retry", async () => {
  const { nodes: [, b], first, epoch, call, connect, settle, transfer } =
    await start();
  assert.equal(await call(first, ADD_PARTITIONS_TO_TXN, { topics: TOPICS }), 0);
  const clients = [await connect(b, "sarama"), await connect(b, "kgo")];
  await transfer(b);
  const records = batchOf(["x"], {
    id: epoch.producerId,
    epoch: epoch.producerEpoch,
    attributes: 0x10,
  });
  const topics = [{ name: "default", partitions: [{ records }] }];
  for (const client of clients) {
    const response = client.request(PRODUCE, 7, {
      transactionalId: "t",
      acks: -1,
      topics,
    });
    await settle(assert.rejects(response, ConnectionClosedError));
  }
});
