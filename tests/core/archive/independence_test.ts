/** Tests that a restored cluster and its running source do not affect each other. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import { bootstrapMember } from "../replica/support/replica_world.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

const DRILL = { url: "s3://drills/monday", endpoint: "", region: "" };

/** Returns a cluster that has published manifests since its last restore point. */
async function createSource(archiveKeepMs: number) {
  const cluster = await ArchiveWorld.create(["a"], { archiveKeepMs });
  await cluster.produce(60);
  await cluster.backUp();
  const { points } = await cluster.catalog();
  await cluster.produce(60);
  await cluster.backUp();
  await cluster.world.stop("a");
  const later = (await cluster.catalog()).points.filter(({ key }) =>
    key > points.at(-1)!.key
  );
  for (const key of cluster.bucket.keys()) {
    if (later.some((point) => key.includes(point.key.split("/")[2]!))) {
      cluster.bucket.objects.delete(key);
    }
  }
  return cluster;
}

/** Deletes all records of the source, and waits until its sweeps have run. */
async function eraseSource(cluster: ArchiveWorld) {
  const node = await cluster.openCopy("a");
  await cluster.execute(
    { kind: "configure", change: { archiveKeepMs: 0 } },
    node,
  );
  await cluster.time.settled(node.replica.trim(node.replica.stableOffset));
  await cluster.execute({ kind: "erase" }, node);
  await cluster.time.run(4_000);
  return node;
}

function createDrillBucket(cluster: ArchiveWorld, ...ids: string[]) {
  const bucket = new MemoryBucket({
    scheduler: cluster.time,
    random: cluster.random,
  });
  for (const id of ids) cluster.otherBuckets.set(id, bucket);
  return { bucket, options: { destination: bucket.open(), address: DRILL } };
}

Deno.test("a restore to another archive only reads its source, and never needs it again", async () => {
  await using cluster = await createSource(60_000);
  const { world, time } = cluster;
  const { bucket, options } = createDrillBucket(cluster, "x", "y");
  const sourceKeys = cluster.bucket.keys();
  const { clusterId, packBytes, copiedPackBytes } = await cluster.restoreOn(
    world.node("x").disk,
    "x",
    options,
  );
  assert.deepEqual(cluster.bucket.keys(), sourceKeys);
  assert.ok(packBytes === 0 && copiedPackBytes > 0);
  cluster.bucket.objects.clear();
  const replica = await cluster.open("x", clusterId);
  assert.deepEqual(replica.sections.storage.archive, DRILL);
  assert.deepEqual(await world.readValues(replica), cluster.values);
  const follower = await cluster.open("y", clusterId);
  await time.settled(
    replica.changeMembership({
      kind: "add_learner",
      member: bootstrapMember("y"),
    }),
  );
  cluster.ids = ["x"];
  await cluster.produce(30);
  await cluster.untilProblem(await cluster.backUp(), undefined);
  await time.run(1_000);
  assert.deepEqual(await world.readValues(follower), cluster.values);
  assert.deepEqual(cluster.bucket.keys(), []);
  const { problems } = await cluster.verify({
    store: bucket.open(),
    clusterId,
  });
  assert.deepEqual(problems, []);
});

Deno.test("an interrupted restore to another archive keeps the packs that it has copied", async () => {
  await using cluster = await createSource(60_000);
  const { bucket, options } = createDrillBucket(cluster);
  let putCount = 0;
  bucket.inject = ({ key }) =>
    key.includes("/packs/0") && ++putCount === 2 ? { kind: "fail" } : undefined;
  const disk = new MemoryDisk();
  await assert.rejects(cluster.restoreOn(disk, "x", options), {
    code: "unavailable",
  });
  const { clusterId } = await cluster.restoreOn(disk, "x", options);
  assert.equal(putCount, bucket.keys(`${clusterId}/packs/`).length + 1);
  assert.deepEqual(bucket.keys(), bucket.keys(clusterId));
});

Deno.test("a restore to another archive does not copy a damaged pack", async () => {
  await using cluster = await createSource(60_000);
  const { options } = createDrillBucket(cluster);
  for (const key of cluster.bucket.keys(`${CLUSTER}/packs/`)) {
    cluster.bucket.objects.get(key)![10]! ^= 1;
  }
  await assert.rejects(
    cluster.restoreOn(new MemoryDisk(), "x", options),
    /checksum does not match/,
  );
  await cluster.restoreOn(new MemoryDisk(), "x", {
    ...options,
    allowMissingPacks: true,
  });
});

Deno.test("a restored cluster uses only the packs of its restore point", async () => {
  await using cluster = await createSource(60_000);
  const { bucket, world } = cluster;
  const { manifestName } = (await cluster.catalog()).points.at(-1)!;
  bucket.inject = ({ operation, client }) =>
    client === "x" && operation === "put"
      ? { kind: "fail", code: "permission_denied" }
      : undefined;
  const { clusterId } = await cluster.restore("x");
  await cluster.time.run(2_000);
  await world.stop("x");
  // The owner of the old prefix may delete the packs that no restore point names.
  const later = bucket.keys(`${CLUSTER}/packs/`).filter((key) =>
    key.split("/")[2]! > manifestName
  );
  assert.notDeepEqual(later, []);
  for (const key of later) bucket.objects.delete(key);
  assert.deepEqual(
    await world.readValues(await cluster.open("x", clusterId)),
    cluster.values,
  );
});

Deno.test("a sweep keeps the manifests that the entries after a restore point publish", async () => {
  await using cluster = await createSource(60_000);
  const { objects } = cluster.listPrefix();
  const node = await cluster.openCopy("a");
  await cluster.time.settled(node.replica.trim(offset(100)));
  await cluster.execute({ kind: "erase" });
  await cluster.time.until(() =>
    node.replica.archiveStatus.counters.sweeps > 1
  );
  const kept = objects.filter((key) => /\/(packs|manifests)\//.test(key));
  assert.deepEqual(kept.filter((key) => !cluster.bucket.objects.has(key)), []);
});

Deno.test("a restored cluster holds its source's packs until it has a restore point without them", async () => {
  await using cluster = await createSource(60_000);
  const { bucket, world, time } = cluster;
  bucket.inject = ({ operation, key, client }) =>
    client === "x" && operation === "put" && key.includes("/packs/")
      ? { kind: "fail" }
      : undefined;
  const { clusterId, replica } = await cluster.restore("x");
  await time.until(() => cluster.listPrefix().holds.length === 1);
  const source = await eraseSource(cluster);
  await cluster.untilProblem(source, "archive_held");
  assert.match(
    source.replica.archiveStatus.lastError!.message,
    new RegExp(clusterId),
  );
  assert.deepEqual(await world.readValues(replica), cluster.values);
  bucket.inject = () => undefined;
  await time.until(
    () =>
      replica.packStatus.unmovedBytes === 0 &&
      replica.archiveStatus.borrowedBytes === 0,
    120_000,
  );
  // From this moment on, the operator may delete the old prefix.
  const store = bucket.open();
  const hidden = {
    get: store.get.bind(store),
    list: (prefix: string, token?: string) =>
      store.list(prefix.replace(CLUSTER, "none"), token),
  };
  assert.deepEqual(
    (await cluster.verify({ store: hidden, clusterId, deep: false })).problems,
    [],
  );
  await time.until(() => bucket.keys(`${CLUSTER}/packs/`).length === 0);
  await cluster.untilProblem(source, undefined);
  assert.deepEqual(bucket.keys(`${clusterId}/owner/source-`), []);
  assert.deepEqual(await cluster.readRestored({ clusterId }), cluster.values);
});
