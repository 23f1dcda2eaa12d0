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

Deno.test("a leader pipelines one entry per sync if commits are consistently slow", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  const setSyncMs = (syncMs: number) => {
    for (const { disk } of world.nodes.values()) {
      disk.beforeSync = () =>
        new Promise((resolve) => world.time.after(syncMs, resolve));
    }
  };
  /** Counts the entries written for 10 requests while nothing can commit. */
  const countUncommitted = async () => {
    setSyncMs(3);
    const { lastIndex } = leader.replica.status();
    world.filter = ({ kind }) => kind !== "append_accepted";
    const results = [];
    for (let i = 0; i < 10; i++) {
      const records = encodeValues(["x"]);
      results.push(leader.replica.propose({ records, count: 1 }));
      await world.time.run(0.7);
    }
    const count = leader.replica.status().lastIndex - lastIndex;
    world.filter = () => true;
    await world.time.settled(Promise.all(results));
    return count;
  };
  const commit = async (count: number, syncMs: number) => {
    setSyncMs(syncMs);
    for (let i = 0; i < count; i++) await world.produce(leader, ["x"]);
  };
  await commit(70, 3);
  assert.equal(await countUncommitted(), 3);
  // A single fast commit shows that the disks and the network are not slow.
  await commit(5, 0);
  await commit(40, 3);
  assert.equal(await countUncommitted(), 1);
  await world.stopAll();
});

Deno.test("large immutable records may change once they are committed", async () => {
  const world = await ReplicaWorld.create(IDS);
  const leader = await world.leader();
  world.isolate(world.getFollowers(leader)[0]!.id);
  const values = ["a".repeat(300_000), "b", "c".repeat(300_000), "d"];
  for (const value of values) {
    const records = encodeValues([value]);
    const proposal = { records, count: 1, isImmutable: true };
    await world.time.settled(leader.replica.propose(proposal));
    records.fill(0);
  }
  world.heal();
  await world.converge();
  for (const { replica } of world.nodes.values()) {
    assert.deepEqual(readValues(replica), values);
  }
  await world.stopAll();
});
