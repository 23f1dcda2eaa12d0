/** Tests that maintaining the replicated state does not read records. */
import assert from "node:assert/strict";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { offset } from "../../../../core/ids.ts";
import { Log } from "../../../../core/log/log.ts";
import { advanceSnapshot } from "../../../../core/replica/archive/entry_source.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { flipEntry, LOG_DIRECTORY } from "../support/damage.ts";
import {
  createLog,
  encodeValues,
  PACK_OPTIONS,
  ReplicaWorld,
} from "../support/replica_world.ts";

const ENTRY_COUNT = 600;
const VALUE = "v".repeat(1_024);
const BYTES_READ_MAX = 0.05 * ENTRY_COUNT * VALUE.length;
const SEGMENT_BYTES = 300_000;

/** Starts a cluster whose records of an idempotent producer fill three segments. */
async function start(ids: string[], overrides = {}) {
  const world = new ReplicaWorld({ segmentBytesMax: SEGMENT_BYTES });
  for (const id of ids) await world.open(id, overrides);
  for (const id of ids) await world.bootstrap(id, ids);
  const leader = await world.leader();
  for (let sequence = 1; sequence <= ENTRY_COUNT; sequence++) {
    await world.produce(leader, [VALUE], { id: 1n, sequence });
  }
  await world.converge();
  return { world, leader };
}

/** Asserts that no node reads records during `run`. */
async function assertFewBytesRead(world, run, extraBytes = 0) {
  for (const { disk } of world.nodes.values()) disk.bytesRead = 0;
  await run();
  for (const { id, disk: { bytesRead } } of world.nodes.values()) {
    assert.ok(
      bytesRead < BYTES_READ_MAX + extraBytes,
      `${id} read ${bytesRead} bytes`,
    );
  }
}

/** Deletes all records, and waits until every node has dropped their segments. */
async function trimAll(world) {
  const { replica } = await world.leader();
  await world.time.settled(replica.trim(offset(ENTRY_COUNT)));
  await world.time.until(() =>
    world.nodes.values().every((node) => node.replica.status().firstIndex > 500)
  );
}

/** Asserts that the state in the base snapshot knows the producer's last request. */
async function assertDeduplicates(world) {
  await world.stop("a");
  world.node("a").disk.remove("/data/default/checkpoint");
  await world.open("a");
  const leader = await world.leader();
  await world.produce(leader, [VALUE], { id: 1n, sequence: ENTRY_COUNT });
  assert.equal(leader.replica.stableOffset, ENTRY_COUNT);
}

Deno.test("a leader and its followers drop segments without reading them", async () => {
  const { world } = await start(["a", "b", "c"]);
  await assertFewBytesRead(world, () => trimAll(world));
  await world.stopAll();
});

Deno.test("a restarted node drops segments without reading them", async () => {
  const { world } = await start(["a"]);
  await world.stop("a");
  await world.open("a");
  await world.leader();
  await assertFewBytesRead(world, () => trimAll(world));
  await assertDeduplicates(world);
  await world.stopAll();
});

Deno.test("a node that drops undetected damage keeps the effects of its entries", async () => {
  const { world, leader } = await start(["a"]);
  flipEntry(leader.disk, 100, "records", "kept");
  await trimAll(world);
  assert.deepEqual(leader.warnings, []);
  await assertDeduplicates(world);
  await world.stopAll();
});

Deno.test("a node without a checkpoint starts without reading its sealed segments", async () => {
  const { world, leader } = await start(["a"]);
  const expected = leader.replica.sections.encode();
  await world.stop("a");
  const { disk } = leader;
  disk.remove("/data/default/checkpoint");
  const active = disk.paths().findLast((path) => path.endsWith(".segment"));
  await assertFewBytesRead(world, async () => {
    const { sections } = await world.open("a");
    assert.deepEqual(sections.encode(), expected);
  }, disk.contentOf(active).length);
  await world.stopAll();
});

Deno.test("a node verifies the records of uncommitted entries when it starts", async () => {
  const { world, leader } = await start(["a", "b", "c"]);
  world.isolate(leader.id);
  const index = leader.replica.status().lastIndex + 1;
  for (let n = 0; n < 3; n++) {
    const records = encodeValues(["v".repeat(SEGMENT_BYTES / 2)]);
    leader.replica.propose({ records, count: 1 }).catch(() => {});
    await world.time.run(5);
  }
  await world.stop(leader.id);
  flipEntry(leader.disk, index, "records", "kept");
  await world.open(leader.id);
  await world.time.run(100);
  assert.match(leader.warnings.join(), /damaged entries/);
  await world.stopAll();
});

