/** Tests that a second writer to a cluster's prefix destroys and mixes nothing. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import type { WorldNode } from "../replica/support/replica_world.ts";
import { ArchiveWorld, CHECK_INTERVAL_MS, CLUSTER } from "./archive_world.ts";

const FORCE = { dryRun: false };

/** Returns a single node that has packs, and keeps no history in the archive. */
async function createPacked(
  { honoursConditions = true, hasCreationTimes = true } = {},
) {
  const cluster = await ArchiveWorld.createWithoutArchive(["a"]);
  cluster.world.node("a").disk.hasCreationTimes = hasCreationTimes;
  cluster.bucket.honoursConditions = honoursConditions;
  await cluster.enable({ archiveKeepMs: 0 });
  await cluster.produce(60);
  const { replica } = await cluster.backUp();
  assert.ok(replica.packStatus.archivedBytes > 0);
  return cluster;
}

/** Deletes and erases all records of a node, and gives its sweeps time to run. */
async function eraseAll(cluster: ArchiveWorld, node: WorldNode) {
  await cluster.time.settled(node.replica.trim(node.replica.stableOffset));
  await cluster.execute({ kind: "erase" }, node);
  await cluster.time.run(20 * CHECK_INTERVAL_MS);
}

/** Restarts the node "a" with an empty cache, and returns its values. */
async function rereadOriginal(cluster: ArchiveWorld) {
  await cluster.world.stop("a");
  return await cluster.world.readValues(await cluster.open("a"));
}

