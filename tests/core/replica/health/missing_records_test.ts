/**
 * Tests nodes that lack live (not deleted) records, after a snapshot or after
 * they dropped segments on their own.
 */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { assertWarm } from "../../../support/cold_reads.ts";
import {
  createLog,
  encodeValues,
  ReplicaWorld,
  type WorldOptions,
} from "../support/replica_world.ts";

const THREE = ["a", "b", "c"];
const VALUES = Array.from({ length: 40 }, (_, n) => `${n}`.padEnd(200, "."));
const UNAVAILABLE = { code: "unavailable" };

async function createFilledCluster(
  ids: readonly string[],
  options: WorldOptions = {},
) {
  const world = await ReplicaWorld.create(ids, {
    segmentBytesMax: 2_000,
    ...options,
  });
  const leader = await world.leader();
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  const [follower, other] = world.getFollowers(leader);
  return { world, leader, follower: follower!, other: other! };
}

function readAt(log: Pick<Replica, "read">, at: number) {
  const range = { offset: offset(at), endOffset: offset(at + 1) };
  return assertWarm(log.read({ ...range, bytesMax: 1, headroomBytes: 0 }));
}

async function untilComplete(world: ReplicaWorld, values = VALUES) {
  const nodes = [...world.nodes.values()];
  await world.time.run(30_000);
  for (const { id, replica } of nodes) {
    assert.equal(replica.stats.gap, undefined, id);
    assert.deepEqual(await world.readValues(replica), values, id);
  }
  await world.stopAll();
}

Deno.test("a follower reports the records that it lacks as unavailable, and fetches them", async () => {
  const { world, follower } = await createFilledCluster(THREE);
  world.isolate(follower.id);
  await world.dropOldSegments(follower.id);
  await world.time.run(1_000);
  const { log, fromOffset, endOffset } = follower.replica.stats.gap!;
  assert.deepEqual(
    [log, fromOffset, follower.replica.lowestOffset],
    ["default", 0, 0],
  );
  assert.throws(() => readAt(follower.replica, endOffset - 1), UNAVAILABLE);
  assert.equal(readAt(follower.replica, endOffset)?.baseOffset, endOffset);
  assert.throws(() => follower.replica.offsetAtTime(0), UNAVAILABLE);
  world.heal();
  await untilComplete(world);
});

Deno.test("a node that lacks records is not elected while a complete node can be", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { world, leader, follower, other } = await createFilledCluster(
      THREE,
      { seed },
    );
    await world.stop(leader.id);
    await world.stop(other.id);
    await world.dropOldSegments(follower.id);
    await world.open(other.id);
    const leads = () =>
      [follower, other].find(({ replica }) => replica.isLeader);
    await world.time.until(() => leads() !== undefined);
    assert.equal(leads()?.id, other.id, `seed ${seed}`);
    await world.stopAll();
  }
});

/**
 * Makes a node that lacks records the leader, by draining the only other
 * running voter.
 */
async function electIncompleteLeader(options: WorldOptions = {}) {
  const { world, leader, follower, other } = await createFilledCluster(
    THREE,
    options,
  );
  await world.stop(leader.id);
  await world.time.settled(other.replica.transferBeforeStop());
  await world.dropOldSegments(follower.id);
  await world.leader([follower.id]);
  const recover = async () => {
    await world.open(leader.id);
    await world.time.settled(other.replica.resumeCampaigning());
  };
  return { world, incomplete: follower, other, recover };
}

Deno.test("a leader that lacks records deletes none of them, and transfers leadership", async () => {
  const { world, incomplete, other, recover } = await electIncompleteLeader({
    retention: { bytesMax: 1_000_000, ageMaxMs: 3_600_000 },
  });
  await world.time.run(30_000);
  assert.equal(incomplete.replica.isLeader, true);
  assert.deepEqual(await world.readValues(other.replica), VALUES);
  await recover();
  await untilComplete(world);
});

Deno.test("a trim by a leader that lacks records deletes only the requested records", async () => {
  const { world, incomplete, other, recover } = await electIncompleteLeader();
  await world.time.settled(incomplete.replica.trim(offset(3)));
  await world.time.run(30_000);
  assert.deepEqual(await world.readValues(other.replica), VALUES.slice(3));
  await recover();
  await untilComplete(world, VALUES.slice(3));
});

Deno.test("a follower with a full disk does not adopt the base snapshot of a leader that lacks records", async () => {
  const { world, incomplete, other, recover } = await electIncompleteLeader();
  other.disk.setFreeBytes(0);
  const records = encodeValues(["x".repeat(20_000)]);
  const open = incomplete.replica.propose({ records, count: 1 });
  await world.time.until(() => other.replica.stats.appendBlocked !== "");
  other.disk.setFreeBytes(10_000);
  await world.time.run(30_000);
  assert.deepEqual(await world.readValues(other.replica), VALUES);
  other.disk.capacityBytes = Infinity;
  await world.time.settled(open);
  await recover();
  await untilComplete(world, [...VALUES, "x".repeat(20_000)]);
});

Deno.test("a leader that lacks records sends no snapshot to a follower that has them", async () => {
  const { world, leader, follower, other } = await createFilledCluster(
    THREE,
  );
  await world.stop(other.id);
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  await world.stop(leader.id);
  await world.dropOldSegments(follower.id);
  await world.open(other.id);
  await world.time.run(30_000);
  assert.equal(follower.replica.isLeader, true);
  assert.deepEqual(await world.readValues(other.replica), VALUES);
  await world.open(leader.id);
  await untilComplete(world, [...VALUES, ...VALUES]);
});

for (const ids of [["a"], THREE]) {
  Deno.test(`records that all ${ids.length} nodes lack stay unavailable until they are trimmed`, async () => {
    const { world } = await createFilledCluster(ids);
    for (const id of ids) world.isolate(id);
    for (const id of ids) await world.dropOldSegments(id);
    world.heal();
    await world.time.run(30_000);
    const { replica } = await world.leader();
    assert.throws(() => readAt(replica, 0), UNAVAILABLE);
    const { endOffset } = replica.stats.gap!;
    await world.time.settled(replica.trim(offset(endOffset)));
    await untilComplete(world, VALUES.slice(endOffset));
  });
}

Deno.test("records are no longer reported as missing once retention has deleted them", async () => {
  const retention = { bytesMax: undefined, ageMaxMs: 60_000 };
  const { world } = await createFilledCluster(["a"], { retention });
  await world.dropOldSegments("a");
  await world.time.run(50_000);
  assert.equal(world.node("a").replica.lowestOffset, 0);
  await untilComplete(world, []);
});

Deno.test("a follower that catches up from a snapshot can read a kept record at all times", async () => {
  const { world, leader, follower } = await createFilledCluster(THREE, {
    raft: { appendEntriesMax: 1, inflightAppendsMax: 1 },
  });
  world.isolate(follower.id);
  const busy = leader.replica.log(
    await world.time.settled(
      createLog(leader.replica, "busy", { retentionMs: 1 }),
    ),
  );
  for (const value of [...VALUES, ...VALUES]) {
    const records = encodeValues([value]);
    await world.time.settled(busy.propose({ records, count: 1 }));
  }
  await world.time.run(30_000);
  world.heal();
  const { replica } = follower;
  while (replica.status().appliedIndex < leader.replica.status().lastIndex) {
    assert.deepEqual(await world.readValues(replica), VALUES);
    await world.time.run(1);
  }
  assert.ok(follower.events.some(({ kind }) => kind === "reset"));
  await untilComplete(world);
});
