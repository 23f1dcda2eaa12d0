/**
 * Scripted membership scenarios for the node simulator, which random seeds
 * rarely produce.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { TAG_CLUSTER_ID } from "../../../core/membership/node_view.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import { Replica } from "../../../core/replica/replica.ts";
import { GossipPart } from "../../../net/agent/gossip_part.ts";
import { IdentityPart } from "../../../net/agent/identity_part.ts";
import { ElectionOperator } from "../world/election_operator.ts";
import { findEntries } from "../world/tail_damage.ts";
import { Trace } from "../world/trace.ts";
import { NodeWorld } from "./node_world.ts";
import { findConvergenceProblem } from "./convergence.ts";
import { NO_FAULTS } from "./scenario.ts";

const OPTIONS = { ...NO_FAULTS, machineCount: 4 } as const;

Deno.test("nodes that all restart at new addresses during a partition converge after it heals", async () => {
  const world = new NodeWorld(OPTIONS, new Trace({ mode: "off" }));
  const hosts = [...world.hosts.values()];
  for (const host of hosts) host.start();
  await runUntil(world, 30_000);
  assert.equal(findProblem(world), undefined);
  world.network.split({ from: ["a", "b"], to: ["c", "d"], ways: "both" });
  for (const host of hosts) host.crash();
  for (const node of world.nodes.values()) world.move(node);
  for (const host of hosts) host.start();
  await runUntil(world, 120_000);
  world.network.heal();
  await runUntil(world, 210_000);
  assert.equal(findProblem(world), undefined);
});

Deno.test("nodes that restart without seeds converge within ten seconds of each address change", async () => {
  const world = new NodeWorld(OPTIONS, new Trace({ mode: "off" }));
  const hosts = [...world.hosts.values()];
  for (const host of hosts) host.start();
  await runUntil(world, 30_000);
  for (const name of world.nodes.keys()) {
    world.startOverrides.set(name, { joinSeeds: [] });
  }
  for (const host of hosts) host.crash();
  for (const host of hosts) host.start();
  await runUntil(world, 40_000);
  assert.equal(findProblem(world), undefined);
  for (const node of world.nodes.values()) {
    const host = world.hosts.get(node.name);
    host?.crash();
    world.move(node);
    host?.start();
    await runUntil(world, world.events.nowMs + 10_000);
    assert.equal(findProblem(world), undefined);
  }
});

Deno.test("a cluster with a lost disk and a torn tail waits for an operator, and then replaces the node", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, machineCount: 3 },
    new Trace({ mode: "off" }),
  );
  const [hosts, nodes] = [[...world.hosts.values()], [...world.nodes.values()]];
  for (const host of hosts) host.start();
  await runUntil(world, 15_000);
  for (const host of hosts) host.crash();
  const [wiped, { disk }] = nodes;
  const lostId = wiped.lastNodeId;
  wiped.wipe();
  const { path, to } = findEntries(disk).at(-1)!;
  disk.put(
    path,
    Uint8Array.of(...disk.contentOf(path).subarray(0, to), 1, 2, 3),
  );
  for (const host of hosts) host.start();
  await runUntil(world, 60_000);
  assert(nodes.every(({ replica }) => !replica.isLeader));
  new ElectionOperator(world, (id) => id !== lostId).start();
  await runUntil(world, 90_000);
  assert(world.coverage.has("dismiss_loss"));
  assert.equal(findProblem(world), undefined);
});

/**
 * Longer than the grace period after a leave (`LEFT_GRACE_MS` in sim_node.ts).
 */
const LONG_LEAVE_MS = 45_000;

