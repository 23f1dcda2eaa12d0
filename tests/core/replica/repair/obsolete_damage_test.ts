/**
 * Tests damaged entries that all peers have already dropped. No copy exists, so
 * the node adopts a peer's base snapshot instead.
 */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import { verifyLogFiles } from "../../../../core/log/recovery/verify.ts";
import {
  REGISTER,
  Register,
  registerSection,
} from "../../../support/register_section.ts";
import {
  flipEntry,
  LOG_DIRECTORY,
  readableOffsets,
} from "../support/damage.ts";
import { ReplicaWorld, type WorldNode } from "../support/replica_world.ts";

/** Without packs, the entries stay in their segments. */
const OPTIONS = {
  segmentBytesMax: 400,
  sections: [registerSection()],
  packs: false,
} as const;

/** Creates a cluster in which entries 4, 6, 8 and so on are commands. */
async function createCluster(): Promise<ReplicaWorld> {
  const world = await ReplicaWorld.create(["a", "b", "c"], OPTIONS);
  const leader = await world.leader();
  for (let n = 1; n <= 12; n++) {
    const command = { section: REGISTER, bytes: Uint8Array.of(n) };
    await world.time.settled(leader.replica.execute(command));
    await world.produce(leader, [`v${n}`]);
  }
  await world.converge();
  await world.time.run(1_500);
  return world;
}

function commandCount({ replica }: WorldNode): number {
  const state = replica.sections.get(REGISTER);
  assert(state instanceof Register);
  return state.count;
}

Deno.test("a node adopts a peer's base snapshot if its damaged entries are obsolete", async () => {
  const world = await createCluster();
  const leader = await world.leader();
  const [follower, other] = world.getFollowers(leader);
  assert(follower && other);
  world.kill(follower.id);
  world.isolate(follower.id);
  flipEntry(follower.disk, 8);
  if (follower.disk.exists("/data/default/checkpoint")) {
    follower.disk.remove("/data/default/checkpoint");
  }
  await world.time.settled(leader.replica.trim(offset(10)));
  await world.time.until(() =>
    [leader, other].every(({ replica }) => replica.status().firstIndex > 8)
  );
  await world.open(follower.id);
  assert.equal(commandCount(follower), 2);

  world.heal();
  await world.converge();
  await world.time.until(() => follower.replica.stats.atRisk === "");
  assert.equal(follower.failure, undefined);
  assert.equal(commandCount(follower), 12);
  assert.equal(follower.replica.lowestOffset, leader.replica.lowestOffset);
  await world.time.until(() => follower.replica.stats.damage.length === 0);
  assert.deepEqual(verifyLogFiles(follower.disk, LOG_DIRECTORY).damage, []);
  await world.restart(follower.id);
  assert.equal(commandCount(follower), 12);
  await world.time.settled(leader.replica.transferLeadership(follower.id));
  await world.time.until(() => follower.replica.isLeader);
  await world.stopAll();
});

Deno.test("a node keeps damaged live entries even if a peer has dropped them on its own", async () => {
  const world = await createCluster();
  const leader = await world.leader();
  const [trimmed, other] = world.getFollowers(leader);
  assert(trimmed && other);
  world.isolate(other.id);
  flipEntry(leader.disk, 9);
  await world.dropOldSegments(trimmed.id);
  assert(trimmed.replica.status().firstIndex > 9);

  assert.equal(readableOffsets(leader.replica).lost.length, 1);
  await world.time.run(3_000);
  assert.equal(leader.replica.isLeader, true);
  assert.equal(leader.replica.lowestOffset, 0);
  world.heal();
  await world.time.until(() => leader.replica.stats.damage.length === 0);
  assert.deepEqual(readableOffsets(leader.replica).lost, []);
  await world.stopAll();
});

for (const role of ["follower", "leader"]) {
  Deno.test(`a ${role} recovers live records from a damaged range that starts before its peers' logs`, async () => {
    const world = await ReplicaWorld.create(["a", "b", "c"], {
      segmentBytesMax: 400,
    });
    const first = await world.leader();
    const [node] = world.getFollowers(first);
    // Give this node different segment boundaries from the others.
    await world.stop(node.id);
    const config = { segmentBytesMax: 2_000, segmentAgeMaxMs: Infinity };
    await world.open(node.id, { config });
    for (let n = 0; n < 40; n++) await world.produce(first, [`v${n}`]);
    await world.time.settled(first.replica.trim(offset(6)));
    await world.converge();
    await world.time.run(10_000);
    const peerStart = first.replica.status().firstIndex;
    assert.ok(node.replica.status().firstIndex < peerStart);
    if (role === "leader") {
      await world.time.settled(first.replica.transferLeadership(node.id));
      await world.time.until(() => node.replica.isLeader);
    }

    for (let index = peerStart - 1; index < peerStart + 6; index++) {
      flipEntry(node.disk, index);
    }
    assert.notDeepEqual(readableOffsets(node.replica).lost, []);

    await world.time.run(30_000);
    const { read, lost } = readableOffsets(node.replica);
    assert.deepEqual([read.length, read[0], lost], [34, 6, []]);
    assert.equal(node.failure, undefined);
    await world.stopAll();
  });
}
