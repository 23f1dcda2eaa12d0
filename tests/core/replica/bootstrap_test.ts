/**
 * Tests bootstrapping a replica while other nodes are already requesting its
 * vote.
 */
import assert from "node:assert/strict";
import { logIndex, term } from "../../../core/ids.ts";
import { bootstrapMember, ReplicaWorld } from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const TERM = term(2);

/** Returns a live list of the nodes to which `a` grants its vote in `TERM`. */
function watchVotes(world: ReplicaWorld): string[] {
  const granted: string[] = [];
  world.filter = (message) => {
    const isVote = message.kind === "vote_response" && message.from === "a" &&
      message.term === TERM && message.vote === "granted";
    if (isVote) granted.push(message.to);
    return true;
  };
  return granted;
}

function requestVote(world: ReplicaWorld, from: string, inTerm = TERM): void {
  world.node("a").replica.receive({
    group: "0",
    from,
    to: "a",
    term: inTerm,
    kind: "vote_request",
    cause: "transfer",
    lastIndex: logIndex(2),
    lastTerm: term(1),
  });
}

Deno.test("bootstrap() does not lose a vote requested between the first write and its sync", async () => {
  for (let requestTurn = 0; requestTurn < 12; requestTurn++) {
    const world = new ReplicaWorld();
    await world.open("a");
    const granted = watchVotes(world);
    const { disk } = world.node("a");
    const held = Promise.withResolvers<void>();
    disk.beforeSync = () => held.promise;
    const bootstrapping = world.node("a").replica.bootstrap(
      IDS.map(bootstrapMember),
    );
    for (let turn = requestTurn; turn > 0; turn--) await Promise.resolve();
    requestVote(world, "b");
    await world.time.run(20);
    disk.beforeSync = () => Promise.resolve();
    held.resolve();
    const result = await world.time.settled(bootstrapping);
    await world.time.run(20);
    requestVote(world, "c");
    await world.time.run(20);
    const name = `requested ${requestTurn} turns after the start, ${result.ok}`;
    assert.equal(granted.length, 1, name);
    assert.equal(world.node("a").failure, undefined);
    await world.stopAll();
  }
});

Deno.test("bootstrap() continues in a higher term if the node has already voted", async () => {
  const world = new ReplicaWorld();
  await world.open("a");
  const granted = watchVotes(world);
  requestVote(world, "b");
  await world.time.run(20);
  assert.deepEqual(granted, ["b"]);
  const bootstrapping = world.node("a").replica.bootstrap(
    IDS.map(bootstrapMember),
  );
  assert.deepEqual(await world.time.settled(bootstrapping), { ok: true });
  assert.ok(world.node("a").replica.status().term > TERM);
  requestVote(world, "c");
  await world.time.run(20);
  assert.deepEqual(granted, ["b"]);
  await world.stopAll();
});

Deno.test("bootstrap() still syncs later votes before sending them", async () => {
  const world = new ReplicaWorld();
  await world.open("a");
  const a = world.node("a");
  const requestInTerm = async (inTerm: number) => {
    requestVote(world, "b", term(inTerm));
    await world.time.run(20);
  };
  for (let inTerm = 2; inTerm < 10; inTerm++) await requestInTerm(inTerm);
  await world.time.settled(a.replica.bootstrap(IDS.map(bootstrapMember)));
  let voteCount = 0;
  world.filter = ({ kind }) => {
    if (kind === "vote_response") voteCount += 1;
    return true;
  };
  const held = Promise.withResolvers<void>();
  a.disk.beforeSync = () => held.promise;
  await requestInTerm(20);
  assert.equal(voteCount, 0);
  held.resolve();
  await world.time.run(20);
  assert.equal(voteCount, 1);
  await world.stopAll();
});

Deno.test("open() fails on every attempt if a cluster member has lost its log", async () => {
  const world = await ReplicaWorld.create(["a"]);
  await world.stopAll();
  const kept = { history: "kept" } as const;
  await world.open("a", kept);
  await world.stopAll();
  const { disk } = world.node("a");
  for (const path of disk.paths()) disk.remove(path);
  const message = /node a: .* its log .* is missing/;
  for (let start = 0; start < 2; start++) {
    await assert.rejects(world.open("a", kept), { code: "corrupt", message });
  }
  await world.open("a", { history: "any" });
  await world.stopAll();
  await assert.rejects(world.open("a", kept), { code: "corrupt", message });
});

Deno.test("bootstrap() rejects on a full disk, and succeeds once there is space", async () => {
  const world = new ReplicaWorld();
  await world.open("a");
  const a = world.node("a");
  a.disk.setFreeBytes(0);
  await assert.rejects(world.bootstrap("a", ["a"]), { code: "disk_full" });
  await world.time.run(100);
  assert.ifError(a.failure);
  a.disk.capacityBytes = Infinity;
  await world.bootstrap("a", ["a"]);
  assert.equal(await world.leader(), a);
  await world.stopAll();
});
