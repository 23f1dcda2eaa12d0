/** Tests that an operator can accept the loss of records, and of no others. */
import assert from "node:assert/strict";
import { ReferenceIndex } from "../../../../core/archive/manifests.ts";
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import { whenWarm } from "../../../../core/cold_read.ts";
import { offset } from "../../../../core/ids.ts";
import { findLostRange } from "../../../../core/pack/lost_records.ts";
import { NO_PAUSE } from "../../../../core/pack/run.ts";
import { ArchiveWorld, CLUSTER } from "../../archive/archive_world.ts";
import {
  encodePairs,
  toModelRecords,
} from "../../pack/support/compacted_logs.ts";
import {
  createLog,
  executeOnLogs,
  NEVER_ABORTED,
  type WorldNode,
} from "../support/replica_world.ts";
import {
  addLog,
  createCluster,
  locate,
  packAll,
  transferTo,
} from "./pack_world.ts";

const IDS = ["a", "b", "c"];

async function acceptLoss(cluster: ArchiveWorld, options = {}) {
  const { replica } = await cluster.leader();
  const lost = await cluster.time.settled(
    replica.acceptLoss({ dryRun: false, ...options }),
    60_000,
  );
  await cluster.time.run(5_000);
  return lost.map(({ log, fromOffset, endOffset }) =>
    `${log} ${fromOffset}-${endOffset}`
  );
}

/** Returns the records of a log, and "lost FROM-END" for each range that says so. */
async function readAll({ time }: ArchiveWorld, { replica }: WorldNode, logId) {
  const log = replica.log(logId);
  const items: string[] = [];
  for (let from: number = log.lowestOffset; from < log.stableOffset;) {
    const request = {
      offset: offset(from),
      endOffset: log.stableOffset,
      bytesMax: 1_000,
      headroomBytes: 0,
    };
    try {
      const batch = (await time.settled(whenWarm(() => log.read(request))))!;
      const records = toModelRecords(
        batch,
        batch.buffer.subarray(batch.recordsStart),
      );
      items.push(...records.map(({ value }) => `${value}`));
      from = batch.baseOffset + batch.count;
    } catch (error) {
      const range = findLostRange(error);
      if (range === undefined) throw error;
      assert.equal(error.code, "corrupt");
      assert.match(
        error.message,
        new RegExp(`continue at offset ${range.endOffset}$`),
      );
      items.push(`lost ${from}-${from = range.endOffset}`);
    }
  }
  return items;
}

/** Returns a cluster whose log has three packs of 30 records. */
async function createWithThreePacks(mode: "archive" | "local", ids = IDS) {
  const cluster = await createCluster(ids);
  if (mode === "archive") await cluster.enable();
  const { replica } = await cluster.leader();
  const id = await cluster.time.settled(createLog(replica, "log"));
  const values = Array.from({ length: 90 }, (_, n) => `${n}`.padEnd(100, "x"));
  for (let from = 0; from < 90; from += 30) {
    const records = encodePairs(
      values.slice(from, from + 30).map((value) => ["", value]),
    );
    await cluster.time.settled(replica.log(id).propose({ records, count: 30 }));
    await packAll(cluster);
    await cluster.time.run(10_000);
  }
  const leader = await cluster.leader();
  return { cluster, leader, id, values, middle: locate(leader, 30, id) };
}

Deno.test("acceptLoss() makes a missing pack a range that reads report, and nothing else", async () => {
  const { cluster, leader, id, values, middle } = await createWithThreePacks(
    "archive",
  );
  await using _ = cluster;
  const { replica } = leader;
  assert.deepEqual(await acceptLoss(cluster), []);
  cluster.bucket.objects.delete(middle.key);
  const { name } = replica.manifest;
  assert.deepEqual(await acceptLoss(cluster, { dryRun: true }), ["log 30-60"]);
  assert.equal(replica.manifest.name, name);
  const [follower] = cluster.world.getFollowers(leader);
  await assert.rejects(follower!.replica.acceptLoss({ dryRun: true }), {
    code: "not_leader",
  });
  assert.deepEqual(await acceptLoss(cluster), ["log 30-60"]);
  await packAll(cluster);
  await cluster.world.stop(follower!.id);
  await cluster.open(follower!.id);
  const expected = [...values.slice(0, 30), "lost 30-60", ...values.slice(60)];
  for (const node of cluster.world.nodes.values()) {
    assert.deepEqual(await readAll(cluster, node, id), expected);
    assert.deepEqual(node.replica.packStatus.damagedPacks, []);
  }
  const references = new ReferenceIndex(CLUSTER);
  await references.read(cluster.bucket.open(), replica.manifest.name, NO_PAUSE);
  assert.ok(
    [...references.values()].every(({ key }) =>
      cluster.bucket.objects.has(key)
    ),
  );
  assert.deepEqual(await acceptLoss(cluster), []);
  await cluster.backUp();
  await cluster.time.run(5_000);
  await cluster.time.settled(replica.trim(offset(60), id));
  await packAll(cluster);
  assert.equal(replica.manifest.packs.size, 1);
});

