/** Tests the evidence on which a cluster takes its prefix, or deletes from it. */
import assert from "node:assert/strict";
import { holdKey } from "../../../core/archive/owner_objects.ts";
import { createLabelCommand } from "../../../core/cluster/features/feature_state.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import { isStoreFull } from "../../../core/object_store.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import {
  bootstrapMember,
  type WorldNode,
} from "../replica/support/replica_world.ts";
import { ArchiveWorld, CHECK_INTERVAL_MS, CLUSTER } from "./archive_world.ts";

const FORCE = { dryRun: false };
const THREE = ["a", "b", "c"];

/** Returns a cluster that has packs, and keeps no history in the archive. */
async function createPacked(ids = ["a"]) {
  const cluster = await ArchiveWorld.create(ids, { archiveKeepMs: 0 });
  await cluster.produce(60);
  await cluster.backUp();
  await cluster.time.run(5 * CHECK_INTERVAL_MS);
  return cluster;
}

/** Stops nodes, moves their directories, and starts them again. */
async function move(cluster: ArchiveWorld, ids: string[]) {
  for (const id of ids) await cluster.world.stop(id);
  for (const id of ids) cluster.copyDisk(id, id, "files");
  for (const id of ids) await cluster.open(id);
  await cluster.world.converge();
}

async function addVoter(cluster: ArchiveWorld, id: string) {
  const { replica } = await cluster.leader();
  await cluster.open(id);
  cluster.ids = [...cluster.ids, id];
  const member = bootstrapMember(id);
  await cluster.time.settled(
    replica.changeMembership({ kind: "add_learner", member }),
  );
  await cluster.time.until(() =>
    voterIds(replica.status().configuration).includes(id)
  );
  await cluster.world.converge();
}

async function transferTo(cluster: ArchiveWorld, id: string) {
  const leader = await cluster.leader();
  if (leader.id !== id) {
    await cluster.time.settled(leader.replica.transferLeadership(id));
  }
  return await cluster.world.leader([id]);
}

/** Deletes and erases all records of a leader, and gives its sweeps time to run. */
async function eraseAll(cluster: ArchiveWorld, node: WorldNode) {
  await cluster.time.settled(node.replica.trim(node.replica.stableOffset));
  await cluster.execute({ kind: "erase" }, node);
  await cluster.time.run(20 * CHECK_INTERVAL_MS);
}

/** Returns a list that collects the nodes that write a head, or a hold. */
function recordWriters({ bucket }: ArchiveWorld, kind: "head" | "hold") {
  const writers: string[] = [];
  bucket.onEffect = ({ key, client }, bytes) => {
    if (bytes && key.includes(`/owner/${kind}-`)) writers.push(client);
  };
  return writers;
}

for (const labels of ["room for a label", "no room for a label"]) {
  Deno.test(`new members, elections and restarts keep a copy suspected, with ${labels}`, async () => {
    await using cluster = await createPacked();
    const { world, time } = cluster;
    for (let n = 0; labels.startsWith("no") && n < LOG_LABELS_MAX; n++) {
      await time.settled(
        world.node("a").replica.execute(createLabelCommand(`l${n}`, "x")),
      );
    }
    await move(cluster, ["a"]);
    const { objects } = cluster.listPrefix();
    await addVoter(cluster, "b");
    await addVoter(cluster, "c");
    await cluster.untilProblem(await transferTo(cluster, "b"), "archive_copy");
    await world.stopAll();
    for (const id of cluster.ids = ["b", "c"]) await cluster.open(id);
    const leader = await cluster.leader();
    await eraseAll(cluster, leader);
    await cluster.untilProblem(leader, "archive_copy");
    assert.deepEqual(cluster.listPrefix().objects, objects);

    await time.settled(leader.replica.archiveOwnership.claim(FORCE));
    await time.run(CHECK_INTERVAL_MS);
    const successor = await transferTo(cluster, leader.id === "b" ? "c" : "b");
    await cluster.untilProblem(successor, undefined);
  });
}

Deno.test("a copy stays suspected after the loss of its origin file", async () => {
  await using cluster = await createPacked();
  await move(cluster, ["a"]);
  await cluster.untilProblem(await cluster.leader(), "archive_copy");
  await cluster.world.stop("a");
  await cluster.world.node("a").disk.remove("/data/groups/0/origin");
  const writers = recordWriters(cluster, "head");
  const copy = await cluster.openCopy("a");
  await eraseAll(cluster, copy);
  await cluster.untilProblem(copy, "archive_copy");
  assert.deepEqual(writers, []);
});

