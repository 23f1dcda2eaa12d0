/**
 * Tests followers that need a snapshot because the leader has trimmed entries
 * that they lack.
 */
import assert from "node:assert/strict";
import { isCold } from "../../../core/cold_read.ts";
import { offset } from "../../../core/ids.ts";
import { MemoryPageCache } from "../../support/memory_page_cache.ts";
import { readValues, ReplicaWorld } from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const PRODUCER = 9n;
const SMALL = {
  segmentBytesMax: 364,
  raft: { snapshotChunkBytesMax: 16, appendBytesMax: 400 },
};

/**
 * Creates a cluster in which one follower lacks entries that the others have
 * trimmed.
 */
async function createLaggingFollower(
  options: {
    readonly firstValues?: string[];
    readonly pageCache?: MemoryPageCache;
  } = {},
) {
  const world = await ReplicaWorld.create(IDS, SMALL);
  const leader = await world.leader();
  const [behind] = world.getFollowers(leader);
  assert(behind);
  if (options.pageCache !== undefined) {
    await world.stop(behind.id);
    behind.disk.pageCache = options.pageCache;
    await world.open(behind.id);
  }
  if (options.firstValues !== undefined) {
    await world.produce(leader, options.firstValues);
    await world.converge();
  }
  world.isolate(behind.id);
  for (let sequence = 1; sequence <= 20; sequence++) {
    const producer = { id: PRODUCER, sequence };
    await world.produce(leader, [`value ${sequence}`], producer);
  }
  await world.time.run(200);
  await world.time.settled(leader.replica.trim(offset(12)));
  for (const node of world.nodes.values()) {
    if (node !== behind) await world.time.settled(node.replica.reclaim());
  }
  assert(
    leader.replica.lowestOffset > 6,
    `starts at ${leader.replica.lowestOffset}`,
  );
  return { world, leader, behind };
}

Deno.test("a follower behind the start of the log receives a snapshot and then the log", async () => {
  const { world, leader, behind } = await createLaggingFollower();
  world.heal();
  await world.converge();
  assert(behind.events.some(({ kind }) => kind === "reset"));
  assert.equal(behind.replica.lowestOffset, leader.replica.lowestOffset);
  assert.deepEqual(readValues(behind.replica), readValues(leader.replica));
  await world.stopAll();
});

Deno.test("a follower installs a snapshot while a read of its old log is cold", async () => {
  const device = Promise.withResolvers<void>();
  let isStalled = false;
  const pageCache = new MemoryPageCache({
    pageBytes: 512,
    isOpaque: false,
    waitForDevice: () => isStalled ? device.promise : Promise.resolve(),
    onBlockingRead: () => undefined,
  });
  const { world, behind } = await createLaggingFollower({
    // The record is too large for the cache of the newest bytes.
    firstValues: ["old".repeat(100_000)],
    pageCache,
  });
  pageCache.evict();
  isStalled = true;
  const read = () =>
    behind.replica.read({
      offset: offset(0),
      endOffset: offset(1),
      bytesMax: 1_000,
      headroomBytes: 0,
    });
  const result = read();
  assert(isCold(result));
  isStalled = false;

  // The installation does not wait for the stalled read.
  world.heal();
  await world.converge();
  assert(behind.events.some(({ kind }) => kind === "reset"));
  device.resolve();
  await world.time.settled(result.cold);

  assert.equal(read(), undefined);
  assert.deepEqual(
    readValues(behind.replica),
    Array.from({ length: 9 }, (_, n) => `value ${n + 12}`),
  );
  assert.equal(behind.failure, undefined);
  await world.stopAll();
  assert.equal(behind.disk.openFiles, 0);
});

