/** Tests the view of the cluster that Kafka clients get. */
import assert from "node:assert/strict";
import {
  BrokerDirectory,
  type BrokerSources,
  toBrokerId,
} from "../../../net/agent/kafka_brokers.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** Node a follows b. Node c has failed, d has no Kafka port, and e is no member. */
const SOURCES: BrokerSources = {
  nodeId: "a",
  listener: {
    name: "ssl",
    protocol: "ssl",
    isPrimary: true,
    address: { host: "a", port: 1 },
  },
  clusterId: "cluster",
  leaderId: "b",
  isLeaderReachable: true,
  raftMembers: [
    { id: "a", name: "node-a", role: "voter" },
    { id: "b", name: "node-b", role: "voter" },
    { id: "c", name: "node-c", role: "voter" },
    { id: "d", name: "node-d", role: "learner" },
  ],
  gossipMembers: [
    { status: "alive", tags: { node_id: "b", kafka_addr: "b:2" } },
    { status: "failed", tags: { node_id: "c", kafka_addr: "c:3" } },
    { status: "alive", tags: { node_id: "d" } },
    { status: "alive", tags: { node_id: "e", kafka_addr: "e:5" } },
  ],
};

function startView(overrides: Partial<BrokerSources>) {
  const time = new VirtualTime();
  const sources = { ...SOURCES, ...overrides };
  const reportedLeaders: string[] = [];
  const directory = new BrokerDirectory({
    clock: time,
    scheduler: time,
    read: () => sources,
    onLeaderWithoutAddress: (name) => reportedLeaders.push(name),
  });
  const view = directory.view(new AbortController().signal);
  return { time, sources, directory, view, reportedLeaders };
}

Deno.test("toBrokerId() is the low 24 bits of the CRC-32", () => {
  assert.equal(toBrokerId("123456789"), 0xf43926);
});

Deno.test("view() lists the running members that serve Kafka", async () => {
  const { brokers, leader, voterIds } = await startView({}).view;
  assert.deepEqual(brokers.map(({ host }) => host), ["a", "b"]);
  assert.deepEqual(leader, { id: toBrokerId("b"), host: "b", port: 2 });
  assert.deepEqual(voterIds, ["a", "b", "c"].map(toBrokerId));
});

Deno.test("view() names a leader that is missing from this node's configuration", async () => {
  const { time, view } = startView({ leaderId: "e" });
  const { brokers, leader } = await time.settled(view);
  assert.deepEqual(leader, { id: toBrokerId("e"), host: "e", port: 5 });
  assert.deepEqual(brokers.map(({ host }) => host), ["a", "b", "e"]);
});

Deno.test("view() waits for the successor of an unreachable leader", async () => {
  const { time, sources, view } = startView({ isLeaderReachable: false });
  await time.run(500);
  Object.assign(sources, { leaderId: "a", isLeaderReachable: true });
  assert.equal((await time.settled(view, 100)).leader?.host, "a");
});

Deno.test("view() stops waiting for a leader or a cluster ID after two seconds", async () => {
  const leaderless = startView({
    leaderId: undefined,
    raftMembers: SOURCES.raftMembers.slice(0, 1),
  });
  assert.equal(
    (await leaderless.time.settled(leaderless.view)).leader,
    undefined,
  );
  assert.equal(leaderless.time.monotonicMs(), 2_000);
  const { time, view } = startView({ clusterId: "" });
  await assert.rejects(time.settled(view), { code: "unavailable" });
});

Deno.test("view() rejects on a node that is cut off from the leader", async () => {
  for (const leaderId of [undefined, "b"]) {
    const { time, view } = startView({ leaderId, isLeaderReachable: false });
    await assert.rejects(time.settled(view), /no contact with a leader/);
    assert.equal(time.monotonicMs(), 2_000);
  }
});

Deno.test("view() waits only once while the node stays cut off", async () => {
  const { time, sources, directory, view } = startView({ leaderId: undefined });
  const viewAgain = () =>
    time.settled(directory.view(new AbortController().signal));
  await assert.rejects(time.settled(view));
  await assert.rejects(viewAgain());
  assert.equal(time.monotonicMs(), 2_000);
  sources.leaderId = "b";
  assert.equal((await viewAgain()).leader?.host, "b");
  sources.leaderId = undefined;
  await assert.rejects(viewAgain());
  assert.equal(time.monotonicMs(), 4_000);
});

Deno.test("view() reports a leader only if it is known to have no Kafka address", async () => {
  const findReported = async (overrides: Partial<BrokerSources>) => {
    const { time, view, reportedLeaders } = startView(overrides);
    await time.settled(view);
    return reportedLeaders;
  };
  assert.deepEqual(await findReported({ leaderId: "d" }), ["node-d"]);
  assert.deepEqual(await findReported({ leaderId: "b" }), []);
  assert.deepEqual(await findReported({ gossipMembers: [] }), []);
  assert.deepEqual(await findReported({ leaderId: "c" }), []);
});

Deno.test("refusesConnections() holds from a failed view until there is a leader", async () => {
  const { time, sources, directory, view } = startView({ leaderId: undefined });
  assert.equal(directory.refusesConnections(), false);
  await assert.rejects(time.settled(view));
  for (let n = 0; n < 3; n++) {
    await time.run(8_000);
    assert.equal(directory.refusesConnections(), true);
  }
  sources.leaderId = "b";
  assert.equal(directory.refusesConnections(), false);
  // An election alone refuses no client.
  sources.leaderId = undefined;
  assert.equal(directory.refusesConnections(), false);
});