/** Removes the objects that version 0.5.0 does not write. */
function downgradeArchive({ bucket }: ArchiveWorld) {
  for (const key of bucket.keys()) {
    if (/\/(owner|receipts)\//.test(key)) bucket.objects.delete(key);
  }
}

for (const hasCreationTimes of [true, false]) {
  const kind = hasCreationTimes ? "with" : "without";

  Deno.test(`a copied directory changes nothing, even if it starts before the original, ${kind} creation times`, async () => {
    await using cluster = await createPacked({ hasCreationTimes });
    await cluster.world.stop("a");
    const { objects } = cluster.listPrefix();
    cluster.copyDisk("a", "copy", "files");
    await cluster.openCopy("copy");
    await cluster.world.stop("copy");
    // The suspicion outlasts a restart.
    const copy = await cluster.openCopy("copy");
    await eraseAll(cluster, copy);
    await cluster.untilProblem(copy, "archive_copy");
    await assert.rejects(
      cluster.time.settled(copy.replica.archiveOwnership.resetBackup(FORCE)),
      /copied or moved/,
    );
    assert.deepEqual(cluster.listPrefix().objects, objects);
    assert.equal(copy.replica.archiveStatus.restorableToMs, undefined);
    const original = await cluster.open("a");
    assert.deepEqual(await cluster.world.readValues(original), cluster.values);
    await cluster.produce(3);
    await cluster.backUp();
    assert.deepEqual(await cluster.readRestored(), cluster.values);
  });
}

Deno.test("a moved directory continues in its prefix after claim()", async () => {
  await using cluster = await createPacked();
  await cluster.world.stop("a");
  cluster.copyDisk("a", "a", "files");
  const moved = await cluster.openCopy("a");
  await cluster.untilProblem(moved, "archive_copy");
  await cluster.time.settled(
    moved.replica.archiveOwnership.claim({ dryRun: true }),
  );
  await cluster.time.run(1_000);
  await cluster.untilProblem(moved, "archive_copy");
  await cluster.time.settled(moved.replica.archiveOwnership.claim(FORCE));
  await cluster.produce(3);
  assert.deepEqual(await rereadOriginal(cluster), cluster.values);
  await cluster.untilProblem(moved, undefined);
  await cluster.time.until(() => cluster.listPrefix().holds.length === 0);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

for (const repair of ["claim", "fork"] as const) {
  Deno.test(`${repair}() ends the backoff of packing`, async () => {
    await using cluster = await createPacked();
    await cluster.world.stop("a");
    cluster.copyDisk("a", "a", "files");
    const moved = await cluster.openCopy("a");
    const { replica } = moved;
    await eraseAll(cluster, moved);
    await cluster.time.run(60_000);
    assert.match(
      replica.packStatus.lastError?.message ?? "",
      /copied or moved/,
    );
    await cluster.time.settled(replica.archiveOwnership[repair](FORCE));
    await cluster.time.until(() => !replica.packStatus.lastError, 200);
  });
}

Deno.test("claim() outlasts a leader that stops right after it", async () => {
  const ids = ["a", "b", "c"];
  await using cluster = await ArchiveWorld.create(ids);
  await cluster.produce(5);
  await cluster.backUp();
  for (const id of ids) await cluster.world.stop(id);
  for (const id of ids) cluster.copyDisk(id, id, "files");
  await cluster.time.run(5);
  for (const id of ids) await cluster.open(id);
  const leader = await cluster.leader();
  await cluster.untilProblem(leader, "archive_copy");

  await cluster.time.settled(leader.replica.archiveOwnership.claim(FORCE));
  await cluster.world.stop(leader.id);
  const rest = ids.filter((id) => id !== leader.id);
  await cluster.untilProblem(await cluster.world.leader(rest), undefined);
});

Deno.test("a moved follower may lead once its cluster has written since the move", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  await cluster.produce(5);
  const leader = await cluster.backUp();
  const [follower] = cluster.world.getFollowers(leader);
  await cluster.world.stop(follower!.id);
  cluster.copyDisk(follower!.id, follower!.id, "files");
  await cluster.open(follower!.id);
  await cluster.produce(5);
  await cluster.backUp();
  await cluster.time.settled(leader.replica.transferLeadership(follower!.id));
  await cluster.untilProblem(follower!, undefined);
});

for (const honoursConditions of [true, false]) {
  const store = honoursConditions ? "with" : "without";

  Deno.test(`a clone keeps the packs of an original that missed its probe, ${store} conditional writes`, async () => {
    await using cluster = await createPacked({ honoursConditions });
    cluster.copyDisk("a", "copy", "device");
    cluster.bucket.unreachableFrom.add("a");
    // The original misses the probe, but returns within the grace period.
    cluster.time.after(
      4 * CHECK_INTERVAL_MS,
      () => cluster.bucket.unreachableFrom.clear(),
    );
    const copy = await cluster.openCopy("copy");
    await eraseAll(cluster, copy);
    await cluster.untilProblem(cluster.world.node("a"), "archive_foreign");
    await cluster.untilProblem(copy, "archive_held");
    assert.deepEqual(await rereadOriginal(cluster), cluster.values);

    const original = await cluster.leader();
    const { archiveOwnership } = original.replica;
    await assert.rejects(
      cluster.time.settled(archiveOwnership.claim(FORCE)),
      /never had/,
    );
    const { prefix, previousPrefix } = await cluster.time.settled(
      archiveOwnership.fork(),
    );
    assert.equal(previousPrefix, CLUSTER);
    await cluster.produce(3);
    await cluster.backUp();
    await cluster.untilProblem(copy, undefined);
    await cluster.time.until(() =>
      cluster.bucket.keys(`${CLUSTER}/packs/`).length === 0
    );
    assert.deepEqual(cluster.listPrefix().holds, []);
    assert.deepEqual(
      await cluster.readRestored({ clusterId: prefix }),
      cluster.values,
    );
    assert.deepEqual(await cluster.readRestored(), []);
    assert.deepEqual(await rereadOriginal(cluster), cluster.values);
    // A repeated call changes nothing.
    const again = await cluster.time.settled(
      (await cluster.leader()).replica.archiveOwnership.fork(),
    );
    assert.deepEqual(again, { prefix, previousPrefix: undefined });
  });

  Deno.test(`two clones that race never mix their histories, ${store} conditional writes`, async () => {
    for (const skewMs of [-100, -1, 0, 1, 100]) {
      await using cluster = await ArchiveWorld.createWithoutArchive(["a"]);
      const { bucket, time, world } = cluster;
      bucket.honoursConditions = honoursConditions;
      await cluster.enable();
      await cluster.produce(3);
      await cluster.backUp();
      await world.stop("a");
      cluster.copyDisk("a", "copy", "device");
      // Both have checked the head before either write takes effect.
      bucket.inject = ({ operation, key, client }) =>
        operation === "put" && key.includes("/head-")
          ? { kind: "delay", ms: client === "a" ? 500 : 500 + skewMs }
          : undefined;
      bucket.isDown = true;
      const nodes = [
        await cluster.openCopy("a"),
        await cluster.openCopy("copy"),
      ];
      for (const node of nodes) {
        await world.produce(node, [`first of ${node.id}`]);
      }
      const writers = new Set<string>();
      bucket.onEffect = ({ key, client }, bytes) => {
        if (bytes && key.includes("/tail/")) writers.add(client);
      };
      bucket.isDown = false;
      await time.run(2_000);
      for (const node of nodes) {
        await world.produce(node, [`second of ${node.id}`]);
      }
      await time.run(2_000);
      assert.ok(writers.size <= 1);
      await time.run(1_000);
      const owners = nodes.filter(({ replica }) =>
        !replica.archiveStatus.lastError
      );
      assert.ok(honoursConditions ? owners.length === 1 : owners.length <= 1);
      const restored = await cluster.readRestored();
      const histories = await Promise.all(
        nodes.map(({ replica }) => world.readValues(replica)),
      );
      assert.ok(
        histories.some((values) =>
          restored.every((value, n) => value === values[n])
        ),
      );
      if (owners[0]) {
        assert.deepEqual(restored, await world.readValues(owners[0].replica));
      }
    }
  });
}

for (const archive of ["current", "0.5.0"]) {
  for (const writeCount of [1, 30]) {
    Deno.test(`a rolled-back node that writes ${writeCount} entries leaves a ${archive} archive alone`, async () => {
      await using cluster = await ArchiveWorld.create(["a"]);
      const { world, time } = cluster;
      await cluster.produce(2);
      await world.stop("a");
      const snapshot = world.node("a").disk.clone();
      await cluster.open("a");
      await cluster.produce(6);
      await cluster.backUp();
      await world.stop("a");
      if (archive === "0.5.0") downgradeArchive(cluster);
      const { objects } = cluster.listPrefix();
      world.node("a").disk = snapshot;
      cluster.bucket.isDown = true;
      const node = await cluster.openCopy("a");
      const values = cluster.values.slice(0, 2);
      for (let n = 0; n < writeCount; n++) {
        values.push(`other-${n}`);
        await world.produce(node, values.slice(-1));
      }
      cluster.bucket.isDown = false;
      await cluster.untilProblem(node, "archive_foreign");
      assert.deepEqual(cluster.listPrefix().objects, objects);
      const { problems } = await time.settled(
        node.replica.verifyArchive(cluster.verifyOptions),
      );
      assert.equal(problems[0]?.kind, "foreign");
      const { prefix } = await time.settled(
        node.replica.archiveOwnership.fork(),
      );
      await cluster.backUp();
      assert.deepEqual(
        await cluster.readRestored({ clusterId: prefix }),
        values,
      );
      assert.deepEqual(await cluster.readRestored(), cluster.values);
      await time.until(() => cluster.listPrefix().holds.length === 0);
    });
  }
}

Deno.test("an archive of 0.5.0 gets a head and receipts in place", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(5);
  const early = cluster.to(cluster.time.wallMs());
  await cluster.time.run(200);
  await cluster.produce(5);
  await cluster.world.stop("a");
  downgradeArchive(cluster);
  const node = await cluster.openCopy("a");
  await cluster.untilProblem(node, undefined);
  const count = (folder: string) =>
    cluster.bucket.keys(`${CLUSTER}/${folder}/`).length;
  await cluster.time.until(() => count("receipts") > count("tail"));
  assert.ok(count("owner") > 0);
  assert.deepEqual(
    await cluster.readRestored(early),
    cluster.values.slice(0, 5),
  );
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("the owner stops if a copy without heads uploads another history", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { bucket, world } = cluster;
  await cluster.produce(2);
  await cluster.backUp();
  cluster.copyDisk("a", "old", "device");
  const other = new MemoryBucket({
    scheduler: cluster.time,
    random: cluster.random,
  });
  for (const [key, bytes] of bucket.objects) other.objects.set(key, bytes);
  cluster.otherBuckets.set("old", other);
  await cluster.produce(10);
  await cluster.backUp();
  const old = await cluster.openCopy("old");
  await world.produce(old, ["foreign"]);
  await cluster.backUp(old);
  for (const key of other.keys(`${CLUSTER}/tail/`)) {
    bucket.objects.set(key, other.objects.get(key)!);
  }
  await cluster.untilProblem(world.node("a"), "archive_foreign");
});

/** Makes a node drop the entry that the head names, while the archive is down. */
async function dropHeadEntry(cluster: ArchiveWorld, node: WorldNode) {
  const { world, time, bucket } = cluster;
  bucket.unreachableFrom.add(node.id);
  for (let n = 0; n < 40; n++) {
    await world.produce(node, [`${node.id}-`.padEnd(200, "x")]);
  }
  await time.settled(node.replica.trim(offset(node.replica.stableOffset - 1)));
  await world.stop(node.id);
  bucket.unreachableFrom.clear();
  return await cluster.openCopy(node.id);
}

Deno.test("a leader that has dropped the head's entry starts a separate chain", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  const node = await dropHeadEntry(cluster, await cluster.backUp());
  await cluster.untilProblem(node, undefined);
  assert.equal((await cluster.catalog()).getRanges(Infinity).length, 2);
  assert.deepEqual(
    await cluster.readRestored(),
    await cluster.world.readValues(node.replica),
  );
});

Deno.test("a clone that has dropped the head's entry does not take over after a known conflict", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  await cluster.backUp();
  cluster.copyDisk("a", "loser", "device");
  cluster.copyDisk("a", "copy", "device");
  await cluster.produce(1);
  await cluster.backUp();
  await cluster.untilProblem(
    await cluster.openCopy("loser"),
    "archive_foreign",
  );
  // A running owner would respond to the clone's probe.
  await cluster.world.stop("a");
  cluster.bucket.unreachableFrom.add("copy");
  const copy = await dropHeadEntry(cluster, await cluster.openCopy("copy"));
  await cluster.untilProblem(copy, "archive_copy");
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a clone that has dropped the head's entry recognizes a later manifest", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.backUp();
  cluster.copyDisk("a", "copy", "device");
  await cluster.world.produce(await cluster.leader(), ["packed"]);
  await cluster.execute({ kind: "erase" });
  await cluster.time.run(1_000);
  await cluster.backUp();
  cluster.bucket.unreachableFrom.add("copy");
  const copy = await dropHeadEntry(cluster, await cluster.openCopy("copy"));
  await cluster.untilProblem(copy, "archive_foreign");
});

