/** Tests that a failing job, or an unreadable pack, has a bounded cost. */
import assert from "node:assert/strict";
import { isCold } from "../../../../core/cold_read.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { offset } from "../../../../core/ids.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import { executeOnLogs } from "../support/replica_world.ts";
import {
  addLog,
  createWorkerOptions,
  listUnlistedPacks,
  locate,
  packAll,
  requestErasure,
} from "./pack_world.ts";

const DENIED = { kind: "fail", code: "permission_denied" } as const;

/** Denies some operations on packs, and returns the keys of the packs that are put. */
function denyOnPacks(
  { bucket }: ArchiveWorld,
  ...operations: string[]
): string[] {
  const puts: string[] = [];
  bucket.inject = ({ operation, key }) => {
    if (!key.includes("/packs/")) return undefined;
    if (operation === "put") puts.push(key);
    return operations.includes(operation) ? DENIED : undefined;
  };
  return puts;
}

Deno.test("a job that cannot read its packs back deletes them, and is repeated ever more rarely", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { time, bucket } = cluster;
  const { id, values } = await addLog(cluster, "log", 5);
  const puts = denyOnPacks(cluster, "get");
  const leader = await requestErasure(cluster);
  for (let n = 0; n < 60; n++) {
    await time.run(10_000);
    assert.ok(listUnlistedPacks(cluster, leader).length <= 1);
  }
  assert.ok(puts.length > 3 && puts.length < 15, `${puts.length} uploads`);
  assert.equal(leader.replica.packStatus.lastError?.details.kind, "archive");
  // A new request does not wait for the backoff of five minutes.
  bucket.inject = () => undefined;
  await packAll(cluster);
  assert.deepEqual(listUnlistedPacks(cluster, leader), []);
  assert.deepEqual(
    await cluster.world.readValues(leader.replica.log(id)),
    values,
  );
});

Deno.test("no job starts while the output of two failed jobs cannot be deleted", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await addLog(cluster, "log", 5);
  denyOnPacks(cluster, "get", "delete");
  const leader = await requestErasure(cluster);
  await cluster.time.run(300_000);
  assert.equal(listUnlistedPacks(cluster, leader).length, 2);
  assert.match(
    `${leader.replica.packStatus.lastError}`,
    /output of failed jobs/,
  );
  cluster.bucket.inject = () => undefined;
  await cluster.time.until(() => leader.replica.packStatus.isErased, 15_000);
  assert.deepEqual(listUnlistedPacks(cluster, leader), []);
});

Deno.test("packing resumes promptly after a long outage", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await addLog(cluster, "log", 5);
  denyOnPacks(cluster, "put", "get", "delete");
  const { replica } = await requestErasure(cluster);
  await cluster.time.run(900_000);
  assert.equal(replica.sections.storage.published.name, "");
  cluster.bucket.inject = () => undefined;
  await cluster.time.until(() => replica.packStatus.isErased, 10_000);
});

Deno.test("a full archive is reported as such, and the packs of a deleted log are still dropped", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { id } = await addLog(cluster, "large", 50);
  const { replica } = await packAll(cluster);
  cluster.bucket.onEffect = ({ operation, key }) => {
    if (operation !== "put" || !key.includes("/packs/")) return;
    throw new ProglogError("unavailable", "full", {
      details: { kind: "archive_full" },
    });
  };
  await cluster.produce(40);
  await cluster.time.run(10_000);
  assert.equal(replica.packStatus.lastError?.details.kind, "archive_full");
  await cluster.time.settled(executeOnLogs(replica, { kind: "delete", id }));
  await cluster.time.until(() => replica.manifest.packs.size === 0, 20_000);
});

