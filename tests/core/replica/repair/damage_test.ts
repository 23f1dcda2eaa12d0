/**
 * Tests replicas with a damaged entry. They must start, keep serving the other
 * records, and repair the entry from a peer.
 */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, offset } from "../../../../core/ids.ts";
import { verifyLogFiles } from "../../../../core/log/recovery/verify.ts";
import {
  flipEntry,
  locateEntries,
  LOG_DIRECTORY,
  readableOffsets,
} from "../support/damage.ts";
import {
  bootstrapMember,
  encodeValues,
  executeOnLogs,
  ReplicaWorld,
  type WorldNode,
} from "../support/replica_world.ts";

const OPTIONS = { segmentBytesMax: 464 };
const PRODUCER = { id: 7n, sequence: 1 };
/** A value too large for the in-memory cache of the active segment's tail. */
const LONG_VALUE = "x".repeat(70_000);

async function createCluster(
  ids: readonly string[],
  more: ConstructorParameters<typeof ReplicaWorld>[0] = {},
): Promise<ReplicaWorld> {
  const world = await ReplicaWorld.create(ids, { ...OPTIONS, ...more });
  const leader = await world.leader();
  for (let n = 1; n <= 20; n++) {
    await world.produce(leader, [`v${n}`], { ...PRODUCER, sequence: n });
  }
  await world.converge();
  await world.time.run(1_500);
  return world;
}

/** Kills a node, corrupts one of its entries and removes its checkpoint. */
function killDamaged(world: ReplicaWorld, node: WorldNode, index: number) {
  world.kill(node.id);
  flipEntry(node.disk, index);
  if (node.disk.exists("/data/default/checkpoint")) {
    node.disk.remove("/data/default/checkpoint");
  }
}

function isIntact({ disk }: WorldNode): boolean {
  return verifyLogFiles(disk, LOG_DIRECTORY).damage.length === 0;
}

Deno.test("a single node with a damaged entry starts and leads", async () => {
  const world = await createCluster(["a"]);
  const a = world.node("a");
  killDamaged(world, a, 6);
  await world.open("a");
  assert.equal(a.replica.isLeader, true);
  const end = a.replica.stableOffset;
  const lost = readableOffsets(a.replica).lost;
  assert.equal(lost.length, 1);
  await world.produce(a, ["more"]);
  assert.equal(a.replica.stableOffset, end + 1);
  assert.match(a.warnings.join(), /found damaged entries/);
  assert.equal(a.replica.stats.damage[0]?.firstIndex, 6);
  assert.match(a.replica.stats.atRisk, /can no longer be recognized/);
  assert.equal(a.failure, undefined);
  await world.stopAll();
});

Deno.test("a node with a damaged entry still deduplicates requests from intact entries", async () => {
  const world = await createCluster(["a"]);
  const a = world.node("a");
  killDamaged(world, a, 6);
  await world.open("a");
  const again = await world.produce(a, ["v20"], { ...PRODUCER, sequence: 20 });
  assert.equal(again.offset, 19);
  await world.stopAll();
});

Deno.test("retention drops a segment with damaged records, and the node keeps running", async () => {
  const world = await createCluster(["a"], {
    retention: { bytesMax: 800, ageMaxMs: undefined },
  });
  const a = world.node("a");
  killDamaged(world, a, 4);
  await world.open("a");
  for (let n = 1; n <= 20; n++) await world.produce(a, [`w${n}`]);
  const before = a.replica.lowestOffset;
  await world.time.run(20_000);
  assert.ok(a.replica.lowestOffset > before);
  assert.equal(a.failure, undefined);
  assert.deepEqual(a.replica.stats.damage, []);
  assert.equal(isIntact(a), true);
  await world.restart("a");
  assert.equal(a.replica.isLeader, true);
  await world.stopAll();
});