for (const recordCount of [3, 60]) {
  Deno.test(`a leader with ${recordCount} records writes nothing to an unmounted share, and hands over`, async () => {
    await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
    const { world, time } = cluster;
    await cluster.produce(recordCount);
    const leader = await cluster.backUp();
    const [blind] = world.getFollowers(leader);
    const empty = new MemoryBucket({ scheduler: time, random: cluster.random });
    cluster.otherBuckets.set(blind!.id, empty);
    await world.stop(blind!.id);
    await cluster.open(blind!.id);
    await world.converge();
    await time.settled(leader.replica.transferLeadership(blind!.id));
    await cluster.untilProblem(blind!, "archive_missing");
    await cluster.produce(60);
    await assert.rejects(
      time.settled(blind!.replica.archiveOwnership.fork()),
      /not mounted/,
    );
    await time.until(() => !blind!.replica.isLeader, 90_000);
    await cluster.backUp();
    assert.deepEqual(empty.keys(), []);
    assert.deepEqual(await cluster.readRestored(), cluster.values);
  });
}

Deno.test("the backup starts again in an emptied store after claim()", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(5);
  const node = await cluster.backUp();
  cluster.bucket.objects.clear();
  await cluster.untilProblem(node, "archive_missing");
  await cluster.time.settled(node.replica.archiveOwnership.claim(FORCE));
  await cluster.untilProblem(node, undefined);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("an idle leader sweeps again after its share has returned", async () => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  const { objects } = cluster.bucket;
  const node = await cluster.backUp();
  const mounted = new Map(objects);
  objects.clear();
  await cluster.untilProblem(node, "archive_missing");
  for (const [key, bytes] of mounted) objects.set(key, bytes);
  await cluster.untilProblem(node, undefined);
  const { counters } = node.replica.archiveStatus;
  const { sweeps } = counters;
  await cluster.time.until(() => counters.sweeps > sweeps);
});

