/**
 * Tests elections that proceed without the only intact copy of a record. The node
 * that has it saves it when it returns.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import {
  listDiscardedFiles,
  readDiscardedFile,
} from "../../../core/replica/stored/discarded_file.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { flipEntry, locateEntries } from "./support/damage.ts";
import {
  acknowledgeOnTwo,
  blackOut,
  flipLastEntry,
  type Holders,
  LOSE_UNSYNCED,
} from "./support/last_entry.ts";
import {
  bootstrapMember,
  createLog,
  encodeValues,
  readValues,
  ReplicaWorld,
  type WorldNode,
  type WorldOptions,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const DIRECTORY = "/data/default";
const OPTIONS: WorldOptions = {
  raft: { doubtMaxMs: 2_000 },
  segmentBytesMax: 1_000,
};

Deno.test("a returning node saves an overruled record, and reports it until the file is removed", async () => {
  const { world, intact } = await forceElection();
  await rejoin(world, intact);
  assert.deepEqual(readValues(intact.replica), ["one", "later"]);
  assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
  await world.restart(intact.id);
  assert.deepEqual(intact.replica.discarded, { entryCount: 1, recordCount: 1 });
  intact.disk.remove(listDiscardedFiles(intact.disk, DIRECTORY)[0]!.path);
  assert.equal(intact.replica.discarded, undefined);
  await world.stopAll();
});

Deno.test("a returning node saves the name of a log whose creation it has not applied", async () => {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const intact = await world.leader();
  const logId = await world.time.settled(createLog(intact.replica, "orders"));
  const { damaged } = await acknowledgeOnTwo(world);
  const disk = damaged.disk.clone();
  const records = encodeValues(["order"]);
  await world.time.settled(
    intact.replica.propose({ records, count: 1 }, logId),
  );
  await blackOut(world);
  damaged.disk = disk;
  flipLastEntry(disk);
  await electWithout(world, intact);
  await rejoin(world, intact);
  assert.deepEqual(readSaved(intact), [
    "default 1 acknowledged",
    "orders 0 order",
  ]);
  await world.stopAll();
});

for (const winner of ["damaged", "lagging"] as const) {
  Deno.test(`an election is recorded as forced if the ${winner} node wins it`, async () => {
    const world = await ReplicaWorld.create(IDS, OPTIONS);
    const holders = await acknowledgeOnTwo(world);
    await blackOut(world);
    flipLastEntry(holders.damaged.disk);
    const { id } = holders[winner];
    world.filter = ({ kind, from }) =>
      kind !== "pre_vote_request" || from === id;
    await electWithout(world, holders.intact);
    assert.deepEqual(
      holders[winner].events.flatMap(({ forcedWithout = [] }) => forcedWithout),
      [holders.intact.id],
    );
    await world.stopAll();
  });
}

Deno.test("a returning node saves an overruled record after restarts, new leaders and another forced election", async () => {
  const { world, intact, damaged, lagging } = await forceElection();
  await world.produce(await world.leader(), ["cut"]);
  await blackOut(world);
  flipLastEntry(damaged.disk);
  await electWithout(world, intact);
  for (const { id } of [damaged, lagging]) await world.restart(id);
  await world.leader();
  await rejoin(world, intact);
  assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
  await world.stopAll();
});

Deno.test("a leader learns of a forced election from the vote of its winner, whose entries were lost", async () => {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const { intact, damaged, lagging } = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(damaged.disk);
  world.filter = ({ from, kind }) =>
    kind !== "heartbeat" &&
    (kind !== "pre_vote_request" || from === damaged.id);
  for (const { id } of [damaged, lagging]) await world.open(id);
  await world.time.until(() => damaged.replica.isLeader);
  await world.time.run(50);
  world.crash(damaged.id);
  const { path, position } = locateEntries(damaged.disk).at(-1)!;
  damaged.disk.put(path, damaged.disk.contentOf(path).subarray(0, position));
  world.filter = ({ from, kind }) =>
    kind !== "pre_vote_request" || from === lagging.id;
  assert.equal((await world.open(damaged.id)).status().memory, "whole");
  await world.leader([lagging.id]);
  await rejoin(world, intact);
  assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
  await world.stopAll();
});

Deno.test("a follower receives no entries until it has the forced elections", async () => {
  const { world, intact } = await forceElection();
  await world.stop((await world.leader()).id);
  world.filter = ({ to, kind }) => to !== intact.id || kind !== "heartbeat";
  await world.open(intact.id);
  await world.time.run(2_000);
  world.filter = () => true;
  await world.leader();
  await world.converge();
  assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
  await world.stopAll();
});

Deno.test("a returning node saves an overruled record before it installs a snapshot", async () => {
  const { world, intact } = await forceElection();
  await advanceStart(world);
  await rejoin(world, intact);
  assert(intact.events.some(({ kind }) => kind === "reset"));
  assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
  await world.stopAll();
});

for (const way of ["truncation", "snapshot"]) {
  Deno.test(`an overruled record survives a power loss at any point of its ${way}`, async () => {
    const { world, intact } = await forceElection();
    if (way === "snapshot") await advanceStart(world);
    const disks = IDS.map((id) => world.node(id).disk.clone());
    for (let operation = 1, isDone = false; !isDone; operation++) {
      await blackOut(world);
      IDS.forEach((id, n) => world.node(id).disk = disks[n]!.clone());
      await electWithout(world, intact);
      await world.open(intact.id);
      const { disk } = intact;
      disk.countedKinds = ["write", "sync"];
      disk.failOperation = disk.operationCount + operation;
      await world.time.run(1_000);
      isDone = disk.operationCount < disk.failOperation;
      world.crash(intact.id, new SeededRandom(operation % 2 * operation));
      await rejoin(world, intact);
      assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
      assert(!disk.exists(`${DIRECTORY}/discarded.new`));
    }
    await world.stopAll();
  });
}

for (const shutdown of ["kill", "stop"] as const) {
  Deno.test(`a node that stored the commit of an overruled record before a ${shutdown} fails once, then saves it and rejoins`, async () => {
    const world = await ReplicaWorld.create(IDS, OPTIONS);
    const { intact, damaged } = await acknowledgeOnTwo(world);
    const disk = damaged.disk.clone();
    for (const value of ["second", "third"]) {
      await world.produce(intact, [value]);
    }
    const { commitIndex } = intact.replica.status();
    world.crash(damaged.id);
    damaged.disk = disk;
    // The commit hint is written once a second.
    await world.time.run(1_100);
    await world[shutdown](intact.id);
    await blackOut(world);
    flipLastEntry(damaged.disk);
    await electWithout(world, intact);
    await world.open(intact.id);
    await world.time.until(() => intact.failure !== undefined);
    assert(isProglogError(intact.failure, "corrupt"));
    assert.equal(intact.failure.details["kind"], "overruled_commit");
    world.crash(intact.id);
    await rejoin(world, intact);
    // The log is now shorter than the commit index that the node had stored.
    assert(intact.replica.status().lastIndex < commitIndex);
    world.crash(intact.id, LOSE_UNSYNCED);
    await rejoin(world, intact);
    assert.deepEqual(readValues(intact.replica), ["one"]);
    assert.deepEqual(readSaved(intact), [
      "default 1 acknowledged",
      "default 2 second",
      "default 3 third",
    ]);
    await world.stopAll();
  });
}

Deno.test("a node with a full disk keeps an overruled record until it can save it", async () => {
  const { world, intact } = await forceElection();
  await world.open(intact.id);
  const entries = locateEntries(intact.disk);
  intact.disk.setFreeBytes(20);
  await world.time.run(5_000);
  assert.deepEqual(locateEntries(intact.disk), entries);
  await world.stop(intact.id);
  await world.open(intact.id);
  await world.time.run(2_000);
  intact.disk.capacityBytes = Infinity;
  await world.converge();
  assert.deepEqual(readSaved(intact), ["default 1 acknowledged"]);
  await world.stopAll();
});

Deno.test("a node whose overruled records exceed the limit keeps them and fails", async () => {
  const { world, intact } = await forceElection();
  await world.open(intact.id, { discardedBytesMax: 50 });
  const entries = locateEntries(intact.disk);
  await world.time.until(() => intact.failure !== undefined);
  assert.match(intact.failure!.message, /the limit on saved entries/);
  assert.deepEqual(locateEntries(intact.disk), entries);
  await world.stopAll();
});

Deno.test("a node that has already dropped an overruled entry rejects a snapshot", async () => {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const { intact, damaged } = await acknowledgeOnTwo(world);
  const disk = damaged.disk.clone();
  await advanceStart(world);
  await blackOut(world);
  damaged.disk = disk;
  flipLastEntry(disk);
  await electWithout(world, intact);
  for (let n = 0; n < 2; n++) await advanceStart(world);
  await world.open(intact.id);
  await world.time.until(() => intact.failure !== undefined);
  assert.match(intact.failure!.message, /no longer in the segments/);
  await world.stopAll();
});

Deno.test("a node saves the intact entries around an overruled one that is damaged", async () => {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const { intact, damaged } = await acknowledgeOnTwo(world);
  const disk = damaged.disk.clone();
  for (const n of [1, 2, 3]) await world.produce(intact, [`${n}`.repeat(800)]);
  await blackOut(world);
  damaged.disk = disk;
  flipLastEntry(disk);
  flipEntry(intact.disk, locateEntries(intact.disk).at(-3)!.index);
  await electWithout(world, intact);
  await rejoin(world, intact);
  assert.deepEqual(
    readSaved(intact).map((line) => line.slice(0, 11)),
    ["default 1 a", "default 3 2", "default 4 3"],
  );
  await world.stopAll();
});

Deno.test("a learner saves a record that the sole voter has lost", async () => {
  const world = await ReplicaWorld.create(["a"], { raft: { votersMax: 1 } });
  const voter = await world.leader();
  await world.open("b");
  const member = bootstrapMember("b");
  await world.time.settled(
    voter.replica.changeMembership({ kind: "add_learner", member }),
  );
  await world.produce(voter, ["acknowledged"]);
  await world.converge();
  await blackOut(world);
  flipLastEntry(voter.disk);
  await superviseAll(world, ["a", "b"]);
  assert.deepEqual(readSaved(world.node("b")), ["default 0 acknowledged"]);
  await world.stopAll();
});

Deno.test("a node saves nothing when it truncates an entry that was not committed, even after a forced election", async () => {
  const { world, intact } = await forceElection();
  await rejoin(world, intact);
  intact.disk.remove(listDiscardedFiles(intact.disk, DIRECTORY)[0]!.path);
  const leader = await world.leader();
  await appendUncommitted(world, leader);
  await world.leader(world.getFollowers(leader).map(({ id }) => id));
  world.heal();
  await world.time.run(2_000);
  assert(leader.events.some(({ kind }) => kind === "truncated"));
  assert.equal(leader.replica.discarded, undefined);
  await world.stopAll();
});

Deno.test("a node saves nothing after an election in which all voters took part", async () => {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const first = await world.leader();
  await appendUncommitted(world, first);
  const others = world.getFollowers(first);
  await world.produce(await world.leader(others.map(({ id }) => id)), ["cut"]);
  await blackOut(world);
  world.heal();
  for (const { disk } of others) flipLastEntry(disk);
  for (const id of IDS) await world.open(id);
  await world.leader();
  await world.converge();
  assert(first.events.some(({ kind }) => kind === "truncated"));
  assert.equal(first.replica.discarded, undefined);
  await world.stopAll();
});

Deno.test("a node that was only behind during a forced election saves nothing before a snapshot", async () => {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const { intact, damaged, lagging } = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(damaged.disk);
  await electWithout(world, lagging);
  assert(
    intact.events.some(({ forcedWithout }) => forcedWithout !== undefined),
  );
  await advanceStart(world);
  await rejoin(world, lagging);
  assert(lagging.events.some(({ kind }) => kind === "reset"));
  assert.equal(lagging.replica.discarded, undefined);
  await world.stopAll();
});

Deno.test("every acknowledged record is in the log or saved after random forced elections", async () => {
  const seedCount = scale({ small: 6, full: 30 });
  let savedCount = 0;
  for (let seed = SEED; seed < SEED + seedCount; seed++) {
    const random = new SeededRandom(seed);
    const ids = random.pick([IDS, [...IDS, "d", "e"]]);
    const world = await ReplicaWorld.create(ids, { ...OPTIONS, seed });
    const acknowledged: string[] = [];
    for (let round = 0; round < 4; round++) {
      const value = `value-${round}`;
      await loseRecord(world, { value, random });
      acknowledged.push(value);
    }
    await superviseAll(world, ids);
    const nodes = [...world.nodes.values()];
    const saved = nodes.flatMap(readSaved).map((line) => line.split(" ")[2]);
    const kept = await world.readValues((await world.leader()).replica);
    assert.deepEqual(
      [...new Set([...kept, ...saved])].sort(),
      acknowledged,
      `seed ${seed}`,
    );
    assert(saved.every((value) => !kept.includes(value!)), `seed ${seed}`);
    savedCount += saved.length;
    await world.stopAll();
  }
  assert(
    savedCount > seedCount * 2 / 3,
    `only ${savedCount} records were saved`,
  );
});

/**
 * Returns a cluster in which two nodes have replaced the record "acknowledged"
 * with "later". The node that has it is down, and does not know of its commit.
 */
