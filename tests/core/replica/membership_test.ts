/**
 * Tests membership changes and the status that a leader reports about its
 * members.
 */
import assert from "node:assert/strict";
import {
  bootstrapMember,
  createLog,
  encodeValues,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";

Deno.test("changeMembership() adds a learner, which is promoted once it has caught up", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  for (let n = 0; n < 10; n++) await world.produce(a, [`v${n}`]);
  await world.open("b");
  const outcome = await world.time.settled(
    a.replica.changeMembership({
      kind: "add_learner",
      member: bootstrapMember("b"),
    }),
  );
  assert.deepEqual(outcome, { ok: true });
  const roleOf = (id: string) =>
    a.replica.status().configuration.members.find((it) => it.id === id)?.role;
  await world.time.until(() => roleOf("b") === "voter");
  await world.converge();
  assert.deepEqual(readValues(world.node("b").replica), readValues(a.replica));
  await world.restart("b");
  await world.converge();
  assert.equal(
    world.node("b").replica.status().configuration.members.length,
    2,
  );
  await world.stopAll();
});

Deno.test("changeMembership() removes members, but not an unknown one or the last voter", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const [gone, kept] = world.getFollowers(leader);
  assert(gone && kept);
  assert.deepEqual(
    await world.time.settled(
      leader.replica.changeMembership({ kind: "remove", id: gone.id }),
    ),
    { ok: true },
  );
  assert.deepEqual(
    await world.time.settled(
      leader.replica.changeMembership({ kind: "remove", id: gone.id }),
    ),
    { ok: false, reason: "unknown_member" },
  );
  assert.deepEqual(
    await world.time.settled(
      leader.replica.changeMembership({ kind: "remove", id: kept.id }),
    ),
    { ok: true },
  );
  assert.deepEqual(
    await world.time.settled(
      leader.replica.changeMembership({ kind: "remove", id: leader.id }),
    ),
    { ok: false, reason: "last_voter" },
  );
  await world.stopAll();
});

Deno.test("changeMembership() is rejected on a follower", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert(follower);
  assert.deepEqual(
    await world.time.settled(
      follower.replica.changeMembership({ kind: "remove", id: leader.id }),
    ),
    { ok: false, reason: "not_leader" },
  );
  await world.stopAll();
});

Deno.test("bootstrap() changes nothing if the replica has a log", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  await world.produce(a, ["x"]);
  const again = a.replica.bootstrap([
    bootstrapMember("a"),
    bootstrapMember("z"),
  ]);
  assert.deepEqual(await world.time.settled(again), {
    ok: false,
    reason: "not_empty",
  });
  assert.equal(a.replica.status().configuration.members.length, 1);
  await world.stopAll();
});

Deno.test("status() on the leader reports each follower's lag and contact", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  await world.converge();
  const [down] = world.getFollowers(leader);
  assert(down);
  world.isolate(down.id);
  await world.produce(leader, ["x", "y"]);
  await world.produce(leader, ["z"]);
  await world.time.run(1_500);
  const status = leader.replica.status();
  assert.equal(status.role, "leader");
  const follower = status.followers.find(({ id }) => id === down.id);
  assert.equal(follower?.lagRecords, 3);
  assert.equal(follower?.isHeard, true);
  assert((follower?.lagMs ?? 0) >= 1_400);
  world.heal();
  const lags = () =>
    leader.replica.status().followers.map((it) => it.lagRecords);
  await world.time.until(() => lags().every((lag) => lag === 0));
  await world.stopAll();
});

Deno.test("status() counts the records of all logs in the lag of a follower", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const logId = await world.time.settled(createLog(leader.replica, "other"));
  await world.converge();
  const [down] = world.getFollowers(leader);
  world.isolate(down.id);
  await world.produce(leader, ["x"]);
  const records = encodeValues(["y", "z"]);
  await world.time.settled(
    leader.replica.propose({ records, count: 2 }, logId),
  );
  const follower = leader.replica.status().followers
    .find(({ id }) => id === down.id);
  assert.equal(follower?.lagRecords, 3);
  await world.stopAll();
});

Deno.test("status() marks a lag as estimated if it begins before the cached entries", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  await world.converge();
  const [down] = world.getFollowers(leader);
  world.crash(down.id);
  const listEstimated = () =>
    leader.replica.status().followers.filter((it) => it.isLagEstimated)
      .map(({ id }) => id);
  for (let n = 0; n < 16_384; n++) await world.produce(leader, ["x"]);
  assert.deepEqual(listEstimated(), []);
  await world.produce(leader, ["x"]);
  assert.deepEqual(listEstimated(), [down.id]);
  await world.stopAll();
});

Deno.test("status() counts the lag of a silent peer from the start of the term", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const former = await world.leader();
  await world.produce(former, ["old"]);
  await world.time.run(60_000);
  world.crash(former.id);
  const leader = await world.leader();
  await world.produce(leader, ["x", "y"]);
  const { lagRecords, lagMs } = leader.replica.status().followers
    .find(({ id }) => id === former.id);
  assert.equal(lagRecords, 2);
  assert(lagMs < 60_000, `${lagMs}`);
  await world.stopAll();
});

Deno.test("status() succeeds if an entry that a follower lacks is damaged", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 364,
  });
  const leader = await world.leader();
  await world.converge();
  const [down] = world.getFollowers(leader);
  assert(down);
  world.crash(down.id);
  for (let n = 0; n < 12; n++) await world.produce(leader, [`v${n}`]);
  const { disk } = leader;
  for (const path of disk.paths().filter((it) => it.endsWith(".segment"))) {
    disk.put(path, disk.contentOf(path).fill(0xff, 64));
  }
  const { followers, lastIndex } = leader.replica.status();
  const follower = followers.find(({ id }) => id === down.id);
  assert.equal(follower?.lagRecords, lastIndex - (follower?.matchIndex ?? 0));
  world.crash(leader.id);
});
