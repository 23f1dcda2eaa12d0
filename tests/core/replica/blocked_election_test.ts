/**
 * Tests that only an operator or an opt-in timer forces an election, and that the
 * possible loss is reported until it is dismissed.
 */
import assert from "node:assert/strict";
import { createLabelCommand } from "../../../core/cluster/features/feature_state.ts";
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import {
  acknowledgeOnTwo,
  blackOut,
  flipLastEntry,
  type Holders,
  LOSE_UNSYNCED,
} from "./support/last_entry.ts";
import {
  bootstrapMember,
  readValues,
  ReplicaWorld,
  type WorldNode,
  type WorldOptions,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
/** The time within which connected nodes have exchanged their reports. */
const REPORT_MS = 2_000;
const TIMER: WorldOptions = { raft: { doubtMaxMs: 10_000 } };

Deno.test("a blocked election waits by default, and each voter names the absent one", async () => {
  const { world, intact, damaged, lagging } = await loseEntry();
  await openAll(world, [damaged, lagging]);
  await assertNoLeader(world, 600_000);
  for (const { replica } of [damaged, lagging]) {
    const { absent, doubtful } = replica.status().blockedElection!;
    assert.deepEqual([absent, doubtful], [[intact.id], [damaged.id]]);
  }
  await world.open(intact.id);
  await assertNothingLost(world);
});

for (const receiver of ["damaged", "lagging"] as const) {
  Deno.test(`forceElection() on the ${receiver} node elects a leader without the absent voter`, async () => {
    const { world, ...nodes } = await loseEntry();
    await openAll(world, [nodes.damaged, nodes.lagging]);
    const { replica } = await force(world, nodes[receiver]);
    assert.deepEqual(readValues(replica), ["one"]);
    assert.equal(replica.status().blockedElection, undefined);
    assert.equal(await world.time.settled(replica.forceElection()), undefined);
    await world.stopAll();
  });
}

for (const timeoutsMs of [[500, 5_000], [5_000, 500], [5_000, 5_000]]) {
  Deno.test(`forceElection() takes effect within 3 s with election timeouts of ${timeoutsMs.join(" and ")} ms`, async () => {
    for (const receiver of [0, 1]) {
      const { world, damaged, lagging } = await loseEntry();
      const nodes = [damaged, lagging];
      for (const [n, { id }] of nodes.entries()) {
        await world.open(id, { raft: { electionTimeoutMs: timeoutsMs[n] } });
      }
      await assertNoLeader(world, 21_000 + 4_000 * receiver);
      assert.ok(
        await world.time.settled(nodes[receiver].replica.forceElection()),
      );
      await world.time.until(
        () => nodes.some(({ replica }) => replica.isLeader),
        3_000,
      );
      await world.stopAll();
    }
  });
}

Deno.test("forceElection() has no effect, then or later, without a majority", async () => {
  const { world, damaged, lagging } = await loseEntry();
  await openAll(world, [damaged]);
  assert.equal(
    await world.time.settled(damaged.replica.forceElection()),
    undefined,
  );
  await world.open(lagging.id);
  await assertNoLeader(world, 20_000);
  await world.stopAll();
});

Deno.test("forceElection() expires if no leader is elected", async () => {
  const { world, damaged, lagging } = await loseEntry();
  await openAll(world, [damaged, lagging]);
  world.isolate(lagging.id);
  assert(await world.time.settled(damaged.replica.forceElection()));
  await world.time.run(6_000);
  world.heal();
  await assertNoLeader(world, 20_000);
  await world.stopAll();
});

Deno.test("forceElection() does not apply to the successor of a leader that its node has missed", async () => {
  const { world, intact, damaged, lagging } = await loseEntry();
  await openAll(world, [damaged, lagging]);
  world.isolate(damaged.id);
  assert(await world.time.settled(damaged.replica.forceElection()));
  await world.open(intact.id);
  await world.time.until(() => intact.replica.isLeader, 3_000);
  await world.produce(intact, ["later"]);
  world.crash(intact.id);
  world.heal();
  await assertNoLeader(world, 20_000);
  assert.equal(await force(world, damaged), lagging);
  await world.stopAll();
});

Deno.test("forceElection() elects the connected node that has the record, or none", async () => {
  for (const isHolderLost of [false, true]) {
    const world = await ReplicaWorld.create([...IDS, "d", "e"]);
    const leader = await world.leader();
    await world.produce(leader, ["one"]);
    await world.converge();
    const followers = world.getFollowers(leader);
    const [holder, damaged, lagging] = followers;
    world.filter = ({ to, kind }) =>
      kind !== "append" || to === holder.id || to === damaged.id;
    await world.produce(leader, ["acknowledged"]);
    await blackOut(world);
    for (const { disk } of [damaged, lagging]) flipLastEntry(disk);
    await openAll(world, followers);
    if (isHolderLost) {
      world.crash(holder.id);
      assert(await world.time.settled(damaged.replica.forceElection()));
      await assertNoLeader(world, 20_000);
    } else {
      assert.equal(await force(world, damaged), holder);
      assert.deepEqual(readValues(damaged.replica), ["one", "acknowledged"]);
    }
    await world.stopAll();
  }
});

for (const direction of ["to", "from"] as const) {
  Deno.test(`a voter counts as absent if the messages ${direction} it are lost`, async () => {
    const { world, intact, damaged, lagging } = await loseEntry();
    world.filter = (message) => message[direction] !== intact.id;
    await openAll(world, [intact, damaged, lagging]);
    assert.deepEqual(damaged.replica.status().blockedElection?.absent, [
      intact.id,
    ]);
    assert.notEqual(await force(world, damaged), intact);
    await world.stopAll();
  });
}

Deno.test("the timer starts when a majority is connected, and again after an interruption", async () => {
  const { world, intact, damaged, lagging } = await loseEntry(TIMER);
  await world.open(damaged.id);
  await world.time.run(60_000);
  await world.open(lagging.id);
  await assertNoLeader(world, 7_000);
  world.isolate(lagging.id);
  await world.time.run(60_000);
  world.heal();
  await assertNoLeader(world, 9_000);
  await world.open(intact.id);
  await assertNothingLost(world);
});

Deno.test("a possible loss outlasts restarts, elections and new members until it is dismissed", async () => {
  const { world, intact, damaged, lagging } = await loseEntry();
  await openAll(world, [damaged, lagging]);
  const beforeMs = world.time.wallMs();
  const winner = await force(world, lagging);
  const loss = winner.replica.status().possibleLoss!;
  assert.deepEqual(loss.absent, [bootstrapMember(intact.id).name]);
  assert(loss.timeMs >= beforeMs && loss.timeMs <= world.time.wallMs());
  await world.open("d");
  for (
    const change of [
      { kind: "remove", id: intact.id },
      { kind: "add_learner", member: bootstrapMember("d") },
    ] as const
  ) await world.time.settled(winner.replica.changeMembership(change));
  await world.time.run(1_000);
  const members = [damaged, lagging, world.node("d")];
  const assertAfterRestart = async (expected: unknown): Promise<void> => {
    await blackOut(world);
    await openAll(world, members);
    await world.leader();
    await world.converge();
    for (const { replica } of members) {
      assert.deepEqual(replica.status().possibleLoss, expected);
    }
  };
  await assertAfterRestart(loss);
  const { replica } = await world.leader();
  await assert.rejects(replica.dismissLoss(loss.term - 1), /not the newest/);
  await world.time.settled(replica.dismissLoss(loss.term));
  await assertAfterRestart(undefined);
  await world.stopAll();
});

Deno.test("a dismissal does not cover later forced elections, of which eight are counted", async () => {
  const { world, intact, damaged, lagging } = await loseEntry();
  for (let count = 0; count < 10; count++) {
    await openAll(world, [damaged, lagging]);
    const leader = await force(world, lagging);
    const { term, electionCount, absent } = leader.replica.status()
      .possibleLoss!;
    assert.equal(electionCount, Math.min(8, Math.max(1, count)));
    assert.deepEqual(absent, [bootstrapMember(intact.id).name]);
    if (count === 0) await world.time.settled(leader.replica.dismissLoss(term));
    await world.produce(leader, ["cut"]);
    await blackOut(world);
    flipLastEntry(damaged.disk);
  }
});

Deno.test("a possible loss is reported although a label from another cluster dismisses a later one", async () => {
  const world = await ReplicaWorld.create(IDS);
  const first = (await world.leader()).replica;
  await world.time.settled(
    first.execute(createLabelCommand("proglog.dismissed-election", "900:900")),
  );
  const { damaged, lagging } = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(damaged.disk);
  await openAll(world, [damaged, lagging]);
  const { term, possibleLoss } = (await force(world, damaged)).replica.status();
  assert.deepEqual(
    [possibleLoss?.term, possibleLoss?.electionCount],
    [term, 1],
  );
  await world.stopAll();
});

const POLICIES: readonly FsyncPolicy[] = [
  { kind: "always" },
  { kind: "interval", intervalMs: 1_000 },
  { kind: "never" },
];
for (const fsync of POLICIES) {
  Deno.test(`a kill of all nodes blocks no election with the fsync policy ${fsync.kind}`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync });
    const { damaged, lagging } = await acknowledgeOnTwo(world);
    for (const id of IDS) world.kill(id);
    await world.time.run(10);
    world.filter = () => true;
    await openAll(world, [damaged, lagging]);
    assert(damaged.replica.isLeader);
    await assertNothingLost(world);
  });
}