async function forceElection(): Promise<Holders & { world: ReplicaWorld }> {
  const world = await ReplicaWorld.create(IDS, OPTIONS);
  const holders = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(holders.damaged.disk);
  await world.produce(await electWithout(world, holders.intact), ["later"]);
  return { world, ...holders };
}

/** Starts all nodes but one, and returns their leader when all have caught up. */
async function electWithout(
  world: ReplicaWorld,
  absent: WorldNode,
): Promise<WorldNode> {
  const others = world.getFollowers(absent);
  for (const { id } of others) await world.open(id);
  const leader = await world.leader();
  await world.time.until(() =>
    others.every(({ replica }) => replica.status().memory === "whole")
  );
  return leader;
}

async function rejoin(world: ReplicaWorld, node: WorldNode): Promise<void> {
  await world.open(node.id);
  await world.time.run(1_000);
  assert.equal(node.failure, undefined);
  await world.converge();
}

/** Makes the leader drop its first segments, so that others need a snapshot. */
async function advanceStart(world: ReplicaWorld): Promise<void> {
  const leader = await world.leader();
  for (let n = 0; n < 5; n++) await world.produce(leader, ["x".repeat(600)]);
  const { replica } = leader;
  await world.time.settled(replica.trim(offset(replica.stableOffset)));
  await world.time.run(1_000);
}

