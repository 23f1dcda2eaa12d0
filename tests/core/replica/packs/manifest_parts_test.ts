/** Tests how replicas write, store, fetch and repair manifests that have parts. */
import assert from "node:assert/strict";
import { readManifest } from "../../../../core/archive/manifests.ts";
import { makeDirectoryDurably } from "../../../../core/disk/directories.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { verifyPackFiles } from "../../../../core/node/inspect_packs.ts";
import { splitManifest } from "../../../../core/pack/manifest_splitter.ts";
import { NameSequence } from "../../../../core/pack/names.ts";
import { NO_PAUSE } from "../../../../core/pack/run.ts";
import { NO_RESERVE } from "../../../../core/replica/pack_store/manifest_files.ts";
import { ManifestStore } from "../../../../core/replica/pack_store/manifest_store.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { CLUSTER } from "../../archive/archive_world.ts";
import { buildSyntheticManifest } from "../../pack/support/synthetic_manifest.ts";
import type { WorldNode } from "../support/replica_world.ts";
import { createCluster, DIRECTORY, packAll } from "./pack_world.ts";

/** Sizes with which each job adds packs, and a manifest soon needs parts. */
const LIMITS = { partBytes: 100, dedicatedBytes: 1, packBytes: 100 };
const IDS = ["a", "b", "c"];

const getVersion = ({ disk }: WorldNode) =>
  disk.contentOf(`${DIRECTORY}/manifest`)[3];
const listParts = ({ disk }: WorldNode) =>
  disk.paths().filter((path) => path.includes("/parts/")).sort();

async function runJobs(cluster, count: number): Promise<WorldNode> {
  for (let n = 0; n < count; n++) {
    await cluster.produce(12);
    await packAll(cluster);
  }
  return await cluster.leader();
}

function flipByte({ disk }: WorldNode, path: string, at: number) {
  const bytes = disk.contentOf(path).slice();
  bytes[at < 0 ? bytes.length + at : at] ^= 1;
  disk.put(path, bytes);
}

Deno.test("a cluster writes its manifest as one file until it is large", async () => {
  await using cluster = await createCluster(IDS, LIMITS);
  const leader = await runJobs(cluster, 1);
  assert.deepEqual([getVersion(leader), listParts(leader)], [1, []]);
  await runJobs(cluster, 6);
  for (const node of cluster.world.nodes.values()) {
    assert.deepEqual(
      [getVersion(node), listParts(node)],
      [2, listParts(leader)],
    );
    assert.deepEqual(
      await cluster.world.readValues(node.replica),
      cluster.values,
    );
  }
  await cluster.time.settled(leader.replica.trim(leader.replica.stableOffset));
  await packAll(cluster);
  for (const node of cluster.world.nodes.values()) {
    assert.deepEqual(listParts(node), []);
  }
});

