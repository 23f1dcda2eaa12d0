/** Tests that dropping segments is safe across truncations and power losses. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { bootstrapMember, ReplicaWorld } from "./support/replica_world.ts";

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
