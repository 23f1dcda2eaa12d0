/** Tests the deletion of expired objects from an archive. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { decodeManifest } from "../../../core/pack/manifest_codec.ts";
import { NO_PAUSE } from "../../../core/pack/run.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

const KEEP_NOTHING = { archiveKeepMs: 0 };

Deno.test("an idle cluster expires deleted records after a leader change", async () => {
  const settings = { archiveKeepMs: 2_000, eraseWithinMs: 12_000 };
  await using cluster = await ArchiveWorld.create(["a", "b", "c"], settings);
  const { bucket, time } = cluster;
  await cluster.produce(60);
  const leader = await cluster.backUp();
  await time.settled(leader.replica.trim(offset(58)));
  cluster.world.crash(leader.id);
  await time.run(1_000);
  assert.notDeepEqual(cluster.findObjects("value-57-"), []);
  await time.run(13_000);
  assert.deepEqual(cluster.findObjects("value-57-"), []);
  const { points } = await cluster.catalog();
  assert.equal(points.length, 1);
  const manifests = bucket.keys(`${CLUSTER}/manifests/`);
  assert.equal(manifests.length, 1);
  const { packs } = await decodeManifest(bucket.objects.get(manifests[0]!)!, {
    source: "",
    pause: NO_PAUSE,
  });
  assert.deepEqual(
    bucket.keys(`${CLUSTER}/packs/`),
    [...packs.keys()].sort().map((name) => `${CLUSTER}/packs/${name}`),
  );
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(58));
});

Deno.test("a sweep keeps the history of the last archiveKeepMs", async () => {
  await using cluster = await ArchiveWorld.create(["a"], {
    archiveKeepMs: 1_000,
  });
  await cluster.produce(80);
  const toMs = cluster.time.wallMs() - 1;
  await cluster.produce(80);
  const { replica } = await cluster.leader();
  assert.ok(replica.archiveStatus.counters.deletedObjects > 0);
  cluster.destroy();
  assert.deepEqual((await cluster.verify()).problems, []);
  const values = await cluster.readRestored(cluster.to(toMs));
  assert.deepEqual(values, cluster.values.slice(0, 80));
});

Deno.test("a restore point that arrives after its manifest was swept is skipped and deleted", async () => {
  await using cluster = await ArchiveWorld.create(["a"], {
    archiveKeepMs: 24_000,
  });
  const { bucket, time } = cluster;
  await cluster.produce(140);
  await cluster.backUp();
  const { points } = await cluster.catalog();
  const late = points.find(({ manifestName }, n) =>
    manifestName !== "" && n > 0 && n < points.length - 1
  )!;
  const restoreOptions = { ...cluster.to(late.timeMs), onDamage: assert.fail };
  const expected = await cluster.readRestored(restoreOptions);
  await cluster.world.stop("a");
  bucket.objects.delete(`${CLUSTER}/manifests/${late.manifestName}`);
  assert.deepEqual((await cluster.verify()).problems, []);
  assert.deepEqual(await cluster.readRestored(restoreOptions), expected);
  await cluster.open("a");
  await time.until(() => !bucket.objects.has(late.key));
  assert.deepEqual(await cluster.readRestored(restoreOptions), expected);
  // The newest restore point is never late, so its manifest must not be missing.
  await cluster.world.stop("a");
  const newest = (await cluster.catalog()).points.at(-1)!;
  bucket.objects.delete(`${CLUSTER}/manifests/${newest.manifestName}`);
  assert.equal((await cluster.verify()).problems[0]?.kind, "missing");
});

Deno.test("a sweep keeps the packs of a job that has not been published", async () => {
  await using cluster = await ArchiveWorld.create(["a"], KEEP_NOTHING);
  cluster.bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/manifests/")
      ? { kind: "delay", ms: 400 }
      : undefined;
  await cluster.produce(80);
  const { replica } = await cluster.backUp();
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a sweep deletes nothing if a page of a listing fails", async () => {
  await using cluster = await ArchiveWorld.create(["a"], KEEP_NOTHING);
  const { bucket } = cluster;
  bucket.inject = ({ operation, key }) =>
    operation === "list" && key.endsWith("/packs/")
      ? { kind: "fail" }
      : undefined;
  await cluster.produce(60);
  const { replica } = await cluster.backUp();
  const { counters } = replica.archiveStatus;
  assert.equal(counters.deletedObjects, 0);
  assert.equal(replica.archiveStatus.lastError?.code, "unavailable");
  bucket.inject = () => undefined;
  await cluster.time.until(() => counters.deletedObjects > 0);
});

Deno.test("a sweep waits until a majority has installed the manifest", async () => {
  await using cluster = await ArchiveWorld.create(
    ["a", "b", "c"],
    KEEP_NOTHING,
  );
  const { bucket } = cluster;
  const leader = await cluster.backUp();
  for (const { id } of cluster.world.getFollowers(leader)) {
    bucket.unreachableFrom.add(id);
  }
  await cluster.produce(50);
  await cluster.time.run(500);
  const { counters } = leader.replica.archiveStatus;
  const { sweeps } = counters;
  await cluster.time.run(1_000);
  assert.equal(counters.sweeps, sweeps);
  bucket.unreachableFrom.clear();
  await cluster.time.until(() => counters.sweeps > sweeps);
});

Deno.test("the archive stays restorable under late requests and leader changes", async () => {
  await using cluster = await ArchiveWorld.create(
    ["a", "b", "c"],
    KEEP_NOTHING,
  );
  const { bucket, world } = cluster;
  const faults = { ...bucket.faults };
  Object.assign(bucket.faults, {
    delayMaxMs: 5,
    failureRate: 0.01,
    lateWriteRate: 0.05,
    shortPageRate: 0.3,
  });
  for (let round = 0; round < 4; round++) {
    await cluster.produce(35);
    const { id } = await cluster.leader();
    world.crash(id);
    await cluster.leader();
    await cluster.open(id);
  }
  Object.assign(bucket.faults, faults);
  await cluster.time.run(1_500);
  const { replica } = await cluster.backUp();
  assert.ok(replica.archiveStatus.counters.sweeps > 0);
  cluster.destroy();
  assert.deepEqual((await cluster.verify()).problems, []);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a sweep keeps the published packs while a later manifest is uncommitted", async () => {
  await using cluster = await ArchiveWorld.create(["a"], KEEP_NOTHING);
  const { bucket, time } = cluster;
  await cluster.produce(50);
  await cluster.backUp();
  const { replica } = await cluster.leader();
  await time.settled(replica.trim(offset(1)));
  const published = replica.packStatus.manifestName;
  // The upload takes effect, but the job fails and does not publish it.
  bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/manifests/") &&
      !key.endsWith(published)
      ? { kind: "late", afterMs: 0 }
      : undefined;
  await cluster.execute({ kind: "erase" });
  await time.run(1_000);
  assert.ok(bucket.keys(`${CLUSTER}/manifests/`).length > 1);
  assert.equal(replica.packStatus.manifestName, published);
  cluster.destroy();
  bucket.inject = () => undefined;
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(1));
});
