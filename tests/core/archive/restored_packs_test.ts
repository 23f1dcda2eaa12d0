/** Tests that a restore holds its packs, or salvages them into another archive. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { holdSurvivorPacks } from "../../../core/node/restored_packs.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import { locate } from "../replica/packs/pack_world.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

async function createSource() {
  const cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  await cluster.produce(60);
  await cluster.backUp();
  await cluster.time.run(1_500);
  return cluster;
}

Deno.test("restoreFromArchive() holds its packs until the new cluster has copied them", async () => {
  await using cluster = await createSource();
  const { world, time, bucket } = cluster;
  const source = await cluster.leader();
  const { key } = locate(source, 0);
  const { clusterId } = await cluster.restoreOn(world.node("x").disk, "x");
  await time.settled(source.replica.trim(offset(60)));
  await time.run(5_000);
  await cluster.untilProblem(source, "archive_held");
  const replica = await cluster.open("x", clusterId);
  await time.until(() => !bucket.objects.has(key), 30_000);
  assert.deepEqual(await world.readValues(replica), cluster.values);
  assert.deepEqual(cluster.listPrefix().holds, []);
});

Deno.test("holdSurvivorPacks() keeps the old cluster from deleting a survivor's packs", async () => {
  await using cluster = await createSource();
  const { time, bucket } = cluster;
  const source = await cluster.leader();
  const { key, name } = locate(source, 0);
  const env = { disk: source.disk.clone(), clock: time };
  const survivor = { directory: "/data", sections: source.replica.sections };
  const hold = () =>
    time.settled(
      holdSurvivorPacks(env, survivor, { store: bucket.open(), holder: "new" }),
    );
  assert.deepEqual(await hold(), []);
  await time.settled(source.replica.trim(offset(60)));
  await cluster.untilProblem(source, "archive_held");
  bucket.objects.delete(key);
  assert.deepEqual((await hold()).map(({ name }) => name), [name]);
});

for (const folder of ["bases", "packs"]) {
  Deno.test(`restoreFromArchive() fails, and removes its hold, if the ${folder} are swept before the hold`, async () => {
    await using cluster = await createSource();
    const { bucket } = cluster;
    cluster.destroy();
    bucket.onEffect = ({ key }) => {
      if (!key.includes("/hold-")) return;
      for (const key of bucket.keys(`${CLUSTER}/${folder}/`)) {
        bucket.objects.delete(key);
      }
    };
    await assert.rejects(
      cluster.restoreOn(new MemoryDisk(), "x"),
      /Cannot restore/,
    );
    assert.deepEqual(bucket.keys(), cluster.listPrefix().objects);
  });
}

Deno.test("restoreFromArchive() reports that a read-only source rejects the hold, and fails in an outage", async () => {
  await using cluster = await createSource();
  cluster.destroy();
  const restore = (code: string) => {
    cluster.bucket.inject = ({ operation }) =>
      operation === "put" ? { kind: "fail", code } : undefined;
    return cluster.restoreOn(new MemoryDisk(), "x");
  };
  assert.equal(
    (await restore("permission_denied")).holdError?.code,
    "permission_denied",
  );
  await assert.rejects(restore("unavailable"), { code: "unavailable" });
});

for (const fault of ["damaged", "truncated", "missing"]) {
  Deno.test(`restoreFromArchive() copies what is readable of a ${fault} pack, and reports the rest`, async () => {
    await using cluster = await createSource();
    const { world, time, random, bucket: { objects } } = cluster;
    const { key, ...extent } = locate(await cluster.leader(), 0);
    cluster.destroy();
    if (fault === "damaged") objects.get(key)![10]! ^= 1;
    else if (fault === "truncated") {
      objects.set(key, objects.get(key)!.slice(0, 20));
    } else objects.delete(key);
    const bucket = new MemoryBucket({ scheduler: time, random });
    cluster.otherBuckets.set("x", bucket);
    const { clusterId, lost, copiedPackBytes } = await cluster.restoreOn(
      world.node("x").disk,
      "x",
      {
        destination: bucket.open(),
        allowMissingPacks: true,
      },
    );
    assert.equal(
      copiedPackBytes,
      bucket.keys(`${clusterId}/packs/`).reduce(
        (sum, key) => sum + bucket.objects.get(key)!.length,
        0,
      ),
    );
    const { endOffset } = lost.at(-1)!;
    assert.equal(lost[0].fromOffset, 0);
    assert.equal(endOffset < extent.endOffset, fault === "damaged");
    const replica = await cluster.open("x", clusterId);
    cluster.ids = ["x"];
    if (fault !== "missing") {
      await cluster.untilProblem(await cluster.backUp(), undefined);
    }
    assert.deepEqual(
      await world.readValues(replica, offset(endOffset)),
      cluster.values.slice(endOffset),
    );
    await assert.rejects(world.readValues(replica, offset(endOffset - 1)), {
      code: "corrupt",
    });
  });
}