Deno.test("one of three voters keeps its vote while it is stopped for longer than the grace period", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, machineCount: 3 },
    new Trace({ mode: "off" }),
  );
  for (const host of world.hosts.values()) host.start();
  await runUntil(world, 30_000);
  const leader = [...world.nodes.values()].find((node) =>
    node.replica?.isLeader
  );
  const [stopped, lost] = [...world.nodes.values()].filter((node) =>
    node !== leader
  );
  assert.ok(stopped && lost);
  const stoppedHost = world.hosts.get(stopped.name);
  stopped.leave().then(
    () => stoppedHost?.crash(),
    (error) => world.reportViolation(error),
  );
  await runUntil(world, 30_000 + LONG_LEAVE_MS);
  world.hosts.get(lost.name)?.crash();
  stoppedHost?.start();
  await runUntil(world, world.events.nowMs + 10_000);
  const leaders = [...world.nodes.values()].filter((node) =>
    node.replica?.isLeader
  );
  assert.equal(leaders.length, 1, "two of three machines are up");
});

Deno.test("a voter is removed after its own leave, but not after a forced leave in gossip", async () => {
  const world = new NodeWorld(OPTIONS, new Trace({ mode: "off" }));
  for (const host of world.hosts.values()) host.start();
  await runUntil(world, 30_000);
  const nodes = [...world.nodes.values()];
  const leader = nodes.find((node) => node.replica?.isLeader);
  const [victim, ...others] = nodes.filter((node) => node !== leader);
  assert.ok(victim && leader);
  const voterCount = () =>
    voterIds(leader.replica!.status().configuration).length;
  const host = world.hosts.get(victim.name);
  host?.crash();
  await runUntil(world, 40_000);
  for (const node of others) node.forceLeave(victim.name);
  await runUntil(world, 40_000 + LONG_LEAVE_MS);
  const [gossipMember] = leader.members().filter(({ name }) =>
    name === victim.name
  );
  assert.equal(gossipMember?.status, "left", "gossip reports the node as left");
  assert.equal(voterCount(), 4);
  host?.start();
  await runUntil(world, world.events.nowMs + 10_000);
  victim.leave().then(
    () => host?.crash(),
    (error) => world.reportViolation(error),
  );
  await runUntil(world, world.events.nowMs + LONG_LEAVE_MS);
  assert.equal(voterCount(), 3);
});

/**
 * Maximum time to replace a node. Gossip reserves its name, and Raft its
 * membership, for 30 s.
 */
const REPLACED_MAX_MS = 45_000;

Deno.test("a wiped node that restarts at a new address replaces its old member after the grace period", async () => {
  const world = new NodeWorld(OPTIONS, new Trace({ mode: "off" }));
  for (const host of world.hosts.values()) host.start();
  await runUntil(world, 30_000);
  const lost = [...world.nodes.values()].find((node) =>
    !node.replica?.isLeader
  );
  assert.ok(lost);
  const host = world.hosts.get(lost.name);
  host?.crash();
  lost.wipe();
  world.move(lost);
  await runUntil(world, 40_000);
  host?.start();
  await runUntil(world, 30_000 + REPLACED_MAX_MS);
  assert.equal(findProblem(world), undefined);
});

Deno.test("nodes that wait for unresponsive seeds bootstrap soon after the seeds start", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, machineCount: 3, bootstrapMode: "expect" },
    new Trace({ mode: "off" }),
  );
  const lagging = ["x", "y", "z"];
  const joinSeeds = ["a", "b", "c", ...lagging].map((name) => `${name}:8401`);
  for (const name of world.nodes.keys()) {
    world.startOverrides.set(name, { joinSeeds });
  }
  for (const host of world.hosts.values()) host.start();
  await runUntil(world, 35_000);
  assert.equal(world.coverage.get("bootstrapped a cluster"), undefined);
  for (const name of lagging) {
    world.add(name);
    world.hosts.get(name)?.start();
  }
  await runUntil(world, 45_000);
  assert.equal(findProblem(world), undefined);
});

Deno.test("a new member that leads before gossip delivers the cluster ID generates no second one", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, bootstrapMode: "first" },
    new Trace({ mode: "off" }),
  );
  const nodes = [...world.nodes.values()];
  {
    using _ = hideClusterIdsInGossip();
    for (const host of world.hosts.values()) host.start();
    await runUntil(world, 20_000);
    const [first] = nodes.toSorted((a, b) => a.nodeId < b.nodeId ? -1 : 1);
    assert.equal(first.clusterId, "", "the smallest ID is not the founder's");
    findLeader(world).transferLeadership(first.nodeId);
    await runUntil(world, 50_000);
    assert.ok(first.replica.isLeader);
  }
  findLeader(world).transferLeadership(nodes[0].nodeId);
  await runUntil(world, 150_000);
  assert.equal(findProblem(world), undefined);
});

