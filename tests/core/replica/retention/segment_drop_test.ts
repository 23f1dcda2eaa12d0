/** Tests that dropping segments is safe across truncations and power losses. */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import {
  bootstrapMember,
  ReplicaWorld,
  type WorldNode,
} from "../support/replica_world.ts";

/** A random source that makes a crash lose all unsynced writes. */
const LOSE_UNSYNCED = { nextU32: () => 0 };

Deno.test("a node drops no segment while a sync of its log is pending", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 364,
  });
  const leader = await world.leader();
  await world.produce(leader, ["one"]);
  await world.converge();
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  // Syncs of the log hang, but later syncs of the base snapshot do not.
  follower.disk.beforeSync = () => new Promise(() => {});
  for (let n = 0; n < 8; n++) {
    await world.produce(leader, ["y".repeat(100)]);
  }
  await world.time.settled(leader.replica.trim(offset(8)));
  await world.time.run(600);
  follower.disk.beforeSync = () => Promise.resolve();
  await world.time.run(10_000);
  assert.equal(follower.replica.status().firstIndex, 1);
  world.crash(follower.id, LOSE_UNSYNCED);
  await world.open(follower.id);
  await world.stopAll();
});

Deno.test("trim() does not save a truncated configuration in the base snapshot", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 464,
  });
  const old = await world.leader();
  await world.produce(old, ["one"]);
  world.isolate(old.id);
  // This change reaches only the old leader's log.
  old.replica.changeMembership({
    kind: "add_learner",
    member: bootstrapMember("ghost"),
  })
    .catch(() => undefined);
  await world.time.run(5);
  const members = () =>
    old.replica.status().configuration.members.map(({ id }) => id);
  assert.ok(members().includes("ghost"));
  const next = await world.leader(world.getFollowers(old).map(({ id }) => id));
  for (let n = 0; n < 10; n++) await world.produce(next, ["y".repeat(100)]);
  world.heal();
  await world.converge();
  await world.time.run(2_000);
  await world.time.settled(next.replica.trim(offset(8)));
  await world.converge();
  await world.time.settled(old.replica.reclaim());
  assert.ok(old.replica.lowestOffset > 0);
  world.crash(old.id);
  await world.open(old.id);
  assert.deepEqual(members().toSorted(), ["a", "b", "c"]);
  await world.stopAll();
});

Deno.test("a node drops a dead segment that it had to keep when its base advanced", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 2_000,
  });
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  const { disk, replica } = follower;
  await world.produce(leader, ["deleted value"]);
  await world.converge();
  const trimIndex = withholdCommitOfNextEntry(world, leader, follower);
  await world.time.settled(leader.replica.trim(offset(1)));
  await world.time.until(() => replica.status().durableIndex === trimIndex);
  // That entry starts a segment. Until it is durable, the old one must stay.
  const sync = Promise.withResolvers<void>();
  disk.beforeSync = () => {
    disk.beforeSync = () => Promise.resolve();
    return sync.promise;
  };
  await world.produce(leader, ["y".repeat(1_800)]);
  await world.time.until(() => replica.status().appliedIndex === trimIndex);
  const reclaimed = replica.reclaim();
  await world.time.until(() => replica.status().firstIndex > trimIndex);
  await world.time.run(20);
  assert.ok(hasDeletedValue(follower));
  sync.resolve();
  await world.time.settled(reclaimed);
  world.filter = () => true;
  await world.converge();
  await world.time.settled(replica.reclaim());
  assert.equal(replica.status().firstIndex, trimIndex + 1);
  assert.ok(
    !hasDeletedValue(follower),
    "The dead segment is still on the disk",
  );
  await world.stopAll();
});

Deno.test("a node that never syncs by policy drops a dead segment whose successor is new", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 2_000,
    fsync: { kind: "never" },
  });
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  await world.produce(leader, ["deleted value"]);
  await world.converge();
  const trimIndex = withholdCommitOfNextEntry(world, leader, follower);
  await world.time.settled(leader.replica.trim(offset(1)));
  await world.time.until(() =>
    follower.replica.status().lastIndex === trimIndex
  );
  // A restart makes the trim durable, so that advancing the base needs no sync.
  await world.stop(follower.id);
  const replica = await world.open(follower.id);
  // Wait for the first checkpoint, which also syncs the log.
  await world.time.run(2_000);
  await world.produce(leader, ["y".repeat(1_800)]);
  await world.time.until(() => replica.status().appliedIndex === trimIndex);
  world.isolate(follower.id);
  await world.time.settled(replica.reclaim());
  assert.equal(replica.status().firstIndex, trimIndex + 1);
  await world.time.settled(replica.reclaim());
  assert.ok(
    !hasDeletedValue(follower),
    "The dead segment is still on the disk",
  );
  await world.stopAll();
});

/**
 * Lets a follower learn that the leader's next entry has committed only with the
 * entry after it, and returns the index of the next entry.
 */
function withholdCommitOfNextEntry(
  world: ReplicaWorld,
  leader: WorldNode,
  follower: WorldNode,
): number {
  const index = leader.replica.status().lastIndex + 1;
  world.filter = (message) =>
    message.kind !== "append" || message.to !== follower.id ||
    (message.entries.length > 0 && message.commitIndex <= index);
  return index;
}

/** Reports whether any file of a node holds the text "deleted value". */
function hasDeletedValue({ disk }: WorldNode): boolean {
  return disk.paths().some((path) =>
    new TextDecoder().decode(disk.contentOf(path)).includes("deleted value")
  );
}
