/** Tests that jobs and the checks of manifests survive failed reads of the archive. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import type { WorldNode } from "../replica/support/replica_world.ts";
import { ArchiveWorld } from "./archive_world.ts";

/**
 * Makes a node's reads of packs fail if `shouldFail` returns true for their
 * number, which starts at 1. Returns a function that counts these reads.
 */
function failPackReads(
  { bucket }: ArchiveWorld,
  { id }: WorldNode,
  shouldFail: (readNumber: number) => boolean,
): () => number {
  let count = 0;
  bucket.inject = ({ client, operation, key }) =>
    client === id && operation === "get" && key.includes("/packs/") &&
      shouldFail(++count)
      ? { kind: "fail" }
      : undefined;
  return () => count;
}

/** Appends records, and returns a follower that has yet to check their packs. */
async function createLaggingFollower(cluster: ArchiveWorld) {
  const { world, bucket } = cluster;
  const [follower] = world.getFollowers(await cluster.leader()) as [WorldNode];
  bucket.unreachableFrom.add(follower.id);
  await cluster.produce(50);
  await cluster.backUp();
  bucket.unreachableFrom.clear();
  assert.equal(follower.replica.packStatus.manifestName, "");
  return follower;
}

Deno.test("a follower installs a manifest although every third read of the archive fails", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const follower = await createLaggingFollower(cluster);
  const { replica } = follower;
  const countReads = failPackReads(cluster, follower, (n) => n % 3 === 0);
  await cluster.time.until(() => replica.packStatus.isCurrent, 10_000);
  assert.ok(countReads() > 3);
  cluster.bucket.inject = () => undefined;
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
});

Deno.test("a leader rewrites packs although every third read of the archive fails", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { time, world } = cluster;
  await cluster.produce(50);
  const leader = await cluster.backUp();
  const { replica } = leader;
  const countReads = failPackReads(cluster, leader, (n) => n % 3 === 0);
  await time.settled(replica.trim(offset(1)));
  await cluster.execute({ kind: "erase" });
  await time.until(() => replica.packStatus.isErased, 10_000);
  assert.ok(countReads() > 3);
  cluster.bucket.inject = () => undefined;
  assert.deepEqual(await world.readValues(replica), cluster.values.slice(1));
});

Deno.test("a follower reports an outage that begins during its check, and keeps its segments", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const follower = await createLaggingFollower(cluster);
  const { replica } = follower;
  const countReads = failPackReads(cluster, follower, (n) => n > 2);
  await cluster.time.until(() => countReads() > 2);
  const { counters } = replica.packStatus;
  const { failures } = counters;
  await cluster.time.until(() => counters.failures > failures, 15_000);
  assert.equal(replica.packStatus.lastError?.code, "unavailable");
  assert.equal(replica.packStatus.manifestName, "");
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
});

Deno.test("a follower stops at once while its check waits to repeat a read", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const follower = await createLaggingFollower(cluster);
  const countReads = failPackReads(cluster, follower, (n) => n > 1);
  await cluster.time.until(() => countReads() > 6, 30_000);
  const startMs = cluster.time.monotonicMs();
  await cluster.world.stop(follower.id);
  assert.ok(cluster.time.monotonicMs() - startMs < 100);
});
