/**
 * Tests damaged entries that all peers have already dropped. No copy exists, so
 * the node adopts a peer's base snapshot instead.
 */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import { verifyLogFiles } from "../../../../core/log/verify.ts";
import {
  REGISTER,
  Register,
  registerSection,
} from "../../../support/register_section.ts";
import { flipEntry, LOG, readableOffsets } from "../support/damage.ts";
import { ReplicaWorld, type WorldNode } from "../support/replica_world.ts";

const OPTIONS = { segmentBytesMax: 400, sections: [registerSection()] };

/** Creates a cluster in which entries 3, 5, 7 and so on are commands. */
async function foundWorld(): Promise<ReplicaWorld> {
  const world = await ReplicaWorld.found(["a", "b", "c"], OPTIONS);
  const leader = await world.leader();
  for (let n = 1; n <= 12; n++) {
    const command = { section: REGISTER, bytes: Uint8Array.of(n) };
    await world.time.settled(leader.up.execute(command));
    await world.produce(leader, [`v${n}`]);
  }
  await world.converge();
  await world.time.run(1_500);
  return world;
}

function countOf({ up }: WorldNode): number {
  const state = up.sections.get(REGISTER);
  assert(state instanceof Register);
  return state.count;
}

Deno.test("a node adopts a peer's base snapshot if its damaged entries are obsolete", async () => {
  const world = await foundWorld();
  const leader = await world.leader();
  const [follower, other] = world.followersOf(leader);
  assert(follower && other);
  world.kill(follower.id);
  world.cut(follower.id);
  flipEntry(follower.disk, 7);
  if (follower.disk.exists("/data/default/checkpoint")) {
    follower.disk.remove("/data/default/checkpoint");
  }
  await world.time.settled(leader.up.trim(offset(10)));
  await world.time.until(() =>
    [leader, other].every(({ up }) => up.status().firstIndex > 7)
  );
  await world.open(follower.id);
  assert.equal(countOf(follower), 2);

  world.heal();
  await world.converge();
  await world.time.until(() => follower.up.stats.atRisk === "");
  assert.equal(follower.failure, undefined);
  assert.equal(countOf(follower), 12);
  assert.equal(follower.up.lowestOffset, leader.up.lowestOffset);
  await world.time.until(() => follower.up.stats.damage.length === 0);
  assert.deepEqual(verifyLogFiles(follower.disk, LOG).damage, []);
  await world.restart(follower.id);
  assert.equal(countOf(follower), 12);
  await world.time.settled(leader.up.transferLeadership(follower.id));
  await world.time.until(() => follower.up.isLeader);
  await world.stopAll();
});

Deno.test("a node keeps damaged live entries even if an older version dropped them on a peer", async () => {
  const world = await foundWorld();
  const leader = await world.leader();
  const [forgetful, other] = world.followersOf(leader);
  assert(forgetful && other);
  world.cut(other.id);
  flipEntry(leader.disk, 8);
  await world.dropOldSegments(forgetful.id);
  assert(forgetful.up.status().firstIndex > 8);

  assert.equal(readableOffsets(leader.up).lost.length, 1);
  await world.time.run(3_000);
  assert.equal(leader.up.isLeader, true);
  assert.equal(leader.up.lowestOffset, 0);
  world.heal();
  await world.time.until(() => leader.up.stats.damage.length === 0);
  assert.deepEqual(readableOffsets(leader.up).lost, []);
  await world.stopAll();
});

for (const role of ["follower", "leader"]) {
  Deno.test(`a ${role} recovers live records from a damaged range that starts before its peers' logs`, async () => {
    const world = await ReplicaWorld.found(["a", "b", "c"], {
      segmentBytesMax: 400,
    });
    const first = await world.leader();
    const [node] = world.followersOf(first);
    // Give this node different segment boundaries from the others.
    await world.stop(node.id);
    const config = { segmentBytesMax: 2_000, segmentAgeMaxMs: Infinity };
    await world.open(node.id, { config });
    for (let n = 0; n < 40; n++) await world.produce(first, [`v${n}`]);
    await world.time.settled(first.up.trim(offset(6)));
    await world.converge();
    await world.time.run(10_000);
    const peerStart = first.up.status().firstIndex;
    assert.ok(node.up.status().firstIndex < peerStart);
    if (role === "leader") {
      await world.time.settled(first.up.transferLeadership(node.id));
      await world.time.until(() => node.up.isLeader);
    }

    for (let index = peerStart - 1; index < peerStart + 6; index++) {
      flipEntry(node.disk, index);
    }
    assert.notDeepEqual(readableOffsets(node.up).lost, []);

    await world.time.run(30_000);
    const { read, lost } = readableOffsets(node.up);
    assert.deepEqual([read.length, read[0], lost], [34, 6, []]);
    assert.equal(node.failure, undefined);
    await world.stopAll();
  });
}
