/** Tests the outcome of proposals across leader changes. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { scale } from "../../support/scale.ts";
import {
  encodeValues,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const PRODUCER = 3n;

Deno.test("propose() on a new leader deduplicates against an uncommitted entry", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const one = { id: PRODUCER, sequence: 1 };
  await world.produce(leader, ["one"], one);
  await world.converge();
  world.filter = ({ kind }) => kind !== "append_accepted";
  const two = { id: PRODUCER, sequence: 2 };
  const lost = leader.replica.propose({
    records: encodeValues(["two"]),
    count: 1,
    producer: two,
  });
  lost.catch(() => undefined);
  await world.time.run(20);
  world.crash(leader.id);
  world.filter = () => true;
  const others = world.getFollowers(leader).map(({ id }) => id);
  await world.time.until(() =>
    others.some((id) => world.node(id).instance?.isLeader)
  );
  const next = others.map((id) => world.node(id)).find((it) =>
    it.replica.isLeader
  );
  assert(next);
  // Retry before the new leader has committed an entry of its own term.
  assert.deepEqual(await world.produce(next, ["two"], two), {
    offset: 1,
    count: 1,
  });
  assert.deepEqual(await world.produce(next, ["one"], one), {
    offset: 0,
    count: 1,
  });
  await world.open(leader.id);
  await world.converge();
  for (const node of world.nodes.values()) {
    assert.deepEqual(readValues(node.replica), ["one", "two"]);
  }
  await world.stopAll();
});

Deno.test("a leader whose process has exited is replaced well before the election timeout", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["kept"]);
  await world.converge();
  await world.time.run(100);
  world.crash(leader.id);
  const others = world.getFollowers(leader);
  for (const { replica } of others) replica.reportPeerLost(leader.id, "ended");
  await world.time.run(200);
  const next = others.find(({ replica }) => replica.isLeader);
  assert(next, "no leader after 200 ms");
  await world.produce(next, ["more"]);
  assert.deepEqual(readValues(next.replica), ["kept", "more"]);
  await world.stopAll();
});

Deno.test("propose() fails as not done if another leader's entry replaces it", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["first"]);
  await world.converge();
  world.isolate(leader.id);
  const lost = leader.replica.propose({
    records: encodeValues(["lost"]),
    count: 1,
  });
  const outcome = lost.then(() => "accepted", (error) => error);
  const others = world.getFollowers(leader).map(({ id }) => id);
  const next = await world.leader(others);
  await world.produce(next, ["kept"]);
  world.heal();
  const error = await world.time.settled(outcome);
  assert(isProglogError(error));
  assert.equal(error.code, "not_leader");
  assert.equal(error.outcome, "not_done");
  await world.converge();
  assert(leader.events.some(({ kind }) => kind === "truncated"));
  for (const node of world.nodes.values()) {
    assert.deepEqual(readValues(node.replica), ["first", "kept"]);
  }
  await world.stopAll();
});

Deno.test("propose() succeeds on a deposed leader that learns of the commit in time", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.converge();
  const [successor] = world.getFollowers(leader);
  assert(successor);
  // The followers have the entry, but the leader is deposed before it finds
  // out.
  world.filter = ({ kind, to }) =>
    kind !== "append_accepted" || to !== leader.id;
  const result = leader.replica.propose({
    records: encodeValues(["x"]),
    count: 1,
  });
  await world.time.run(10);
  world.filter = () => true;
  await world.time.settled(leader.replica.transferLeadership(successor.id));
  assert.deepEqual(await world.time.settled(result), { offset: 0, count: 1 });
  await world.time.until(() => successor.replica.isLeader);
  await world.converge();
  assert.deepEqual(readValues(successor.replica), ["x"]);
  await world.stopAll();
});

Deno.test("propose() without a quorum fails with an unknown outcome", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  world.isolate(leader.id);
  const lost = leader.replica.propose({
    records: encodeValues(["x"]),
    count: 1,
  });
  await assert.rejects(world.time.settled(lost), {
    code: "unavailable",
    outcome: "unknown",
  });
  assert.equal(leader.replica.isLeader, false, "check-quorum");
  world.heal();
  await world.leader();
  await world.stopAll();
});

Deno.test("propose() with a producer ID never duplicates a record when the leader crashes", async () => {
  for (let seed = 1; seed <= scale({ small: 4, full: 12 }); seed++) {
    const world = await ReplicaWorld.create(IDS, { seed });
    for (let sequence = 1; sequence <= 6; sequence++) {
      const producer = { id: PRODUCER, sequence };
      const leader = await world.leader();
      const first = leader.replica.propose({
        records: encodeValues([`v${sequence}`]),
        count: 1,
        producer,
      });
      first.catch(() => undefined);
      await world.time.run((seed * sequence) % 5);
      await world.restart(leader.id);
      const next = await world.leader();
      const result = await world.produce(next, [`v${sequence}`], producer);
      assert.deepEqual(result, { offset: sequence - 1, count: 1 });
    }
    await world.converge();
    for (const node of world.nodes.values()) {
      assert.deepEqual(
        readValues(node.replica),
        ["v1", "v2", "v3", "v4", "v5", "v6"],
        `seed ${seed}`,
      );
    }
    await world.stopAll();
  }
});

Deno.test("propose() on a stale leader fails with not_leader instead of out_of_order", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const others = world.getFollowers(leader).map(({ id }) => id);
  const one = { id: PRODUCER, sequence: 1 };
  await world.produce(leader, ["v1"], one);
  await world.converge();
  // Let the responses to the last heartbeat arrive.
  await world.time.run(2);
  world.isolate(leader.id);
  await world.time.run(400);
  assert.equal(leader.replica.isLeader, true);
  // The leader cannot know what the other nodes have accepted since.
  const skipping = leader.replica.propose({
    records: encodeValues(["v3"]),
    count: 1,
    producer: { id: PRODUCER, sequence: 3 },
  });
  const outcome = skipping.then(() => "accepted", (error) => error);
  const next = await world.leader(others);
  await world.produce(next, ["v2"], { id: PRODUCER, sequence: 2 });
  world.heal();
  const error = await world.time.settled(outcome);
  assert(isProglogError(error, "not_leader"), String(error));
  await world.stopAll();
});

Deno.test("propose() on the current leader rejects a skipped sequence number", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["v1"], { id: PRODUCER, sequence: 1 });
  for (
    const producer of [{ id: PRODUCER, sequence: 3 }, { id: 8n, sequence: 2 }]
  ) {
    await assert.rejects(world.produce(leader, ["x"], producer), {
      code: "out_of_order",
    });
  }
  await world.stopAll();
});
