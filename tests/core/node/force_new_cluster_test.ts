/**
 * Tests recovery from a loss of quorum: inspecting the surviving nodes and
 * forcing a new cluster.
 */
import assert from "node:assert/strict";
import { createLabelCommand } from "../../../core/cluster/features/feature_state.ts";
import { encodeNodeIdentity } from "../../../core/cluster/node_identity.ts";
import { readFence } from "../../../core/cluster/transactions/fence_label.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, logIndex, term } from "../../../core/ids.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import { readIdentity } from "../../../core/node/node_file.ts";
import {
  findMostUpToDate,
  groupZeroDirectory,
  hasQuorum,
  inspectNode,
} from "../../../core/node/inspect.ts";
import { forceNewCluster } from "../../../core/node/force_new_cluster.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import {
  bootstrapMember,
  readValues,
  ReplicaWorld,
} from "../replica/support/replica_world.ts";
import { SUPPORTED_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import { getLevelVersion } from "../../../core/migration/levels.ts";

const DATA = "/node";
const OPTIONS = { directory: groupZeroDirectory(DATA) };
const CLUSTER = "0190c0ffee00deadbeef";
const VALUES = ["one", "two", "three", "four"];

/**
 * Creates a three-node cluster and kills every node. Node "c" lacks the last
 * record.
 */
async function lostCluster(
  { labelCount = 0, level = SUPPORTED_LEVEL, isPinned = true } = {},
): Promise<ReplicaWorld> {
  const world = new ReplicaWorld();
  const ids = ["a", "b", "c"];
  for (const id of ids) {
    const { disk } = world.node(id);
    disk.makeDirectory(DATA);
    const identity = { nodeId: id, clusterId: CLUSTER };
    disk.put(`${DATA}/node`, encodeNodeIdentity(identity));
    await world.open(id, { ...OPTIONS, supported: getLevelVersion(level) });
  }
  for (const id of ids) await world.bootstrap(id, ids);
  const [last = "", ...others] = VALUES.toReversed();
  if (isPinned) {
    await world.time.settled((await world.leader()).replica.levelPin.pin());
  }
  for (let n = 0; n < labelCount; n++) {
    const { replica } = await world.leader();
    await world.time.settled(replica.execute(createLabelCommand(`l${n}`, "x")));
  }
  await world.produce(await world.leader(), others.toReversed());
  await world.converge();
  if ((await world.leader()).id === "c") {
    await world.time.settled(world.node("c").replica.transferLeadership("a"));
    await world.leader(["a", "b"]);
    await world.converge();
  }
  world.isolate("c");
  await world.produce(await world.leader(["a", "b"]), [last]);
  await world.time.run(2_000);
  for (const id of ids) world.kill(id);
  return world;
}

function createEnvironment(world: ReplicaWorld, id: string) {
  const { time } = world;
  const { disk } = world.node(id);
  return { disk, clock: time, scheduler: time, random: new SeededRandom(7) };
}

Deno.test("inspectNode() reports each node's progress without writing to its disk", async () => {
  const world = await lostCluster();
  const disks = ["a", "b", "c"].map((id) => world.node(id).disk);
  const writes = disks.map(({ writeCount }) => writeCount);
  const [a, b, c] = disks.map((disk) => inspectNode(disk, DATA));
  assert.ok(a && b && c);
  assert.deepEqual(disks.map(({ writeCount }) => writeCount), writes);
  assert.equal(findMostUpToDate([c, a]), a);
  assert.equal(a.clusterId, CLUSTER);
  const ends = [a, b, c].map(({ sections }) =>
    sections.logs.nextOffset(DEFAULT_LOG_ID)
  );
  assert.deepEqual(ends, [4, 4, 3]);
  assert.ok(c.committedIndex <= c.lastEntry.index);
  assert.equal(hasQuorum([a, b]), true);
  assert.equal(hasQuorum([c]), false);
  assert.equal(hasQuorum([c, c]), false);
  assert.throws(
    () => inspectNode(world.node("a").disk, "/elsewhere"),
    (error) => isProglogError(error, "not_found"),
  );
});

Deno.test("findMostUpToDate() prefers a higher last term to a longer log", async () => {
  const world = await lostCluster();
  const survivor = inspectNode(world.node("a").disk, DATA);
  const long = {
    ...survivor,
    lastEntry: { term: term(2), index: logIndex(90) },
  };
  const newer = {
    ...survivor,
    lastEntry: { term: term(3), index: logIndex(50) },
  };
  assert.equal(findMostUpToDate([long, newer]), newer);
  assert.equal(findMostUpToDate([newer, long]), newer);
});

Deno.test("forceNewCluster() creates a single-node cluster that keeps all data and accepts new members", async () => {
  const world = await lostCluster();
  const env = createEnvironment(world, "b");
  const result = await forceNewCluster(env, inspectNode(env.disk, DATA));
  assert.notEqual(result.clusterId, CLUSTER);
  const identity = readIdentity({ disk: env.disk, directory: DATA });
  assert.deepEqual(identity, { nodeId: "b", clusterId: result.clusterId });
  assert.ok(env.disk.exists(`${result.backupDirectory}/groups-0-state`));
  world.heal();
  const up = await world.open("b", { ...OPTIONS, history: "kept" });
  assert.equal(up.isLeader, true);
  assert.deepEqual(readValues(up), VALUES);
  assert.equal(up.sections.features.pin, SUPPORTED_LEVEL);
  await world.open("d");
  const member = bootstrapMember("d");
  const change = { kind: "add_learner", member } as const;
  assert.ok((await world.time.settled(up.changeMembership(change))).ok);
  await world.time.until(() =>
    world.node("d").replica.stableOffset === VALUES.length
  );
  await world.produce(world.node("b"), ["five"]);
  await world.stopAll();
});

Deno.test("forceNewCluster() can be rerun after a power loss at any step", async () => {
  const lost = await lostCluster();
  const files = lost.node("b").disk;
  let operations = Infinity;
  for (let failAt = 1; failAt <= operations; failAt++) {
    const world = new ReplicaWorld();
    const disk = world.node("b").disk = files.clone();
    const env = createEnvironment(world, "b");
    disk.countedKinds = ["write", "sync"];
    disk.failOperation = failAt;
    await assert.rejects(forceNewCluster(env, inspectNode(disk, DATA)));
    disk.failOperation = Infinity;
    disk.crash(new SeededRandom(failAt));
    await world.time.run(1_000);
    disk.operationCount = 0;
    await forceNewCluster(env, inspectNode(disk, DATA));
    operations = Math.min(operations, disk.operationCount);
    const up = await world.open("b", { ...OPTIONS, history: "kept" });
    assert.deepEqual(readValues(up), VALUES, `operation ${failAt}`);
    await world.stopAll();
  }
});

Deno.test("forceNewCluster() raises the level first, so that a full default log has room for the fence", async () => {
  const world = await lostCluster({
    labelCount: LOG_LABELS_MAX,
    level: 9,
    isPinned: false,
  });
  const env = createEnvironment(world, "b");
  await forceNewCluster(env, inspectNode(env.disk, DATA));
  assert.ok(inspectNode(env.disk, DATA).sections.features.isCurrent);
  await world.open("b", OPTIONS);
  const { replica } = await world.leader(["b"]);
  await world.time.run(1_000);
  assert.equal(readFence(replica.sections.logs), "requested");
  await world.stopAll();
});

Deno.test("forceNewCluster() changes nothing in a cluster that is pinned at a lower level", async () => {
  const pin = SUPPORTED_LEVEL - 1;
  const env = createEnvironment(await lostCluster({ level: pin }), "b");
  const { writeCount } = env.disk;
  await assert.rejects(forceNewCluster(env, inspectNode(env.disk, DATA)), {
    code: "invalid_argument",
    details: { kind: "feature_pinned", pin },
  });
  assert.equal(env.disk.writeCount, writeCount);
});
