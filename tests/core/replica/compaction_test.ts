/** Tests compaction in a cluster: its triggers, erasure, and changes of leader. */
import assert from "node:assert/strict";
import { COMPACTION_LABELS } from "../../../core/cluster/logs/compaction_settings.ts";
import { encodeCursorCommand } from "../../../core/cluster/cursors/cursor_commands.ts";
import { CURSORS } from "../../../core/cluster/section_tags.ts";
import { encodeStorageCommand } from "../../../core/cluster/storage/storage_state.ts";
import { whenWarm } from "../../../core/cold_read.ts";
import type { Offset } from "../../../core/ids.ts";
import { encodePairs, toModelRecords } from "../pack/support/compacted_logs.ts";
import {
  createLog,
  NEVER_ABORTED,
  ReplicaWorld,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];

async function createCluster(labels = {}, ids = IDS) {
  const world = await ReplicaWorld.create(ids, { segmentBytesMax: 2_000 });
  const { replica } = await world.leader();
  const id = await world.time.settled(createLog(replica, "users", {
    labels: new Map(
      Object.entries({ [COMPACTION_LABELS.mode]: "on", ...labels }),
    ),
  }));
  const append = async (...pairs) => {
    const { replica } = await world.leader();
    const records = encodePairs(pairs);
    await world.time.settled(
      replica.log(id).propose({ records, count: pairs.length }),
    );
  };
  const erase = async () => {
    const { replica } = await world.leader();
    await world.time.settled(
      replica.execute(encodeStorageCommand({ kind: "erase" })),
    );
    await world.time.until(() => replica.packStatus.isErased, 60_000);
  };
  const read = async (name) => {
    const log = world.node(name).replica.log(id);
    const records = [];
    for (let offset = log.lowestOffset; offset < log.stableOffset;) {
      const request = {
        offset,
        endOffset: log.stableOffset,
        bytesMax: 1_000,
        headroomBytes: 0,
      };
      const batch = await world.time.settled(whenWarm(() => log.read(request)));
      assert.ok(batch !== undefined);
      records.push(
        ...toModelRecords(batch, batch.buffer.subarray(batch.recordsStart)),
      );
      offset = batch.baseOffset + batch.count as Offset;
    }
    return records.map(({ offset, key, value }) => `${offset} ${key}=${value}`);
  };
  return { world, id, append, erase, read };
}

Deno.test("a log that is half new is packed, compacted and resized on every node", async () => {
  const { world, id, append, read } = await createCluster();
  for (let n = 0; n < 200; n++) {
    await append([`key${n % 5}`, `${n}`.repeat(20)]);
  }
  await world.time.run(20_000);
  for (const name of IDS) {
    const records = await read(name);
    assert.ok(records.length < 60, `${name} has ${records.length} records`);
    assert.equal(records.at(-1), `199 key4=${"199".repeat(20)}`);
    const { replica } = world.node(name);
    assert.ok(replica.sections.logs.get(id).sizeBytes < 200 * records.length);
    assert.equal(replica.packStatus.lastError, undefined);
  }
  await world.stopAll();
});

Deno.test("an erasure completes only after compaction, and tombstones expire under a new leader", async () => {
  const labels = { [COMPACTION_LABELS.tombstoneAgeMs]: "60000" };
  const { world, append, erase, read } = await createCluster(labels);
  await append(["a", "1"], ["b", "1"], ["a", "2"], ["b", null], ["c", "1"]);
  await erase();
  const compacted = ["2 a=2", "3 b=null", "4 c=1"];
  for (const name of IDS) assert.deepEqual(await read(name), compacted);
  await world.restart((await world.leader()).id);
  await world.time.run(40_000);
  for (const name of IDS) assert.deepEqual(await read(name), compacted);
  await world.time.run(40_000);
  for (const name of IDS) {
    assert.deepEqual(await read(name), ["2 a=2", "4 c=1"]);
  }
  await world.stopAll();
});

