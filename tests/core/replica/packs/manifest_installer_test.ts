/**
 * Tests that a node deletes its own records only for packs that hold them, and
 * that it can tell a lost pack from one that is no longer needed.
 */
import assert from "node:assert/strict";
import { Logs } from "../../../../core/cluster/logs/logs.ts";
import {
  encodeStorageCommand,
  StorageState,
} from "../../../../core/cluster/storage/storage_state.ts";
import { logIndex, offset, term } from "../../../../core/ids.ts";
import { decodeEntries } from "../../../../core/log/entry.ts";
import { Log } from "../../../../core/log/log.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { Manifest } from "../../../../core/pack/manifest.ts";
import { encodeManifest } from "../../../../core/pack/manifest_codec.ts";
import { NO_PAUSE } from "../../../../core/pack/run.ts";
import { ManifestStore } from "../../../../core/replica/pack_store/manifest_store.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import { NameSequence } from "../../../../core/pack/names.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { SYNC_COMPRESSION } from "../../../support/sync_compression.ts";
import { ReplicaWorld, type WorldNode } from "../support/replica_world.ts";

const IDS = ["a", "b", "c"];
const VALUES = Array.from({ length: 20 }, (_, n) => `${n}`.padEnd(300, "x"));

async function produceValues(world: ReplicaWorld, leader: WorldNode) {
  for (const value of VALUES) await world.produce(leader, [value]);
}

/** Makes the leader pack all records, and waits until it has dropped their entries. */
async function packAll(world: ReplicaWorld, { replica }: WorldNode) {
  const { lastIndex } = replica.status();
  const command = encodeStorageCommand({ kind: "erase" });
  await world.time.settled(replica.execute(command));
  await world.time.until(() => replica.status().firstIndex > lastIndex);
}

Deno.test("followers keep their segments if the leader's packs alter a record", async () => {
  // The faulty codec reverses its own change, so the leader's check passes.
  const swap = (bytes: Uint8Array) =>
    bytes.map((byte) => byte === 0x78 ? 0x79 : byte === 0x79 ? 0x78 : byte);
  const packs = { compression: SYNC_COMPRESSION };
  const world = await ReplicaWorld.create(IDS, { packs });
  packs.compression = {
    compress: (bytes) => SYNC_COMPRESSION.compress(swap(bytes)),
    decompress: (...args) => SYNC_COMPRESSION.decompress(...args).then(swap),
  };
  await world.restart("a");
  const first = await world.leader();
  await world.converge();
  await world.time.settled(first.replica.transferLeadership("a"));
  const leader = await world.leader(["a"]);
  await produceValues(world, leader);
  await packAll(world, leader);
  for (const { replica } of world.getFollowers(leader)) {
    await world.time.until(() =>
      replica.packStatus.lastError !== undefined ||
      replica.packStatus.manifestName !== ""
    );
    assert.deepEqual(await world.readValues(replica), VALUES);
    assert.match(`${replica.packStatus.lastError}`, /lack or alter records/);
    assert.equal(replica.status().firstIndex, 1);
  }
  await world.stopAll();
});

Deno.test("a record that an older version carried forward is packed once", async () => {
  const world = await ReplicaWorld.create(["a"]);
  await produceValues(world, await world.leader());
  await world.stop("a");
  const { log } = await Log.open({
    disk: world.node("a").disk,
    directory: "/data/default/log",
    random: new SeededRandom(1),
  });
  const read = log.entriesFrom({
    from: logIndex(1),
    bytesMax: 100_000,
    countMax: 100,
  });
  const decoded = decodeEntries(read!.bytes);
  assert.ok(decoded.ok);
  const oldest = decoded.entries.filter(({ recordCount }) => recordCount > 0)
    .slice(0, 3);
  for (const entry of oldest) {
    log.append({
      ...entry,
      index: logIndex(log.lastIndex + 1),
      isCarried: true,
    });
  }
  await log.close();
  const replica = await world.open("a");
  await packAll(world, await world.leader());
  assert.equal(replica.packStatus.counters.failures, 0);
  assert.deepEqual(await world.readValues(replica), VALUES);
  await world.stopAll();
});

Deno.test("a node that is catching up reports no loss of a pack that a later trim has freed", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const [lagging, other] = world.getFollowers(leader) as [WorldNode, WorldNode];
  await packAll(world, leader);
  await world.converge();
  await world.stop(lagging.id);
  await produceValues(world, leader);
  await packAll(world, leader);
  await world.time.until(() => other.replica.packStatus.isErased);
  // The trim commits, but the manifest without the dead packs does not.
  const trimIndex = leader.replica.status().lastIndex + 1;
  world.filter = (message) =>
    message.kind !== "append" ||
    (message.to === other.id
      ? message.entries.every(({ index }) => index <= trimIndex)
      : lagging.instance?.stableOffset === 0);
  await world.time.settled(leader.replica.trim(offset(VALUES.length)));
  await world.time.until(() => other.replica.packStatus.packCount === 0);
  const replica = await world.open(lagging.id);
  await world.time.until(() => replica.packStatus.damagedPacks.length > 0);
  await assert.rejects(world.readValues(replica), { code: "unavailable" });
  world.filter = () => true;
  await world.time.until(() =>
    replica.lowestOffset === VALUES.length &&
    replica.packStatus.damagedPacks.length === 0
  );
  assert.deepEqual(lagging.warnings, []);
  await world.stopAll();
});