Deno.test("initial voters get the ID of a founder that fails before gossip delivers it", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, machineCount: 3, bootstrapMode: "expect" },
    new Trace({ mode: "off" }),
  );
  using _ = hideClusterIdsInGossip();
  for (const host of world.hosts.values()) host.start();
  await runUntil(world, 20_000);
  const [founder, ...others] = [...world.nodes.values()]
    .sort((a, b) => a.nodeId < b.nodeId ? -1 : 1);
  const { clusterId } = founder;
  assert.notEqual(clusterId, "");
  world.hosts.get(founder.name).crash();
  await runUntil(world, 30_000);
  assert.deepEqual(others.map((it) => it.clusterId), [clusterId, clusterId]);
});

Deno.test("nodes store the cluster ID once their full disks have space again", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, machineCount: 3, bootstrapMode: "expect" },
    new Trace({ mode: "off" }),
  );
  const { adopt } = IdentityPart.prototype;
  IdentityPart.prototype.adopt = () =>
    Promise.reject(new ProglogError("disk_full", "The disk is full"));
  try {
    for (const host of world.hosts.values()) host.start();
    await runUntil(world, 20_000);
  } finally {
    IdentityPart.prototype.adopt = adopt;
  }
  await runUntil(world, 25_000);
  assert.equal(findProblem(world), undefined);
});

Deno.test("members generate a cluster ID after the removal of a founder that stored none", async () => {
  const world = new NodeWorld(
    { ...OPTIONS, machineCount: 3, bootstrapMode: "expect" },
    new Trace({ mode: "off" }),
  );
  // The first entry of this cluster has no creation time.
  const { bootstrap } = Replica.prototype;
  Replica.prototype.bootstrap = function (members) {
    return bootstrap.call(this, members);
  };
  const { adopt } = IdentityPart.prototype;
  IdentityPart.prototype.adopt = () => new Promise(() => {});
  try {
    for (const host of world.hosts.values()) host.start();
    await runUntil(world, 20_000);
  } finally {
    IdentityPart.prototype.adopt = adopt;
    Replica.prototype.bootstrap = bootstrap;
  }
  const [founder, ...others] = [...world.nodes.values()]
    .sort((a, b) => a.nodeId < b.nodeId ? -1 : 1);
  const { nodeId: id } = founder;
  world.hosts.get(founder.name).crash();
  await runUntil(world, 30_000);
  findLeader(world).changeMembership({ kind: "remove", id });
  await runUntil(world, 90_000);
  assert.deepEqual(others.map(({ clusterId }) => clusterId), ["", ""]);
  await runUntil(world, 120_000);
  assert.notEqual(others[0].clusterId, "");
  assert.equal(others[1].clusterId, others[0].clusterId);
});

/** Removes the cluster IDs from every node's view of gossip, until disposal. */
function hideClusterIdsInGossip() {
  const { members } = GossipPart.prototype;
  GossipPart.prototype.members = function () {
    return members.call(this).map((member) => (
      { ...member, tags: { ...member.tags, [TAG_CLUSTER_ID]: "" } }
    ));
  };
  return { [Symbol.dispose]: () => GossipPart.prototype.members = members };
}

function findLeader(world: NodeWorld) {
  return [...world.nodes.values()].find(({ replica }) => replica?.isLeader)
    .replica;
}

function findProblem(world: NodeWorld): string | undefined {
  return findConvergenceProblem(world, [...world.nodes.values()]);
}

async function runUntil(world: NodeWorld, endMs: number): Promise<void> {
  while (await world.step(endMs));
  assert.equal(world.violation, undefined);
}
