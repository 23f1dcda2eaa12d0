/** Tests the probe of an idle leader's disk. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../../core/errors.ts";
import { sleep } from "../../../../core/timing/time.ts";
import { ReplicaWorld } from "../support/replica_world.ts";

async function createIdleCluster() {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  await world.time.run(60_000);
  return { world, leader, before: leader.replica.status() };
}

Deno.test("an idle leader with a hung disk transfers leadership", async () => {
  const { world, leader } = await createIdleCluster();
  const recovery = Promise.withResolvers<void>();
  leader.disk.beforeSync = () => recovery.promise;
  await world.time.run(9_000);
  assert.ok(world.getFollowers(leader).some(({ replica }) => replica.isLeader));
  recovery.resolve();
  await world.stopAll();
});

for (const kind of ["write", "sync"] as const) {
  Deno.test(`an idle leader stops if a ${kind} fails`, async () => {
    const { world, leader } = await createIdleCluster();
    leader.disk.countedKinds = [kind];
    leader.disk.operationCount = 0;
    leader.disk.failOperation = 1;
    await world.time.run(6_000);
    assert.ok(isProglogError(leader.failure, "disk_failed"));
    world.crash(leader.id);
    await world.stopAll();
  });
}

Deno.test("an idle leader keeps leadership if all disks are slow", async () => {
  const { world, leader, before } = await createIdleCluster();
  for (const { disk } of world.nodes.values()) {
    disk.beforeSync = () => sleep(world.time, 3_000);
  }
  await world.time.run(60_000);
  const { role, term } = leader.replica.status();
  assert.deepEqual([role, term], ["leader", before.term]);
  for (const { disk } of world.nodes.values()) {
    disk.beforeSync = () => Promise.resolve();
  }
  await world.stopAll();
});

Deno.test("an idle leader with a healthy disk appends no entries", async () => {
  const { world, leader, before } = await createIdleCluster();
  await world.time.run(60_000);
  assert.equal(leader.replica.status().lastIndex, before.lastIndex);
  await world.stopAll();
});
