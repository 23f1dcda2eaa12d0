/** Tests that a checkpoint covers only entries that are applied and durable. */
import assert from "node:assert/strict";
import { Sections } from "../../../../core/cluster/sections.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { loadState } from "../../../../core/replica/stored/applied_state_file.ts";
import { PendingEntries } from "../../../../core/replica/stored/pending_entries.ts";
import { createInternalEntry } from "../../../../core/replica/stored/entries.ts";
import { readValues, ReplicaWorld } from "../support/replica_world.ts";

/** A random source that makes a crash lose all unsynced writes. */
const LOSE_UNSYNCED = { nextU32: () => 0 };
const FILE = { directory: "/data/default", name: "checkpoint" };

Deno.test("checkpoint() omits configurations that are not applied", () => {
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  for (const index of [1, 2]) {
    pendingEntries.append(createInternalEntry({
      index: logIndex(index),
      term: term(1),
      configuration: { members: [] },
      appendTimeMs: 0,
    }));
  }
  pendingEntries.commitTo(logIndex(1));
  const { configurations } = pendingEntries.checkpoint();
  assert.deepEqual(configurations.map(({ index }) => index), [0, 1]);
});

Deno.test("a checkpoint never covers entries whose sync is pending", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    checkpointBytes: 400,
  });
  const leader = await world.leader();
  await world.produce(leader, ["one"]);
  await world.converge();
  const [follower] = world.getFollowers(leader);
  assert.ok(follower);
  // Only the next sync, which is of the log, hangs.
  let count = 0;
  follower.disk.beforeSync = () =>
    count++ === 0 ? new Promise(() => {}) : Promise.resolve();
  for (let n = 0; n < 8; n++) await world.produce(leader, ["y".repeat(100)]);
  await world.time.run(1_200);
  world.crash(follower.id, LOSE_UNSYNCED);
  const at = loadState(follower.disk, FILE)?.lastIncluded.index ?? 0;
  follower.disk.beforeSync = () => Promise.resolve();
  await world.open(follower.id);
  assert(at <= follower.replica.status().durableIndex, `a checkpoint at ${at}`);
  await world.converge();
  assert.equal(readValues(follower.replica).length, 9);
  await world.stopAll();
});

Deno.test("a checkpoint that is ahead of the log is removed at startup", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const node = await world.leader();
  await world.produce(node, ["one"]);
  await world.stop("a");
  const older = node.disk.clone();
  await world.open("a");
  for (const value of ["two", "three", "four"]) {
    await world.produce(await world.leader(), [value]);
  }
  await world.stop("a");
  const path = `${FILE.directory}/${FILE.name}`;
  older.put(path, node.disk.contentOf(path));
  node.disk = older;
  const { lastIndex } = (await world.open("a")).status();
  assert((loadState(node.disk, FILE)?.lastIncluded.index ?? 0) <= lastIndex);
  await world.leader();
  assert.deepEqual(readValues(node.replica), ["one"]);
  await world.stopAll();
});

Deno.test("a term that is in the log but not in the state file is not reused", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const node = await world.leader();
  await world.stop("a");
  const path = "/data/default/state";
  const state = node.disk.contentOf(path).slice();
  await world.open("a");
  const { term: led } = (await world.leader()).replica.status();
  await world.stop("a");
  node.disk.put(path, state);
  await world.open("a");
  assert((await world.leader()).replica.status().term > led);
  await world.stopAll();
});
