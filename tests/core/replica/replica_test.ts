/**
 * Tests the basic life cycle of groups with one and three nodes, from bootstrap
 * to restart.
 */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import {
  encodeValues,
  NEVER_ABORTED,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";

Deno.test("propose() on a sole voter returns the offsets of readable records", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  assert.deepEqual(await world.produce(a, ["x", "y"]), { offset: 0, count: 2 });
  assert.deepEqual(await world.produce(a, ["z"]), { offset: 2, count: 1 });
  assert.equal(a.replica.stableOffset, 3);
  assert.deepEqual(readValues(a.replica), ["x", "y", "z"]);
  await world.stopAll();
});

Deno.test("propose() on the leader replicates to all three nodes", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  for (let n = 0; n < 20; n++) await world.produce(leader, [`v${n}`]);
  await world.converge();
  for (const node of world.nodes.values()) {
    assert.deepEqual(
      readValues(node.replica),
      Array.from({ length: 20 }, (_, n) => `v${n}`),
    );
  }
  await world.stopAll();
});

Deno.test("propose() on a follower is rejected with the leader's ID", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  await world.converge();
  const [follower] = world.getFollowers(leader);
  assert(follower);
  await assert.rejects(world.produce(follower, ["x"]), {
    code: "not_leader",
    details: { leader: leader.id },
    outcome: "not_done",
  });
  await world.stopAll();
});

Deno.test("open() after a clean shutdown serves all records immediately", async () => {
  const world = await ReplicaWorld.create(["a"]);
  await world.produce(await world.leader(), ["x", "y"]);
  await world.stop("a");
  const replica = await world.open("a");
  assert.deepEqual(readValues(replica), ["x", "y"]);
  const a = await world.leader();
  assert.deepEqual(await world.produce(a, ["z"]), { offset: 2, count: 1 });
  await world.stopAll();
});

Deno.test("acknowledged records survive a power loss on all nodes", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  for (let n = 0; n < 5; n++) await world.produce(leader, [`v${n}`]);
  for (const id of world.nodes.keys()) world.crash(id);
  for (const id of world.nodes.keys()) await world.open(id);
  const next = await world.leader();
  await world.produce(next, ["after"]);
  await world.converge();
  for (const node of world.nodes.values()) {
    assert.deepEqual(readValues(node.replica), [
      "v0",
      "v1",
      "v2",
      "v3",
      "v4",
      "after",
    ]);
  }
  await world.stopAll();
});

Deno.test("whenReadable() resolves when a record is committed, not before", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const [follower, other] = world.getFollowers(leader);
  assert(follower && other);
  let isReadable = false;
  follower.replica.whenReadable(offset(0), NEVER_ABORTED).then(() =>
    isReadable = true
  );
  world.filter = ({ kind }) => kind !== "append_accepted";
  const result = leader.replica.propose({
    records: new Uint8Array([0x5a, 0]),
    count: 1,
  });
  await world.time.run(150);
  assert.equal(isReadable, false, "no follower has acknowledged the record");
  assert.equal(follower.replica.stableOffset, 0);
  world.filter = () => true;
  await world.time.settled(result);
  await world.time.until(() => isReadable);
  assert.equal(follower.replica.stableOffset, 1);
  await world.stopAll();
});

Deno.test("stop() on a leader waits for its last entries to commit", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const result = leader.replica.propose({
    records: encodeValues(["last"]),
    count: 1,
  });
  await world.stop(leader.id);
  assert.deepEqual(await result, { offset: 0, count: 1 });
  const replica = await world.open(leader.id);
  assert.deepEqual(readValues(replica), ["last"], "known to be committed");
  await world.stopAll();
});
