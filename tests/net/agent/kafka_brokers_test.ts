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
  address: { host: "a", port: 1 },
  clusterId: "cluster",
  leaderId: "b",
  isLeaderReachable: true,
  raftMembers: [
    { id: "a", role: "voter" },
    { id: "b", role: "voter" },
    { id: "c", role: "voter" },
    { id: "d", role: "learner" },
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
  const directory = new BrokerDirectory({
    clock: time,
    scheduler: time,
    read: () => sources,
  });
  return { time, sources, view: directory.view(new AbortController().signal) };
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

Deno.test("view() waits for the successor of an unreachable leader", async () => {
  const { time, sources, view } = startView({ isLeaderReachable: false });
  await time.run(500);
  Object.assign(sources, { leaderId: "a", isLeaderReachable: true });
  assert.equal((await time.settled(view, 100)).leader?.host, "a");
});

Deno.test("view() stops waiting for a leader or a cluster ID after two seconds", async () => {
  const leaderless = startView({ leaderId: undefined });
  assert.equal(
    (await leaderless.time.settled(leaderless.view)).leader,
    undefined,
  );
  assert.equal(leaderless.time.monotonicMs(), 2_000);
  const { time, view } = startView({ clusterId: "" });
  await assert.rejects(time.settled(view), { code: "unavailable" });
});
