/** Tests that a node draws no conclusion from what damaged entries hide from it. */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import {
  flipEntry,
  locateEntries,
  readableOffsets,
} from "../support/damage.ts";
import {
  bootstrapMember,
  encodeValues,
  readValues,
  ReplicaWorld,
  type WorldNode,
} from "../support/replica_world.ts";

const VALUES = Array.from({ length: 12 }, (_, n) => `v${n}`);

/** Returns a cluster that has `VALUES`, and the index of the entry of the first. */
async function createCluster(ids: readonly string[], segmentBytesMax = 464) {
  const world = await ReplicaWorld.create(ids, {
    segmentBytesMax,
    packs: false,
  });
  const leader = await world.leader();
  const firstIndex = leader.replica.status().lastIndex + 1;
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  return { world, leader, firstIndex };
}

/** Makes an isolated leader append a small entry, and large ones that seal its segment. */
async function proposeUncommitted(
  world: ReplicaWorld,
  { replica }: WorldNode,
): Promise<void> {
  for (let n = 0; n < 10; n++) {
    const records = encodeValues(["x".repeat(n === 0 ? 1 : 70_000)]);
    replica.propose({ records, count: 1 }).catch(() => undefined);
    await world.time.run(5);
  }
}

/** Restarts a node without its checkpoint, and with damaged entry headers. */
async function restartDamaged(
  world: ReplicaWorld,
  { id, disk }: WorldNode,
  indexes: readonly number[],
): Promise<void> {
  await world.stop(id);
  for (const index of indexes) flipEntry(disk, index, "header");
  const checkpoint = "/data/default/checkpoint";
  if (disk.exists(checkpoint)) disk.remove(checkpoint);
  await world.open(id);
}

Deno.test("a node reads the intact records around an entry that it could not replay", async () => {
  for (const damaged of [0, 5]) {
    const { world, leader, firstIndex } = await createCluster(["a"]);
    await restartDamaged(world, leader, [firstIndex + damaged]);
    assert.deepEqual(readableOffsets(leader.replica), {
      read: [...VALUES.keys()].filter((n) => n !== damaged),
      lost: [damaged],
    });
    await world.stopAll();
  }
});

Deno.test("a node that could not replay an entry finds records outside their recorded location", async () => {
  const { world, leader, firstIndex } = await createCluster(["a"]);
  await restartDamaged(world, leader, [firstIndex + 5]);
  const { logs } = leader.replica.sections;
  const location = logs.locate(1, 0)!;
  logs.locate = () => ({ ...location, firstIndex: location.lastIndex });
  assert.deepEqual(readableOffsets(leader.replica), {
    read: [...VALUES.keys()].filter((n) => n !== 5),
    lost: [5],
  });
  await world.stopAll();
});

Deno.test("a trim keeps the segment whose damaged entry holds the first live record", async () => {
  const { world, leader, firstIndex } = await createCluster(["a"]);
  const { disk } = leader;
  const entries = locateEntries(disk);
  const { index, path } = entries.findLast(({ path }) =>
    path === entries[0].path
  )!;
  const start = index - firstIndex;
  const intact = disk.contentOf(path).slice();
  await world.stop("a");
  flipEntry(disk, index, "header");
  // Without the index, only the entry itself says which records it holds.
  disk.remove(path.replace(/segment$/, "index"));
  const replica = await world.open("a");
  await world.time.run(1_000);
  assert.deepEqual(readableOffsets(replica).lost, [start]);
  await world.time.settled(replica.trim(offset(start)));
  await world.time.settled(replica.reclaim());
  await world.stop("a");
  assert.ok(disk.exists(path));
  disk.put(path, intact);
  assert.deepEqual(readValues(await world.open("a")), VALUES.slice(start));
  await world.stopAll();
});