Deno.test("a tombstone stays until every cursor has passed it, despite erasures and a new leader", async () => {
  const labels = { [COMPACTION_LABELS.tombstoneAgeMs]: "0" };
  const { world, id, append, erase, read } = await createCluster(labels);
  const changeCursor = async (command) => {
    const { replica } = await world.leader();
    const bytes = encodeCursorCommand({ logId: id, createdBy: "", ...command });
    const result = await world.time.settled(
      replica.execute({ section: CURSORS, bytes }),
    );
    assert.ok(result.ok);
  };
  const assertRecords = async (expected, expiredOffset) => {
    await erase();
    await world.time.run(60_000);
    for (const name of IDS) {
      assert.deepEqual(await read(name), expected);
      assert.equal(
        world.node(name).replica.log(id).expiredOffset,
        expiredOffset,
      );
    }
  };
  await append(["a", "1"]);
  await changeCursor({ kind: "put", name: "slow", offset: 1 });
  await changeCursor({ kind: "put", name: "abandoned", offset: 1 });
  await append(["a", null], ["b", "1"]);
  await assertRecords(["1 a=null", "2 b=1"], 0);
  await world.restart((await world.leader()).id);
  await changeCursor({ kind: "reset", name: "slow", offset: 2 });
  await assertRecords(["1 a=null", "2 b=1"], 0);
  await changeCursor({ kind: "delete", name: "abandoned" });
  await assertRecords(["2 b=1"], 2);
  await world.stopAll();
});

Deno.test("an erasure skips the records that the lag protects until it has passed", async () => {
  const labels = { [COMPACTION_LABELS.lagMs]: "30000" };
  const { world, append, erase, read } = await createCluster(labels, ["a"]);
  await append(["a", "1"], ["a", "2"]);
  await world.time.run(31_000);
  await append(["a", "3"]);
  await erase();
  assert.deepEqual(await read("a"), ["1 a=2", "2 a=3"]);
  await world.time.run(45_000);
  assert.deepEqual(await read("a"), ["2 a=3"]);
  await world.stopAll();
});

Deno.test("a node that missed a tombstone does not revive its key", async () => {
  const labels = { [COMPACTION_LABELS.tombstoneAgeMs]: "0" };
  const { world, append, erase, read } = await createCluster(labels);
  await append(["a", "1"], ["b", "1"]);
  await erase();
  const absent = world.getFollowers(await world.leader())[0]!.id;
  await world.stop(absent);
  await append(["a", null], ["b", "2"]);
  await erase();
  await world.time.run(10_000);
  await world.open(absent);
  await world.time.run(20_000);
  for (const name of IDS) assert.deepEqual(await read(name), ["3 b=2"]);
  await world.stopAll();
});

Deno.test("every node finds the newest value of a key in packs and in segments", async () => {
  const { world, id, append, erase } = await createCluster();
  const assertValues = async (expected) => {
    await world.converge();
    for (const name of IDS) {
      const log = world.node(name).replica.log(id);
      for (const [key, value] of Object.entries(expected)) {
        const lookup = log.findLatest(
          new TextEncoder().encode(key),
          new AbortController().signal,
        );
        const batch = await world.time.settled(lookup);
        const records = batch &&
          toModelRecords(batch, batch.buffer.subarray(batch.recordsStart));
        assert.equal(records?.[0]?.value, value);
      }
    }
  };
  await append(["a", "1"], ["b", "1"], ["a", "2"]);
  await assertValues({ a: "2", b: "1", c: undefined });
  await erase();
  await append(["b", null], ["c", "1"]);
  await assertValues({ a: "2", b: null, c: "1", d: undefined });
  await erase();
  await assertValues({ a: "2", b: null, c: "1", d: undefined });
  await world.stopAll();
});