for (const damaged of ["the change", "an entry before the change"]) {
  Deno.test(`retention does not apply a removed limit when ${damaged} is damaged`, async () => {
    const world = await createCluster(["a"], {
      retention: { bytesMax: undefined, ageMaxMs: 60_000 },
    });
    const a = world.node("a");
    const change = { retentionMs: Infinity };
    const command = { kind: "alter", id: DEFAULT_LOG_ID, change } as const;
    await world.time.settled(executeOnLogs(a.replica, command));
    const { lastIndex } = a.replica.status();
    for (let n = 1; n <= 20; n++) await world.produce(a, [`w${n}`]);
    killDamaged(world, a, damaged === "the change" ? lastIndex : 3);
    await world.open("a");
    await world.time.run(200_000);
    assert.equal(a.replica.lowestOffset, 0);
    assert.match(a.replica.stats.atRisk, /retention has stopped/);
    await world.stopAll();
  });
}

Deno.test("trim() drops a damaged segment and logs a warning", async () => {
  const world = await createCluster(["a"]);
  const a = world.node("a");
  flipEntry(a.disk, 6);
  const bytes = await world.time.settled(a.replica.trim(offset(15)));
  assert.ok(bytes > 0);
  assert.equal(a.failure, undefined);
  assert.match(a.warnings.join(), /dropped damaged entries/);
  await world.stopAll();
});

Deno.test("a sole voter keeps serving and reports the damage that blocks a new learner", async () => {
  const world = await createCluster(["a"]);
  const a = world.node("a");
  flipEntry(a.disk, 6);
  await world.open("b");
  await world.time.settled(
    a.replica.changeMembership({
      kind: "add_learner",
      member: bootstrapMember("b"),
    }),
  );
  await world.time.run(5_000);
  await world.produce(a, ["more"]);
  assert.equal(a.failure, undefined);
  const [follower] = a.replica.status().followers;
  assert.match(follower?.blockedBy ?? "", /entry 6/);
  // Trimming past the damage unblocks the learner.
  await world.time.settled(a.replica.trim(offset(15)));
  await world.converge();
  assert.equal(a.replica.status().followers[0]?.blockedBy, undefined);
  await world.time.settled(
    a.replica.changeMembership({ kind: "remove", id: "b" }),
  );
  await world.stopAll();
});

Deno.test("a leader repairs an entry from one follower when another needs it", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const leader = await world.leader();
  const [wiped] = world.getFollowers(leader);
  assert.ok(wiped);
  flipEntry(leader.disk, 6);
  await world.open("d");
  await world.time.settled(
    leader.replica.changeMembership({
      kind: "add_learner",
      member: bootstrapMember("d"),
    }),
  );
  await world.converge();
  assert.equal(leader.replica.isLeader, true);
  assert.equal(leader.failure, undefined);
  assert.match(leader.warnings.join(), /repaired damaged entries/);
  assert.equal(isIntact(leader), true);
  assert.deepEqual(leader.replica.stats.damage, []);
  await world.stopAll();
});

Deno.test("a follower repairs the entries that it cannot replay before it may lead", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  killDamaged(world, follower, 6);
  world.isolate(follower.id);
  await world.open(follower.id);
  await world.time.run(10_000);
  assert.equal(follower.replica.status().role, "follower");
  assert.match(follower.replica.stats.atRisk, /may not lead/);
  world.heal();
  await world.time.until(() => follower.replica.stats.damage.length === 0);
  await world.time.until(() => follower.replica.stats.atRisk === "");
  assert.equal(isIntact(follower), true);
  await world.time.settled(leader.replica.transferLeadership(follower.id));
  await world.time.until(() => follower.replica.isLeader);
  const again = await world.produce(follower, ["v3"], {
    ...PRODUCER,
    sequence: 3,
  });
  assert.equal(again.offset, 2);
  await world.stopAll();
});

Deno.test("a deposed leader truncates its log even if damage hides the truncation point", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const old = await world.leader();
  const { lastIndex } = old.replica.status();
  world.isolate(old.id);
  const open = ["x", "y", LONG_VALUE].map((value) =>
    old.replica.propose({ records: encodeValues([value]), count: 1 }).catch(
      () => undefined,
    )
  );
  await world.time.run(100);
  // Damage the last replicated entry and the first unreplicated one.
  flipEntry(old.disk, lastIndex);
  flipEntry(old.disk, lastIndex + 1);
  const next = await world.leader(
    ["a", "b", "c"].filter((id) => id !== old.id),
  );
  await world.produce(next, ["more"]);
  world.heal();
  await world.converge();
  await world.time.settled(Promise.all(open));
  await world.time.until(() => isIntact(old));
  assert.equal(old.failure, undefined);
  assert.match(old.warnings.join(), /repaired damaged entries/);
  await world.stopAll();
});

