/**
 * Tests nodes that lack live records, after a snapshot or after version 0.2.0
 * dropped them.
 */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { flipEntry } from "./support/damage.ts";
import {
  createLog,
  recordsOf,
  ReplicaWorld,
  valuesOf,
  type WorldOptions,
} from "./support/replica_world.ts";

const THREE = ["a", "b", "c"];
const VALUES = Array.from({ length: 40 }, (_, n) => `${n}`.padEnd(200, "."));
const UNAVAILABLE = { code: "unavailable" };

async function filled(ids: readonly string[], options: WorldOptions = {}) {
  const world = await ReplicaWorld.found(ids, {
    segmentBytesMax: 2_000,
    ...options,
  });
  const leader = await world.leader();
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  const [one, other] = world.followersOf(leader);
  return { world, leader, one: one!, other: other! };
}

function readAt(log: Pick<Replica, "read">, at: number) {
  const range = { offset: offset(at), offsetEnd: offset(at + 1) };
  return log.read({ ...range, bytesMax: 1, headroomBytes: 0 });
}

async function untilComplete(world: ReplicaWorld, values = VALUES) {
  const nodes = [...world.nodes.values()];
  await world.time.run(30_000);
  for (const { id, up } of nodes) {
    assert.equal(up.stats.gap, undefined, id);
    assert.deepEqual(valuesOf(up), values, id);
  }
  await world.stopAll();
}

Deno.test("a follower reports the records that it lacks as unavailable, and fetches them", async () => {
  const { world, one } = await filled(THREE);
  world.cut(one.id);
  await world.dropOldSegments(one.id);
  await world.time.run(1_000);
  const { log, fromOffset, endOffset } = one.up.stats.gap!;
  assert.deepEqual([log, fromOffset, one.up.lowestOffset], ["default", 0, 0]);
  assert.throws(() => readAt(one.up, endOffset - 1), UNAVAILABLE);
  assert.equal(readAt(one.up, endOffset)?.baseOffset, endOffset);
  assert.throws(() => one.up.offsetAtTime(0), UNAVAILABLE);
  world.heal();
  await untilComplete(world);
});

Deno.test("a node that lacks records is not elected while a complete node can be", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { world, leader, one, other } = await filled(THREE, { seed });
    await world.stop(leader.id);
    await world.stop(other.id);
    await world.dropOldSegments(one.id);
    await world.open(other.id);
    const leads = () => [one, other].find(({ up }) => up.isLeader);
    await world.time.until(() => leads() !== undefined);
    assert.equal(leads()?.id, other.id, `seed ${seed}`);
    await world.stopAll();
  }
});

/**
 * Makes a node that lacks records the leader, by draining the only other
 * running voter.
 */
async function ledByIncomplete(options: WorldOptions = {}) {
  const { world, leader, one, other } = await filled(THREE, options);
  await world.stop(leader.id);
  await world.time.settled(other.up.transferBeforeStop());
  await world.dropOldSegments(one.id);
  await world.leader([one.id]);
  const recover = async () => {
    await world.open(leader.id);
    await world.time.settled(other.up.resumeCampaigning());
  };
  return { world, incomplete: one, other, recover };
}

Deno.test("a leader that lacks records deletes none of them, and transfers leadership", async () => {
  const { world, incomplete, other, recover } = await ledByIncomplete({
    retention: { bytesMax: 1_000_000, ageMaxMs: 3_600_000 },
  });
  await world.time.run(30_000);
  assert.equal(incomplete.up.isLeader, true);
  assert.deepEqual(valuesOf(other.up), VALUES);
  await recover();
  await untilComplete(world);
});

Deno.test("a trim by a leader that lacks records deletes only the requested records", async () => {
  const { world, incomplete, other, recover } = await ledByIncomplete();
  await world.time.settled(incomplete.up.trim(offset(3)));
  await world.time.run(30_000);
  assert.deepEqual(valuesOf(other.up), VALUES.slice(3));
  await recover();
  await untilComplete(world, VALUES.slice(3));
});

Deno.test("a full follower does not adopt the base of a leader that lacks records", async () => {
  const { world, incomplete, other, recover } = await ledByIncomplete();
  other.disk.leaveRoom(0);
  const records = recordsOf(["x".repeat(20_000)]);
  const open = incomplete.up.propose({ records, count: 1 });
  await world.time.until(() => other.up.stats.appendBlocked !== "");
  other.disk.leaveRoom(10_000);
  await world.time.run(30_000);
  assert.deepEqual(valuesOf(other.up), VALUES);
  other.disk.capacityBytes = Infinity;
  await world.time.settled(open);
  await recover();
  await untilComplete(world, [...VALUES, "x".repeat(20_000)]);
});

