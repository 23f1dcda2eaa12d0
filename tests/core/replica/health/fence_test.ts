/** Tests fencing, which stops a replica whose identity is in use elsewhere. */
import assert from "node:assert/strict";
import { outcomeOf } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { ReplicaWorld } from "../support/replica_world.ts";

const COPIED = { kind: "copied", text: "node a is here and there" } as const;

function proposal(value: string) {
  const records = encodeRecords([{ value: new TextEncoder().encode(value) }]);
  return { records, count: 1 };
}

Deno.test("fence() rejects new requests, and fails pending ones at any stage", async () => {
  for (let turn = 0; turn < 12; turn++) {
    const world = await ReplicaWorld.create(["a"]);
    const { replica, disk } = world.node("a");
    await world.leader();
    const held = Promise.withResolvers<void>();
    disk.beforeSync = () => held.promise;
    const result = replica.propose(proposal("waits")).then(
      () => "acknowledged",
      (error) => `${error.code} ${outcomeOf(error)}`,
    );
    for (let n = 0; n < turn; n++) await Promise.resolve();
    replica.fence(COPIED);
    disk.beforeSync = () => Promise.resolve();
    held.resolve();
    await world.time.run(50);
    const outcomes = ["unavailable unknown", "unavailable not_done"];
    assert.ok(outcomes.includes(await result), `${turn}: ${await result}`);
    const expectedError = {
      code: "unavailable",
      message: /node a is here and there/,
    };
    await assert.rejects(replica.propose(proposal("x")), expectedError);
    await assert.rejects(replica.readBarrier("linearizable"), expectedError);
    await assert.rejects(
      replica.changeMembership({ kind: "remove", id: "b" }),
      expectedError,
    );
    assert.match(replica.stats.appendBlocked, /node a is here and there/);
    replica.fence(undefined);
    await world.time.settled(replica.propose(proposal("serves again")));
    await world.stopAll();
  }
});

Deno.test("fence() silences a leader, so that another node is elected", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const before = await world.leader();
  const { term } = before.replica.status();
  const sent: string[] = [];
  world.filter = (message) => {
    if (message.from === before.id) sent.push(message.kind);
    return true;
  };
  before.replica.fence(COPIED);
  await world.time.run(10);
  sent.length = 0;
  const others = ["a", "b", "c"].filter((id) => id !== before.id);
  const next = await world.leader(others);
  assert.ok(next.replica.status().term > term);
  await world.time.settled(next.replica.propose(proposal("goes on")));
  await world.time.run(1_000);
  assert.deepEqual(sent, [], "a fenced replica is silent");
  assert.equal(
    before.replica.isLeader,
    false,
    "the fenced leader has lost its quorum",
  );
  before.replica.fence(undefined);
  await world.time.run(2_000);
  assert.equal(
    before.replica.stableOffset,
    next.replica.stableOffset,
    "it catches up",
  );
  await world.stopAll();
});
