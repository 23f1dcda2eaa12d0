/**
 * Scripted scenarios in which a node misses a change of leader and cannot campaign.
 * A Kafka client keeps asking a broker for metadata while that broker responds, so
 * the node must not keep naming the former leader.
 */
import assert from "node:assert/strict";
import { toBrokerId } from "../../../net/agent/kafka_brokers.ts";
import { METADATA } from "../../../net/protocol/kafka/messages/cluster.ts";
import {
  ConnectionClosedError,
  KafkaClient,
} from "../../support/kafka_client.ts";
import { SeededRandom } from "../world/random.ts";
import { Trace } from "../world/trace.ts";
import { ClientMachine } from "./client_machine.ts";
import { NodeWorld } from "./node_world.ts";
import { drawOptions } from "./options.ts";
import type { SimNode } from "./sim_node.ts";
import { KAFKA_PORT } from "./sim_sockets.ts";

/** Three machines without random network, disk or clock faults. */
const NO_FAULTS = {
  ...drawOptions(1),
  machineCount: 3,
  loss: 0,
  duplication: 0,
  reordering: 0,
  delayMaxMs: 2,
  syncMaxMs: 1,
  fsync: { kind: "always" },
  clockSkew: 0,
  olderNodes: "none",
} as const;

const HUNG_SYNC_MS = 1e9;
/** Long enough for an election, or for a request that waits for a leader. */
const SETTLE_MS = 5_000;

Deno.test("Metadata does not name a former leader on a node that cannot reach its successor", async () => {
  const { world, machine, leader, followers } = await startCluster();
  const [stale, successor] = followers;
  assert.ok(stale && successor);
  // A node with a stalled write does not campaign.
  stale.syncMaxMs = HUNG_SYNC_MS;
  machine.client.produce("stalled").catch(() => undefined);
  await runFor(world, SETTLE_MS);
  assert.equal(await getLeaderId(machine, stale), getBrokerId(leader));
  world.network.split({
    from: [stale.name],
    to: [successor.name],
    ways: "both",
  });
  await transferLeadership(world, { from: leader, to: successor });
  assert.equal(stale.replica!.status().leaderId, leader.replica!.nodeId);
  assert.equal(await getLeaderId(machine, stale), undefined);
  world.network.heal();
  await runFor(world, SETTLE_MS);
  assert.equal(await getLeaderId(machine, stale), getBrokerId(successor));
});

Deno.test("Metadata does not name a former leader on a node whose disk hangs in a truncation", async () => {
  const { world, machine, leader: stale, followers } = await startCluster();
  const names = followers.map(({ name }) => name);
  await runUntilSettled(world, machine.client.produce("committed"));
  await runFor(world, SETTLE_MS);
  world.network.split({ from: [stale.name], to: names, ways: "both" });
  // The next leader's first append conflicts with this entry, and the truncation
  // waits for its sync.
  stale.syncMaxMs = HUNG_SYNC_MS;
  machine.client.produce("conflicting").catch(() => undefined);
  const isElecting = () =>
    followers.some(({ replica }) => replica!.leadership.role === "candidate");
  await runFor(world, SETTLE_MS, isElecting);
  world.network.heal();
  await runFor(world, SETTLE_MS);
  const from = followers.find(({ replica }) => replica!.isLeader)!;
  const to = followers.find((node) => node !== from)!;
  await transferLeadership(world, { from, to });
  assert.equal(stale.replica!.status().leaderId, from.replica!.nodeId);
  assert.equal(await getLeaderId(machine, stale), undefined);
  assert.equal(await getLeaderId(machine, from), getBrokerId(to));
});

async function startCluster() {
  const world = new NodeWorld(NO_FAULTS, new Trace({ mode: "off" }));
  world.clients.push("client");
  const machine = new ClientMachine(world, "client", new SeededRandom(1));
  for (const host of world.hosts.values()) host.start();
  await runFor(world, 30_000);
  const nodes = [...world.nodes.values()];
  const leader = nodes.find(({ replica }) => replica?.isLeader);
  assert.ok(leader);
  const followers = nodes.filter((node) => node !== leader);
  return { world, machine, leader, followers };
}

async function transferLeadership(
  world: NodeWorld,
  { from, to }: { readonly from: SimNode; readonly to: SimNode },
): Promise<void> {
  const transfer = from.replica!.transferLeadership(to.replica!.nodeId);
  await runUntilSettled(world, transfer);
  await runFor(world, SETTLE_MS);
  assert.ok(to.replica!.isLeader);
}

/**
 * Returns the broker ID of the leader in a node's Metadata response, or undefined
 * if the node closes the connection.
 */
async function getLeaderId(
  machine: ClientMachine,
  { name: host }: SimNode,
): Promise<number | undefined> {
  const { world } = machine;
  const target = { host, port: KAFKA_PORT, protocol: "", subject: "root" };
  const socket = await runUntilSettled(world, machine.connect(target));
  const client = KafkaClient.over(socket.asSocket);
  try {
    const request = client.request(METADATA, 9, {
      topics: [{ name: "default" }],
      allowAutoTopicCreation: false,
    });
    const { topics } = await runUntilSettled(world, request);
    return topics[0]!.partitions[0]!.leaderId;
  } catch (error) {
    if (!(error instanceof ConnectionClosedError)) throw error;
    return undefined;
  } finally {
    client.close();
  }
}

function getBrokerId({ replica }: SimNode): number {
  return toBrokerId(replica!.nodeId);
}

/** Runs the simulation until `promise` settles, and returns its result. */
async function runUntilSettled<T>(
  world: NodeWorld,
  promise: Promise<T>,
): Promise<T> {
  let isSettled = false;
  const markSettled = () => isSettled = true;
  promise.then(markSettled, markSettled);
  await runFor(world, SETTLE_MS, () => isSettled);
  assert.ok(isSettled, `No result after ${SETTLE_MS} ms`);
  return await promise;
}

async function runFor(
  world: NodeWorld,
  durationMs: number,
  isDone = () => false,
): Promise<void> {
  const endMs = world.events.nowMs + durationMs;
  while (!isDone() && await world.step(endMs)) {
    assert.equal(world.violation, undefined);
  }
}