/** Isolates a leader, and appends a record that it cannot commit. */
async function appendUncommitted(world: ReplicaWorld, leader: WorldNode) {
  await world.converge();
  world.isolate(leader.id);
  const records = encodeValues(["uncommitted"]);
  leader.replica.propose({ records, count: 1 }).catch(() => undefined);
  await world.time.run(10);
}

/**
 * Appends a value on a minimal majority, cuts the power, damages the value on one
 * node, and restarts a random majority.
 */
async function loseRecord(
  world: ReplicaWorld,
  { value, random }: { readonly value: string; readonly random: SeededRandom },
): Promise<void> {
  const all = [...world.nodes.values()];
  const pickMajority = (from: WorldNode[], first: WorldNode): WorldNode[] => {
    const picked = new Set([first]);
    while (2 * picked.size <= all.length) picked.add(random.pick(from));
    return [...picked];
  };
  const leader = await world.leader();
  const holders = pickMajority(all.filter((it) => it.instance), leader);
  world.filter = ({ to, kind }) =>
    kind !== "append" || holders.includes(world.node(to));
  await world.produce(leader, [value]);
  const damaged = random.pick(holders.slice(1));
  world.crash(damaged.id);
  if (random.chance(0.3)) await world.stop(leader.id);
  await blackOut(world);
  flipLastEntry(damaged.disk);
  const others = random.chance(0.7)
    ? all.filter((node) => !holders.includes(node))
    : all;
  await superviseAll(world, pickMajority(others, damaged).map(({ id }) => id));
}

/** Runs the nodes until they have converged, and restarts those that fail. */
async function superviseAll(world: ReplicaWorld, ids: readonly string[]) {
  for (let second = 0; second < 6; second++) {
    for (const id of ids) {
      const { instance, failure } = world.node(id);
      if (failure !== undefined) world.crash(id);
      if (failure !== undefined || instance === undefined) await world.open(id);
    }
    await world.time.run(1_000);
  }
  await world.leader();
  await world.converge();
}

/** Returns the log, offset and value of each record that a node has saved. */
function readSaved({ disk }: WorldNode): string[] {
  return listDiscardedFiles(disk, DIRECTORY)
    .flatMap(({ path }) => [...readDiscardedFile(disk, path)])
    .flatMap(({ entry, log }) =>
      decodeRecords(entry.records).map(({ value }, n) =>
        `${log} ${entry.baseOffset + n} ${new TextDecoder().decode(value)}`
      )
    );
}
