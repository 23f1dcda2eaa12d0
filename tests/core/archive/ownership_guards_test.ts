/** Tests what a node refuses to do while its right to the archive is in doubt. */
import assert from "node:assert/strict";
import { writeHead } from "../../../core/archive/owner_objects.ts";
import { readOwner } from "../../../core/replica/archive/claim.ts";
import type { WorldNode } from "../replica/support/replica_world.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

/** Returns a cluster whose nodes acknowledge entries before they sync them. */
async function createWithDeferredSyncs(): Promise<ArchiveWorld> {
  const cluster = new ArchiveWorld();
  cluster.ids = ["a", "b", "c"];
  cluster.fsync = { kind: "never" };
  for (const id of cluster.ids) await cluster.open(id);
  for (const id of cluster.ids) await cluster.world.bootstrap(id, cluster.ids);
  await cluster.enable();
  return cluster;
}

/** Blocks the syncs of the followers until the returned object is disposed. */
function blockFollowerSyncs({ world }: ArchiveWorld, leader: WorldNode) {
  const { promise, resolve } = Promise.withResolvers<void>();
  for (const { disk } of world.getFollowers(leader)) {
    disk.beforeSync = () => promise;
  }
  return { [Symbol.dispose]: resolve };
}

Deno.test("verifyArchive() on a follower reports a head of another history", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { time, random } = cluster;
  const [{ replica }] = cluster.world.getFollowers(await cluster.backUp());
  const verify = async () => {
    const report = replica.verifyArchive(cluster.verifyOptions);
    return (await time.settled(report)).problems.map(({ kind }) => kind);
  };
  assert.deepEqual(await verify(), []);
  const store = cluster.bucket.open();
  const { objects, heads: [head] } = await time.settled(
    readOwner({ store, clusterId: CLUSTER }),
  );
  const entry = { ...head.entry, term: head.entry.term + 1 };
  await time.settled(
    writeHead(
      store,
      { ...head, entry },
      {
        prefix: CLUSTER,
        sequence: objects.heads.at(-1)!.sequence + 1,
        isConditional: true,
        random,
      },
    ),
  );
  assert.deepEqual(await verify(), ["foreign"]);
});

Deno.test("claim() times out, and nothing is uploaded, while a majority cannot sync", async () => {
  await using cluster = await createWithDeferredSyncs();
  const leader = await cluster.backUp();
  {
    using _ = blockFollowerSyncs(cluster, leader);
    await cluster.produce(1);
    await assert.rejects(
      cluster.time.settled(
        leader.replica.archiveOwnership.claim({ dryRun: false }),
      ),
      { code: "unavailable", message: /has not synced its log in time/ },
    );
    assert.deepEqual(cluster.findObjects("value-0-"), []);
  }
  await cluster.backUp();
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("Claim.maintain() deletes nothing after a denial until it has renewed the claim", async () => {
  await using cluster = await createWithDeferredSyncs();
  const { bucket, time } = cluster;
  const leader = await cluster.backUp();
  const [oldHead] = bucket.keys(`${CLUSTER}/owner/head-`);
  const oldBytes = bucket.objects.get(oldHead)!;
  for (let n = 0; n < 2; n++) {
    await cluster.produce(1);
    await cluster.backUp();
  }
  const { claim } = leader.replica.archiveOwnership.poll()!;
  const mounted = new Map(bucket.objects).set(oldHead, oldBytes);
  bucket.objects.clear();
  await cluster.untilProblem(leader, "archive_missing");
  {
    using _ = blockFollowerSyncs(cluster, leader);
    await cluster.produce(1);
    for (const [key, bytes] of mounted) bucket.objects.set(key, bytes);
    await time.settled(claim.maintain());
    assert.ok(bucket.objects.has(oldHead));
  }
  await time.settled(claim.maintain());
  assert.ok(!bucket.objects.has(oldHead));
});

Deno.test("a leader attempts no transfer during an outage that affects all nodes", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const leader = await cluster.backUp();
  cluster.bucket.isDown = true;
  await cluster.produce(1);
  // A transfer is due after one minute.
  await cluster.time.run(70_000);
  assert.ok(leader.replica.isLeader && leader.replica.archiveStatus.lastError);
  assert.doesNotMatch(leader.warnings.join("\n"), /transferring leadership/);
});