Deno.test("a job uploads only its new parts, after the first job has uploaded all", async () => {
  await using cluster = await createCluster(["a"], {
    ...LIMITS,
    jobBytes: 500,
  });
  const leader = await runJobs(cluster, 8);
  await cluster.enable();
  const { storage } = leader.replica.sections;
  await cluster.time.until(() => storage.published.home === CLUSTER);
  const archive = { store: cluster.bucket.open(), clusterId: CLUSTER };
  const { manifest } = await readManifest(
    archive,
    storage.published.name,
    NO_PAUSE,
  );
  assert.ok(manifest.hasLocalPacks);
  await cluster.backUp();
  const isArchived = (path: string) =>
    cluster.bucket.objects.has(`${CLUSTER}/parts/${path.split("/").at(-1)}`);
  const oldParts = listParts(leader);
  assert.ok(oldParts.length > 8 && oldParts.every(isArchived));
  await runJobs(cluster, 1);
  const newParts = listParts(leader).filter((path) => !oldParts.includes(path));
  assert.ok(
    newParts.length < oldParts.length / 2 && newParts.every(isArchived),
  );
  await cluster.backUp();
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

for (const mode of ["local", "archive"]) {
  Deno.test(`a follower that needs a snapshot or has lost its manifest fetches all parts (${mode})`, async () => {
    await using cluster = await createCluster(IDS, LIMITS);
    if (mode === "archive") await cluster.enable();
    const { world, bucket } = cluster;
    const leader = await runJobs(cluster, 4);
    const [absent, forgetful] = world.getFollowers(leader) as [
      WorldNode,
      WorldNode,
    ];
    await world.stop(absent.id);
    await runJobs(cluster, 3);
    await cluster.open(absent.id);
    await cluster.time.run(10_000);
    await world.stop(forgetful.id);
    // A part that no manifest lists must not be trusted.
    for (const at of [0, -1]) flipByte(forgetful, listParts(forgetful)[0]!, at);
    forgetful.disk.remove(`${DIRECTORY}/manifest`);
    for (const key of bucket.keys(`${CLUSTER}/parts/`).slice(0, 2)) {
      bucket.objects.set(key, Uint8Array.of(1));
    }
    await cluster.open(forgetful.id);
    await cluster.time.run(10_000);
    for (const node of [absent, forgetful]) {
      world.crash(node.id);
      const replica = await cluster.open(node.id);
      assert.deepEqual(listParts(node), listParts(leader));
      await cluster.time.run(2_000);
      assert.deepEqual(await world.readValues(replica), cluster.values);
    }
  });
}

Deno.test("a sole node uses the other copy of a damaged part, and its scrub repairs the file", async () => {
  await using cluster = await createCluster(["a"], LIMITS);
  const node = await runJobs(cluster, 5);
  const [first, second] = listParts(node) as [string, string];
  const intact = [first, second].map((path) =>
    node.disk.contentOf(path).slice()
  );
  await cluster.world.stop("a");
  flipByte(node, first, 5);
  const scrub = { bytesPerSecond: 1e6, pauseMs: 1_000 };
  const replica = await cluster.open("a", CLUSTER, { scrub });
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
  node.disk.remove(second);
  await cluster.time.run(15_000);
  assert.deepEqual(
    [first, second].map((path) => node.disk.contentOf(path)),
    intact,
  );
});

Deno.test("a node refuses to start if a part is missing or both of its copies are damaged", async () => {
  await using cluster = await createCluster(["a"], LIMITS);
  const node = await runJobs(cluster, 5);
  await cluster.world.stop("a");
  const path = listParts(node)[0]!;
  const error = { code: "corrupt", message: new RegExp(path) };
  for (const at of [5, -5]) flipByte(node, path, at);
  await assert.rejects(cluster.open("a"), error);
  assert.match(
    (await verifyPackFiles(node.disk, DIRECTORY))!.damage[0]!,
    error.message,
  );
  node.disk.remove(path);
  await assert.rejects(cluster.open("a"), error);
});

Deno.test("ManifestStore has a complete manifest after a failure at any point", async () => {
  const names = new NameSequence(term(1), new SeededRandom(1));
  const manifests = [];
  for (const index of [1, 2, 3, 4]) {
    const shape = {
      packCount: 2 + index,
      largeLogCount: 1,
      smallLogCount: 0,
      isCompacted: false,
      offsetsPerExtent: 1,
    };
    const manifest = await buildSyntheticManifest(shape, index);
    manifests.push(
      await splitManifest(manifest, { names, partBytes: 150, pause: NO_PAUSE }),
    );
  }
  const steps = [
    (store) => store.replace(manifests[0], NO_RESERVE),
    (store) => store.stage(manifests[3], NO_RESERVE),
    (store) => store.replace(manifests[1], NO_RESERVE),
    (store) => store.stage(manifests[2], NO_RESERVE),
    (store) => store.promoteStaged(logIndex(3)),
  ];
  let failure = 1;
  for (let isComplete = false; !isComplete; failure++) {
    for (const seed of [1, 2, 3]) {
      const options = {
        disk: new MemoryDisk(),
        directory: "/data",
        sections: new Sections({}),
      };
      const { disk } = options;
      await makeDirectoryDurably(disk, "/data");
      const store = await ManifestStore.open(options, logIndex(0));
      disk.failOperation = disk.operationCount + failure;
      isComplete = true;
      // The later steps run even after a failure, as they do in a replica.
      for (const step of steps.slice(0, 2 + seed)) {
        await step(store).catch(() => isComplete = false);
      }
      disk.failOperation = Infinity;
      disk.crash(new SeededRandom(failure + seed));
      const { stored } = await ManifestStore.open(options, logIndex(0));
      assert.ok(stored.manifest.index >= store.stored.manifest.index);
    }
  }
  assert.ok(failure > 30);
});
