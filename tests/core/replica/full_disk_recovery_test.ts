/**
 * Tests groups whose disks stay full: another program has taken all free space,
 * and only deleting records can free any.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { type LogId, offset } from "../../../core/ids.ts";
import { SYNC_COMPRESSION } from "../../support/sync_compression.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
  ReplicaWorld,
  type WorldNode,
  type WorldOptions,
} from "./support/replica_world.ts";

const THREE = ["a", "b", "c"];
const SEGMENT_BYTES = 10_000;
const RESERVE_BYTES = 40_000;
const COUNT = 100;
const VALUES = Array.from({ length: COUNT }, (_, n) => `${n}`.padEnd(900, "."));

/** Options under which packing frees only deleted records. */
const INCOMPRESSIBLE = {
  compression: {
    ...SYNC_COMPRESSION,
    compress: (bytes: Uint8Array) => Promise.resolve(bytes),
  },
};

/**
 * Creates a group with two interleaved logs, so that every segment holds
 * records of both.
 */
async function twoLogs(
  ids: readonly string[],
  segmentBytesMax = SEGMENT_BYTES,
  packs: WorldOptions["packs"] = INCOMPRESSIBLE,
) {
  const world = await ReplicaWorld.create(ids, {
    segmentBytesMax,
    reserveBytes: 4 * segmentBytesMax,
    packs,
    raft: { uncommittedBytesMax: segmentBytesMax },
  });
  const leader = await world.leader();
  const kept = await world.time.settled(createLog(leader.replica, "kept"));
  const busy = await world.time.settled(createLog(leader.replica, "busy"));
  for (const value of VALUES) {
    for (const id of [kept, busy]) await append(world, id, value);
  }
  await world.converge();
  await world.time.run(5_000);
  return { world, leader, kept, busy };
}

async function append(world: ReplicaWorld, id: LogId, value: string) {
  const { replica } = await world.leader();
  const records = encodeValues([value]);
  return await world.time.settled(
    replica.log(id).propose({ records, count: 1 }),
  );
}

/** Fills the disks, and writes to the default log until the group rejects that. */
async function fill(world: ReplicaWorld, nodes: Iterable<WorldNode>) {
  const disks = Array.from(nodes, ({ disk }) => disk);
  for (let n = 0; n < 15; n++) {
    // Packing frees the entry headers, so take that space too.
    for (const disk of disks) disk.setFreeBytes(0);
    const leader = await world.leader();
    if (leader.replica.stats.appendBlocked === "") {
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
    () => nodes.every(({ replica }) => replica.stats.appendBlocked === ""),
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
  "a trim": async ({ replica }, id) => {
    await replica.log(id).trim(offset(75));
    return VALUES.slice(75);
  },
  "the deletion of a log": async ({ replica }, id) => {
    await executeOnLogs(replica, { kind: "delete", id });
    return [];
  },
  "retention": async ({ replica }, id) => {
    await executeOnLogs(replica, {
      kind: "alter",
      id,
      change: { retentionMs: 1 },
    });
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
        assert.deepEqual(
          await world.readValues(node.replica.log(kept)),
          VALUES,
          node.id,
        );
        assert.deepEqual(
          await world.readValues(node.replica.log(busy)),
          left,
          node.id,
        );
      }
      await world.stopAll();
    });
  }
}

Deno.test("a trim frees a full disk whose records are all in the active segment", async () => {
  const { world, kept, busy } = await twoLogs(THREE, 250_000);
  await fill(world, world.nodes.values());
  const { replica } = await world.leader();
  await world.time.settled(replica.log(busy).trim(offset(COUNT)));
  await world.time.run(30_000);
  for (const node of world.nodes.values()) {
    assert.ok(node.replica.stats.sizeBytes < 110_000, node.id);
    assert.deepEqual(
      await world.readValues(node.replica.log(kept)),
      VALUES,
      node.id,
    );
  }
  await world.stopAll();
});

Deno.test("nodes that restart on full disks elect a leader and commit a trim", async () => {
  const { world, kept, busy } = await twoLogs(THREE);
  await fill(world, world.nodes.values());
  for (const id of THREE) await world.restart(id);
  for (const { disk } of world.nodes.values()) disk.setFreeBytes(0);
  await world.time.run(10_000);
  const { replica } = await world.leader();
  await world.time.settled(replica.log(busy).trim(offset(COUNT)));
  await untilWritable(world);
  assert.deepEqual(await world.readValues(replica.log(kept)), VALUES);
  await world.stopAll();
});

Deno.test("a leader with space rejects records when a majority has full disks, and commits a trim", async () => {
  const { world, leader, kept, busy } = await twoLogs(THREE);
  const followers = world.getFollowers(leader);
  for (const { disk } of followers) disk.setFreeBytes(0);
  const burst = Promise.allSettled(
    Array.from({ length: 200 }, async (_, n) => {
      await new Promise<void>((resolve) => world.time.after(n, resolve));
      const records = encodeValues([VALUES[0]!]);
      return await leader.replica.log(busy).propose({ records, count: 1 });
    }),
  );
  const results = await world.time.settled(burst);
  assert.ok(results.some(({ status }) => status === "rejected"));
  assert.match(leader.replica.stats.appendBlocked, /no majority has space/);
  const log = leader.replica.log(busy);
  await world.time.settled(log.trim(log.stableOffset));
  await untilWritable(world);
  for (const { replica } of followers) {
    assert.deepEqual(await world.readValues(replica.log(kept)), VALUES);
  }
  await world.stopAll();
});