Deno.test("a former leader replaces damaged entries that were never committed", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const first = await world.leader();
  const { lastIndex } = first.replica.status();
  // The damage covers the start of a term, which makes its terms unknown.
  world.filter = ({ kind }) => kind !== "append";
  await world.restart(first.id);
  const findLeader = () =>
    [...world.nodes.values()].find(({ replica }) => replica.isLeader);
  await world.time.until(() => findLeader() !== undefined);
  const old = findLeader();
  world.isolate(old.id);
  world.filter = () => true;
  for (let n = 0; n < 12; n++) {
    const records = encodeValues([n < 6 ? "small" : LONG_VALUE]);
    old.replica.propose({ records, count: 1 }).catch(() => undefined);
    await world.time.run(5);
  }
  const next = await world.leader(
    ["a", "b", "c"].filter((id) => id !== old.id),
  );
  await world.produce(next, ["more"]);
  world.kill(old.id);
  flipEntry(old.disk, lastIndex + 1, "header");
  await world.open(old.id);
  world.heal();
  await world.converge();
  await world.time.until(() =>
    isIntact(old) && old.replica.status().memory === "whole"
  );
  assert.equal(old.failure, undefined);
  assert.equal(readableOffsets(old.replica).read.length, 21);
  await world.stopAll();
});

Deno.test("replicas with different damaged entries repair each other and elect a leader", async () => {
  const world = await createCluster(["a", "b", "c"]);
  for (const [n, id] of ["a", "b", "c"].entries()) {
    killDamaged(world, world.node(id), 4 + n);
  }
  for (const id of ["a", "b", "c"]) await world.open(id);
  const leader = await world.leader();
  await world.time.until(() =>
    ["a", "b", "c"].every((id) => isIntact(world.node(id)))
  );
  await world.produce(leader, ["more"]);
  await world.converge();
  await world.stopAll();
});

Deno.test("replicas with the same damaged entry elect a leader and report the risk", async () => {
  const world = await createCluster(["a", "b", "c"]);
  for (const id of ["a", "b", "c"]) killDamaged(world, world.node(id), 6);
  for (const id of ["a", "b", "c"]) await world.open(id);
  const leader = await world.leader();
  await world.produce(leader, ["more"]);
  assert.match(leader.replica.stats.atRisk, /can no longer be recognized/);
  await world.stopAll();
});

Deno.test("damage found by a read is repaired from another node", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const leader = await world.leader();
  flipEntry(leader.disk, 6);
  const { lost } = readableOffsets(leader.replica);
  assert.equal(lost.length, 1);
  await world.time.until(() => leader.replica.stats.damage.length === 0);
  assert.deepEqual(readableOffsets(leader.replica).lost, []);
  await world.stopAll();
});

Deno.test("the scrubber finds and repairs corrupt entries and unreadable sectors", async () => {
  const world = await createCluster(["a", "b", "c"], {
    scrub: { bytesPerSecond: 4_000, pauseMs: 1_000 },
  });
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  flipEntry(follower.disk, 6);
  await world.time.until(() => isIntact(follower));
  const [location] = locateEntries(leader.disk);
  assert.ok(location);
  leader.disk.breakSector(location.path, location.position + 70);
  await world.time.until(() => leader.replica.stats.damage.length > 0);
  await world.time.until(() => leader.replica.stats.damage.length === 0);
  assert.equal(leader.failure, undefined);
  assert.equal(readableOffsets(leader.replica).lost.length, 0);
  await world.stopAll();
});

Deno.test("damage in the active segment is repaired", async () => {
  const world = await createCluster(["a", "b", "c"], {
    segmentBytesMax: 100_064,
  });
  const leader = await world.leader();
  await world.produce(leader, [LONG_VALUE]);
  flipEntry(leader.disk, 6);
  assert.equal(readableOffsets(leader.replica).lost.length, 1);
  await world.time.until(() => isIntact(leader));
  await world.produce(leader, ["more"]);
  await world.restart(leader.id);
  await world.converge();
  await world.stopAll();
});