Deno.test("acceptLoss() does not take a pack that is unreadable or back for lost", async () => {
  const { cluster, leader, id, values, middle } = await createWithThreePacks(
    "archive",
    ["a"],
  );
  await using _ = cluster;
  for (const code of ["not_found", "permission_denied"] as const) {
    cluster.bucket.inject = ({ key }) =>
      key === middle.key ? { kind: "fail", code } : undefined;
    await cluster.time.run(1_000);
    await assert.rejects(readAll(cluster, leader, id));
  }
  await assert.rejects(acceptLoss(cluster), { code: "unavailable" });
  cluster.bucket.inject = () => undefined;
  assert.deepEqual(await acceptLoss(cluster), []);
  assert.deepEqual(await readAll(cluster, leader, id), values);
});

Deno.test("acceptLoss() knows the damage that a deep check of the archive has found", async () => {
  const { cluster, leader, middle } = await createWithThreePacks("archive", [
    "a",
  ]);
  await using _ = cluster;
  cluster.bucket.objects.get(middle.key)![10] ^= 1;
  await cluster.time.settled(
    leader.replica.verifyArchive({ ...cluster.verifyOptions }),
  );
  assert.deepEqual(await acceptLoss(cluster), ["log 30-40"]);
});

Deno.test("acceptLoss() for one log leaves the other logs of a shared pack alone", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const [one] = [
    await addLog(cluster, "one", 2),
    await addLog(cluster, "two", 3),
  ];
  const leader = await packAll(cluster);
  cluster.bucket.objects.delete(locate(leader, 0, one.id).key);
  assert.deepEqual(await acceptLoss(cluster, { logId: one.id }), ["one 0-2"]);
  assert.deepEqual(await acceptLoss(cluster, { dryRun: true }), ["two 0-3"]);
});

/** Damages one of the three blocks of a local pack. */
async function damage(
  cluster: ArchiveWorld,
  node: WorldNode,
  { path, pack },
  block: "first" | "middle" | "last",
) {
  const bytes = node.disk.contentOf(path).slice();
  const end = pack.sizeBytes - pack.indexBytes - 12;
  bytes[{ first: 10, middle: end >> 1, last: end }[block]] ^= 1;
  node.disk.put(path, bytes);
  await assert.rejects(readAll(cluster, node, 2), { code: "corrupt" });
}

Deno.test("acceptLoss() loses only the blocks of a local pack that no node can read", async () => {
  const { cluster, leader, id, values, middle } = await createWithThreePacks(
    "local",
  );
  await using _ = cluster;
  const { world } = cluster;
  const [first, second] = world.getFollowers(leader) as [WorldNode, WorldNode];
  for (const node of [leader, first, second]) world.isolate(node.id);
  for (const node of [leader, first, second]) {
    await damage(cluster, node, middle, "first");
  }
  for (const node of [leader, first]) {
    await damage(cluster, node, middle, "last");
  }
  await world.stop(second.id);
  world.heal();
  await assert.rejects(acceptLoss(cluster), {
    message: new RegExp(`${second.id} does not respond`),
  });
  await cluster.open(second.id);
  await cluster.time.run(5_000);
  await damage(cluster, second, middle, "middle");
  assert.deepEqual(await acceptLoss(cluster), ["log 30-40"]);
  for (const node of world.nodes.values()) {
    assert.deepEqual(
      await readAll(cluster, node, id),
      values.toSpliced(30, 10, "lost 30-40"),
    );
    assert.deepEqual(node.replica.packStatus.damagedPacks, []);
  }
});