for (const fault of ["deleted", "truncated"]) {
  Deno.test(`the backup continues after its heads were ${fault}`, async () => {
    await using cluster = await createPacked();
    const { bucket } = cluster;
    await cluster.world.stop("a");
    for (const key of bucket.keys(`${CLUSTER}/owner/`)) {
      if (fault === "deleted") bucket.objects.delete(key);
      else bucket.objects.set(key, new Uint8Array(3));
    }
    await cluster.open("a");
    await cluster.produce(3);
    await cluster.backUp();
    assert.deepEqual(await cluster.readRestored(), cluster.values);
  });
}

Deno.test("claim() removes the hold of a copy that no longer exists", async () => {
  await using cluster = await createPacked();
  cluster.copyDisk("a", "copy", "files");
  await cluster.untilProblem(await cluster.openCopy("copy"), "archive_copy");
  await cluster.time.until(() => cluster.listPrefix().holds.length === 1);
  await cluster.world.stop("copy");
  const node = await cluster.leader();
  await eraseAll(cluster, node);
  await cluster.untilProblem(node, "archive_held");
  assert.notDeepEqual(cluster.findObjects("value-0-"), []);
  const { released } = await cluster.time.settled(
    node.replica.archiveOwnership.claim(FORCE),
  );
  assert.deepEqual(released.map(({ holder }) => holder), [CLUSTER]);
  await cluster.time.until(() => cluster.findObjects("value-0-").length === 0);
  await cluster.untilProblem(node, undefined);
});

Deno.test("a replaced leader does not take its successor for a copy", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { world, time } = cluster;
  for (const id of cluster.ids) {
    await world.stop(id);
    await cluster.open(id, CLUSTER, { ownerCheckIntervalMs: 5 });
  }
  const old = await cluster.backUp();
  const [successor] = world.getFollowers(old);
  world.filter = ({ to, term }) =>
    to !== old.id || term <= old.replica.leadership.term;
  await time.settled(old.replica.transferLeadership(successor!.id));
  await time.until(() =>
    successor!.replica.archiveStatus.backedUpIndex >
    old.replica.status().lastIndex
  );
  await time.run(20);
  assert.ok(old.replica.isLeader);
  world.filter = () => true;
  await world.converge();
  await time.settled(successor!.replica.transferLeadership(old.id));
  await cluster.untilProblem(old, undefined);
  assert.deepEqual(old.warnings.filter((text) => text.includes("archive")), []);
  assert.deepEqual(cluster.listPrefix().holds, []);
});

Deno.test("the owner keeps few heads", async () => {
  await using cluster = await createPacked();
  await cluster.time.run(2 * CHECK_INTERVAL_MS);
  assert.equal(cluster.bucket.keys(`${CLUSTER}/owner/`).length, 2);
});