Deno.test("a record in a segment does not supersede a packed one", async () => {
  const { world, append, erase, read } = await createCluster({}, ["a"]);
  await append(["a", "1"], ["a", "2"], ["b", "1"]);
  const { replica, disk } = await world.leader();
  // Slow syncs leave time for an append between packing and compaction.
  disk.beforeSync = () =>
    new Promise((resolve) => world.time.after(5, resolve));
  await world.time.settled(
    replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await world.time.until(() => replica.packStatus.runningJob === "pack");
  await append(["a", "3"]);
  await world.time.until(() => replica.packStatus.isErased);
  assert.deepEqual(await read("a"), ["1 a=2", "2 b=1", "3 a=3"]);
  await erase();
  assert.deepEqual(await read("a"), ["2 b=1", "3 a=3"]);
  await world.stopAll();
});

Deno.test("a follower whose lost pack held a tombstone installs a manifest only after a majority has", async () => {
  const { world, append, erase, read } = await createCluster({
    [COMPACTION_LABELS.lagMs]: "30000",
    [COMPACTION_LABELS.tombstoneAgeMs]: "0",
  });
  const leader = await world.leader();
  const [damaged, intact] = world.getFollowers(leader);
  const listPacks = () =>
    damaged.disk.paths().filter((path) => path.endsWith(".pack"));
  // The lag keeps a key and its tombstone, which end up in different packs.
  const value = "x".repeat(2_000);
  await append(["a", "1"], ["b", value]);
  await erase();
  await world.time.until(() => damaged.replica.packStatus.isErased);
  const olderPacks = listPacks();
  await append(["a", null], ["c", value]);
  await erase();
  await world.time.until(() => damaged.replica.packStatus.isErased);
  const { manifestName } = damaged.replica.packStatus;
  await world.stop(damaged.id);
  for (const path of listPacks()) {
    if (!olderPacks.includes(path)) damaged.disk.remove(path);
  }
  await world.time.run(60_000);
  const compacted = [`1 b=${value}`, `3 c=${value}`];
  assert.deepEqual(await read(intact.id), compacted);

  // After a restart, the leader knows only of its own copy of the manifest.
  await world.stop(intact.id);
  await world.restart(leader.id);
  await world.open(damaged.id);
  await world.time.run(20_000);
  assert.equal(leader.replica.isLeader, true);
  const { lastError, manifestName: keptName } = damaged.replica.packStatus;
  assert.equal(lastError?.details.kind, "manifest_unverified");
  assert.equal(keptName, manifestName);
  assert.deepEqual(
    olderPacks.filter((path) => !listPacks().includes(path)),
    [],
  );

  await world.open(intact.id);
  await world.time.until(() => damaged.replica.packStatus.isCurrent, 60_000);
  assert.deepEqual(await read(damaged.id), compacted);
  await world.time.until(() =>
    damaged.replica.packStatus.damagedPacks.length === 0
  );
  await world.stopAll();
});

Deno.test("every node indexes the keys of a compacted log in the background, and erases the index", async () => {
  const world = await ReplicaWorld.create(IDS);
  const { replica } = await world.leader();
  const labels = new Map([[COMPACTION_LABELS.mode, "on"]]);
  const id = await world.time.settled(createLog(replica, "users", { labels }));
  const pairs = Array.from({ length: 2_000 }, (_, n) => [`key ${n}`, "value"]);
  await world.time.settled(
    replica.log(id).propose({
      records: encodePairs(pairs),
      count: pairs.length,
    }),
  );
  await world.time.run(1_000);
  const listTables = (name) =>
    world.node(name).disk.paths().filter((path) => path.includes("/keys/"));
  for (const name of IDS) {
    const tables = listTables(name);
    assert.equal(tables.length, 8);
    await world.stop(name);
    assert.equal(world.node(name).disk.openFiles, 0);
    const log = (await world.open(name)).log(id);
    log.read = () => assert.fail("The lookup has read the log");
    const lookup = log.findLatest(Uint8Array.of(1), NEVER_ABORTED);
    assert.equal(await world.time.settled(lookup), undefined);
    assert.deepEqual(listTables(name), tables);
  }
  const leader = await world.leader();
  await world.time.settled(
    leader.replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await world.time.until(() => IDS.flatMap(listTables).length === 0, 60_000);
  await world.stopAll();
});
