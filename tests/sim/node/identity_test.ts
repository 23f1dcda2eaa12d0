/**
 * Tests that node and cluster identities stay unique when a disk is wiped or
 * copied.
 */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../core/log/record.ts";
import { Trace } from "../world/trace.ts";
import { NodeWorld } from "./node_world.ts";
import { simulateNodes } from "./node_simulation.ts";
import { drawCopies, drawOptions } from "./options.ts";
import type { SimNode } from "./sim_node.ts";
import { whyApart } from "./together.ts";

/** Options without random network, disk or clock faults. */
const QUIET = {
  ...drawOptions(1),
  machineCount: 3,
  founding: "first",
  loss: 0,
  duplication: 0,
  reordering: 0,
  delayMaxMs: 2,
  syncMaxMs: 1,
  fsync: { kind: "always" },
  clockSkew: 0,
  olderNodes: "none",
} as const;

const ABC = ["a", "b", "c"];

/** Returns a converged cluster that node "a" has bootstrapped. */
async function founded(machineCount = 3): Promise<NodeWorld> {
  const options = { ...QUIET, machineCount };
  const world = new NodeWorld(options, new Trace({ mode: "off" }));
  for (const host of world.hosts.values()) host.start();
  await until(world, 30_000);
  assert.equal(apart(world, [...world.nodes.keys()]), undefined);
  return world;
}

function nodeOf(world: NodeWorld, name: string): SimNode {
  const node = world.nodes.get(name);
  assert.ok(node !== undefined);
  return node;
}

function apart(world: NodeWorld, names = ABC): string | undefined {
  return whyApart(world, names.map((name) => nodeOf(world, name)));
}

async function until(world: NodeWorld, endMs: number): Promise<void> {
  while (await world.step(endMs));
  assert.equal(world.violation, undefined);
}

async function wait(world: NodeWorld, forMs: number): Promise<void> {
  await until(world, world.events.nowMs + forMs);
}

/**
 * Writes a record to a node and returns "acknowledged", the error code or "no
 * response".
 */
async function write(world: NodeWorld, name: string): Promise<string> {
  const records = encodeRecords([{ value: new Uint8Array([1]) }]);
  let outcome = "no response";
  nodeOf(world, name).replica?.propose({ records, count: 1 }).then(
    () => outcome = "acknowledged",
    (error) => outcome = `${error.code}`,
  );
  await wait(world, 2_000);
  return outcome;
}

function wipeFirst(world: NodeWorld): void {
  world.hosts.get("a")?.crash();
  nodeOf(world, "a").wipe();
}

Deno.test("a wiped first node without seeds does not bootstrap, and rejoins the existing cluster", async () => {
  const world = await founded();
  wipeFirst(world);
  world.starts.set("a", { joinSeeds: [], bootstrap: false });
  await wait(world, 5_000);
  world.hosts.get("a")?.start();
  await wait(world, 1_000);
  assert.notEqual(await write(world, "a"), "acknowledged");
  await wait(world, 90_000);
  assert.equal(apart(world), undefined);
  assert.equal(world.sights.get("bootstrapped a cluster"), 1);
});

for (const place of ["address", "name"] as const) {
  Deno.test(`a wiped first node that bootstraps again stops serving if it has the ${place} of a member of the older cluster`, async () => {
    const world = await founded();
    wipeFirst(world);
    if (place === "name") world.move(nodeOf(world, "a"));
    world.starts.set("a", { joinSeeds: [], bootstrap: true });
    await wait(world, 2_000);
    world.hosts.get("a")?.start();
    // At a new address, the clusters only discover each other through gossip,
    // which is slower.
    await wait(world, place === "name" ? 40_000 : 2_000);
    assert.equal(world.sights.get("bootstrapped a cluster"), 2);
    assert.equal(await write(world, "a"), "unavailable");
    assert.match(
      nodeOf(world, "a").replica?.stats.appendBlocked ?? "",
      /the older cluster .* expects its member/,
    );
    const leader = ["b", "c"].find((name) =>
      nodeOf(world, name).replica?.isLeader
    );
    assert.equal(await write(world, leader ?? ""), "acknowledged");
  });
}

for (const twin of ["another name", "the same name"] as const) {
  Deno.test(`a node and its clone with ${twin} both reject writes until the clone stops, and the cluster stays available`, async () => {
    const world = await founded();
    const original = ABC.find((name) => nodeOf(world, name).replica?.isLeader);
    assert.ok(original !== undefined);
    const copy = world.add("k");
    copy.disk = nodeOf(world, original).disk.clone();
    const nodeName = twin === "the same name" ? original : "k";
    const joinSeeds = ABC.map((name) => `${name}:8401`);
    world.starts.set("k", { joinSeeds, nodeName });
    world.hosts.get("k")?.start();
    await wait(world, 3_000);
    assert.equal(copy.nodeId, nodeOf(world, original).nodeId);
    assert.notEqual(await write(world, "k"), "acknowledged");
    assert.match(copy.replica?.stats.appendBlocked ?? "", /was copied/);
    const others = ABC.filter((name) => name !== original);
    assert.match(
      nodeOf(world, original).replica?.stats.appendBlocked ?? "",
      /was copied/,
    );
    assert.notEqual(await write(world, original), "acknowledged");
    await wait(world, 3_000);
    const leaders = [...others, original].filter((name) =>
      nodeOf(world, name).replica?.isLeader
    );
    assert.equal(leaders.length, 1);
    assert.equal(await write(world, leaders[0] ?? ""), "acknowledged");
    world.hosts.get("k")?.crash();
    world.gone.add("k");
    await wait(world, 120_000);
    assert.equal(nodeOf(world, original).replica?.fenced, undefined);
    assert.equal(apart(world), undefined);
  });
}

Deno.test("a single node and its clone detect each other through gossip and reject writes", async () => {
  const world = await founded(1);
  const copy = world.add("k");
  copy.disk = nodeOf(world, "a").disk.clone();
  world.starts.set("k", { joinSeeds: ["a:8401"], nodeName: "k" });
  world.hosts.get("k")?.start();
  await wait(world, 3_000);
  for (const name of ["a", "k"]) {
    assert.notEqual(await write(world, name), "acknowledged");
    const { appendBlocked } = nodeOf(world, name).replica?.stats ?? {};
    assert.match(appendBlocked ?? "", /was copied/);
  }
});

/** The number of seeds to run. Set `NODE_SIM_SEEDS=100` to run more. */
const COPY_SEEDS = Number(Deno.env.get("NODE_SIM_SEEDS") ?? 1);

Deno.test(`simulateNodes() fences cloned nodes without a violation in ${COPY_SEEDS} seeds`, async () => {
  for (let seed = 4; seed < 4 + COPY_SEEDS; seed++) {
    const run = await simulateNodes(seed, undefined, drawCopies(seed));
    const { violation, sights } = run;
    assert.equal(
      violation?.message,
      undefined,
      `seed ${seed} of drawCloneOptions()`,
    );
    const saw = (sight: string) => sights.get(sight) ?? 0;
    assert.ok(saw("copy_fenced") > 0);
    assert.ok(saw("clone") + saw("clone_of_name") >= saw("copy_fenced"));
  }
});
