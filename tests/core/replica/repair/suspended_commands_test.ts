/**
 * Tests damaged entries that may hide a command. Command execution is suspended
 * from that entry on, until it is repaired or dropped.
 */
import assert from "node:assert/strict";
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import { offset } from "../../../../core/ids.ts";
import {
  REGISTER,
  Register,
  registerSection,
} from "../../../support/register_section.ts";
import { flipEntry, locateEntries } from "../support/damage.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
  readValues,
  ReplicaWorld,
  type WorldNode,
} from "../support/replica_world.ts";

/** Without packs, the entries stay in their segments. */
const OPTIONS = {
  segmentBytesMax: 400,
  sections: [registerSection()],
  packs: false,
} as const;

/** Creates a cluster in which entries 4, 6, 8 and so on are commands. */
async function createCluster(
  ids: readonly string[],
  more: ConstructorParameters<typeof ReplicaWorld>[0] = {},
): Promise<ReplicaWorld> {
  const world = await ReplicaWorld.create(ids, { ...OPTIONS, ...more });
  const leader = await world.leader();
  for (let n = 1; n <= 12; n++) {
    await execute(world, leader, n);
    await world.produce(leader, [`v${n}`]);
  }
  await world.converge();
  await world.time.run(1_500);
  return world;
}

function execute(world: ReplicaWorld, node: WorldNode, byte: number) {
  const command = { section: REGISTER, bytes: new Uint8Array([byte]) };
  return world.time.settled(node.replica.execute(command));
}

function commandCount({ replica }: WorldNode): number {
  const state = replica.sections.get(REGISTER);
  assert(state instanceof Register);
  return state.count;
}

async function startDamaged(
  world: ReplicaWorld,
  node: WorldNode,
): Promise<void> {
  world.kill(node.id);
  flipEntry(node.disk, 8);
  if (node.disk.exists("/data/default/checkpoint")) {
    node.disk.remove("/data/default/checkpoint");
  }
  await world.open(node.id);
}

function isSuspendedError(error: unknown): boolean {
  return isProglogError(error, "unavailable") &&
    outcomeOf(error) === "not_done" && /damaged entries/.test(error.message);
}

Deno.test("a sole voter executes no command after a damaged entry until it is trimmed", async () => {
  const world = await createCluster(["a"]);
  const a = world.node("a");
  await startDamaged(world, a);
  assert.equal(a.replica.isLeader, true);
  assert.equal(commandCount(a), 2);
  await assert.rejects(execute(world, a, 13), isSuspendedError);
  assert.match(a.replica.stats.atRisk, /no command is executed until/);
  await world.produce(a, ["records go on"]);

  await world.time.settled(a.replica.trim(offset(8)));
  await world.time.until(() => a.replica.stats.atRisk === "");
  assert.match(a.warnings.join(), /dropped damaged entries/);
  assert.equal(commandCount(a), 11);
  await execute(world, a, 13);
  await world.restart("a");
  assert.equal(commandCount(a), 12);
  await world.stopAll();
});

Deno.test("a follower applies all commands once the damaged one is repaired", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const leader = await world.leader();
  const [follower] = world.getFollowers(leader);
  assert(follower);
  world.isolate(follower.id);
  await startDamaged(world, follower);
  await world.time.run(2_000);
  assert.equal(commandCount(follower), 2);
  assert.equal(await world.time.settled(follower.replica.reclaim()), 0);
  world.heal();
  await execute(world, await world.leader(), 13);
  await world.converge();
  await world.time.until(() => follower.replica.stats.atRisk === "");
  assert.equal(commandCount(follower), 13);
  await world.stopAll();
});

Deno.test("a follower with a damaged entry stops serving a deleted log", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], OPTIONS);
  const leader = await world.leader();
  const id = await world.time.settled(createLog(leader.replica, "doomed"));
  for (let n = 1; n <= 12; n++) await execute(world, leader, n);
  await world.time.settled(
    executeOnLogs(leader.replica, { kind: "delete", id }),
  );
  await world.converge();
  await world.time.run(1_500);
  const [follower] = world.getFollowers(leader);
  assert(follower);
  world.isolate(follower.id);
  await startDamaged(world, follower);
  assert.equal(follower.replica.sections.isSuspended, true);
  assert.equal(follower.replica.findLog("doomed"), undefined);
  await world.stopAll();
});

Deno.test("a follower applies all commands even if it finds more damage during the repair", async () => {
  const world = await createCluster(["a", "b", "c"]);
  const leader = await world.leader();
  for (let n = 0; n < 300; n++) await world.produce(leader, ["later"]);
  await world.converge();
  await world.time.run(1_500);
  const [follower] = world.getFollowers(leader);
  assert(follower);
  world.isolate(follower.id);
  await startDamaged(world, follower);
  flipEntry(follower.disk, 12);
  world.heal();
  await world.time.until(() => follower.replica.stats.atRisk === "");
  assert.equal(commandCount(follower), 12);
  await world.stopAll();
});

Deno.test("dropping a damaged command removes its effect without a restart", async () => {
  const world = await createCluster(["a"]);
  const a = world.node("a");
  flipEntry(a.disk, 8);
  assert.equal(commandCount(a), 12);
  await world.time.settled(a.replica.trim(offset(8)));
  await world.time.until(() => commandCount(a) === 11);
  await world.stopAll();
});

Deno.test("retention keeps the records of a log whose creation entry is damaged", async () => {
  const world = await ReplicaWorld.create(["a"], {
    ...OPTIONS,
    retention: { bytesMax: 300, ageMaxMs: 1_000 },
  });
  const a = await world.leader();
  const hidden = a.replica.status().lastIndex + 1;
  const id = await world.time.settled(createLog(a.replica, "hidden", {
    retentionBytes: Infinity,
    retentionMs: Infinity,
  }));
  const values = Array.from({ length: 12 }, (_, n) => `v${n}`);
  for (const value of values) {
    const proposal = { records: encodeValues([value]), count: 1 };
    await world.time.settled(a.replica.log(id).propose(proposal));
  }
  for (const value of values) await world.produce(a, [value]);
  world.kill("a");
  const { path } = locateEntries(a.disk).find(({ index }) => index === hidden)!;
  const intact = a.disk.contentOf(path).slice();
  flipEntry(a.disk, hidden);
  if (a.disk.exists("/data/default/checkpoint")) {
    a.disk.remove("/data/default/checkpoint");
  }
  await world.open("a");
  assert.equal(a.replica.sections.logs.findId("hidden"), undefined);
  await world.time.run(20_000);
  world.kill("a");
  // Restore the segment from a copy, as `proglog repair log` does.
  a.disk.put(path, intact);
  await world.open("a");
  assert.deepEqual(readValues(a.replica.log(id)), values);
  await world.stopAll();
});
