/** Tests replicas whose disks fill up, fail or stall. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { BATCH_BYTES_TARGET } from "../../../core/limits.ts";
import { readValues, ReplicaWorld } from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const BIG = "x".repeat(2_000);

function fill(disk: { setFreeBytes(bytes: number): void }) {
  disk.setFreeBytes(100);
}

Deno.test("a sole voter with a full disk rejects writes, serves reads and recovers automatically", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  await world.produce(a, ["before"]);
  fill(a.disk);
  await assert.rejects(world.produce(a, [BIG]), { code: "disk_full" });
  assert.match(a.replica.stats.appendBlocked, /full/);
  assert.deepEqual(readValues(a.replica), ["before"]);
  await world.time.run(3_000);
  await assert.rejects(world.produce(a, ["x"]), { code: "disk_full" });
  a.disk.capacityBytes = Infinity;
  await world.leader();
  assert.equal(a.replica.stats.appendBlocked, "");
  assert.deepEqual(await world.produce(a, [BIG]), { offset: 1, count: 1 });
  assert.equal(a.failure, undefined);
  await world.stopAll();
});

Deno.test("a sole voter acknowledges the entries written before its disk filled up", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  const synced = Promise.withResolvers<void>();
  a.disk.beforeSync = () => synced.promise;
  const written = world.produce(a, ["fits"]);
  await world.time.run(0);
  fill(a.disk);
  // A full batch is written while the first entry is still syncing.
  const rejected = assert.rejects(
    world.produce(a, ["y".repeat(BATCH_BYTES_TARGET)]),
    { code: "disk_full" },
  );
  await world.time.run(100);
  synced.resolve();
  await rejected;
  assert.deepEqual(await written, { offset: 0, count: 1 });
  a.disk.capacityBytes = Infinity;
  await world.leader();
  assert.deepEqual(await world.produce(a, ["x"]), { offset: 1, count: 1 });
  await world.stopAll();
});

Deno.test("if only the first of two entries fits on the disk, it is acknowledged", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  const entry = "y".repeat(BATCH_BYTES_TARGET);
  a.disk.setFreeBytes(1.5 * BATCH_BYTES_TARGET);
  const [first, second] = [[entry], [entry]].map((it) => world.produce(a, it));
  await assert.rejects(second ?? Promise.resolve(), { code: "disk_full" });
  assert.deepEqual(await first, { offset: 0, count: 1 });
  await world.stopAll();
});

Deno.test("readBarrier() on a sole voter with a full disk succeeds only if its entire log is applied", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  await world.produce(a, ["x"]);
  fill(a.disk);
  await assert.rejects(world.produce(a, [BIG]), { code: "disk_full" });
  await world.time.settled(a.replica.readBarrier("linearizable"));
  assert.deepEqual(readValues(a.replica), ["x"]);
  // After the restart, the node cannot know that its record was committed.
  a.disk.capacityBytes -= 100;
  await world.restart("a");
  assert.equal(a.replica.stableOffset, 0);
  await assert.rejects(
    world.time.settled(a.replica.readBarrier("linearizable")),
    { code: "unavailable" },
  );
  a.disk.capacityBytes = Infinity;
  await world.time.settled(a.replica.readBarrier("linearizable"));
  assert.deepEqual(readValues(a.replica), ["x"]);
  await world.stopAll();
});

Deno.test("a leader with a full disk steps down, and catches up once space is freed", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["before"]);
  fill(leader.disk);
  await assert.rejects(world.produce(leader, [BIG]), { code: "disk_full" });
  const others = world.getFollowers(leader).map(({ id }) => id);
  const next = await world.leader(others);
  await world.produce(next, [BIG]);
  await world.produce(next, ["after"]);
  await world.time.run(2_000);
  assert.equal(leader.replica.status().role, "follower");
  assert.equal(leader.replica.stableOffset, 1, "the next entry does not fit");
  leader.disk.capacityBytes = Infinity;
  await world.converge();
  assert.deepEqual(readValues(leader.replica), ["before", BIG, "after"]);
  assert.equal(leader.failure, undefined);
  await world.stopAll();
});

Deno.test("a new leader reports the true lag of a follower with a full disk", async () => {
  const world = await ReplicaWorld.create(IDS);
  const former = await world.leader();
  const [full, next] = world.getFollowers(former);
  await world.produce(former, ["a", "b", "c"]);
  await world.time.run(60_000);
  fill(full.disk);
  for (let n = 0; n < 5; n++) await world.produce(former, [BIG]);
  await world.time.settled(former.replica.transferLeadership(next.id));
  for (const waitMs of [1_000, 20_000]) {
    await world.time.run(waitMs);
    const { lagRecords, lagMs } = next.replica.status().followers
      .find(({ id }) => id === full.id);
    assert.equal(lagRecords, 5);
    assert(lagMs < 60_000, `${lagMs}`);
  }
  await world.stopAll();
});

Deno.test("a follower with a full disk does not acknowledge, and catches up once space is freed", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const [full] = world.getFollowers(leader);
  assert(full);
  fill(full.disk);
  for (let n = 0; n < 5; n++) await world.produce(leader, [BIG]);
  await world.time.run(500);
  assert.match(full.replica.stats.appendBlocked, /full/);
  const lag = leader.replica.status().followers.find(({ id }) =>
    id === full.id
  );
  assert.equal(lag?.lagRecords, 5);
  full.disk.capacityBytes = Infinity;
  await world.converge();
  await world.time.until(() => full.replica.stats.appendBlocked === "");
  assert.deepEqual(readValues(full.replica), readValues(leader.replica));
  await world.stopAll();
});

Deno.test("bootstrap() fails on a full disk, and succeeds once space is freed", async () => {
  const world = new ReplicaWorld();
  await world.open("a");
  const { disk, replica } = world.node("a");
  disk.setFreeBytes(0);
  await assert.rejects(world.bootstrap("a", ["a"]), { code: "disk_full" });
  disk.capacityBytes = Infinity;
  await world.bootstrap("a", ["a"]);
  assert.equal(replica.isLeader, true);
  await world.stopAll();
});

Deno.test("a failed sync fails the replica, and nothing more is acknowledged", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["before"]);
  leader.disk.countedKinds = ["sync"];
  leader.disk.operationCount = 0;
  leader.disk.failOperation = 1;
  await assert.rejects(world.produce(leader, ["x"]), { code: "unavailable" });
  assert.equal((leader.failure as { code?: string })?.code, "disk_failed");
  await assert.rejects(world.produce(leader, ["y"]), { code: "unavailable" });
  const others = world.getFollowers(leader).map(({ id }) => id);
  const next = await world.leader(others);
  await world.produce(next, ["after"]);
  await world.restart(leader.id);
  await world.converge();
  assert.deepEqual(readValues(leader.replica), readValues(next.replica));
  await world.stopAll();
});

Deno.test("a leader with a stalled disk transfers leadership", async () => {
  const world = await ReplicaWorld.create(IDS, {
    raft: { diskStallMaxMs: 1_000 },
  });
  const leader = await world.leader();
  let release = () => {};
  leader.disk.beforeSync = () =>
    new Promise((resolve) => {
      const before = release;
      release = () => {
        before();
        resolve();
      };
    });
  await world.produce(leader, ["on the others"]);
  const others = world.getFollowers(leader).map(({ id }) => id);
  const next = await world.leader(others);
  assert.notEqual(next, leader);
  leader.disk.beforeSync = () => Promise.resolve();
  release();
  await world.produce(next, ["after"]);
  await world.converge();
  assert.deepEqual(readValues(leader.replica), ["on the others", "after"]);
  await world.stopAll();
});

Deno.test("a failed checkpoint sync fails the replica", async () => {
  const world = await ReplicaWorld.create(["a"], {
    fsync: { kind: "never" },
    checkpointBytes: 1_000,
  });
  const a = await world.leader();
  // With this fsync policy, only the checkpoint syncs.
  a.disk.countedKinds = ["sync"];
  a.disk.operationCount = 0;
  a.disk.failOperation = 1;
  await world.produce(a, [BIG]);
  await world.time.run(1_000);
  assert.equal(a.disk.operationCount, 1);
  assert(isProglogError(a.failure, "disk_failed"), String(a.failure));
  await assert.rejects(world.produce(a, ["x"]), { code: "unavailable" });
  world.crash("a");
});

Deno.test("a checkpoint is skipped on a full disk and written later", async () => {
  const world = await ReplicaWorld.create(["a"], { checkpointBytes: 1_000 });
  const a = await world.leader();
  await world.time.run(1_000);
  const path = "/data/default/checkpoint";
  const initialCheckpoint = a.disk.contentOf(path);
  a.disk.beforeSync = () => {
    fill(a.disk);
    a.disk.capacityBytes -= 100;
    return Promise.resolve();
  };
  await world.produce(a, [BIG]);
  await world.time.run(1_000);
  a.disk.beforeSync = () => Promise.resolve();
  a.disk.capacityBytes = Infinity;
  assert.deepEqual(a.disk.contentOf(path), initialCheckpoint);
  assert.equal(a.failure, undefined);
  await world.produce(a, [BIG]);
  await world.time.run(1_000);
  assert.notDeepEqual(a.disk.contentOf(path), initialCheckpoint);
  await world.stopAll();
});

Deno.test("a failed sync during an operator's trim fails the replica", async () => {
  let failedCount = 0;
  for (let nth = 1;; nth++) {
    const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 364 });
    const a = await world.leader();
    for (let n = 0; n < 12; n++) await world.produce(a, [`v${n}`]);
    a.disk.countedKinds = ["sync"];
    a.disk.operationCount = 0;
    a.disk.failOperation = nth;
    const trimming = world.time.settled(a.replica.trim(offset(8)));
    const isRejected = await trimming.then(() => false, () => true);
    if (!isRejected) break;
    await world.time.run(0);
    assert(isProglogError(a.failure, "disk_failed"), String(a.failure));
    failedCount += 1;
    world.crash("a");
  }
  assert(failedCount > 2, `${failedCount} syncs failed`);
});

Deno.test("a failing free space check is retried and logged only once", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  fill(a.disk);
  await assert.rejects(world.produce(a, [BIG]), { code: "disk_full" });
  a.disk.capacityBytes = Infinity;
  const freeBytes = a.disk.freeBytes.bind(a.disk);
  a.disk.freeBytes = () => {
    throw new ProglogError("disk_failed", "Cannot read free space");
  };
  await world.time.run(3_000);
  await assert.rejects(world.produce(a, ["x"]), { code: "disk_full" });
  assert.deepEqual(a.warnings, [
    "cannot check or reserve disk space",
  ]);
  a.disk.freeBytes = freeBytes;
  await world.leader();
  assert.deepEqual(await world.produce(a, ["x"]), { offset: 0, count: 1 });
  assert.equal(a.failure, undefined);
  await world.stopAll();
});

Deno.test("a sole voter over its disk quota retries with backoff", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  await world.produce(a, ["before"]);
  fill(a.disk);
  a.disk.freeBytes = () => 1e12;
  await assert.rejects(world.produce(a, [BIG]), { code: "disk_full" });
  a.disk.setFreeBytes(0);
  const { term } = a.replica.status();
  await world.time.run(60_000);
  const elections = a.replica.status().term - term;
  assert.ok(elections >= 3 && elections <= 10, `${elections} in a minute`);
  assert.deepEqual(readValues(a.replica), ["before"]);
  a.disk.capacityBytes = Infinity;
  await world.leader();
  assert.deepEqual(await world.produce(a, [BIG]), { offset: 1, count: 1 });
  await world.stopAll();
});

Deno.test("a cluster over its disk quota stops appending and recovers automatically", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["before"]);
  await world.converge();
  for (const { disk } of world.nodes.values()) {
    disk.setFreeBytes(50);
    disk.freeBytes = () => 1e12;
  }
  await assert.rejects(world.produce(leader, [BIG]), { code: "disk_full" });
  const { term } = leader.replica.status();
  await world.time.run(60_000);
  const elections = leader.replica.status().term - term;
  assert.ok(elections <= 40, `${elections} in a minute`);
  for (const { replica } of world.nodes.values()) {
    assert.deepEqual(readValues(replica), ["before"]);
  }
  for (const { disk } of world.nodes.values()) disk.capacityBytes = Infinity;
  await world.time.run(16_500);
  await world.produce(await world.leader(), [BIG]);
  await world.converge();
  assert.equal(leader.failure, undefined);
  await world.stopAll();
});

Deno.test("an exception in a timer fails the replica with that cause", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  fill(a.disk);
  await assert.rejects(world.produce(a, [BIG]), { code: "disk_full" });
  const bug = new TypeError("not a number");
  a.disk.freeBytes = () => {
    throw bug;
  };
  await world.time.run(3_000);
  assert.equal(a.failure, bug);
  await assert.rejects(world.produce(a, ["x"]), { code: "unavailable" });
  world.crash("a");
});
