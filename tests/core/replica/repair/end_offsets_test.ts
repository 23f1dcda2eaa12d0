/**
 * Tests logs whose last records are in a damaged entry. Their offsets must
 * never be assigned again.
 */
import assert from "node:assert/strict";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import { offset } from "../../../../core/ids.ts";
import { flipEntry, readableOffsets } from "../support/damage.ts";
import { ReplicaWorld, type WorldNode } from "../support/replica_world.ts";

/** The index of the last data entry. Only the no-ops of restarts follow it. */
const LAST_ENTRY = 6;
const CONFIGURE = encodeStorageCommand({ kind: "configure", change: {} });

/** Creates a single node with three records, in entries 4 to 6. */
async function createNode(): Promise<{ world: ReplicaWorld; a: WorldNode }> {
  const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 400 });
  const a = world.node("a");
  for (const value of ["1", "2", "3"]) await world.produce(a, [value]);
  for (let n = 0; n < 6; n++) await world.restart("a");
  // Reading rebuilds any segment index that the power losses removed.
  assert.deepEqual(readableOffsets(a.replica).read, [0, 1, 2]);
  return { world, a };
}

/**
 * Corrupts the last data entry, removes the files that match `without`, and
 * restarts the node.
 */
async function startDamaged(
  world: ReplicaWorld,
  a: WorldNode,
  without: RegExp,
  part: "records" | "header" = "records",
): Promise<void> {
  world.kill("a");
  flipEntry(a.disk, LAST_ENTRY, part);
  for (const path of a.disk.paths()) {
    if (without.test(path)) a.disk.remove(path);
  }
  await world.open("a");
  assert.equal(a.replica.isLeader, true);
}

function isUnknownEndError(error: unknown): boolean {
  return isProglogError(error, "unavailable") &&
    outcomeOf(error) === "not_done" &&
    /"default".*entry 6 at position/.test(error.message);
}

Deno.test("offsets continue after a damaged entry that held the last records", async () => {
  const { world, a } = await createNode();
  await startDamaged(world, a, /checkpoint$/);
  assert.equal((await world.produce(a, ["4"])).offset, 3);
  assert.deepEqual(readableOffsets(a.replica), { read: [0, 1, 3], lost: [2] });
  const lost = { offset: offset(2), endOffset: offset(3) };
  assert.throws(
    () => a.replica.read({ ...lost, bytesMax: 1, headroomBytes: 0 }),
    // The error names the damaged file, although only empty entries follow.
    (error) =>
      isProglogError(error, "corrupt") &&
      /segment/.test(String(error.details["file"])),
  );
  await world.stopAll();
});

Deno.test("a follower passes no read barrier until it has replayed its damaged entry", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    segmentBytesMax: 400,
  });
  const leader = await world.leader();
  for (const value of ["1", "2", "3"]) await world.produce(leader, [value]);
  const { lastIndex } = leader.replica.status();
  // Entries without records seal the segment.
  for (let n = 0; n < 8; n++) {
    await world.time.settled(leader.replica.execute(CONFIGURE));
  }
  await world.converge();
  const [follower] = world.getFollowers(leader);
  world.kill(follower.id);
  flipEntry(follower.disk, lastIndex);
  for (const path of follower.disk.paths()) {
    if (path.endsWith("checkpoint")) follower.disk.remove(path);
  }
  await world.open(follower.id);
  const readEnd = () =>
    follower.replica.readBarrier("linearizable").then(
      () => follower.replica.stableOffset,
      (error) => error.code,
    );
  // The repair cannot be written.
  follower.disk.copiesOnWrite = true;
  follower.disk.setFreeBytes(0);
  assert.equal(await world.time.settled(readEnd()), "unavailable");
  follower.disk.capacityBytes = Infinity;
  await world.time.until(() => follower.replica.stats.atRisk === "", 60_000);
  assert.equal(await world.time.settled(readEnd()), 3);
  await world.stopAll();
});

Deno.test("offsets continue after a damaged entry that was dropped before the next append", async () => {
  const { world, a } = await createNode();
  await startDamaged(world, a, /checkpoint$/);
  // The node cannot count the damaged record.
  assert.equal(a.replica.stableOffset, 2);
  await world.time.settled(a.replica.trim(a.replica.stableOffset));
  await world.time.until(() => a.replica.stats.atRisk === "");
  await world.restart("a");
  assert.equal((await world.produce(a, ["4"])).offset, 3);
  assert.equal(a.replica.lowestOffset, 3);
  await world.stopAll();
});

Deno.test("without a segment index, the next offset comes from the damaged entry's header", async () => {
  const { world, a } = await createNode();
  await startDamaged(world, a, /checkpoint$|index$/);
  assert.equal((await world.produce(a, ["4"])).offset, 3);
  assert.deepEqual(readableOffsets(a.replica), { read: [0, 1, 3], lost: [2] });
  await world.restart("a");
  assert.equal((await world.produce(a, ["5"])).offset, 4);
  await world.stopAll();
});

Deno.test("without a segment index or entry header, appends are rejected until a trim", async () => {
  const { world, a } = await createNode();
  await startDamaged(world, a, /checkpoint$|index$/, "header");
  await assert.rejects(world.produce(a, ["4"]), isUnknownEndError);
  await world.restart("a");
  await assert.rejects(world.produce(a, ["4"]), isUnknownEndError);
  assert.deepEqual(readableOffsets(a.replica), { read: [0, 1], lost: [] });

  await world.time.settled(a.replica.trim(a.replica.stableOffset));
  await world.time.until(() => a.replica.stats.atRisk === "");
  const accepted = await world.produce(a, ["4"]);
  assert.ok(accepted.offset >= 3, `got ${accepted.offset}`);
  await world.restart("a");
  assert.equal(a.replica.lowestOffset, accepted.offset);
  assert.equal((await world.produce(a, ["5"])).offset, accepted.offset + 1);
  await world.stopAll();
});

Deno.test("a trim past newly found damage preserves the next offset", async () => {
  const { world, a } = await createNode();
  flipEntry(a.disk, LAST_ENTRY);
  await world.time.settled(a.replica.trim(offset(3)));
  await world.time.run(1_000);
  await world.restart("a");
  assert.equal((await world.produce(a, ["4"])).offset, 3);
  await world.stopAll();
});