Deno.test("the members of a copied cluster do not vouch for each other", async () => {
  await using cluster = await createPacked(THREE);
  await move(cluster, THREE);
  for (const id of THREE) {
    await cluster.untilProblem(await transferTo(cluster, id), "archive_copy");
  }
});

Deno.test("an idle cluster keeps its prefix while its members move one at a time", async () => {
  await using cluster = await createPacked(THREE);
  const holders = recordWriters(cluster, "hold");
  const leader = await cluster.leader();
  for (const { id } of [...cluster.world.getFollowers(leader), leader]) {
    await move(cluster, [id]);
    await cluster.time.run(CHECK_INTERVAL_MS);
  }
  for (const id of THREE) {
    await cluster.untilProblem(await transferTo(cluster, id), undefined);
  }
  assert.deepEqual(holders, []);
});

Deno.test("the voters vouch for a moved leader once no other majority can exist", async () => {
  await using cluster = await createPacked(THREE);
  const { world } = cluster;
  await transferTo(cluster, "a");
  await world.stop("b");
  // The node "b" lags, so it cannot win the election.
  await cluster.produce(1);
  await world.stopAll();
  cluster.copyDisk("a", "a", "files");
  for (const id of ["a", "b"]) await cluster.open(id);
  const moved = await world.leader(["a"]);
  await cluster.untilProblem(moved, "archive_copy");
  await cluster.open("c");
  await cluster.untilProblem(moved, undefined);
  await cluster.time.until(() => cluster.listPrefix().holds.length === 0);
});

Deno.test("an idle owner keeps its prefix from a clone, also after it has stopped", async () => {
  await using cluster = await createPacked();
  const { world, time } = cluster;
  // The record of an earlier orderly stop must not count for the clone.
  await world.stop("a");
  await cluster.backUp(await cluster.openCopy("a"));
  cluster.copyDisk("a", "clone", "device");
  const writers = recordWriters(cluster, "head");
  const clone = await cluster.openCopy("clone");
  await assert.rejects(
    time.settled(clone.replica.archiveOwnership.resetBackup(FORCE)),
    /another cluster has been using/,
  );
  await world.stopAll();
  await eraseAll(cluster, await cluster.openCopy("clone"));
  await cluster.untilProblem(clone, "archive_copy");
  assert.deepEqual(writers, []);
  await cluster.open("a");
  await cluster.produce(3);
  await cluster.backUp();
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("fork() on a clone waits for the result of the probe", async () => {
  await using cluster = await createPacked();
  cluster.copyDisk("a", "clone", "device");
  const { replica } = await cluster.openCopy("clone");
  const forked = await cluster.time.settled(replica.archiveOwnership.fork());
  assert.equal(forked.previousPrefix, CLUSTER);
});

Deno.test("a leader waits for a probe after a crash of all nodes, but not after a stop or a failover", async () => {
  const measure = async (ids: string[], end: "stop" | "kill") => {
    await using cluster = await ArchiveWorld.create(ids);
    const { id } = await cluster.backUp();
    await cluster.world[end](id);
    const writers = recordWriters(cluster, "head");
    if (ids.length === 1) await cluster.open(id);
    await cluster.leader();
    const startMs = cluster.time.monotonicMs();
    await cluster.time.until(() => writers.length > 0);
    return Math.round(
      (cluster.time.monotonicMs() - startMs) / CHECK_INTERVAL_MS,
    );
  };
  assert.equal(await measure(["a"], "kill"), 2);
  assert.equal(await measure(["a"], "stop"), 0);
  assert.equal(await measure(THREE, "kill"), 0);
});

/** Restarts the node "a" after a crash, and deletes the first probes that it lists. */
async function crashAndLoseProbes(cluster: ArchiveWorld, count: number) {
  const { bucket, world, time } = cluster;
  world.kill("a");
  await cluster.open("a");
  for (let n = 0; n < count; n++) {
    const findProbe = () => bucket.keys(`${CLUSTER}/owner/probe-`)[0];
    await time.until(() => findProbe() !== undefined);
    bucket.objects.delete(findProbe());
  }
  return await cluster.leader();
}

Deno.test("a leader keeps its prefix if the archive loses one probe", async () => {
  await using cluster = await createPacked();
  const leader = await crashAndLoseProbes(cluster, 1);
  await cluster.produce(3);
  await cluster.untilProblem(leader, undefined);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a leader waits for a claim if the archive loses two probes", async () => {
  await using cluster = await createPacked();
  const leader = await crashAndLoseProbes(cluster, 2);
  await cluster.produce(3);
  await cluster.untilProblem(leader, "archive_copy");
  await cluster.time.settled(leader.replica.archiveOwnership.claim(FORCE));
  await cluster.untilProblem(leader, undefined);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a clone deletes nothing from a full store", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(120);
  await cluster.backUp();
  cluster.copyDisk("a", "clone", "device");
  cluster.bucket.capacityBytes = 0;
  const deleted: string[] = [];
  cluster.bucket.onEffect = ({ operation, key, client }) => {
    if (operation === "delete" && client === "clone") deleted.push(key);
  };
  const clone = await cluster.openCopy("clone");
  await cluster.execute(
    { kind: "configure", change: { archiveKeepMs: 0 } },
    clone,
  );
  await eraseAll(cluster, clone);
  assert.deepEqual(deleted, []);
});

Deno.test("a sweep deletes no pack while it cannot read the holds", async () => {
  await using cluster = await createPacked();
  const { bucket, time } = cluster;
  const leader = await cluster.leader();
  const packs = bucket.keys(`${CLUSTER}/packs/`);
  const key = holdKey(CLUSTER, {
    holder: "restored",
    bound: leader.replica.manifest.name,
    entry: { index: 0, term: 0, checksum: 0 },
    isTentative: false,
    timeMs: time.wallMs(),
  });
  // The hold arrives while the sweep deletes the manifests, which precede the packs.
  bucket.inject = (request) => {
    if (request.operation === "delete" && request.key.includes("/manifests/")) {
      bucket.objects.set(key, new Uint8Array(0));
      return { kind: "delay", ms: 2 * CHECK_INTERVAL_MS };
    }
    const isSlow = bucket.objects.has(key) && request.key.endsWith("/owner/");
    return isSlow ? { kind: "delay", ms: 10 * CHECK_INTERVAL_MS } : undefined;
  };
  await eraseAll(cluster, leader);
  assert.ok(bucket.objects.has(key));
  assert.deepEqual(packs.filter((pack) => !bucket.objects.has(pack)), []);
});

Deno.test("Holds.place() replaces a hold whose bound is too low", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { holds } = (await cluster.backUp()).replica.archiveOwnership.poll()!;
  const [low, high] = [1, 2].map((n) => `00000000000${n}-00000000-00000000`);
  for (const bound of [low, high, low]) {
    await cluster.time.settled(
      holds.place("source", { bound, isTentative: false }),
    );
  }
  const keys = cluster.listPrefix("source").holds;
  assert.deepEqual(keys.map((key) => key.includes(high)), [true]);
});

Deno.test("Claim.force() suspends the checks only for its own duration", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const leader = await cluster.backUp();
  const { claim } = leader.replica.archiveOwnership.poll()!;
  assert.ok(await cluster.time.settled(claim.force()));
  cluster.bucket.objects.clear();
  await cluster.untilProblem(leader, "archive_missing");
  assert.deepEqual(cluster.bucket.keys(), []);
});