Deno.test("StateCapture replays the log without reading records", async () => {
  const { world, leader } = await start(["a"], { stepsPerSliceMax: 2 });
  const { replica } = leader;
  await world.time.run(5_000);
  await world.time.settled(createLog(replica, "other"));
  for (let n = 0; n < ENTRY_COUNT; n++) await world.produce(leader, [VALUE]);
  await assertFewBytesRead(world, async () => {
    const taking = replica.capture.take(() => replica.sections.encode());
    await world.time.run(1);
    await world.produce(leader, ["interrupts the encoding"]);
    const { state, observed } = await world.time.settled(taking, 600_000);
    assert.deepEqual(state.sections, observed);
  });
  assert.ok(leader.disk.bytesRead > 0);
  await world.time.settled(replica.stop(), 600_000);
});

Deno.test("advanceSnapshot() computes a restore point without reading records", async () => {
  const { world, leader } = await start(["a"]);
  const { sections } = leader.replica;
  const expected = sections.encode();
  await world.stop("a");
  const { log } = await Log.open({
    disk: leader.disk,
    directory: LOG_DIRECTORY,
    random: { nextU32: () => 1 },
  });
  const source = {
    log,
    sections,
    slicer: new TimeSlicer({ clock: world.time, scheduler: world.time }),
    checkLeadership: () => {},
    pause: () => Promise.resolve(),
  };
  await assertFewBytesRead(world, async () => {
    const state = await world.time.settled(
      advanceSnapshot(source, emptyState(), log.lastIndex),
    );
    assert.deepEqual(state.sections, expected);
  });
  await log.close();
});

const LARGE_VALUE = "v".repeat(400_000);

for (
  const [name, retention] of Object.entries({
    size: { bytesMax: 6.5 * LARGE_VALUE.length, ageMaxMs: undefined },
    age: { bytesMax: undefined, ageMaxMs: 60_000 },
  })
) {
  Deno.test(`retention by ${name} finds the new start of each log without reading large entries`, async () => {
    const world = await ReplicaWorld.create(["a"], {
      segmentBytesMax: 4_000_000,
      packs: false,
      retention,
    });
    const { replica, disk } = await world.leader();
    const logs = [];
    for (const name of ["x", "y"]) {
      await world.time.settled(createLog(replica, name));
      logs.push(replica.log(replica.sections.logs.findId(name)));
    }
    const records = encodeValues([LARGE_VALUE]);
    disk.bytesRead = 0;
    for (const [count, pauseMs] of [[13, 30_000], [7, 40_000]]) {
      for (let n = 0; n < 2 * count; n++) {
        await world.time.settled(logs[n % 2].propose({ records, count: 1 }));
      }
      await world.time.run(pauseMs);
    }
    assert.deepEqual(logs.map((log) => log.lowestOffset), [13, 13]);
    assert.ok(replica.status().firstIndex > 1);
    assert.ok(
      disk.bytesRead < 0.05 * 26 * LARGE_VALUE.length,
      `${disk.bytesRead} bytes`,
    );
    await world.stopAll();
  });
}

Deno.test("packing reads few of the deleted records around the live ones", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 2_000_000,
    packs: { limits: { ...PACK_OPTIONS.limits, jobBytes: 20_000_000 } },
  });
  const leader = await world.leader();
  const id = await world.time.settled(createLog(leader.replica, "slow"));
  const values = ["0", "1", "2", "3"];
  const [bulkCount, bulkValue] = [300, "v".repeat(10_000)];
  for (const value of values) {
    const records = encodeValues([value]);
    await world.time.settled(
      leader.replica.log(id).propose({ records, count: 1 }),
    );
    for (let n = 0; n < bulkCount; n++) {
      await world.produce(leader, [bulkValue]);
    }
  }
  await world.converge();
  const bulkBytes = values.length * bulkCount * bulkValue.length;
  for (const { disk } of world.nodes.values()) disk.bytesRead = 0;
  await world.time.settled(leader.replica.trim(leader.replica.stableOffset));
  await world.time.run(60_000);
  for (const { replica, disk: { bytesRead } } of world.nodes.values()) {
    assert.ok(replica.status().firstIndex > 2 * bulkCount);
    assert.ok(bytesRead < 0.03 * bulkBytes, `${bytesRead} bytes`);
    assert.deepEqual(await world.readValues(replica.log(id)), values);
  }
  await world.stopAll();
});