Deno.test("a trim keeps a segment in which all entries of the log are damaged", async () => {
  const { world, leader, firstIndex } = await createCluster(["a"], 600);
  const { disk } = leader;
  const entries = locateEntries(disk).filter(({ index }) =>
    index >= firstIndex
  );
  const [{ path }] = entries;
  const intact = disk.contentOf(path).slice();
  await world.stop("a");
  for (const entry of entries) {
    if (entry.path === path) flipEntry(disk, entry.index, "header");
  }
  disk.remove(path.replace(/segment$/, "index"));
  const replica = await world.open("a");
  await world.time.run(1_000);
  assert.ok(readableOffsets(replica).lost.includes(1));
  await world.time.settled(replica.trim(offset(1)));
  await world.time.settled(replica.reclaim());
  await world.stop("a");
  assert.ok(disk.exists(path));
  disk.put(path, intact);
  assert.deepEqual(readValues(await world.open("a")), VALUES.slice(1));
  await world.stopAll();
});

Deno.test("a former leader executes commands again once its damaged entries are truncated", async () => {
  const { world, leader: old } = await createCluster(["a", "b", "c"]);
  const { lastIndex } = old.replica.status();
  world.isolate(old.id);
  await proposeUncommitted(world, old);
  await restartDamaged(world, old, [lastIndex + 2]);
  await world.leader(world.getFollowers(old).map(({ id }) => id));
  world.heal();
  await world.converge();
  await world.time.until(() => old.replica.stats.atRisk === "");
  assert.equal(old.replica.sections.isSuspended, false);
  await world.stopAll();
});

Deno.test("a former leader discards damaged entries that the leader does not have", async () => {
  const { world, leader } = await createCluster(["a", "b", "c"], 10_000);
  const { lastIndex } = leader.replica.status();
  // The damage covers the start of a term, which makes its terms unknown.
  world.filter = ({ kind }) => kind !== "append";
  await world.restart(leader.id);
  const findLeader = () =>
    world.nodes.values().find(({ replica }) => replica.isLeader);
  await world.time.until(() => findLeader() !== undefined);
  const old = findLeader()!;
  world.isolate(old.id);
  world.filter = () => true;
  await proposeUncommitted(world, old);
  await restartDamaged(world, old, [lastIndex + 1]);
  await world.leader(world.getFollowers(old).map(({ id }) => id));
  world.heal();
  await world.converge();
  assert.deepEqual(readValues(old.replica), VALUES);
  await world.stopAll();
});

Deno.test("a node whose damage hides the other voters does not give up its entries", async () => {
  const segmentCounts = new Set<number>();
  for (const paddingCount of [0, 1, 2]) {
    segmentCounts.add(await hideOtherVoter(paddingCount));
  }
  assert.deepEqual(segmentCounts, new Set([1, 2]));
});

/** Damages the entries that add a voter, and returns the number of their segments. */
async function hideOtherVoter(paddingCount: number): Promise<number> {
  const { world, leader: a } = await createCluster(["a"]);
  for (let n = 0; n < paddingCount; n++) await world.produce(a, ["padding"]);
  const { lastIndex } = a.replica.status();
  await world.open("b");
  const member = bootstrapMember("b");
  await world.time.settled(
    a.replica.changeMembership({ kind: "add_learner", member }),
  );
  // The leader promotes the learner with a second entry.
  await world.time.until(() =>
    a.replica.status().commitIndex === lastIndex + 2
  );
  for (const value of VALUES) await world.produce(a, [value]);
  await world.converge();
  await world.time.settled(a.replica.transferLeadership("b"));
  const b = await world.leader(["b"]);
  await world.time.settled(b.replica.trim(offset(2 * VALUES.length - 1)));
  await world.time.until(() => a.replica.lowestOffset > 0);
  world.isolate("a");
  const damaged = [lastIndex + 1, lastIndex + 2];
  const paths = locateEntries(a.disk)
    .filter(({ index }) => damaged.includes(index)).map(({ path }) => path);
  await restartDamaged(world, a, damaged);
  await world.time.settled(a.replica.reclaim());
  await world.time.run(3_000);
  assert.equal(a.replica.isLeader, false);
  assert.match(a.replica.stats.atRisk, /may hold membership changes/);
  await world.stopAll();
  return new Set(paths).size;
}