Deno.test("a leader that cannot tell whether its manifest was published deletes nothing", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { world, time, bucket } = cluster;
  const { id, values } = await addLog(cluster, "log", 5);
  const leader = await cluster.leader();
  // The command reaches the followers, and nothing reaches the leader afterwards.
  let lastIndex = Infinity;
  bucket.onEffect = ({ operation, key }) => {
    if (operation !== "put" || !key.includes("/manifests/")) return;
    lastIndex = Math.min(lastIndex, leader.replica.status().lastIndex);
  };
  world.filter = ({ to }) =>
    to !== leader.id || leader.replica.status().lastIndex <= lastIndex;
  const followers = world.getFollowers(leader);
  for (const { id } of followers) bucket.unreachableFrom.add(id);
  await requestErasure(cluster);
  await time.until(
    () => leader.replica.packStatus.counters.failures > 0,
    30_000,
  );
  await time.run(1_000);
  const { name } = followers[0]!.replica.sections.storage.published;
  assert.equal(
    bucket.keys().filter((key) => key.endsWith(`/manifests/${name}`)).length,
    1,
  );
  world.filter = () => true;
  bucket.unreachableFrom.clear();
  await packAll(cluster);
  assert.deepEqual(await world.readValues(leader.replica.log(id)), values);
});

function countLocalPacks({ disk }): number {
  return disk.paths().filter((path) => path.endsWith(".pack")).length;
}

Deno.test("a deposed leader removes its local packs once it knows that their manifest was not published", async () => {
  await using cluster = new ArchiveWorld();
  const { world, time } = cluster;
  // Later jobs fail, because a new manifest would also cause the removal.
  let shouldExit = false;
  cluster.getPackOptions = () =>
    createWorkerOptions(cluster, { shouldExit: () => shouldExit });
  await cluster.start(["a", "b", "c"]);
  await addLog(cluster, "log", 5);
  const leader = await cluster.leader();
  const { replica } = leader;
  world.filter = ({ from }) =>
    from !== leader.id || countLocalPacks(leader) === 0;
  await requestErasure(cluster);
  await time.until(() => countLocalPacks(leader) > 0);
  world.isolate(leader.id);
  await time.run(50);
  shouldExit = true;
  assert.ok(replica.status().lastIndex > replica.status().commitIndex);
  await time.run(30_000);
  assert.equal(countLocalPacks(leader), 1);
  world.filter = () => true;
  world.heal();
  await time.run(30_000);
  assert.equal(replica.sections.storage.published.name, "");
  assert.equal(countLocalPacks(leader), 0);
});

Deno.test("a deposed leader keeps the local packs of a manifest that was published", async () => {
  await using cluster = new ArchiveWorld();
  const { world, time } = cluster;
  // Later jobs fail, so that the successor does not replace the manifest.
  let shouldExit = false;
  cluster.getPackOptions = () =>
    createWorkerOptions(cluster, { shouldExit: () => shouldExit });
  await cluster.start(["a", "b", "c"]);
  await addLog(cluster, "log", 5);
  const leader = await cluster.leader();
  // The command reaches the followers, and their responses are lost.
  world.filter = ({ to }) => to !== leader.id || countLocalPacks(leader) === 0;
  await requestErasure(cluster);
  await time.until(() => countLocalPacks(leader) > 0);
  await time.run(50);
  shouldExit = true;
  const successor = await world.leader(
    world.getFollowers(leader).map(({ id }) => id),
  );
  const { name } = successor.replica.sections.storage.published;
  assert.notEqual(name, "");
  await time.until(
    () => leader.replica.packStatus.counters.failures > 0,
    30_000,
  );
  world.filter = () => true;
  await time.run(30_000);
  assert.equal(leader.replica.sections.storage.published.name, name);
  assert.equal(countLocalPacks(leader), 1);
});

/** Returns a node with three logs in their own packs, the first of which fails. */
async function createWithUnreadablePack(fault) {
  const cluster = await ArchiveWorld.create(["a"]);
  const logs = [];
  for (const name of ["bad", "good", "other"]) {
    logs.push(await addLog(cluster, name, 30));
  }
  const leader = await packAll(cluster);
  const bad = locate(leader, 0, logs[0].id);
  cluster.bucket.inject = ({ operation, key }) =>
    operation === "get" && key === bad.key ? fault : undefined;
  return { cluster, replica: leader.replica, logs, bad };
}

