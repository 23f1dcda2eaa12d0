/**
 * Tests that background work finishes although an event or a response that it
 * waits for never comes.
 */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import {
  createCluster,
  listUnlistedPacks,
  locate,
  packAll,
  requestErasure,
} from "../packs/pack_world.ts";
import { flipEntry } from "../support/damage.ts";
import {
  executeOnLogs,
  ReplicaWorld,
  type WorldNode,
} from "../support/replica_world.ts";

const IDS = ["a", "b", "c"];
const COMMIT_WARNING = "a background task cannot commit its command";

/** Drops all appends. The leader keeps its role, because heartbeats pass. */
function blockCommits(world: ReplicaWorld): void {
  world.filter = ({ kind }) => kind !== "append";
}

function hasUncommittedEntry({ replica }: WorldNode): boolean {
  const { commitIndex, lastIndex } = replica.status();
  return commitIndex < lastIndex;
}

/** Returns a cluster whose leader has proposed a trim that cannot be committed. */
async function createClusterWithBlockedTrim() {
  const cluster = await createCluster(IDS);
  const { world, time } = cluster;
  await cluster.produce(20);
  const leader = await packAll(cluster);
  await time.settled(executeOnLogs(leader.replica, {
    kind: "alter",
    id: DEFAULT_LOG_ID,
    change: { retentionBytes: 3_000 },
  }));
  blockCommits(world);
  await time.until(() => hasUncommittedEntry(leader));
  return { cluster, leader };
}

Deno.test("a leader repairs a pack while the trim of its retention is not committed", async () => {
  const { cluster, leader } = await createClusterWithBlockedTrim();
  await using _ = cluster;
  const { replica, disk } = leader;
  disk.remove(locate(leader, 0).path);
  await assert.rejects(cluster.world.readValues(replica));
  await cluster.time.until(
    () => replica.packStatus.counters.repairs === 1,
    15_000,
  );
  assert.equal(replica.lowestOffset, 0);
});

Deno.test("retention reports a trim that is not committed, and does not propose it again", async () => {
  const { cluster, leader } = await createClusterWithBlockedTrim();
  await using _ = cluster;
  const { replica, warnings } = leader;
  const { lastIndex } = replica.status();
  await cluster.time.run(30_000);
  assert.deepEqual(warnings.filter((text) => text === COMMIT_WARNING), [
    COMMIT_WARNING,
  ]);
  assert.equal(replica.status().lastIndex, lastIndex);
  cluster.world.filter = () => true;
  await cluster.time.until(() => replica.lowestOffset > 0, 30_000);
});

for (const home of ["local", "archived"]) {
  Deno.test(`a job with ${home} packs ends if its manifest is not committed, and a late commit loses nothing`, async () => {
    await using cluster = await createCluster(IDS);
    const { world, time } = cluster;
    if (home === "archived") await cluster.enable();
    await cluster.produce(10);
    await packAll(cluster);
    await cluster.produce(10);
    const leader = await requestErasure(cluster);
    const { replica } = leader;
    blockCommits(world);
    await time.until(() => hasUncommittedEntry(leader));
    const { lastIndex } = replica.status();
    const { writtenBytes } = replica.packStatus.counters;
    const unlisted = listUnlistedPacks(cluster, leader);
    await time.until(() => replica.packStatus.lastError !== undefined, 15_000);
    assert.match(replica.packStatus.lastError!.message, /not been committed/);
    assert.equal(replica.packStatus.runningJob, undefined);
    await time.settled(replica.acceptLoss({ dryRun: true }));

    await time.run(10_000);
    assert.equal(replica.status().lastIndex, lastIndex);
    assert.equal(replica.packStatus.counters.writtenBytes, writtenBytes);
    assert.deepEqual(listUnlistedPacks(cluster, leader), unlisted);

    world.filter = () => true;
    await time.until(() => replica.packStatus.isErased, 60_000);
    assert.equal(replica.packStatus.lastError, undefined);
    for (const node of world.nodes.values()) {
      assert.deepEqual(await world.readValues(node.replica), cluster.values);
    }
  });
}

/** Returns a cluster whose leader has dropped entries that a stopped follower lacks. */
async function createClusterWithLaggingFollower() {
  const cluster = await createCluster(IDS);
  await cluster.produce(5);
  const follower = cluster.world.getFollowers(await packAll(cluster))[0]!;
  await cluster.world.stop(follower.id);
  await cluster.produce(20);
  return { cluster, follower, leader: await packAll(cluster) };
}

Deno.test("a leader packs although a follower responds and never receives its snapshot", async () => {
  const { cluster, leader, follower } =
    await createClusterWithLaggingFollower();
  await using _ = cluster;
  let snapshotCount = 0;
  cluster.world.filter = ({ kind }) => kind !== "snapshot" || !++snapshotCount;
  await cluster.open(follower.id);
  await cluster.time.until(() => snapshotCount > 0);
  const { manifestIndex } = leader.replica.packStatus;
  const hasPacked = () =>
    leader.replica.packStatus.manifestIndex > manifestIndex;
  await cluster.produce(60);
  assert.ok(!hasPacked(), "the leader first waits for the follower");
  await cluster.time.until(hasPacked, 40_000);
  assert.match(leader.warnings.join(), /snapshot makes no progress/);
});

Deno.test("a node repairs an entry although each response takes longer than its first timeout", async () => {
  const world = await ReplicaWorld.create(IDS, { segmentBytesMax: 464 });
  const leader = await world.leader();
  for (let n = 1; n <= 20; n++) await world.produce(leader, [`v${n}`]);
  await world.converge();
  const follower = world.getFollowers(leader)[0]!;
  await world.stop(follower.id);
  flipEntry(follower.disk, 6);
  world.repairDelayMs = 2_500;
  const replica = await world.open(follower.id);
  await assert.rejects(world.readValues(replica));
  assert.equal(replica.stats.damage.length, 1);
  await world.time.until(() => replica.stats.damage.length === 0, 30_000);
  await world.stopAll();
});

Deno.test("a slow upload is reported, delays no packing, and is not cut off", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { bucket, time } = cluster;
  await cluster.produce(5);
  const { replica, warnings } = await cluster.backUp();
  const delayMs = 400_000;
  bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/tail/")
      ? { kind: "delay", ms: delayMs }
      : undefined;
  await cluster.produce(1);
  await time.run(1_000);
  bucket.inject = () => undefined;
  await cluster.produce(60);
  await time.until(() => replica.status().firstIndex > 20, 30_000);

  await time.until(() => !!replica.archiveStatus.lastError, delayMs);
  const { lastError, counters } = replica.archiveStatus;
  assert.ok(isProglogError(lastError, "unavailable"));
  assert.equal(lastError.details["kind"], "task_stalled");
  assert.match(warnings.join(), /a background task makes no progress/);
  await time.until(() => !replica.archiveStatus.lastError, delayMs);
  await cluster.backUp();
  assert.equal(counters.failures, 0, "the slow upload was not cut off");
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});
