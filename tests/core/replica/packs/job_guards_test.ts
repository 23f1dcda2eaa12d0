/** Tests what pack jobs refuse to trust or to do twice. */
import assert from "node:assert/strict";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { needsSeal } from "../../../../core/replica/packs/erasure.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { ArchiveWorld, CLUSTER } from "../../archive/archive_world.ts";
import { packName } from "../../archive/listed_objects.ts";
import {
  addLog,
  createCluster,
  DIRECTORY,
  packAll,
  requestErasure,
} from "./pack_world.ts";

Deno.test("a manifest takes no reliable time from entries that are stamped in the future", async () => {
  await using cluster = await createCluster(["a"]);
  await addLog(cluster, "before", 2);
  cluster.clockAheadMs = DAY_MS;
  await addLog(cluster, "during", 2);
  cluster.clockAheadMs = 0;
  const { replica: { manifest } } = await packAll(cluster);
  assert.ok(manifest.reliableTimeMs > 0);
  assert.ok(manifest.reliableTimeMs <= cluster.time.wallMs());
});

Deno.test("acceptLoss() rejects a request while another one is in progress", async () => {
  await using cluster = await createCluster(["a"]);
  await addLog(cluster, "log", 2);
  const { replica } = await packAll(cluster);
  const [first, second] = await cluster.time.settled(
    Promise.allSettled([1, 2].map(() => replica.acceptLoss({ dryRun: true }))),
  );
  assert.deepEqual([first.value, second.reason?.code], [[], "conflict"]);
});

Deno.test("a leader does not install its job's manifest if the cluster rejects it", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { time, bucket } = cluster;
  await addLog(cluster, "log", 2);
  const { replica } = await cluster.backUp();
  const { term } = replica.leadership;
  const later = { name: packName(term, 1_000), index: 0, home: CLUSTER };
  // The later manifest is still in flight when the job proposes its own.
  bucket.onEffect = ({ operation, key }) => {
    if (operation !== "put" || !key.includes("/manifests/")) return;
    bucket.onEffect = () => {};
    replica.execute(encodeStorageCommand({ kind: "publish", manifest: later }));
  };
  await requestErasure(cluster);
  await time.until(() => replica.packStatus.counters.failures > 0);
  assert.equal(replica.sections.storage.published.name, later.name);
  assert.equal(replica.packStatus.manifestName, "");
  assert.match(`${replica.packStatus.lastError}`, /it is older than/);
});

Deno.test("a follower that stops during an installation keeps its manifest", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { world, time } = cluster;
  const { id, values } = await addLog(cluster, "log", 2);
  const [follower] = world.getFollowers(await cluster.leader());
  const { disk, replica } = follower;
  let stopping: Promise<void> | undefined;
  disk.beforeSync = () => {
    const isCopied = disk.paths().some((path) =>
      path.startsWith(DIRECTORY) && path.endsWith(".pack")
    );
    if (isCopied) stopping ??= replica.stop();
    return Promise.resolve();
  };
  await requestErasure(cluster);
  await time.until(() => stopping !== undefined);
  await time.settled(stopping);
  assert.equal(replica.manifest.name, "");
  const reopened = await cluster.open(follower.id);
  await packAll(cluster);
  assert.deepEqual(await world.readValues(reopened.log(id)), values);
});

Deno.test("needsSeal() holds up to a segment that starts with the entry", () => {
  const results = [4, 5, 6].map((activeIndex) => needsSeal({ activeIndex }, 5));
  assert.deepEqual(results, [true, true, false]);
});
