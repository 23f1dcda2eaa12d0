/**
 * Tests groups whose disks stay full: another program has taken all free space,
 * and only deleting records can free any.
 */
import assert from "node:assert/strict";
import { type LogId, offset } from "../../../core/ids.ts";
import {
  createLog,
  executeOnLogs,
  recordsOf,
  ReplicaWorld,
  valuesOf,
  type WorldNode,
} from "./support/replica_world.ts";

const THREE = ["a", "b", "c"];
const SEGMENT_BYTES = 10_000;
const RESERVE_BYTES = 40_000;
const COUNT = 100;
const VALUES = Array.from({ length: COUNT }, (_, n) => `${n}`.padEnd(900, "."));

/**
 * Creates a group with two interleaved logs, so that every segment holds
 * records of both.
 */
async function twoLogs(
  ids: readonly string[],
  segmentBytesMax = SEGMENT_BYTES,
) {
  const world = await ReplicaWorld.found(ids, {
    segmentBytesMax,
    reserveBytes: 4 * segmentBytesMax,
    raft: { uncommittedBytesMax: segmentBytesMax },
  });
  const leader = await world.leader();
  const kept = await world.time.settled(createLog(leader.up, "kept"));
  const busy = await world.time.settled(createLog(leader.up, "busy"));
  for (const value of VALUES) {
    for (const id of [kept, busy]) await append(world, id, value);
  }
  await world.converge();
  await world.time.run(5_000);
  return { world, leader, kept, busy };
}

async function append(world: ReplicaWorld, id: LogId, value: string) {
  const { up } = await world.leader();
  const records = recordsOf([value]);
  return await world.time.settled(up.log(id).propose({ records, count: 1 }));
}

/** Fills the disks, and writes to the default log until the group rejects that. */
async function fill(world: ReplicaWorld, nodes: Iterable<WorldNode>) {
  for (const { disk } of nodes) disk.leaveRoom(0);
  for (let n = 0; n < 10; n++) {
    const leader = await world.leader();
    if (leader.up.stats.appendBlocked === "") {
      await world.produce(leader, ["x"]);
    }
    await world.time.run(1_000);
  }
  await assert.rejects(world.produce(await world.leader(), ["x"]), {
    code: "disk_full",
  });
}

async function untilWritable(world: ReplicaWorld) {
  const nodes = [...world.nodes.values()];
  await world.time.until(
    () => nodes.every(({ up }) => up.stats.appendBlocked === ""),
    60_000,
  );
  await world.produce(await world.leader(), VALUES.slice(0, 5));
  await world.converge();
  for (const { failure } of nodes) assert.equal(failure, undefined);
}

function reserveOf({ disk }: WorldNode) {
  return disk.contentOf("/data/reserve").length;
}

/**
 * Ways to delete records of the busy log. Each resolves to the values that must
 * remain.
 */
const REMEDIES: Record<
  string,
  (leader: WorldNode, id: LogId) => Promise<string[]>
> = {
  "a trim": async ({ up }, id) => {
    await up.log(id).trim(offset(75));
    return VALUES.slice(75);
  },
  "the deletion of a log": async ({ up }, id) => {
    await executeOnLogs(up, { kind: "delete", id });
    return [];
  },
  "retention": async ({ up }, id) => {
    await executeOnLogs(up, { kind: "alter", id, change: { retentionMs: 1 } });
    return [];
  },
};

for (const ids of [["a"], THREE]) {
  for (const [name, remedy] of Object.entries(REMEDIES)) {
    Deno.test(`${name} frees ${ids.length} full disks and deletes nothing else`, async () => {
      const { world, kept, busy } = await twoLogs(ids);
      await fill(world, world.nodes.values());
      const leader = await world.leader();
      const left = await world.time.settled(remedy(leader, busy));
      await untilWritable(world);
      for (const node of world.nodes.values()) {
        assert.deepEqual(valuesOf(node.up.log(kept)), VALUES, node.id);
        assert.deepEqual(valuesOf(node.up.log(busy)), left, node.id);
      }
      await world.stopAll();
    });
  }
}

Deno.test("a trim frees a full disk whose records are all in the active segment", async () => {
  const { world, kept, busy } = await twoLogs(THREE, 250_000);
  await fill(world, world.nodes.values());
  const { up } = await world.leader();
  await world.time.settled(up.log(busy).trim(offset(COUNT)));
  await world.time.run(30_000);
  for (const node of world.nodes.values()) {
    assert.ok(node.up.stats.sizeBytes < 110_000, node.id);
    assert.deepEqual(valuesOf(node.up.log(kept)), VALUES, node.id);
  }
  await world.stopAll();
});

