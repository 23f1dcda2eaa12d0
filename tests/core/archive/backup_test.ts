/** Tests the continuous backup on the leader. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

Deno.test("the backup sends no PUT while the cluster is idle", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  await cluster.backUp();
  const { put } = cluster.bucket.requests;
  await cluster.time.run(3_000);
  assert.equal(cluster.bucket.requests.put, put);
});

Deno.test("a new leader uploads the entries that the old one did not", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  await cluster.produce(2);
  const first = await cluster.backUp();
  cluster.bucket.unreachableFrom.add(first.id);
  await cluster.produce(3);
  cluster.world.crash(first.id);
  await cluster.produce(2);
  await cluster.backUp();
  cluster.destroy();
  assert.equal((await cluster.catalog()).getRanges(Infinity).length, 1);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a new leader reports the lag of the backup as partial until it has caught up", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  await cluster.produce(2);
  const first = await cluster.backUp();
  cluster.bucket.isDown = true;
  await cluster.produce(2);
  assert.equal(first.replica.archiveStatus.isLagPartial, false);
  cluster.world.crash(first.id);
  await cluster.produce(2);
  const { replica } = await cluster.leader();
  await cluster.time.until(() => replica.archiveStatus.isActive);
  assert.equal(replica.archiveStatus.isLagPartial, true);
  cluster.bucket.isDown = false;
  await cluster.backUp();
  assert.equal(replica.archiveStatus.isLagPartial, false);
});

Deno.test("a new restore point follows segments that were dropped during an outage", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(2);
  const { replica } = await cluster.backUp();
  cluster.bucket.isDown = true;
  await cluster.produce(22);
  const freedBytes = await cluster.time.settled(replica.trim(offset(20)));
  assert.ok(freedBytes > 0);
  assert.equal(replica.archiveStatus.lastError?.code, "unavailable");
  assert.ok(replica.archiveStatus.lagMs >= 200);
  cluster.bucket.isDown = false;
  await cluster.backUp();
  assert.equal(replica.archiveStatus.lastError, undefined);
  assert.equal((await cluster.catalog()).getRanges(Infinity).length, 2);
  assert.deepEqual((await cluster.verify()).problems, []);
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(20));
});

Deno.test("the first restore point waits until the local packs have moved", async () => {
  await using cluster = await ArchiveWorld.createWithoutArchive([
    "a",
    "b",
    "c",
  ]);
  await cluster.produce(60);
  const { replica } = await cluster.leader();
  await cluster.time.until(() => replica.packStatus.localBytes > 0);
  cluster.bucket.inject = ({ key }) =>
    key.includes("/packs/") ? { kind: "fail" } : undefined;
  await cluster.enable();
  await cluster.time.run(500);
  assert.deepEqual(cluster.bucket.keys(`${CLUSTER}/bases/`), []);
  cluster.bucket.inject = () => undefined;
  await cluster.backUp();
  cluster.destroy();
  assert.deepEqual((await cluster.verify()).problems, []);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a leader that stops uploads its last entries", async () => {
  const settings = { backupIntervalMs: 60_000 };
  await using cluster = await ArchiveWorld.create(["a"], settings);
  await cluster.produce(3);
  await cluster.world.stop("a");
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a leader that stops uploads its last entries with --fsync never", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"], {
    backupIntervalMs: 60_000,
  });
  cluster.fsync = { kind: "never" };
  for (const id of cluster.ids) {
    await cluster.world.stop(id);
    await cluster.open(id);
  }
  const { id } = await cluster.backUp();
  await cluster.produce(3);
  await cluster.world.stop(id);
  cluster.destroy();
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

const LACKS_ENTRIES = /backup may lack the last /;

Deno.test("a leader that stops uploads its last entries before it transfers leadership", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"], {
    backupIntervalMs: 60_000,
  });
  const leader = await cluster.backUp();
  await cluster.produce(3);
  // Like a node that is stopping too, the successor uploads nothing.
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.bucket.unreachableFrom.add(id);
  }
  await cluster.time.settled(leader.replica.transferBeforeStop());
  await cluster.world.stop(leader.id);
  assert.doesNotMatch(leader.warnings.join(), LACKS_ENTRIES);
  cluster.destroy();
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

for (
  const [name, prepare] of Object.entries({
    "as the leader": () => undefined,
    "after a transfer": (cluster, { replica }) =>
      cluster.time.settled(replica.transferBeforeStop()),
    "after it has lost its quorum": async (cluster, { id, replica }) => {
      for (const other of cluster.ids) {
        if (other !== id) await cluster.world.stop(other);
      }
      await cluster.time.until(() => replica.leadership.role !== "leader");
    },
  })
) {
  Deno.test(`a node that stops ${name} warns of entries that it could not upload`, async () => {
    await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
    const leader = await cluster.backUp();
    cluster.bucket.isDown = true;
    await cluster.produce(3);
    await prepare(cluster, leader);
    await cluster.world.stop(leader.id);
    const warnings = leader.warnings.filter((it) => LACKS_ENTRIES.test(it));
    assert.equal(warnings.length, 1);
  });
}

Deno.test("small tail objects are merged", async () => {
  const settings = { backupIntervalMs: 10, archiveKeepMs: 24_000 };
  await using cluster = await ArchiveWorld.create(["a"], settings);
  for (let n = 0; n < 40; n++) {
    await cluster.execute({ kind: "configure", change: {} });
    await cluster.time.run(20);
  }
  await cluster.time.run(1_100);
  assert.ok(cluster.bucket.keys(`${CLUSTER}/tail/`).length < 16);
  assert.deepEqual((await cluster.verify()).problems, []);
});

Deno.test("an erasure of an idle cluster leaves no hole in the backup", async () => {
  await using cluster = await ArchiveWorld.create(["a"], {
    backupIntervalMs: 10_000,
  });
  cluster.bucket.faults.delayMaxMs = 30;
  await cluster.produce(5);
  for (let n = 0; n < 3; n++) {
    await cluster.execute({ kind: "erase" });
    await cluster.time.run(30_000);
  }
  assert.equal((await cluster.catalog()).getRanges(Infinity).length, 1);
});

Deno.test("a slow archive delays the freeing of segments only briefly", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { replica } = await cluster.backUp();
  cluster.bucket.inject = () => ({ kind: "delay", ms: 60_000 });
  for (const maxMs of [2_100, 100]) {
    await cluster.produce(20);
    assert.ok(
      await cluster.time.settled(replica.trim(replica.stableOffset), maxMs) > 0,
    );
  }
});

Deno.test("leadership moves only if another voter can use the archive", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { id, replica } = await cluster.backUp();
  const { term } = replica.leadership;
  cluster.bucket.isDown = true;
  await cluster.produce(1);
  await cluster.time.run(65_000);
  assert.deepEqual(replica.leadership, { role: "leader", leaderId: id, term });
  cluster.bucket.isDown = false;
  cluster.bucket.unreachableFrom.add(id);
  await cluster.time.until(() => !replica.isLeader, 30_000);
  await cluster.backUp();
  assert.deepEqual(cluster.bucket.keys(`${CLUSTER}/probes/`), []);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("entries that are backed up survive a power loss with --fsync never", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.world.stop("a");
  cluster.fsync = { kind: "never" };
  await cluster.open("a");
  await cluster.produce(2);
  await cluster.backUp();
  cluster.world.crash("a", { nextU32: () => 0 });
  await cluster.open("a");
  const { replica } = await cluster.leader();
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
});

for (const leaderPolicy of ["never", "always"] as const) {
  Deno.test(`the archive keeps one history if a leader with --fsync ${leaderPolicy} is lost in a power loss`, async () => {
    await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
    const { world, time } = cluster;
    const { id: leaderId } = await cluster.leader();
    const followerIds = cluster.ids.filter((id) => id !== leaderId);
    cluster.fsync = { kind: "never" };
    const restartedIds = leaderPolicy === "never" ? cluster.ids : followerIds;
    for (const id of restartedIds) {
      await world.stop(id);
      await cluster.open(id);
    }
    await time.run(500);
    await cluster.produce(3);
    const lost = await cluster.backUp();
    for (const id of cluster.ids) world.crash(id, { nextU32: () => 0 });
    cluster.ids = cluster.ids.filter((id) => id !== lost.id);
    for (const id of cluster.ids) await cluster.open(id);
    await time.run(5_000);
    await time.settled(world.node(cluster.ids[0]).replica.forceElection());
    await cluster.produce(6);
    const { replica } = await cluster.backUp();
    const values = await world.readValues(replica);
    cluster.destroy();
    assert.deepEqual(await cluster.readRestored(), values);
    assert.deepEqual(values, cluster.values);
  });
}

Deno.test("a restore point never needs entries before that of the last leader", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"], {
    archiveKeepMs: 0,
  });
  const { bucket, world } = cluster;
  const first = await cluster.backUp();
  // With larger segments, the followers keep an older base snapshot.
  for (const { id } of world.getFollowers(first)) {
    await world.stop(id);
    const config = { segmentBytesMax: 100_000, segmentAgeMaxMs: Infinity };
    await cluster.open(id, CLUSTER, { config });
  }
  await cluster.produce(20);
  bucket.inject = ({ operation, key }) =>
    operation === "delete" && key.includes("/tail/")
      ? { kind: "late", afterMs: 3_000 }
      : undefined;
  await cluster.time.settled(first.replica.trim(offset(18)));
  await cluster.time.run(1_000);
  const { endIndex } = (await cluster.catalog()).points.at(-1)!;
  assert.ok(endIndex > 0);
  world.crash(first.id);
  bucket.inject = () => undefined;
  await cluster.backUp();
  await cluster.time.run(500);
  cluster.destroy();
  assert.ok((await cluster.catalog()).points.at(-1)!.endIndex >= endIndex);
  await cluster.time.run(3_000);
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(18));
});

Deno.test("a restore point follows packing that catches up after the last append", async () => {
  await using cluster = await ArchiveWorld.create(["a"], {
    archiveKeepMs: 86_400_000,
  });
  const { bucket, time } = cluster;
  await cluster.backUp();
  // A slow upload of each pack makes the appends outrun packing.
  bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/packs/")
      ? { kind: "delay", ms: 1_000 }
      : undefined;
  await cluster.produce(300);
  await cluster.backUp();
  await time.run(20_000);
  const catalog = await cluster.catalog();
  const tails = catalog.getTailsAfter(catalog.points.at(-1)!.endIndex);
  const restoredBytes = tails.reduce((sum, tail) => sum + tail.sizeBytes, 0);
  const appendedBytes = cluster.values.join("").length;
  assert.ok(restoredBytes < appendedBytes / 3, `${restoredBytes} bytes`);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});