Deno.test("a follower restored from a snapshot deduplicates producers after a restart and as leader", async () => {
  const { world, behind } = await createLaggingFollower();
  world.heal();
  await world.converge();
  await world.restart(behind.id);
  await world.converge();
  // The node declines to lead until it has verified that it lacks no records.
  await world.time.run(500);
  const leader = await world.leader();
  if (leader !== behind) {
    await world.time.settled(leader.replica.transferLeadership(behind.id));
    await world.time.until(() => behind.replica.isLeader);
  }
  for (const sequence of [3, 20]) {
    const again = { id: PRODUCER, sequence };
    const result = await world.produce(behind, ["twice?"], again);
    assert.deepEqual(result, { offset: sequence - 1, count: 1 });
  }
  const next = { id: PRODUCER, sequence: 21 };
  const result = await world.produce(behind, ["next"], next);
  assert.deepEqual(result, { offset: 20, count: 1 });
  await world.stopAll();
});

Deno.test("a crash at any disk operation of a snapshot installation is recoverable", async () => {
  let crashedCount = 0;
  for (let nth = 1;; nth += 1) {
    const { world, leader, behind } = await createLaggingFollower();
    world.heal();
    const hasBegun = () => behind.events.some(({ kind }) => kind === "reset");
    behind.disk.operationCount = 0;
    behind.disk.failOperation = nth;
    await world.time.until(() => hasBegun() || behind.failure !== undefined);
    await world.time.run(100);
    if (behind.failure === undefined) {
      await world.stopAll();
      break;
    }
    crashedCount += 1;
    await world.restart(behind.id);
    await world.converge();
    assert.deepEqual(
      readValues(behind.replica),
      readValues(leader.replica),
      `${nth}`,
    );
    await world.stopAll();
  }
  assert(crashedCount > 10, `only ${crashedCount} operations`);
});

Deno.test("a follower without space for a snapshot keeps its log, and installs it once space is freed", async () => {
  const { world, leader, behind } = await createLaggingFollower();
  for (const spareBytes of [0, 200]) {
    behind.disk.capacityBytes = 0;
    const usedBytes = -behind.disk.freeBytes("/");
    behind.disk.capacityBytes = usedBytes + spareBytes;
    world.heal();
    await world.time.run(3_000);
    assert.equal(behind.failure, undefined);
    assert.equal(behind.replica.lowestOffset, 0);
  }
  behind.disk.capacityBytes = Infinity;
  await world.converge();
  assert.deepEqual(readValues(behind.replica), readValues(leader.replica));
  await world.stopAll();
});

Deno.test("a live record is unavailable, not deleted, while a snapshot is being installed", async () => {
  const { world, behind } = await createLaggingFollower({
    firstValues: ["x", "y"],
  });
  assert.equal(behind.replica.stableOffset, 2);
  behind.disk.setFreeBytes(0);
  world.heal();
  await world.time.run(1_500);
  const request = {
    offset: offset(0),
    bytesMax: 100,
    endOffset: offset(2),
    headroomBytes: 0,
  };
  assert.throws(() => behind.replica.read(request), { code: "unavailable" });
  assert.throws(() => behind.replica.offsetAtTime(0), { code: "unavailable" });
  behind.disk.capacityBytes = Infinity;
  await world.converge();
  assert(behind.replica.lowestOffset > 0);
  await world.stopAll();
});

Deno.test("stop() interrupts a snapshot installation that waits for space, and a restart completes it", async () => {
  const { world, leader, behind } = await createLaggingFollower();
  behind.disk.setFreeBytes(0);
  world.heal();
  await world.time.run(1_500);
  await world.stop(behind.id);
  behind.disk.capacityBytes = Infinity;
  await world.open(behind.id);
  await world.converge();
  assert.deepEqual(readValues(behind.replica), readValues(leader.replica));
  await world.stopAll();
});

Deno.test("trim() advances the start offset, frees space and survives a restart", async () => {
  const world = await ReplicaWorld.create(["a"], SMALL);
  const a = await world.leader();
  for (let n = 0; n < 20; n++) await world.produce(a, [`value ${n}`]);
  const bytes = await world.time.settled(a.replica.trim(offset(15)));
  assert(bytes > 0);
  assert.equal(a.replica.lowestOffset, 15);
  const values = readValues(a.replica);
  await world.restart("a");
  assert.equal(a.replica.lowestOffset, 15);
  assert.deepEqual(readValues(a.replica), values);
  assert.equal(values.length, 5);
  await world.stopAll();
});