for (const code of ["permission_denied", "unavailable"]) {
  Deno.test(`a pack that fails with ${code} is named, and fails no read of another`, async () => {
    const { cluster, replica, logs, bad } = await createWithUnreadablePack({
      kind: "fail",
      code,
    });
    await using _ = cluster;
    const read = ({ id }) => cluster.world.readValues(replica.log(id));
    await assert.rejects(read(logs[0]), { code: "unavailable" });
    assert.deepEqual(await read(logs[1]), logs[1].values);
    assert.deepEqual(replica.packStatus.damagedPacks, [bad.name]);
    cluster.bucket.inject = () => undefined;
    await cluster.time.until(() =>
      replica.packStatus.damagedPacks.length === 0
    );
    assert.deepEqual(await read(logs[0]), logs[0].values);
  });
}

Deno.test("during an outage, reads fail without a request, and no pack is blamed", async () => {
  const { cluster, replica, logs } = await createWithUnreadablePack(undefined);
  await using _ = cluster;
  const { bucket, time, world } = cluster;
  bucket.faults.timeoutMs = 3_000;
  bucket.isDown = true;
  await assert.rejects(world.readValues(replica.log(logs[0].id)), {
    code: "unavailable",
  });
  const startMs = time.monotonicMs();
  await assert.rejects(world.readValues(replica.log(logs[1].id)), {
    code: "unavailable",
  });
  assert.ok(time.monotonicMs() - startMs < 100);
  assert.deepEqual(replica.packStatus.damagedPacks, []);
  bucket.isDown = false;
  await time.run(1_000);
  const request = {
    offset: offset(0),
    endOffset: offset(1),
    bytesMax: 1,
    headroomBytes: 0,
  };
  assert.ok(isCold(replica.log(logs[2].id).read(request)));
  assert.deepEqual(
    await world.readValues(replica.log(logs[2].id)),
    logs[2].values,
  );
});

Deno.test("an unreadable pack does not delay the erasure of other packs", async () => {
  const { cluster, replica, logs, bad } = await createWithUnreadablePack(
    DENIED,
  );
  await using _ = cluster;
  for (const { id } of logs) {
    await cluster.time.settled(replica.trim(offset(1), id));
  }
  await requestErasure(cluster);
  const isErased = ({ id }) => replica.manifest.findExtent(id, 0) === undefined;
  await cluster.time.until(() => logs.slice(1).every(isErased), 30_000);
  const { damagedPacks, isErased: isComplete } = replica.packStatus;
  assert.deepEqual([damagedPacks, isComplete], [[bad.name], false]);
  cluster.bucket.inject = () => undefined;
  await cluster.time.until(() => replica.packStatus.isErased, 30_000);
});

Deno.test("a job that fails is not repeated for records that were trimmed meanwhile", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { id } = await addLog(cluster, "log", 30);
  denyOnPacks(cluster, "get");
  const leader = await requestErasure(cluster);
  const { replica } = leader;
  await cluster.time.until(() => listUnlistedPacks(cluster, leader).length > 0);
  await cluster.time.settled(replica.trim(offset(30), id));
  await cluster.time.until(() => replica.packStatus.isErased, 30_000);
  assert.deepEqual(listUnlistedPacks(cluster, leader), []);
});

Deno.test("a job that a crash interrupts after its uploads is repeated without new writes", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { world, bucket, time } = cluster;
  const { id, values } = await addLog(cluster, "log", 30);
  bucket.inject = ({ key }) =>
    key.includes("/manifests/") ? { kind: "delay", ms: 1_000 } : undefined;
  const leader = await requestErasure(cluster);
  await time.until(() => listUnlistedPacks(cluster, leader).length > 0);
  world.crash("a");
  const replica = await cluster.open("a");
  await time.until(() => replica.packStatus.isErased, 30_000);
  assert.deepEqual(await world.readValues(replica.log(id)), values);
});
