/**
 * Tests nodes that lose acknowledged entries, through a power loss with a weak
 * fsync policy or through a data directory restored from a backup.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import {
  readValues,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
/** A random source that makes a crash lose all unsynced writes. */
const LOSE_UNSYNCED = { nextU32: () => 0 };
const WEAK_POLICIES = [
  { kind: "interval", intervalMs: 1_000 },
  { kind: "never" },
] as const;

for (const fsync of WEAK_POLICIES) {
  Deno.test(`fsync ${fsync.kind}: the leader detects a follower that lost entries and replicates them again`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync });
    const { leader, b } = await threeNodes(world);
    await world.produce(leader, ["two"]);
    await world.produce(leader, ["three"]);
    await world.time.run(50);
    world.crash(b.id, LOSE_UNSYNCED);
    await world.open(b.id);
    assert.equal(b.replica.status().memory, "doubtful");
    await world.converge();
    await world.time.run(1_000);
    assert.deepEqual(readValues(b.replica), ["one", "two", "three"]);
    assert.equal(b.replica.status().memory, "whole");
    const event = leader.events.find(({ kind }) => kind === "follower_forgot");
    assert(event?.kind === "follower_forgot" && event.id === b.id);
    const seen = leader.replica.status().followers.find(({ id }) =>
      id === b.id
    );
    assert.equal(seen?.matchIndex, leader.replica.status().lastIndex);
    assert.equal(seen?.lostIndex, undefined);
    await world.stopAll();
  });

  Deno.test(`fsync ${fsync.kind}: a power loss plus a partition elects no node that lacks acknowledged entries`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync });
    const { leader, b, c } = await threeNodes(world);
    await acknowledgeWithout(world, { leader, without: c, values: ["x"] });
    world.crash(b.id, LOSE_UNSYNCED);
    world.isolate(leader.id);
    await world.open(b.id);
    await world.time.run(10_000);
    assert.equal(b.replica.isLeader || c.replica.isLeader, false);
    world.heal();
    await world.converge();
    assert.deepEqual(readValues(c.replica), ["one", "x"]);
    await world.stopAll();
  });

  Deno.test(`fsync ${fsync.kind}: after a cluster-wide power loss, a leader is elected once all nodes are back`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync });
    const { leader } = await threeNodes(world);
    await world.produce(leader, ["two"]);
    for (const id of IDS) world.crash(id, LOSE_UNSYNCED);
    for (const id of IDS) await world.open(id);
    const startedMs = world.time.monotonicMs();
    await world.leader();
    assert(world.time.monotonicMs() - startedMs < 3_000);
    await world.stopAll();
  });

  for (const role of ["leader", "follower"]) {
    Deno.test(`fsync ${fsync.kind}: the removal of the ${role} survives a power loss`, async () => {
      const world = await ReplicaWorld.create(["a", "b"], { fsync });
      const leader = await world.leader();
      await world.produce(leader, ["one"]);
      const follower = world.getFollowers(leader)[0]!;
      const [removed, kept] = role === "leader"
        ? [leader, follower]
        : [follower, leader];
      const result = await world.time.settled(
        leader.replica.changeMembership({ kind: "remove", id: removed.id }),
      );
      assert.deepEqual(result, { ok: true });
      for (const { id } of [removed, kept]) world.crash(id, LOSE_UNSYNCED);
      const replica = await world.open(kept.id);
      const { members } = replica.status().configuration;
      assert.deepEqual(members.map(({ id }) => id), [kept.id]);
      await world.produce(await world.leader(), ["two"]);
      await world.stopAll();
    });
  }

  Deno.test(`fsync ${fsync.kind}: a leader does not count its own configuration entry before it is synced`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync });
    const { leader, c } = await threeNodes(world);
    const stall = Promise.withResolvers<void>();
    leader.disk.beforeSync = () => stall.promise;
    const { commitIndex } = leader.replica.status();
    const removal = leader.replica.changeMembership({
      kind: "remove",
      id: c.id,
    });
    await world.time.run(100);
    assert.equal(leader.replica.status().commitIndex, commitIndex);
    stall.resolve();
    assert.deepEqual(await world.time.settled(removal), { ok: true });
    await world.stopAll();
  });

  Deno.test(`fsync ${fsync.kind}: a node trusts its log after a clean shutdown`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync });
    const { b } = await threeNodes(world);
    await world.stop(b.id);
    const node = await world.open(b.id);
    assert.equal(node.status().memory, "whole");
    await world.stopAll();
  });
}

Deno.test("fsync always: a node trusts its log after a crash", async () => {
  const world = await ReplicaWorld.create(IDS);
  await world.leader();
  const [id = ""] = IDS;
  const replica = await world.restart(id);
  assert.equal(replica.status().memory, "whole");
  await world.stopAll();
});

Deno.test("the leader detects a follower restored from a backup and replicates to it again", async () => {
  const world = await ReplicaWorld.create(IDS);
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
  assert.deepEqual(readValues(b.replica), ["one", "x", "y"]);
  assert(b.events.some(({ kind }) => kind === "forgot"));
  world.filter = () => true;
  world.isolate(leader.id);
  const next = await world.leader([b.id, c.id]);
  assert.deepEqual(readValues(next.replica), ["one", "x", "y"]);
  world.heal();
  await world.converge();
  await world.stopAll();
});

Deno.test("a node whose committed entry differs from the leader's fails and reports both terms", async () => {
  const fsync = { kind: "never" } as const;
  // Let the others elect a leader without waiting for the node that has the
  // entry.
  const raft = { doubtMaxMs: 0 };
  const world = await ReplicaWorld.create(IDS, { fsync, raft });
  const { leader, b, c } = await threeNodes(world);
  await acknowledgeWithout(world, { leader, without: c, values: ["x"] });
  world.crash(b.id, LOSE_UNSYNCED);
  world.isolate(leader.id);
  await world.open(b.id);
  const next = await world.leader([b.id, c.id]);
  await world.produce(next, ["other"]);
  world.heal();
  await world.time.run(3_000);
  assert(isProglogError(leader.failure, "corrupt"));
  assert.match(
    leader.failure.message,
    /entry \d+ has term \d+ .* committed with term \d+/,
  );
  assert.equal(next.failure, undefined);
  await world.stop(next.id);
});

/**
 * Returns a leader and its followers, with one record that is durable on all of
 * them.
 */
async function threeNodes(world: ReplicaWorld) {
  const leader = await world.leader();
  await world.produce(leader, ["one"]);
  const [b, c] = world.getFollowers(leader);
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