Deno.test("a node that can still read the records refuses their loss, and restores them as the leader", async () => {
  const { cluster, leader, id, values, middle } = await createWithThreePacks(
    "archive",
  );
  await using _ = cluster;
  const [lucky] = cluster.world.getFollowers(leader) as [WorldNode];
  cluster.bucket.inject = ({ operation, key, client }) =>
    operation === "get" && key === middle.key && client !== lucky.id
      ? { kind: "fail", code: "not_found" }
      : undefined;
  await assert.rejects(readAll(cluster, leader, id), { code: "corrupt" });
  assert.deepEqual(await acceptLoss(cluster), ["log 30-60"]);
  assert.match(
    `${lucky.replica.packStatus.lastError}`,
    /this node can read it.*transfer-leader/,
  );
  assert.deepEqual(await readAll(cluster, lucky, id), values);
  await transferTo(cluster, lucky);
  await cluster.time.run(20_000);
  assert.deepEqual(await readAll(cluster, leader, id), values);
});

for (const change of [{ retentionMs: 20_000 }, { retentionBytes: 2_000 }]) {
  Deno.test(`retention by ${Object.keys(change)} passes a lost range`, async () => {
    const { cluster, leader: { replica }, id, middle } =
      await createWithThreePacks("archive", ["a"]);
    await using _ = cluster;
    cluster.bucket.objects.delete(middle.key);
    await acceptLoss(cluster);
    assert.equal(replica.log(id).offsetAtTime(middle.timeMinMs), 30);
    await cluster.time.settled(
      executeOnLogs(replica, { kind: "alter", id, change }),
    );
    await cluster.time.until(() => replica.log(id).lowestOffset >= 60, 60_000);
  });
}

Deno.test("compaction continues around a lost range, and a lookup returns no older value", async () => {
  await using cluster = await createCluster(IDS, { dedicatedBytes: 1 });
  const { time, bucket } = cluster;
  await cluster.enable();
  const { replica } = await cluster.leader();
  const labels = new Map([[COMPACTION_LABELS.mode, "on"]]);
  const id = await time.settled(createLog(replica, "log", { labels }));
  const append = async (...pairs) => {
    const records = encodePairs(pairs);
    await time.settled(
      replica.log(id).propose({ records, count: pairs.length }),
    );
    return await packAll(cluster);
  };
  const get = (key: string) =>
    time.settled(
      replica.log(id).findLatest(new TextEncoder().encode(key), NEVER_ABORTED),
    );
  await append(["a", "a1"], ["b", "b1"]);
  const leader = await append(["c", "c1"], ["d", "d1"]);
  bucket.objects.delete(locate(leader, 2, id).key);
  assert.deepEqual(await acceptLoss(cluster), ["log 2-4"]);
  await append(["b", "b2"]);
  await append(["e", "e1"], ["e", "e2"]);
  for (const node of cluster.world.nodes.values()) {
    assert.deepEqual(await readAll(cluster, node, id), [
      "a1",
      "lost 1-4",
      "b2",
      "e2",
    ]);
  }
  assert.equal((await get("b"))?.baseOffset, 4);
  await assert.rejects(get("a"), {
    code: "corrupt",
    message: /append the key again/,
  });
  await append(["a", "a2"]);
  assert.equal((await get("a"))?.baseOffset, 7);
});

Deno.test("an erasure completes if the last records of a compacted log are lost before their compaction", async () => {
  await using cluster = await createCluster(["a"]);
  await cluster.enable();
  const { id } = await addLog(cluster, "log", 30);
  const leader = await packAll(cluster);
  cluster.bucket.objects.delete(locate(leader, 0, id).key);
  await acceptLoss(cluster);
  const change = { labels: new Map([[COMPACTION_LABELS.mode, "on"]]) };
  await cluster.time.settled(
    executeOnLogs(leader.replica, { kind: "alter", id, change }),
  );
  await packAll(cluster);
  assert.equal(leader.replica.packStatus.counters.jobs.get("compact"), 1);
});