Deno.test("a follower with a full disk keeps its reserved space while the others commit without it", async () => {
  // Packing would free the entry headers.
  const { world, leader, busy } = await twoLogs(THREE, SEGMENT_BYTES, false);
  const [full] = world.getFollowers(leader);
  await world.converge();
  full!.disk.setFreeBytes(0);
  for (const value of VALUES.slice(0, 20)) await append(world, busy, value);
  await world.time.run(10_000);
  assert.equal(full!.replica.log(busy).stableOffset, COUNT);
  // Sealing the active segment takes the size of a header, with some slack.
  assert.ok(reserveOf(full!) > 0.9 * RESERVE_BYTES);
  await world.stopAll();
});

Deno.test("a follower with a full disk frees the space of a trim that it cannot receive", async () => {
  const world = await ReplicaWorld.create(THREE, {
    segmentBytesMax: SEGMENT_BYTES,
    reserveBytes: RESERVE_BYTES,
  });
  const leader = await world.leader();
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.converge();
  const [full] = world.getFollowers(leader);
  full!.disk.setFreeBytes(0);
  for (const value of VALUES.slice(0, 50)) await world.produce(leader, [value]);
  await world.time.settled(leader.replica.trim(offset(80)));
  await untilWritable(world);
  assert.equal(full!.events.some(({ kind }) => kind === "reset"), false);
  assert.deepEqual(
    await world.readValues(full!.replica),
    await world.readValues(leader.replica),
  );
  await world.stopAll();
});

Deno.test("a leader with a full disk transfers leadership to a voter with space", async () => {
  const { world, leader } = await twoLogs(THREE);
  leader.disk.setFreeBytes(0);
  await world.produce(leader, ["written with the reserve"]);
  const next = await world.leader(THREE.filter((id) => id !== leader.id));
  assert.deepEqual(await world.produce(next, ["x"]), { offset: 1, count: 1 });
  await world.stopAll();
});

Deno.test("a full disk rejects commands that free no space", async () => {
  const { world, leader } = await twoLogs(["a"]);
  await fill(world, [leader]);
  await assert.rejects(createLog(leader.replica, "more"), {
    code: "disk_full",
  });
  await world.stopAll();
});

Deno.test("writes continue while a retained log occupies 85% of the disk", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: SEGMENT_BYTES,
    reserveBytes: RESERVE_BYTES,
    packs: INCOMPRESSIBLE,
  });
  const { replica, disk } = await world.leader();
  disk.capacityBytes = 20 * RESERVE_BYTES;
  const kept = await world.time.settled(createLog(replica, "kept"));
  const busy = await world.time.settled(
    createLog(replica, "busy", { retentionMs: 1 }),
  );
  const value = "x".repeat(4_000);
  while (replica.sections.logs.sizeBytes < 0.85 * disk.capacityBytes) {
    await append(world, kept, value);
  }
  const keptCount = replica.log(kept).stableOffset;
  for (let n = 0; n < 100; n++) {
    await world.time.until(() => replica.stats.appendBlocked === "", 60_000);
    await append(world, busy, value);
  }
  assert.equal((await world.readValues(replica.log(kept))).length, keptCount);
  await world.stopAll();
});

Deno.test("a follower with a full disk does not apply a limit that the others have removed", async () => {
  const { world, leader, busy: id } = await twoLogs(THREE);
  const limit = (retentionMs: number) =>
    world.time.settled(
      executeOnLogs(leader.replica, {
        kind: "alter",
        id,
        change: { retentionMs },
      }),
    );
  await limit(30_000);
  await world.converge();
  const [full] = world.getFollowers(leader);
  full!.disk.setFreeBytes(0);
  await limit(Infinity);
  await world.time.run(60_000);
  assert.deepEqual(await world.readValues(full!.replica.log(id)), VALUES);
  await world.stopAll();
});

Deno.test("a leader accepts records after the removal of its only follower, whose disk is full", async () => {
  const { world, leader, busy } = await twoLogs(
    THREE.slice(0, 2),
    SEGMENT_BYTES,
    false,
  );
  const [full] = world.getFollowers(leader);
  await world.converge();
  full.disk.setFreeBytes(0);
  await world.time.settled(Promise.allSettled(
    Array.from({ length: 200 }, async (_, n) => {
      await new Promise<void>((resolve) => world.time.after(n, resolve));
      const records = encodeValues([VALUES[0]]);
      return await leader.replica.log(busy).propose({ records, count: 1 });
    }),
  ));
  assert.match(leader.replica.stats.appendBlocked, /no majority has space/);
  await world.time.settled(
    leader.replica.changeMembership({ kind: "remove", id: full.id }),
  );
  await world.time.run(1_000);
  const log = leader.replica.log(busy);
  const { stableOffset } = log;
  await world.time.settled(
    log.propose({ records: encodeValues(["next"]), count: 1 }),
  );
  assert.equal(log.stableOffset, stableOffset + 1);
  await world.stopAll();
});

Deno.test("a leader that is low on space names its own disk with the full disks of its followers", async () => {
  const appendGate: { error: ProglogError | undefined } = { error: undefined };
  const world = await ReplicaWorld.create(THREE, { appendGate });
  const leader = await world.leader();
  const followers = world.getFollowers(leader);
  for (const { disk } of followers) disk.setFreeBytes(0);
  const propose = () =>
    leader.replica.propose({
      records: encodeValues(VALUES),
      count: COUNT,
    });
  const pending = Promise.allSettled([propose()]);
  await world.time.run(1_000);
  assert.match(leader.replica.stats.appendBlocked, /full on \w, \w$/);

  appendGate.error = new ProglogError("disk_full", "the disk is full");
  await world.time.run(1_000);
  assert.equal(leader.replica.stats.appendBlocked, "the disk is full");
  await assert.rejects(async () => await propose(), /full on a, b, c$/);
  await world.stopAll();
  await pending;
});
