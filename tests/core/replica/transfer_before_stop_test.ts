/** Tests the leadership transfer that precedes a shutdown. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import type { Message } from "../../../core/raft/messages.ts";
import {
  encodeValues,
  readValues,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const ELECTION_TIMEOUT_MS = 500;

async function settledLeader(world: ReplicaWorld): Promise<WorldNode> {
  const leader = await world.leader();
  await world.produce(leader, ["first"]);
  await world.converge();
  await world.time.run(300);
  return leader;
}

/**
 * Proposes once per millisecond until `work` settles. Returns each value, or
 * its error code.
 */
async function proposeWhile(
  world: ReplicaWorld,
  leader: WorldNode,
  work: Promise<unknown>,
): Promise<string[]> {
  const outcomes: Promise<string>[] = [];
  let isDone = false;
  work.finally(() => isDone = true);
  while (!isDone) {
    const value = `v${outcomes.length}`;
    const result = leader.replica.propose({
      records: encodeValues([value]),
      count: 1,
    });
    outcomes.push(result.then(() => value, errorCode));
    await world.time.run(1);
  }
  return await world.time.settled(Promise.all(outcomes));
}

function errorCode(error: unknown): string {
  if (!isProglogError(error)) throw error;
  return error.code;
}

Deno.test("transferBeforeStop() under load is fast and reports every outcome correctly", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  const fromMs = world.time.monotonicMs();
  const transfer = leader.replica.transferBeforeStop();
  const outcomes = await proposeWhile(world, leader, transfer);
  assert.equal(await transfer, "transferred");
  assert(world.time.monotonicMs() - fromMs < 50);
  const next = await world.leader();
  assert.notEqual(next, leader);
  const accepted = outcomes.filter((outcome) => outcome.startsWith("v"));
  const rejected = new Set(outcomes.filter((it) => !it.startsWith("v")));
  assert(accepted.length > 0, "in-flight proposals are committed");
  assert.deepEqual(
    [...rejected],
    ["not_leader"],
    "all other proposals are rejected",
  );
  await world.converge();
  for (const node of world.nodes.values()) {
    assert.deepEqual(readValues(node.replica), ["first", ...accepted]);
  }
  await world.stopAll();
});

Deno.test("resumeCampaigning() lets a node lead again after transferBeforeStop()", async () => {
  const world = await ReplicaWorld.create(IDS);
  const first = await settledLeader(world);
  await world.time.settled(first.replica.transferBeforeStop());
  const next = await world.leader();
  const back = () =>
    world.time.settled(next.replica.transferLeadership(first.replica.nodeId));
  await back();
  await world.time.run(1_000);
  assert.notEqual(await world.leader(), first, "it is drained");
  await world.time.settled(first.replica.resumeCampaigning());
  const { replica } = await world.leader();
  await world.time.settled(replica.transferLeadership(first.replica.nodeId));
  await world.time.run(1_000);
  assert.equal(await world.leader(), first);
  await world.stopAll();
});

Deno.test("transferBeforeStop() prefers the voter with the longest log, unless told to avoid it", async () => {
  for (const isAvoided of [false, true]) {
    const world = await ReplicaWorld.create(IDS);
    const leader = await settledLeader(world);
    const [behind, ahead] = world.getFollowers(leader);
    assert(behind && ahead);
    world.filter = ({ kind, to }) => kind !== "append" || to !== behind.id;
    await world.produce(leader, ["x"]);
    const targets: string[] = [];
    world.filter = recordTargets(targets);
    const avoid = new Set(isAvoided ? [ahead.id] : []);
    const outcome = await world.time.settled(
      leader.replica.transferBeforeStop(avoid),
    );
    assert.equal(outcome, "transferred");
    assert.deepEqual(targets, [isAvoided ? behind.id : ahead.id]);
    await world.stopAll();
  }
});

function recordTargets(targets: string[]) {
  return ({ kind, to }: Message): boolean => {
    if (kind === "timeout_now") targets.push(to);
    return true;
  };
}

