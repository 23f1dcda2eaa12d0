/**
 * Tests that a node distinguishes an archived pack that a sweep has deleted from
 * one that is lost.
 */
import assert from "node:assert/strict";
import { whenWarm } from "../../../core/cold_read.ts";
import { offset } from "../../../core/ids.ts";
import type { WorldNode } from "../replica/support/replica_world.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

const PACKS = `${CLUSTER}/packs/`;

function createCluster() {
  return ArchiveWorld.create(["a", "b", "c"], { archiveKeepMs: 0 });
}

/** Appends records, and waits until all nodes have installed their packs. */
async function packRecords(cluster: ArchiveWorld) {
  await cluster.produce(60);
  await cluster.execute({ kind: "erase" });
  await cluster.time.run(3_000);
  const leader = await cluster.backUp();
  const [follower] = cluster.world.getFollowers(leader) as [WorldNode];
  assert.equal(follower.replica.packStatus.isCurrent, true);
  return { leader, follower };
}

/** Makes the leader rewrite the first pack, and waits until it has swept it. */
async function replaceFirstPack(cluster: ArchiveWorld, leader: WorldNode) {
  const { bucket, time } = cluster;
  const oldKeys = bucket.keys(PACKS);
  await time.settled(leader.replica.trim(offset(1)));
  await cluster.execute({ kind: "erase" });
  await time.until(() => oldKeys.some((key) => !bucket.objects.has(key)));
}

/** Prevents a node from checking, and so from installing, any later manifest. */
function blockNewPacks({ bucket }: ArchiveWorld, { id }: WorldNode) {
  const oldKeys = new Set(bucket.keys(PACKS));
  // Unlike an outage, this does not make the node's other reads fail too.
  bucket.inject = ({ client, key }) =>
    client === id && key.startsWith(PACKS) && !oldKeys.has(key)
      ? { kind: "fail", code: "not_found" }
      : undefined;
}

/** Checks that a read and a search by time in the first pack fail with `code`. */
async function assertReadsFail(
  { world, time }: ArchiveWorld,
  { replica }: WorldNode,
  code: string,
) {
  const timeMs = replica.estimatePackedTimeMs(1)!;
  const reads = [
    () => world.readValues(replica),
    () => time.settled(whenWarm(() => replica.offsetAtTime(timeMs))),
  ];
  for (const read of reads) {
    await assert.rejects(read, { code, message: /Cannot read pack/ });
  }
}

function assertNoDamage({ replica, warnings }: WorldNode) {
  assert.deepEqual(replica.packStatus.damagedPacks, []);
  assert.deepEqual(warnings.filter((text) => text.includes("damaged")), []);
}

Deno.test("a follower that is installing a manifest reports a swept pack as unavailable", async () => {
  await using cluster = await createCluster();
  const { leader, follower } = await packRecords(cluster);
  blockNewPacks(cluster, follower);
  await replaceFirstPack(cluster, leader);
  await assertReadsFail(cluster, follower, "unavailable");
  assertNoDamage(follower);

  // The check of the manifest reads the swept pack too, and must still pass.
  cluster.bucket.inject = () => undefined;
  const { replica } = follower;
  await cluster.time.until(() => replica.packStatus.isCurrent, 30_000);
  const values = await cluster.world.readValues(replica);
  assert.deepEqual(values, cluster.values.slice(1));
  assertNoDamage(follower);
});

Deno.test("a follower that has not applied the newest manifest reports a swept pack as unavailable", async () => {
  await using cluster = await createCluster();
  const { leader, follower } = await packRecords(cluster);
  cluster.world.filter = ({ kind, to }) =>
    to !== follower.id || kind === "heartbeat";
  await replaceFirstPack(cluster, leader);
  await cluster.time.run(500);
  assert.equal(follower.replica.leadership.leaderId, leader.id);
  await assertReadsFail(cluster, follower, "unavailable");
  assertNoDamage(follower);
});

Deno.test("a partitioned follower reports a swept pack as unavailable", async () => {
  await using cluster = await createCluster();
  const { leader, follower } = await packRecords(cluster);
  cluster.world.isolate(follower.id);
  await cluster.time.run(3_000);
  await replaceFirstPack(cluster, leader);
  await assertReadsFail(cluster, follower, "unavailable");
  assertNoDamage(follower);
});

Deno.test("every node reports a missing pack of its current manifest as damage", async () => {
  await using cluster = await createCluster();
  await packRecords(cluster);
  const { bucket, world } = cluster;
  for (const key of bucket.keys(PACKS)) bucket.objects.delete(key);
  for (const node of world.nodes.values()) {
    await assertReadsFail(cluster, node, "corrupt");
    assert.equal(node.replica.packStatus.damagedPacks.length, 1);
    assert.ok(node.warnings.includes("found a missing or damaged pack"));
  }
});

Deno.test("a follower that is installing a manifest reports a missing pack of that manifest as damage", async () => {
  await using cluster = await createCluster();
  const { follower } = await packRecords(cluster);
  const { bucket, time } = cluster;
  const oldKeys = bucket.keys(PACKS);
  blockNewPacks(cluster, follower);
  await cluster.produce(1);
  await cluster.execute({ kind: "erase" });
  await time.run(3_000);
  assert.equal(follower.replica.packStatus.isCurrent, false);
  for (const key of oldKeys) assert.ok(bucket.objects.delete(key));
  await assertReadsFail(cluster, follower, "corrupt");
  assert.equal(follower.replica.packStatus.damagedPacks.length, 1);
});
