/** Tests how a leader batches proposals into entries. */
import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import {
  encodeValues,
  NEVER_ABORTED,
  readValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

const IDS = ["a", "b", "c"];

Deno.test("proposals that arrive while an entry is in flight share the next entry", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["before"]);
  await world.converge();
  const { lastIndex } = leader.replica.status();
  const propose = (value: string) =>
    leader.replica.propose({ records: encodeValues([value]), count: 1 });
  world.filter = ({ kind }) => kind !== "append_accepted";
  const results = [];
  for (const value of ["one", "two", "three"]) {
    results.push(propose(value));
    await world.time.run(2);
  }
  assert.equal(leader.replica.status().lastIndex, lastIndex + 1);
  world.filter = () => true;
  const all = await world.time.settled(Promise.all(results));
  assert.deepEqual(all.map(({ offset }) => offset), [1, 2, 3]);
  assert.equal(leader.replica.status().lastIndex, lastIndex + 2);
  assert.deepEqual(readValues(leader.replica), [
    "before",
    "one",
    "two",
    "three",
  ]);
  await world.stopAll();
});

Deno.test("the commit index is piggybacked on the next append, if there is one", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  await world.produce(leader, ["before"]);
  await world.converge();
  const follower = world.node(leader.id === "b" ? "c" : "b");
  // With a waiting reader, the last commit gets a notification of its own.
  follower.replica.whenReadable(offset(10), NEVER_ABORTED).catch(() =>
    undefined
  );
  await world.time.run(2);
  const received: string[] = [];
  world.filter = ({ kind, to }) => {
    if (to === follower.id) received.push(kind);
    return true;
  };
  const propose = (value: string) =>
    leader.replica.propose({ records: encodeValues([value]), count: 1 });
  const first = propose("one");
  await world.time.run(1);
  const second = propose("two");
  await world.time.settled(Promise.all([first, second]));
  await world.time.run(2);
  assert.deepEqual(received, ["append", "append", "heartbeat"]);
  await world.stopAll();
});