Deno.test("a leader that lacks records sends no snapshot to a follower that has them", async () => {
  const { world, leader, one, other } = await filled(THREE);
  await world.stop(other.id);
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  await world.stop(leader.id);
  await world.dropOldSegments(one.id);
  await world.open(other.id);
  await world.time.run(30_000);
  assert.equal(one.up.isLeader, true);
  assert.deepEqual(valuesOf(other.up), VALUES);
  await world.open(leader.id);
  await untilComplete(world, [...VALUES, ...VALUES]);
});

for (const ids of [["a"], THREE]) {
  Deno.test(`records that all ${ids.length} nodes lack stay unavailable until they are trimmed`, async () => {
    const { world } = await filled(ids);
    for (const id of ids) world.cut(id);
    for (const id of ids) await world.dropOldSegments(id);
    world.heal();
    await world.time.run(30_000);
    const { up } = await world.leader();
    assert.throws(() => readAt(up, 0), UNAVAILABLE);
    const { endOffset } = up.stats.gap!;
    await world.time.settled(up.trim(offset(endOffset)));
    await untilComplete(world, VALUES.slice(endOffset));
  });
}

Deno.test("retention ends a gap once the limits cover the missing records", async () => {
  const retention = { bytesMax: undefined, ageMaxMs: 60_000 };
  const { world } = await filled(["a"], { retention });
  await world.dropOldSegments("a");
  await world.time.run(50_000);
  assert.equal(world.node("a").up.lowestOffset, 0);
  await untilComplete(world, []);
});

Deno.test("a follower that catches up from a snapshot never reports a kept record as deleted", async () => {
  const { world, leader, one } = await filled(THREE, {
    raft: { appendEntriesMax: 1, inflightAppendsMax: 1 },
  });
  world.cut(one.id);
  const busy = leader.up.log(
    await world.time.settled(createLog(leader.up, "busy", { retentionMs: 1 })),
  );
  for (const value of [...VALUES, ...VALUES]) {
    const records = recordsOf([value]);
    await world.time.settled(busy.propose({ records, count: 1 }));
  }
  await world.time.run(30_000);
  world.heal();
  const outcomes = new Set<string>();
  await world.time.until(() => {
    assert.equal(one.up.lowestOffset, 0);
    try {
      outcomes.add(readAt(one.up, 0) === undefined ? "deleted" : "read");
    } catch (error) {
      outcomes.add((error as { code: string }).code);
    }
    return one.up.status().appliedIndex === leader.up.status().lastIndex;
  });
  assert.deepEqual([...outcomes].sort(), ["read", "unavailable"]);
  await untilComplete(world);
});

Deno.test("a record that damage has misplaced in the state is not reported as corrupt", async () => {
  const world = await ReplicaWorld.found(THREE, { segmentBytesMax: 2_000 });
  const leader = await world.leader();
  const { up } = leader;
  const id = await world.time.settled(createLog(up, "kept"));
  const append = async (value: string) => {
    const records = recordsOf([value]);
    await world.time.settled(up.log(id).propose({ records, count: 1 }));
    return up.status().lastIndex;
  };
  const pad = async (count: number) => {
    for (const value of VALUES.slice(0, count)) {
      await world.produce(leader, [value]);
    }
    return up.status().lastIndex;
  };
  // The first record is carried after the third, which is the one to read.
  await append("0");
  await pad(40);
  await append("1");
  await pad(10);
  const repairedIndex = await append("2");
  const lostIndex = await pad(10);
  await pad(10);
  await world.time.settled(up.trim(offset(40)));
  await world.time.run(30_000);
  await append("3");
  await pad(20);
  await world.time.run(2_000);
  const placeOf = (at: number) => up.sections.logs.locate(id, at)!.firstIndex;
  assert.ok(placeOf(0) > lostIndex && placeOf(2) <= repairedIndex);

  const [node] = world.followersOf(leader);
  for (const { disk } of world.nodes.values()) flipEntry(disk, lostIndex);
  world.kill(node!.id);
  flipEntry(node!.disk, repairedIndex);
  await world.open(node!.id);
  await world.time.until(() =>
    node!.notices.includes("repaired damaged entries")
  );
  assert.equal(node!.up.sections.isSuspended, true);
  assert.throws(() => readAt(node!.up.log(id), 2), UNAVAILABLE);
  await world.stopAll();
});
