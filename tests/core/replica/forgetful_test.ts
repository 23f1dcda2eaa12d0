/**
 * Nodes that lost what they had acknowledged: by a loss of power where syncs are
 * left to the system, or as a copy of the data directory was put back.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import {
  ReplicaWorld,
  valuesOf,
  type WorldNode,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
/** A crash that takes all that was not synced. */
const TAKES_ALL = { nextU32: () => 0 };
const WEAK = [{ kind: "interval", intervalMs: 1_000 }, {
  kind: "never",
}] as const;

for (const fsync of WEAK) {
  Deno.test(`${fsync.kind}: a follower that lost what it had acknowledged is told apart and fed again`, async () => {
    const world = await ReplicaWorld.found(IDS, { fsync });
    const { leader, b } = await threeNodes(world);
    await world.produce(leader, ["two"]);
    await world.produce(leader, ["three"]);
    await world.time.run(50);
    world.crash(b.id, TAKES_ALL);
    await world.open(b.id);
    assert.equal(b.up.status().memory, "doubtful");
    await world.converge();
    await world.time.run(1_000);
    assert.deepEqual(valuesOf(b.up), ["one", "two", "three"]);
    assert.equal(b.up.status().memory, "whole");
    const told = leader.events.find(({ kind }) => kind === "follower_forgot");
    assert(told?.kind === "follower_forgot" && told.id === b.id);
    const seen = leader.up.status().followers.find(({ id }) => id === b.id);
    assert.equal(seen?.matchIndex, leader.up.status().lastIndex);
    assert.equal(seen?.lostIndex, undefined);
    await world.stopAll();
  });

  Deno.test(`${fsync.kind}: one loss of power and one node that is cut off elect nobody who lacks what was acknowledged`, async () => {
    const world = await ReplicaWorld.found(IDS, { fsync });
    const { leader, b, c } = await threeNodes(world);
    await acknowledgeWithout(world, { leader, without: c, values: ["x"] });
    world.crash(b.id, TAKES_ALL);
    world.cut(leader.id);
    await world.open(b.id);
    await world.time.run(10_000);
    assert.equal(b.up.isLeader || c.up.isLeader, false);
    world.heal();
    await world.converge();
    assert.deepEqual(valuesOf(c.up), ["one", "x"]);
    await world.stopAll();
  });

  Deno.test(`${fsync.kind}: all that lose power at once elect as soon as all are there`, async () => {
    const world = await ReplicaWorld.found(IDS, { fsync });
    const { leader } = await threeNodes(world);
    await world.produce(leader, ["two"]);
    for (const id of IDS) world.crash(id, TAKES_ALL);
    for (const id of IDS) await world.open(id);
    const startedMs = world.time.monotonicMs();
    await world.leader();
    assert(world.time.monotonicMs() - startedMs < 3_000);
    await world.stopAll();
  });

  Deno.test(`${fsync.kind}: an orderly stop leaves no doubt`, async () => {
    const world = await ReplicaWorld.found(IDS, { fsync });
    const { b } = await threeNodes(world);
    await world.stop(b.id);
    const node = await world.open(b.id);
    assert.equal(node.status().memory, "whole");
    await world.stopAll();
  });
}

Deno.test("always: a crash leaves no doubt", async () => {
  const world = await ReplicaWorld.found(IDS);
  await world.leader();
  const [id = ""] = IDS;
  const replica = await world.restart(id);
  assert.equal(replica.status().memory, "whole");
  await world.stopAll();
});

Deno.test("a node whose backup was put back is told apart and fed again", async () => {
  const world = await ReplicaWorld.found(IDS);
  const { leader, b, c } = await threeNodes(world);
  await world.stop(b.id);
  const backup = b.disk.clone();
  await world.open(b.id);
  await world.converge();
  await acknowledgeWithout(world, { leader, without: c, values: ["x", "y"] });
  world.crash(b.id);
  b.disk = backup;
  await world.open(b.id);
  world.filter = ({ to }) => to !== c.id;
  await world.time.run(1_000);
  assert.deepEqual(valuesOf(b.up), ["one", "x", "y"]);
  assert(b.events.some(({ kind }) => kind === "forgot"));
  world.filter = () => true;
  world.cut(leader.id);
  const next = await world.leader([b.id, c.id]);
  assert.deepEqual(valuesOf(next.up), ["one", "x", "y"]);
  world.heal();
  await world.converge();
  await world.stopAll();
});

Deno.test("a node that has committed another entry than its leader ends and names both terms", async () => {
  const fsync = { kind: "never" } as const;
  // They do not wait for the one that knows more.
  const raft = { doubtMaxMs: 0 };
  const world = await ReplicaWorld.found(IDS, { fsync, raft });
  const { leader, b, c } = await threeNodes(world);
  await acknowledgeWithout(world, { leader, without: c, values: ["x"] });
  world.crash(b.id, TAKES_ALL);
  world.cut(leader.id);
  await world.open(b.id);
  const next = await world.leader([b.id, c.id]);
  await world.produce(next, ["other"]);
  world.heal();
  await world.time.run(3_000);
  assert(isProglogError(leader.failure, "corrupt"));
  assert.match(
    leader.failure.message,
    /entry \d+ has term \d+ on the leader, but is committed with term \d+/,
  );
  assert.equal(next.failure, undefined);
  await world.stop(next.id);
});

/** A leader and its followers, with one record that is synced everywhere. */
async function threeNodes(world: ReplicaWorld) {
  const leader = await world.leader();
  await world.produce(leader, ["one"]);
  const [b, c] = world.followersOf(leader);
  assert(b && c);
  for (const { id } of [b, c]) {
    await world.stop(id);
    await world.open(id);
  }
  await world.converge();
  return { leader, b, c };
}

async function acknowledgeWithout(
  world: ReplicaWorld,
  at: { leader: WorldNode; without: WorldNode; values: readonly string[] },
): Promise<void> {
  world.filter = ({ to, kind }) => to !== at.without.id || kind !== "append";
  for (const value of at.values) await world.produce(at.leader, [value]);
  world.filter = () => true;
}
