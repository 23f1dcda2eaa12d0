/** Tests the consistency guarantees of read barriers. */
import assert from "node:assert/strict";
import {
  encodeValues,
  readValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

const IDS = ["a", "b", "c"];

Deno.test("readBarrier(linearizable) on a follower waits for acknowledged writes", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.converge();
  const [follower] = world.getFollowers(leader);
  assert(follower);
  // Withhold the entry from this follower. The other two nodes commit it.
  world.filter = ({ kind, to }) => kind !== "append" || to !== follower.id;
  await world.produce(leader, ["x"]);
  assert.equal(follower.replica.stableOffset, 0);
  let isFresh = false;
  const barrier = follower.replica.readBarrier("linearizable")
    .then(() => isFresh = true);
  await world.time.run(300);
  assert.equal(isFresh, false);
  world.filter = () => true;
  await world.time.settled(barrier);
  assert.deepEqual(readValues(follower.replica), ["x"]);
  await world.stopAll();
});

Deno.test("readBarrier() retries if the response is lost", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.converge();
  const [follower] = world.getFollowers(leader);
  assert(follower);
  let lostCount = 0;
  world.filter = ({ kind }) => {
    if (kind !== "read_response" || lostCount > 0) return true;
    lostCount += 1;
    return false;
  };
  await world.time.settled(follower.replica.readBarrier("linearizable"));
  assert.equal(lostCount, 1);
  await world.stopAll();
});

Deno.test("readBarrier() fails on a leader in a minority partition", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.converge();
  world.isolate(leader.id);
  await assert.rejects(
    world.time.settled(leader.replica.readBarrier("linearizable")),
    { code: "unavailable" },
  );
  world.heal();
  await world.leader();
  await world.stopAll();
});

Deno.test("readBarrier(leader) is rejected on a follower", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.time.run(300);
  await world.time.settled(leader.replica.readBarrier("leader"));
  const [follower] = world.getFollowers(leader);
  assert(follower);
  await assert.rejects(
    world.time.settled(follower.replica.readBarrier("leader")),
    {
      code: "not_leader",
      details: { leader: leader.id },
      outcome: "not_done",
    },
  );
  await world.stopAll();
});

Deno.test("readBarrier(leader) fails when the leader steps down", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  world.isolate(leader.id);
  const barrier = leader.replica.readBarrier("leader");
  await assert.rejects(world.time.settled(barrier, 1_000), {
    code: "not_leader",
  });
  assert.equal(leader.replica.isLeader, false);
  world.heal();
  await world.stopAll();
});

Deno.test("readBarrier() fails when its signal aborts", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  world.isolate(leader.id);
  const reader = new AbortController();
  const barrier = leader.replica.readBarrier("linearizable", reader.signal);
  reader.abort();
  await assert.rejects(barrier, { code: "cancelled" });
  world.heal();
  await world.stopAll();
});

Deno.test("readBarrier(leader) on a partitioned idle leader never allows a stale read", async () => {
  for (let seed = 1; seed <= 30; seed++) {
    const world = await ReplicaWorld.create(IDS, { seed });
    const old = await world.leader();
    await world.produce(old, ["before"]);
    // Stay idle until a different point of the heartbeat cycle for each seed.
    await world.time.run(1_000 + (seed * 37) % 200);
    await world.time.settled(old.replica.readBarrier("leader"));
    world.isolate(old.id);
    const others = world.getFollowers(old).map(({ id }) => id);
    let isAcknowledged = false;
    const next = await world.leader(others);
    next.replica.propose({ records: encodeValues(["new"]), count: 1 })
      .then(() => isAcknowledged = true);
    for (let ms = 0; ms < 200 && old.replica.isLeader; ms++) {
      await world.time.run(1);
      if (!isAcknowledged) continue;
      old.replica.readBarrier("leader").then(
        () => assert(readValues(old.replica).includes("new"), `seed ${seed}`),
        () => undefined,
      );
    }
    world.heal();
    await world.converge();
    await world.stopAll();
  }
});
