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
import type { ClientMachine } from "./client_machine.ts";
import type { NodeWorld } from "./node_world.ts";
import {
  HUNG_SYNC_MS,
  runFor,
  runUntilSettled,
  SETTLE_MS,
  startCluster,
} from "./scenario.ts";
import type { SimNode } from "./sim_node.ts";
import { KAFKA_PORT } from "./sim_sockets.ts";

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