for (
  const fault of [
    "a kill and a power loss",
    "a failed sync",
    "a kill without a cache ID",
  ]
) {
  Deno.test(`a node with unsynced entries is doubtful after ${fault}`, async () => {
    const world = await ReplicaWorld.create(IDS, { fsync: POLICIES[1] });
    const { intact, damaged } = await acknowledgeOnTwo(world);
    const { id, disk } = damaged;
    if (fault === "a failed sync") {
      disk.countedKinds = ["sync"];
      disk.failOperation = disk.operationCount + 1;
      await world.produce(intact, ["unsynced"]);
      await world.time.until(() => damaged.failure !== undefined);
    }
    world.isolate(id);
    world.kill(id);
    if (fault === "a kill and a power loss") disk.crash(LOSE_UNSYNCED);
    if (fault === "a kill without a cache ID") disk.cacheId = () => undefined;
    await world.open(id);
    // The second start finds the ID that the first one wrote.
    world.kill(id);
    assert.equal((await world.open(id)).status().memory, "doubtful");
    await world.stopAll();
  });
}

/** Returns a stopped cluster in which one node has the record "acknowledged". */
async function loseEntry(
  options: WorldOptions = {},
): Promise<Holders & { world: ReplicaWorld }> {
  const world = await ReplicaWorld.create(IDS, options);
  const holders = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(holders.damaged.disk);
  return { world, ...holders };
}

async function openAll(
  world: ReplicaWorld,
  nodes: readonly WorldNode[],
): Promise<void> {
  for (const { id } of nodes) await world.open(id);
  await world.time.run(REPORT_MS);
}

/** Forces the election on a node, and returns the winner. */
async function force(
  world: ReplicaWorld,
  { replica }: WorldNode,
): Promise<WorldNode> {
  assert(await world.time.settled(replica.forceElection()));
  const leader = await world.leader();
  await world.time.run(1_000);
  return leader;
}

async function assertNoLeader(
  world: ReplicaWorld,
  forMs: number,
): Promise<void> {
  await world.time.run(forMs);
  assert(!world.nodes.values().some(({ instance }) => instance?.isLeader));
}

async function assertNothingLost(world: ReplicaWorld): Promise<void> {
  const { replica } = await world.leader();
  await world.converge();
  assert.deepEqual(readValues(replica), ["one", "acknowledged"]);
  assert.equal(replica.status().possibleLoss, undefined);
  await world.stopAll();
}
