/** Tests that a leader does not send entries that it cached in an earlier term and lost. */
import assert from "node:assert/strict";
import {
  encodeValues,
  readValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

Deno.test("a leader that returns after a truncation sends the entries that replaced its own", async () => {
  // With one entry per message, the leader cannot use its write buffer for a backlog.
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    raft: { appendBytesMax: 1 },
  });
  const first = await world.leader();
  await world.produce(first, ["kept"]);
  await world.converge();
  world.isolate(first.id);
  first.replica.propose({ records: encodeValues(["lost"]), count: 1 })
    .catch(() => undefined);
  await world.time.run(20);

  // The third node votes for the second, but receives none of its entries.
  const [second, third] = world.getFollowers(first);
  world.filter = ({ kind, from, to }) =>
    from === third.id
      ? kind.includes("response")
      : to !== third.id || kind !== "append";
  await world.time.until(() => second.replica.isLeader);
  world.heal();
  await world.produce(second, ["new"]);
  world.crash(second.id);
  world.filter = () => true;
  await world.time.until(() => first.replica.isLeader);
  await world.open(second.id);
  await world.converge();
  assert.deepEqual(readValues(third.replica), ["kept", "new"]);
  await world.stopAll();
});