Deno.test("transferBeforeStop() tries the next voter if the first does not take over", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  const targets: string[] = [];
  world.filter = ({ kind, to }) => {
    if (kind !== "timeout_now") return true;
    return targets.push(to) > 1;
  };
  const fromMs = world.time.monotonicMs();
  const outcome = await world.time.settled(leader.replica.transferBeforeStop());
  assert.equal(outcome, "transferred");
  assert.equal(new Set(targets).size, 2);
  assert(world.time.monotonicMs() - fromMs < 1.5 * ELECTION_TIMEOUT_MS);
  await world.stopAll();
});

Deno.test("transferBeforeStop() times out after two election timeouts, and the leader keeps serving", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  world.filter = ({ kind }) => kind !== "timeout_now";
  const fromMs = world.time.monotonicMs();
  const transfer = leader.replica.transferBeforeStop();
  const outcomes = await proposeWhile(world, leader, transfer);
  assert.equal(await transfer, "timed_out");
  assert(world.time.monotonicMs() - fromMs <= 2 * ELECTION_TIMEOUT_MS + 5);
  assert(outcomes.every((outcome) => outcome.startsWith("v")));
  assert.equal(leader.replica.isLeader, true);
  await world.stopAll();
});

Deno.test("transferBeforeStop() returns immediately if no voter can take over", async () => {
  const alone = await ReplicaWorld.create(["a"]);
  const a = await alone.leader();
  const fromMs = alone.time.monotonicMs();
  assert.equal(await a.replica.transferBeforeStop(), "nobody");
  assert.equal(alone.time.monotonicMs(), fromMs);
  assert.deepEqual(await alone.produce(a, ["x"]), { offset: 0, count: 1 });
  await alone.stopAll();

  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  for (const { id } of world.getFollowers(leader)) {
    world.crash(id);
    leader.replica.reportPeerLost(id, "unreachable");
  }
  await world.time.run(0);
  const beforeMs = world.time.monotonicMs();
  assert.equal(
    await leader.replica.transferBeforeStop(),
    "nobody",
    "both followers are unreachable",
  );
  assert.equal(world.time.monotonicMs(), beforeMs);
  await world.time.run(3 * ELECTION_TIMEOUT_MS);
  assert.equal(await leader.replica.transferBeforeStop(), "not_leader");
  await world.stopAll();
});

Deno.test("transferBeforeStop() stops a follower from campaigning", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  const [retired, kept] = world.getFollowers(leader);
  assert(retired && kept);
  assert.equal(
    await world.time.settled(retired.replica.transferBeforeStop()),
    "not_leader",
  );
  const from = retired.events.length;
  world.crash(leader.id);
  assert.equal(await world.leader([retired.id, kept.id]), kept);
  const roles = retired.events.slice(from).filter(({ kind }) =>
    kind === "role_changed"
  );
  assert.deepEqual(roles, []);
  await world.stopAll();
});

Deno.test("transferBeforeStop() waits for an operator's transfer, and tries another voter if it fails", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  const [first, second] = world.getFollowers(leader);
  assert(first && second);
  // The operator's target never receives the request.
  world.filter = ({ to, kind }) => to !== second.id || kind !== "timeout_now";
  const targets = leader.replica.transferLeadership(second.id);
  await world.time.run(1);
  assert.equal(
    await world.time.settled(leader.replica.transferBeforeStop()),
    "transferred",
  );
  await world.time.settled(targets);
  assert.equal((await world.leader()).id, first.id);
  await world.stopAll();
});

Deno.test("a drained follower leads if the other voter of the majority is behind", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await settledLeader(world);
  const [drained, behind] = world.getFollowers(leader);
  await world.stop(behind.id);
  await world.produce(leader, ["x"]);
  await world.time.settled(drained.replica.transferBeforeStop());
  world.crash(leader.id);
  await world.restart(behind.id);
  assert.equal(await world.leader([drained.id, behind.id]), drained);
  await world.stopAll();
});
