/** Tests the backup of a cluster whose disks fill up. */
import assert from "node:assert/strict";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { Reserve } from "../../../core/disk/reserve.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

const DISK_BYTES = 60_000;
const RESERVE_BYTES = 10_000;
const ATTEMPT_INTERVAL_MS = 100;

/** Returns a cluster of three nodes with small disks and an archive. */
async function createCluster() {
  const cluster = new ArchiveWorld();
  cluster.ids = ["a", "b", "c"];
  for (const id of cluster.ids) {
    const { disk } = cluster.world.node(id);
    disk.capacityBytes = DISK_BYTES;
    const path = "/data/reserve";
    const reserve = new Reserve({ disk, path, bytesMax: RESERVE_BYTES });
    await cluster.open(id, CLUSTER, { reserve });
  }
  for (const id of cluster.ids) await cluster.world.bootstrap(id, cluster.ids);
  await cluster.enable();
  return cluster;
}

/** Appends one record, and resolves to false if the disks are full. */
async function tryAppend(cluster: ArchiveWorld) {
  try {
    await cluster.produce(1);
    return true;
  } catch (error) {
    if (isProglogError(error, "disk_full")) return false;
    throw error;
  }
}

// The outages end at different points of the retry backoff.
for (const outageMs of [10_000, 14_000]) {
  Deno.test(`full disks accept writes soon after an archive outage of ${outageMs} ms`, async () => {
    await using cluster = await createCluster();
    const { bucket, time, values, world } = cluster;
    bucket.isDown = true;
    while (await tryAppend(cluster)) {
      assert.ok(values.length < 1_000, "the disks did not fill up");
    }
    await time.run(outageMs);
    assert.equal(await tryAppend(cluster), false);

    bucket.isDown = false;
    let waitedMs = 0;
    while (!await tryAppend(cluster)) {
      await time.run(ATTEMPT_INTERVAL_MS);
      waitedMs += ATTEMPT_INTERVAL_MS;
      assert.ok(waitedMs <= 2_000, "writes did not resume");
    }
    await cluster.produce(20);
    await cluster.backUp();
    await world.converge();
    for (const id of cluster.ids) {
      assert.deepEqual(await world.readValues(world.node(id).replica), values);
    }
  });
}

Deno.test("a leader that is low on space uploads its entries before it drops them", async () => {
  await using cluster = new ArchiveWorld();
  const appendGate: { error?: ProglogError } = {};
  cluster.ids = ["a"];
  await cluster.open("a", CLUSTER, { appendGate });
  await cluster.world.bootstrap("a", cluster.ids);
  await cluster.enable({ backupIntervalMs: 10_000 });
  const { replica } = await cluster.backUp();
  cluster.bucket.faults.delayMaxMs = 100;
  await cluster.produce(22);
  appendGate.error = new ProglogError("disk_full", "The disk is full");
  assert.ok(await cluster.time.settled(replica.trim(replica.stableOffset)) > 0);
  await cluster.backUp();
  assert.equal((await cluster.catalog()).getRanges(Infinity).length, 1);
});