for (const kind of ["files", "device"] as const) {
  Deno.test(`claim() on a copy of the ${kind} is rejected until the original stops`, async () => {
    await using cluster = await createPacked();
    const { world, time } = cluster;
    cluster.copyDisk("a", "copy", kind);
    const writers = recordWriters(cluster, "head");
    const copy = await cluster.openCopy("copy");
    const { archiveOwnership } = copy.replica;
    for (const dryRun of [false, true]) {
      await assert.rejects(
        time.settled(archiveOwnership.claim({ dryRun })),
        /its owner is running/,
      );
    }
    assert.deepEqual(writers, []);
    await cluster.untilProblem(world.node("a"), undefined);

    await world.stop("a");
    const startMs = time.monotonicMs();
    await time.settled(archiveOwnership.claim(FORCE));
    // The default timeout of a client is two check intervals.
    assert.ok(time.monotonicMs() - startMs < 2 * CHECK_INTERVAL_MS);
    await cluster.untilProblem(copy, undefined);
  });
}

Deno.test("claim() resumes the sweeps of a full store after a crash of all nodes", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { world, time, bucket } = cluster;
  await cluster.produce(120);
  await cluster.backUp();
  await world.kill("a");
  bucket.capacityBytes = 0;
  const node = await cluster.openCopy("a");
  await cluster.execute({ kind: "configure", change: { archiveKeepMs: 0 } });
  await eraseAll(cluster, node);
  await cluster.untilProblem(node, "archive_full");
  const { counters } = node.replica.archiveStatus;
  assert.equal(counters.deletedObjects, 0);
  await assert.rejects(
    time.settled(node.replica.archiveOwnership.claim(FORCE)),
    isStoreFull,
  );
  await time.until(() => counters.deletedObjects > 0, 120_000);
});
