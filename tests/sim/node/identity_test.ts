/**
 * Tests that node and cluster identities stay unique when a disk is wiped or
 * copied.
 */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { Trace } from "../world/trace.ts";
import { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";
import { findConvergenceProblem } from "./convergence.ts";
import { NO_FAULTS } from "./scenario.ts";

const OPTIONS = {
  ...NO_FAULTS,
  machineCount: 3,
  bootstrapMode: "first",
} as const;

const ABC = ["a", "b", "c"];

/** Returns a converged cluster that node "a" has bootstrapped. */
async function startCluster(machineCount = 3): Promise<NodeWorld> {
  const options = { ...OPTIONS, machineCount };
  const world = new NodeWorld(options, new Trace({ mode: "off" }));
  for (const host of world.hosts.values()) host.start();
  await runUntil(world, 10_000);
  assert.equal(findProblem(world, [...world.nodes.keys()]), undefined);
  return world;
}

function getNode(world: NodeWorld, name: string): SimNode {
  const node = world.nodes.get(name);
  assert.ok(node !== undefined);
  return node;
}

function findProblem(world: NodeWorld, names = ABC): string | undefined {
  return findConvergenceProblem(
    world,
    names.map((name) => getNode(world, name)),
  );
}

async function runUntil(world: NodeWorld, endMs: number): Promise<void> {
  while (await world.step(endMs));
  assert.equal(world.violation, undefined);
}

async function runFor(world: NodeWorld, forMs: number): Promise<void> {
  await runUntil(world, world.events.nowMs + forMs);
}

/**
 * Writes a record to a node and returns "acknowledged", the error code or "no
 * response".
 */
async function write(world: NodeWorld, name: string): Promise<string> {
  const records = encodeRecords([{ value: new Uint8Array([1]) }]);
  let outcome = "no response";
  getNode(world, name).replica?.propose({ records, count: 1 }).then(
    () => outcome = "acknowledged",
    (error) => outcome = `${error.code}`,
  );
  await runFor(world, 2_000);
  return outcome;
}

function wipeFirst(world: NodeWorld): void {
  world.hosts.get("a")?.crash();
  getNode(world, "a").wipe();
}

Deno.test("a node that has kept its identity but lost its log does not start", async () => {
  const world = await startCluster();
  world.hosts.get("b")?.crash();
  getNode(world, "b").loseLog();
  world.hosts.get("b")?.start();
  await runFor(world, 500);
  assert.equal(getNode(world, "b").replica, undefined);
  assert.equal(await write(world, "a"), "acknowledged");
});

Deno.test("a wiped first node without seeds does not bootstrap, and rejoins the existing cluster", async () => {
  const world = await startCluster();
  wipeFirst(world);
  world.startOverrides.set("a", { joinSeeds: [], bootstrap: false });
  await runFor(world, 5_000);
  world.hosts.get("a")?.start();
  await runFor(world, 1_000);
  assert.notEqual(await write(world, "a"), "acknowledged");
  await runFor(world, 90_000);
  assert.equal(findProblem(world), undefined);
  assert.equal(world.coverage.get("bootstrapped a cluster"), 1);
});

for (const shared of ["address", "name"] as const) {
  Deno.test(`a wiped first node that bootstraps again stops serving if it has the ${shared} of a member of the older cluster`, async () => {
    const world = await startCluster();
    wipeFirst(world);
    if (shared === "name") world.move(getNode(world, "a"));
    world.startOverrides.set("a", { joinSeeds: [], bootstrap: true });
    await runFor(world, 2_000);
    world.hosts.get("a")?.start();
    // At a new address, the clusters only discover each other through gossip,
    // which is slower.
    await runFor(world, shared === "name" ? 40_000 : 2_000);
    assert.equal(world.coverage.get("bootstrapped a cluster"), 2);
    assert.equal(await write(world, "a"), "unavailable");
    assert.match(
      getNode(world, "a").replica?.stats.appendBlocked ?? "",
      /the older cluster .* expects its node.*If this node was restored or recovered, stop the nodes of the older cluster/,
    );
    const leader = ["b", "c"].find((name) =>
      getNode(world, name).replica?.isLeader
    );
    assert.equal(await write(world, leader ?? ""), "acknowledged");
  });
}

for (const naming of ["another name", "the same name"] as const) {
  Deno.test(`a node and its clone with ${naming} both reject writes until the clone stops, and the cluster stays available`, async () => {
    const world = await startCluster();
    const original = ABC.find((name) => getNode(world, name).replica?.isLeader);
    assert.ok(original !== undefined);
    const copy = world.add("k");
    copy.disk = getNode(world, original).disk.clone();
    const nodeName = naming === "the same name" ? original : "k";
    const joinSeeds = ABC.map((name) => `${name}:8401`);
    world.startOverrides.set("k", { joinSeeds, nodeName });
    world.hosts.get("k")?.start();
    await runFor(world, 3_000);
    assert.equal(copy.nodeId, getNode(world, original).nodeId);
    assert.notEqual(await write(world, "k"), "acknowledged");
    assert.match(copy.replica?.stats.appendBlocked ?? "", /was copied/);
    const others = ABC.filter((name) => name !== original);
    assert.match(
      getNode(world, original).replica?.stats.appendBlocked ?? "",
      /was copied/,
    );
    assert.notEqual(await write(world, original), "acknowledged");
    await runFor(world, 3_000);
    const leaders = [...others, original].filter((name) =>
      getNode(world, name).replica?.isLeader
    );
    assert.equal(leaders.length, 1);
    assert.equal(await write(world, leaders[0] ?? ""), "acknowledged");
    world.hosts.get("k")?.crash();
    world.departed.add("k");
    await runFor(world, 120_000);
    assert.equal(getNode(world, original).replica?.fencedError, undefined);
    assert.equal(findProblem(world), undefined);
  });
}

Deno.test("a single node and its clone detect each other through gossip and reject writes", async () => {
  const world = await startCluster(1);
  const copy = world.add("k");
  copy.disk = getNode(world, "a").disk.clone();
  world.startOverrides.set("k", { joinSeeds: ["a:8401"], nodeName: "k" });
  world.hosts.get("k")?.start();
  await runFor(world, 3_000);
  for (const name of ["a", "k"]) {
    assert.notEqual(await write(world, name), "acknowledged");
    const { appendBlocked } = getNode(world, name).replica?.stats ?? {};
    assert.match(appendBlocked ?? "", /was copied/);
  }
});
