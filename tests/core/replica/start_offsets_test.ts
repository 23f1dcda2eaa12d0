/**
 * Tests that all nodes agree on the start offset of a log, including after a
 * snapshot.
 */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, offset } from "../../../core/ids.ts";
import {
  createLog,
  encodeValues,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const RETENTION_WAIT_MS = 6_000;

function startOffsets(world: ReplicaWorld): number[] {
  return IDS.map((id) => world.node(id).replica.lowestOffset);
}

function segmentCounts(world: ReplicaWorld): number[] {
  return IDS.map((id) => world.node(id).replica.stats.segmentCount);
}

Deno.test("a trim on the leader advances the start offset and frees space on every node", async () => {
  const world = await ReplicaWorld.create(IDS, { segmentBytesMax: 400 });
  const leader = await world.leader();
  for (let n = 0; n < 20; n++) await world.produce(leader, [`v${n}`]);
  await world.converge();
  const before = segmentCounts(world);
  const bytes = await world.time.settled(leader.replica.trim(offset(13)));
  assert.ok(bytes > 0);
  await world.time.run(RETENTION_WAIT_MS);
  assert.deepEqual(startOffsets(world), [13, 13, 13]);
  for (const [n, count] of segmentCounts(world).entries()) {
    assert.ok(count < (before[n] ?? 0), `${IDS[n]} has ${count} segments`);
  }
  for (const id of IDS) {
    assert.equal(readValues(world.node(id).replica)[0], "v13");
    for (let gone = 0; gone < 13; gone++) {
      const span = { offset: offset(gone), endOffset: offset(20) };
      const request = { ...span, bytesMax: 1_000, headroomBytes: 0 };
      assert.equal(world.node(id).replica.read(request), undefined, `${gone}`);
    }
    await world.restart(id);
  }
  await world.leader();
  assert.deepEqual(startOffsets(world), [13, 13, 13]);
  await world.stopAll();
});

Deno.test("a follower rejects a trim, but reclaims the space of the leader's trim", async () => {
  const world = await ReplicaWorld.create(IDS, { segmentBytesMax: 400 });
  const leader = await world.leader();
  for (let n = 0; n < 20; n++) await world.produce(leader, [`v${n}`]);
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  // The first segment has no records.
  await world.time.settled(follower.replica.reclaim());
  await assert.rejects(follower.replica.trim(offset(13)), {
    code: "not_leader",
  });
  assert.equal(await world.time.settled(follower.replica.reclaim()), 0);
  assert.deepEqual(startOffsets(world), [0, 0, 0]);
  await world.time.settled(leader.replica.trim(offset(13)));
  assert.ok(await world.time.settled(follower.replica.reclaim()) > 0);
  assert.equal(follower.replica.lowestOffset, 13);
  await world.stopAll();
});

Deno.test("retention by size advances the start offset on every node", async () => {
  const world = await ReplicaWorld.create(IDS, {
    segmentBytesMax: 400,
    retention: { bytesMax: 1_000, ageMaxMs: undefined },
  });
  const leader = await world.leader();
  for (let n = 0; n < 30; n++) await world.produce(leader, [`v${n}`]);
  await world.time.run(2 * RETENTION_WAIT_MS);
  const [first, ...others] = startOffsets(world);
  assert.ok(first !== undefined && first > 10 && first < 30, `at ${first}`);
  assert.deepEqual(others, [first, first]);
  await world.stopAll();
});

Deno.test("a follower learns the start offsets from a snapshot", async () => {
  const world = await ReplicaWorld.create(IDS, { segmentBytesMax: 400 });
  const leader = await world.leader();
  const [behind] = world.getFollowers(leader);
  assert.ok(behind);
  world.isolate(behind.id);
  for (let n = 0; n < 5; n++) await world.produce(leader, [`v${n}`]);
  await world.time.settled(leader.replica.trim(offset(5)));
  const id = await world.time.settled(createLog(leader.replica, "x"));
  const other = leader.replica.log(id);
  const records = encodeValues(["other"]);
  for (let n = 0; n < 20; n++) {
    await world.time.settled(other.propose({ records, count: 1 }));
  }
  for (let n = 5; n < 8; n++) await world.produce(leader, [`v${n}`]);
  // This also drops the entries that trimmed the default log.
  await world.time.settled(other.trim(offset(20)));
  world.heal();
  await world.converge();
  assert.ok(behind.events.some(({ kind }) => kind === "reset"));
  assert.deepEqual(startOffsets(world), [5, 5, 5]);
  assert.deepEqual(readValues(behind.replica), ["v5", "v6", "v7"]);
  assert.equal(behind.replica.log(id).lowestOffset, 20);
  const { logs } = behind.replica.sections;
  assert.deepEqual(logs.get(DEFAULT_LOG_ID)?.startOffset, 5);
  await world.stopAll();
});
