/**
 * Tests that live records are packed out of segments that
 * hold mostly deleted records, so that the log shrinks, without any effect on
 * producers or consumers.
 */
import assert from "node:assert/strict";
import { type LogId, offset } from "../../../core/ids.ts";
import { whenWarm } from "../../../core/cold_read.ts";
import {
  createLog,
  encodeValues,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";
import {
  compressValues,
  paddedValues,
} from "../log/support/compressed_entries.ts";

const IDS = ["a", "b", "c"];
const SEGMENT_BYTES = 2_000;
const PRODUCER = { id: 7n, epoch: 0 };

function produce(
  world: ReplicaWorld,
  { replica }: WorldNode,
  { id, value, sequence }: { id: LogId; value: string; sequence: number },
) {
  const records = encodeValues([value]);
  const producer = { ...PRODUCER, sequence };
  return world.time.settled(
    replica.log(id).propose({ records, count: 1, producer }),
  );
}

/**
 * Creates small logs whose records are spread over many segments, between bulk
 * records of the default log.
 */
async function createSparseLogs(ids: readonly string[], logCount = 5) {
  const world = await ReplicaWorld.create(ids, {
    segmentBytesMax: SEGMENT_BYTES,
    checkpointBytes: 10_000,
  });
  const leader = await world.leader();
  const logs: LogId[] = [];
  for (let n = 0; n < logCount; n++) {
    logs.push(
      await world.time.settled(createLog(leader.replica, `short/${n}`)),
    );
  }
  const fill = async (count: number) => {
    for (let n = 0; n < count; n++) {
      await world.produce(leader, ["x".repeat(500)]);
    }
  };
  for (let sequence = 1; sequence <= 6; sequence++) {
    for (const id of logs) {
      await produce(world, leader, {
        id,
        value: `${id}:${sequence}`,
        sequence,
      });
    }
    await fill(20);
  }
  return { world, leader, logs, fill };
}

function expected(id: LogId, count = 6): string[] {
  return Array.from({ length: count }, (_, n) => `${id}:${n + 1}`);
}

Deno.test("packing frees mostly dead segments on every node", async () => {
  const { world, leader, logs } = await createSparseLogs(IDS);
  await world.converge();
  const { stableOffset } = leader.replica;
  await world.time.settled(leader.replica.trim(offset(stableOffset - 2)));
  assert.ok(leader.replica.stats.sizeBytes > 60_000);
  await world.time.run(30_000);
  for (const id of IDS) {
    const { replica } = world.node(id);
    const { sizeBytes } = replica.stats;
    assert.ok(sizeBytes < 4 * SEGMENT_BYTES, `${id} has ${sizeBytes} bytes`);
    for (const log of logs) {
      assert.deepEqual(await world.readValues(replica.log(log)), expected(log));
      assert.deepEqual(
        await world.readValues(replica.log(log), offset(4)),
        expected(log).slice(4),
      );
    }
  }
  await world.stopAll();
  for (const id of IDS) await world.open(id);
  const next = await world.leader();
  for (const log of logs) {
    assert.deepEqual(
      await world.readValues(next.replica.log(log)),
      expected(log),
    );
    const request = { id: log, value: "twice?", sequence: 6 };
    assert.equal((await produce(world, next, request)).offset, 5);
    const more = { id: log, value: `${log}:7`, sequence: 7 };
    assert.equal((await produce(world, next, more)).offset, 6);
    assert.deepEqual(
      await world.readValues(next.replica.log(log)),
      expected(log, 7),
    );
  }
  await world.stopAll();
});

Deno.test("packed records keep their append time and can be found by it", async () => {
  const { world, leader, logs: [log] } = await createSparseLogs(["a"], 1);
  assert.ok(log !== undefined);
  const { replica } = leader;
  const timeOf = async (at: number) => {
    const range = { offset: offset(at), endOffset: offset(at + 1) };
    const read = () =>
      replica.log(log).read({ ...range, bytesMax: 1, headroomBytes: 0 });
    return (await world.time.settled(whenWarm(read)))!.appendTimeMs;
  };
  const search = (timeMs: number) =>
    world.time.settled(whenWarm(() => replica.log(log).offsetAtTime(timeMs)));
  await world.time.run(10_000);
  await produce(world, leader, { id: log, value: `${log}:7`, sequence: 7 });
  const times = [await timeOf(0), await timeOf(3), await timeOf(6)];
  await world.time.settled(replica.trim(replica.stableOffset));
  await world.time.run(30_000);
  assert.ok(replica.stats.sizeBytes < 4 * SEGMENT_BYTES);
  assert.deepEqual([await timeOf(0), await timeOf(3), await timeOf(6)], times);
  assert.equal(await search(times[2] ?? 0), 6);
  assert.equal(await search(0), 0);
  await world.stopAll();
});

Deno.test("a trim during a job frees the segment that is being packed", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: 2_000_000,
  });
  const leader = await world.leader();
  const { replica } = leader;
  const old = replica.log(await world.time.settled(createLog(replica, "old")));
  const value = "x".repeat(100_000);
  const records = encodeValues([value]);
  for (let n = 0; n < 19; n++) {
    await world.time.settled(old.propose({ records, count: 1 }));
  }
  for (let n = 0; n < 80; n++) await world.produce(leader, [value]);
  // Slow syncs leave time for a trim between two packs.
  leader.disk.beforeSync = () =>
    new Promise((resolve) => world.time.after(5, resolve));
  await world.time.settled(replica.trim(replica.stableOffset));
  await world.time.until(() => replica.packStatus.runningJob === "pack");
  await world.time.settled(old.trim(old.stableOffset));
  await world.time.run(10_000);
  assert.equal(leader.failure, undefined);
  assert.equal(replica.stats.segmentCount, 1);
  await world.stopAll();
});