Deno.test("a manifest can be published only in the term in which it was named", () => {
  const state = new StorageState(new Logs());
  const name = new NameSequence(term(1), new SeededRandom(1)).next();
  const { bytes } = encodeStorageCommand({
    kind: "publish",
    manifest: { name, home: "", index: logIndex(1) },
  });
  const publishIn = (entryTerm: number) =>
    state.execute(bytes, committedEntry(2, { term: term(entryTerm) })).ok;
  assert.deepEqual([publishIn(3), publishIn(1)], [false, true]);
});

Deno.test("ManifestStore.replace() ignores an older manifest", async () => {
  const options = {
    disk: new MemoryDisk(),
    directory: "/data",
    sections: new Sections({}),
  };
  options.disk.makeDirectory("/data");
  const store = await ManifestStore.open(options, logIndex(0));
  const names = new NameSequence(term(1), new SeededRandom(1));
  const [older, newer, newest] = [names.next(), names.next(), names.next()];
  for (const [name, index] of [[newer, 5], [older, 5], [newest, 4]] as const) {
    const manifest = new Manifest({ name, index: logIndex(index) });
    const bytes = await encodeManifest(manifest, NO_PAUSE);
    await store.replace(
      { manifest, bytes },
      { writeMetadata: (_, write) => write() },
    );
    assert.equal(store.current.name, newer);
  }
});

Deno.test("a leader that cannot install the archived manifest publishes no other", async () => {
  await using cluster = await ArchiveWorld.create(IDS);
  const { world, bucket, time } = cluster;
  await cluster.produce(40);
  const [next] = world.getFollowers(await cluster.backUp()) as [WorldNode];
  await time.run(1_000);
  bucket.unreachableFrom.add(next.id);
  await cluster.produce(40);
  const { replica } = await cluster.backUp();
  // The node can use the archive again, except for the packs that it must check.
  const unreadable = new Set(
    bucket.keys().filter((key) => key.includes("/packs/")),
  );
  bucket.inject = ({ client, key }) =>
    client === next.id && unreadable.has(key)
      ? { kind: "fail", code: "not_found" }
      : undefined;
  bucket.unreachableFrom.clear();
  const { name } = replica.sections.storage.published;
  await time.settled(replica.transferLeadership(next.id));
  await world.leader([next.id]);
  await time.run(30_000);
  assert.equal(next.replica.sections.storage.published.name, name);
  assert.equal(next.replica.packStatus.isCurrent, false);
});

Deno.test("a stopped peer delays the copy of a pack only briefly", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const { disk, replica } = leader;
  await produceValues(world, leader);
  await packAll(world, leader);
  await world.time.until(() => replica.packStatus.isErased);
  await world.stop(world.getFollowers(leader)[0]!.id);
  disk.remove(disk.paths().find((path) => path.endsWith(".pack"))!);
  await assert.rejects(world.readValues(replica), { code: "corrupt" });
  await world.time.settled(replica.repairDamage(), 2_000);
  assert.deepEqual(await world.readValues(replica), VALUES);
  await world.stopAll();
});

Deno.test("a follower installs the manifest soon after a long outage of the archive", async () => {
  await using cluster = await ArchiveWorld.create(IDS);
  const { world, bucket, time } = cluster;
  await cluster.produce(40);
  const leader = await cluster.backUp();
  const [{ id, replica }] = world.getFollowers(leader) as [WorldNode];
  await time.run(1_000);
  bucket.unreachableFrom.add(id);
  await cluster.produce(40);
  await cluster.backUp();
  // End the outage just after a failure, when the backoff is at its maximum.
  const { counters } = replica.packStatus;
  const failureCount = counters.failures + 10;
  await time.until(() => counters.failures >= failureCount, 120_000);
  assert.equal(replica.packStatus.isCurrent, false);
  bucket.unreachableFrom.clear();
  await time.run(2_000);
  assert.equal(replica.packStatus.isCurrent, true);
  assert.deepEqual(await world.readValues(replica), cluster.values);
});

Deno.test("a leader packs the records that a majority lacks, instead of waiting for that majority", async () => {
  const world = await ReplicaWorld.create(IDS, { segmentBytesMax: 2_000 });
  const leader = await world.leader();
  for (let n = 0; n < 2; n++) {
    await produceValues(world, leader);
    await packAll(world, leader);
  }
  await produceValues(world, leader);
  await world.time.run(5_000);
  const followers = world.getFollowers(leader);
  // The leader must not hear that one follower lacks records before both do.
  world.filter = (message) => {
    if (message.kind === "heartbeat_response") delete message.storage;
    return true;
  };
  for (const { id } of followers) await world.dropOldSegments(id);
  world.filter = () => true;
  await world.time.run(20_000);
  for (const { replica } of followers) {
    assert.deepEqual(await world.readValues(replica), [
      ...VALUES,
      ...VALUES,
      ...VALUES,
    ]);
  }
  await world.stopAll();
});

Deno.test("a follower that needs a snapshot catches up soon after many failed copies", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const [{ id }] = world.getFollowers(leader) as [WorldNode];
  await packAll(world, leader);
  await world.converge();
  await world.stop(id);
  await produceValues(world, leader);
  await packAll(world, leader);
  const { repairDelayMs, time } = world;
  world.repairDelayMs = 600_000;
  const replica = await world.open(id);
  // End the fault just after a failure, when the backoff is at its maximum.
  await time.until(() => replica.packStatus.counters.failures >= 8, 300_000);
  world.repairDelayMs = repairDelayMs;
  await time.run(3_000);
  assert.deepEqual(await world.readValues(replica), VALUES);
  await world.stopAll();
});
