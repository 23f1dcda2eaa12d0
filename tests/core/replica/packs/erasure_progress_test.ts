/** Tests the deadline and the status of erasures that cannot finish everywhere. */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import {
  addLog,
  createCluster,
  locate,
  packAll,
  requestErasure,
  transferTo,
} from "./pack_world.ts";

const ERASE_WITHIN_MS = 10_000;

/** Returns a cluster with a deleted record in a pack that cannot be read. */
async function createBlockedCluster(ids: string[]) {
  const cluster = await ArchiveWorld.create(ids, {
    eraseWithinMs: ERASE_WITHIN_MS,
  });
  const { time } = cluster;
  const { id } = await addLog(cluster, "users", 5);
  const leader = await packAll(cluster);
  const { key } = locate(leader, 0, id);
  cluster.bucket.inject = (request) =>
    request.operation === "get" && request.key === key
      ? { kind: "fail", code: "permission_denied" }
      : undefined;
  await time.settled(leader.replica.trim(offset(1), id));
  return cluster;
}

/** Deletes other records for two deadlines, which causes further requests. */
async function deleteOthers(cluster: ArchiveWorld) {
  const { replica } = await cluster.leader();
  const { index } = replica.sections.storage.erasure;
  for (let n = 0; n < 4; n++) {
    await cluster.produce(1);
    await cluster.time.settled(replica.trim(offset(cluster.values.length)));
    await cluster.time.run(ERASE_WITHIN_MS / 2);
  }
  assert.ok(replica.sections.storage.erasure.index > index);
}

async function getStatus(cluster: ArchiveWorld) {
  return (await cluster.leader()).replica.packStatus;
}

Deno.test("a blocked erasure stays overdue while other deletions continue", async () => {
  await using cluster = await createBlockedCluster(["a", "b", "c"]);
  const { time, world } = cluster;
  const promisedMs = time.wallMs() + ERASE_WITHIN_MS;
  await deleteOthers(cluster);
  const { erasureDeadlineMs } = await getStatus(cluster);
  assert.ok(erasureDeadlineMs! <= promisedMs + 5_000);
  for (const id of cluster.ids) {
    await world.stop(id);
    await cluster.open(id);
  }
  await time.run(2_000);
  await transferTo(cluster, world.getFollowers(await cluster.leader())[0]);
  await deleteOthers(cluster);
  assert.equal(
    (await getStatus(cluster)).erasureDeadlineMs,
    erasureDeadlineMs,
  );
  cluster.bucket.inject = () => undefined;
  const { replica } = await cluster.leader();
  await time.until(
    () => replica.packStatus.erasureDeadlineMs === undefined,
    60_000,
  );
});

Deno.test("an erasure that was requested during a jump ahead becomes overdue", async () => {
  await using cluster = await createBlockedCluster(["a"]);
  cluster.clockAheadMs = 400 * DAY_MS;
  await requestErasure(cluster);
  cluster.clockAheadMs = 0;
  await cluster.time.run(2 * ERASE_WITHIN_MS);
  assert.ok(
    (await getStatus(cluster)).erasureDeadlineMs! < cluster.time.wallMs(),
  );
});

Deno.test("a deletion has a deadline at once", async () => {
  await using cluster = await createCluster(["a"]);
  await cluster.produce(2);
  const { replica } = await packAll(cluster);
  assert.equal(replica.packStatus.erasureDeadlineMs, undefined);
  await cluster.time.settled(replica.trim(offset(1)));
  assert.notEqual(replica.packStatus.erasureDeadlineMs, undefined);
});

for (const fault of ["has a full disk", "has a stalled disk", "is down"]) {
  Deno.test(`the other nodes pack and erase while a follower ${fault}, and the leader names it`, async () => {
    await using cluster = await createCluster(["a", "b", "c"]);
    const { time, world } = cluster;
    const { id } = await addLog(cluster, "secret", 2);
    const leader = await cluster.leader();
    const [broken, healthy] = world.getFollowers(leader);
    const { promise: repaired, resolve: repair } = Promise.withResolvers<
      void
    >();
    if (fault === "is down") await world.stop(broken.id);
    else if (fault === "has a full disk") broken.disk.capacityBytes = 0;
    else broken.disk.beforeSync = () => repaired;
    await time.run(2_000);
    await time.settled(leader.replica.trim(offset(1), id));
    await requestErasure(cluster);
    await time.run(10_000);
    const holders = [leader, healthy, broken].filter(({ disk }) =>
      disk.paths().some((path) =>
        new TextDecoder().decode(disk.contentOf(path)).includes("secret-0")
      )
    );
    const { isErasedLocally, unerasedNodes } = leader.replica.packStatus;
    repair();
    assert.deepEqual(
      [isErasedLocally, unerasedNodes, holders.map((node) => node.id)],
      [true, [broken.id], [broken.id]],
    );
    broken.disk.capacityBytes = Infinity;
    if (fault === "is down") await cluster.open(broken.id);
    await time.until(
      () => leader.replica.packStatus.unerasedNodes.length === 0,
      30_000,
    );
  });
}