Deno.test("dead bytes stay below 40% of the live bytes plus two segments", async () => {
  const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 10_000 });
  const leader = await world.leader();
  const { replica } = leader;
  const kept = replica.log(
    await world.time.settled(createLog(replica, "kept")),
  );
  const value = "x".repeat(1_000);
  for (let n = 0; n < 200; n++) {
    await world.time.settled(
      kept.propose({ records: encodeValues([value]), count: 1 }),
    );
  }
  const allowedBytes = 1.4 * replica.stats.sizeBytes + 2 * 10_000;
  for (let round = 0; round < 100; round++) {
    await world.produce(leader, Array(9).fill(value));
    await world.time.settled(replica.trim(replica.stableOffset));
    await world.time.run(100);
    assert.ok(replica.stats.sizeBytes <= allowedBytes, `in round ${round}`);
  }
  await world.stopAll();
});

Deno.test("packing stops when the dead bytes are trimmed parts of live entries", async () => {
  const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 10_000 });
  const { replica } = await world.leader();
  const records = encodeValues(Array(50).fill("x".repeat(100)));
  for (let n = 0; n < 20; n++) {
    const log = replica.log(
      await world.time.settled(createLog(replica, `log${n}`)),
    );
    await world.time.settled(log.propose({ records, count: 50 }));
    await world.time.settled(log.trim(offset(49)));
  }
  await world.time.run(60_000);
  const { lastIndex } = replica.status();
  await world.time.run(60_000);
  assert.equal(replica.status().lastIndex, lastIndex);
  await world.stopAll();
});

Deno.test("packed records survive a power loss with --fsync never", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: SEGMENT_BYTES,
    fsync: { kind: "never" },
  });
  const leader = await world.leader();
  const id = await world.time.settled(createLog(leader.replica, "kept"));
  await produce(world, leader, { id, value: "old", sequence: 1 });
  for (let n = 0; n < 40; n++) await world.produce(leader, ["x".repeat(500)]);
  await world.stop("a");
  const replica = await world.open("a");
  await world.time.settled(replica.trim(replica.stableOffset));
  await world.time.until(() => replica.stats.segmentCount < 3, 60_000);
  world.crash("a", { nextU32: () => 0 });
  assert.deepEqual(await world.readValues((await world.open("a")).log(id)), [
    "old",
  ]);
  await world.stopAll();
});

Deno.test("packing frees dead segments although the live records decode to more than their size", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: SEGMENT_BYTES,
  });
  const leader = await world.leader();
  const { replica } = leader;
  const log = replica.log(await world.time.settled(createLog(replica, "live")));
  const values = paddedValues(150);
  const { records } = compressValues(values);
  const expansionBytes = encodeValues(values).length - records.length;
  await world.time.settled(
    log.propose({ records, count: values.length, expansionBytes }),
  );
  for (let n = 0; n < 100; n++) await world.produce(leader, ["x".repeat(500)]);
  await world.time.settled(replica.trim(replica.stableOffset));
  await world.time.run(30_000);
  assert.ok(replica.stats.sizeBytes < 4 * SEGMENT_BYTES);
  assert.deepEqual(await world.readValues(log), values);
  await world.stopAll();
});