Deno.test("nodes that restart on full disks elect a leader and commit a trim", async () => {
  const { world, kept, busy } = await twoLogs(THREE);
  await fill(world, world.nodes.values());
  for (const id of THREE) await world.restart(id);
  for (const { disk } of world.nodes.values()) disk.leaveRoom(0);
  await world.time.run(10_000);
  const { up } = await world.leader();
  await world.time.settled(up.log(busy).trim(offset(COUNT)));
  await untilWritable(world);
  assert.deepEqual(valuesOf(up.log(kept)), VALUES);
  await world.stopAll();
});

Deno.test("a leader with space rejects records when its majority is full, and commits a trim", async () => {
  const { world, leader, kept, busy } = await twoLogs(THREE);
  const followers = world.followersOf(leader);
  for (const { disk } of followers) disk.leaveRoom(0);
  const burst = Promise.allSettled(
    Array.from({ length: 200 }, async (_, n) => {
      await new Promise<void>((resolve) => world.time.after(n, resolve));
      const records = recordsOf([VALUES[0]!]);
      return await leader.up.log(busy).propose({ records, count: 1 });
    }),
  );
  const results = await world.time.settled(burst);
  assert.ok(results.some(({ status }) => status === "rejected"));
  assert.match(leader.up.stats.appendBlocked, /no majority has space/);
  const log = leader.up.log(busy);
  await world.time.settled(log.trim(log.nextOffset));
  await untilWritable(world);
  for (const { up } of followers) {
    assert.deepEqual(valuesOf(up.log(kept)), VALUES);
  }
  await world.stopAll();
});

Deno.test("a full follower keeps its reserve while the others commit without it", async () => {
  const { world, leader, busy } = await twoLogs(THREE);
  const [full] = world.followersOf(leader);
  full!.disk.leaveRoom(0);
  for (const value of VALUES.slice(0, 20)) await append(world, busy, value);
  await world.time.run(10_000);
  assert.equal(full!.up.log(busy).nextOffset, COUNT);
  // Sealing the active segment takes the size of a header, with some slack.
  assert.ok(reserveOf(full!) > 0.9 * RESERVE_BYTES);
  await world.stopAll();
});

Deno.test("a full follower frees the space of a trim that it cannot receive", async () => {
  const world = await ReplicaWorld.found(THREE, {
    segmentBytesMax: SEGMENT_BYTES,
    reserveBytes: RESERVE_BYTES,
  });
  const leader = await world.leader();
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  const [full] = world.followersOf(leader);
  full!.disk.leaveRoom(0);
  for (const value of VALUES.slice(0, 50)) await world.produce(leader, [value]);
  await world.time.settled(leader.up.trim(offset(80)));
  await untilWritable(world);
  assert.equal(full!.events.some(({ kind }) => kind === "reset"), false);
  assert.deepEqual(valuesOf(full!.up), valuesOf(leader.up));
  await world.stopAll();
});

Deno.test("a leader with a full disk transfers leadership to a voter with space", async () => {
  const { world, leader } = await twoLogs(THREE);
  leader.disk.leaveRoom(0);
  await world.produce(leader, ["written with the reserve"]);
  const next = await world.leader(THREE.filter((id) => id !== leader.id));
  assert.deepEqual(await world.produce(next, ["x"]), { offset: 1, count: 1 });
  await world.stopAll();
});

Deno.test("a full disk rejects commands that free no space", async () => {
  const { world, leader } = await twoLogs(["a"]);
  await fill(world, [leader]);
  await assert.rejects(createLog(leader.up, "more"), { code: "disk_full" });
  await world.stopAll();
});

Deno.test("writes continue while a retained log occupies 80% of the disk", async () => {
  const world = await ReplicaWorld.found(["a"], {
    segmentBytesMax: SEGMENT_BYTES,
    reserveBytes: RESERVE_BYTES,
  });
  const { up, disk } = await world.leader();
  disk.capacityBytes = 20 * RESERVE_BYTES;
  const kept = await world.time.settled(createLog(up, "kept"));
  const busy = await world.time.settled(
    createLog(up, "busy", { retentionMs: 1 }),
  );
  const value = "x".repeat(4_000);
  while (up.stats.sizeBytes < 0.8 * disk.capacityBytes) {
    await append(world, kept, value);
  }
  const keptCount = up.log(kept).nextOffset;
  for (let n = 0; n < 100; n++) {
    await world.time.until(() => up.stats.appendBlocked === "", 60_000);
    await append(world, busy, value);
  }
  assert.equal(valuesOf(up.log(kept)).length, keptCount);
  await world.stopAll();
});

Deno.test("a full follower does not apply a limit that the others have removed", async () => {
  const { world, leader, busy: id } = await twoLogs(THREE);
  const limit = (retentionMs: number) =>
    world.time.settled(
      executeOnLogs(leader.up, { kind: "alter", id, change: { retentionMs } }),
    );
  await limit(30_000);
  await world.converge();
  const [full] = world.followersOf(leader);
  full!.disk.leaveRoom(0);
  await limit(Infinity);
  await world.time.run(60_000);
  assert.deepEqual(valuesOf(full!.up.log(id)), VALUES);
  await world.stopAll();
});
