/** Tests which writes survive a power loss with `--fsync interval:MS`. */
import assert from "node:assert/strict";
import {
  bootstrapMember,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const INTERVAL_MS = 50;
/** A random source that makes a crash lose all unsynced writes. */
const LOSE_UNSYNCED = { nextU32: () => 0 };

async function createCluster() {
  const world = await ReplicaWorld.create(IDS, {
    fsync: { kind: "interval", intervalMs: INTERVAL_MS },
  });
  const leader = await world.leader();
  await world.produce(leader, ["first"]);
  await world.converge();
  await world.time.run(2 * INTERVAL_MS);
  return { world, leader };
}

/**
 * Asserts that every entry survives a power loss on all nodes after one idle
 * interval.
 */
async function assertDurable(world: ReplicaWorld) {
  const nodes = [...world.nodes.values()];
  const before = nodes.map(lastIndexOf);
  await world.time.run(INTERVAL_MS + 5);
  assert.deepEqual(nodes.map(lastIndexOf), before, "nothing more was written");
  for (const { id } of nodes) world.crash(id, LOSE_UNSYNCED);
  for (const { id } of nodes) await world.open(id);
  assert.deepEqual(nodes.map(lastIndexOf), before);
  await world.stopAll();
}

function lastIndexOf({ replica }: WorldNode): number {
  return replica.status().lastIndex;
}

Deno.test("the interval sync covers the entry written by an election", async () => {
  const { world, leader } = await createCluster();
  const lastIndex = lastIndexOf(leader);
  // One follower learns of the new term from its first entry, so both are in
  // one write.
  const [bystander] = world.getFollowers(leader);
  const avoid = new Set([bystander?.id ?? ""]);
  let hasReceivedAppend = false;
  world.filter = ({ kind, to }) => {
    if (!avoid.has(to)) return true;
    hasReceivedAppend ||= kind === "append";
    return hasReceivedAppend;
  };
  assert.equal(
    await world.time.settled(leader.replica.transferBeforeStop(avoid)),
    "transferred",
  );
  await world.leader();
  await world.converge();
  assert.equal(lastIndexOf(leader), lastIndex + 1, "the entry of the new term");
  await assertDurable(world);
});

Deno.test("the interval sync covers a membership change", async () => {
  const { world, leader } = await createCluster();
  await world.open("d");
  const outcome = leader.replica.changeMembership({
    kind: "add_learner",
    member: bootstrapMember("d"),
  });
  assert.deepEqual(await world.time.settled(outcome), { ok: true });
  const isVoter = () =>
    leader.replica.status().configuration.members
      .every(({ role }) => role === "voter");
  await world.time.until(isVoter);
  await world.converge();
  await assertDurable(world);
});

Deno.test("a power loss loses only the writes of the last interval", async () => {
  const { world, leader } = await createCluster();
  await world.produce(leader, ["late"]);
  const lastIndex = lastIndexOf(leader);
  world.crash(leader.id, LOSE_UNSYNCED);
  await world.open(leader.id);
  assert.equal(lastIndexOf(leader), lastIndex - 1);
  await world.stopAll();
});
