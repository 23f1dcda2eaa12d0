/** Which followers hear of a commit by a message of its own, and how soon. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { RAFT_CONFIG_DEFAULT } from "../../../core/raft/config.ts";
import { COMMITS_AWAITED_FOR_MS } from "../../../core/replica/loop/create_raft.ts";
import {
  NEVER_ABORTED,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const { heartbeatIntervalMs } = RAFT_CONFIG_DEFAULT;
/** A message takes 1 ms in this world: there, back, and the news. */
const AT_ONCE_MS = 10;

Deno.test("a record of three nodes takes an append and an answer for each follower, where nobody waits", async () => {
  const { world, leader } = await atRest();
  const kinds = await kindsOf(world, async () => {
    await world.produce(leader, ["x"]);
    await world.time.run(AT_ONCE_MS);
  });
  assert.deepEqual(kinds, {
    append: 2,
    append_accepted: 2,
  });
  await world.converge();
  await world.stopAll();
});

Deno.test("a reader that waits on a follower costs one message a record, for that follower", async () => {
  const { world, leader, follower } = await atRest();
  const ends = follow(follower);
  await world.time.run(AT_ONCE_MS);
  const kinds = await kindsOf(world, async () => {
    await world.produce(leader, ["x"]);
    await world.time.run(AT_ONCE_MS);
  });
  assert.deepEqual(ends, [1]);
  assert.deepEqual(kinds, {
    append: 2,
    append_accepted: 2,
    heartbeat: 1,
  });
  await world.stopAll();
});

Deno.test("whenReadable() on a follower asks at once for news that nobody waited for", async () => {
  const { world, leader, follower } = await atRest();
  await world.produce(leader, ["x"]);
  await world.time.run(AT_ONCE_MS);
  assert.equal(follower.up.nextOffset, 0, "it has not heard of the commit");
  const ends = follow(follower);
  await world.time.run(AT_ONCE_MS);
  assert.deepEqual(ends, [1]);
  await world.stopAll();
});

Deno.test("readBarrier() on a follower does not wait for a heartbeat", async () => {
  const { world, leader, follower } = await atRest();
  await world.produce(leader, ["x"]);
  await world.time.run(AT_ONCE_MS);
  let isFresh = false;
  const kinds = await kindsOf(world, async () => {
    follower.up.readBarrier("linearizable").then(() => isFresh = true);
    await world.time.run(AT_ONCE_MS);
  });
  assert.equal(isFresh, true);
  assert.equal(follower.up.nextOffset, 1);
  // One round of heartbeats confirms the read, and brings the commit.
  assert.deepEqual(kinds, {
    read_request: 1,
    heartbeat: 2,
    heartbeat_response: 2,
    read_response: 1,
  });
  await world.stopAll();
});

/** Nobody has waited anywhere for a while, and a heartbeat has just been answered. */
async function atRest(): Promise<
  { world: ReplicaWorld; leader: WorldNode; follower: WorldNode }
> {
  const world = await ReplicaWorld.found(["a", "b", "c"]);
  const leader = await world.leader();
  await world.time.run(COMMITS_AWAITED_FOR_MS + 3 * heartbeatIntervalMs);
  let isRound = false;
  world.filter = ({ kind }) => {
    isRound ||= kind === "heartbeat_response";
    return true;
  };
  await world.time.until(() => isRound);
  await world.time.run(AT_ONCE_MS);
  const [follower] = world.followersOf(leader);
  assert(follower);
  return { world, leader, follower };
}

/** Where the log ends each time that the reader has something to read. */
function follow({ up }: WorldNode): number[] {
  const ends: number[] = [];
  const next = async (from: number): Promise<void> => {
    await up.whenReadable(offset(from), NEVER_ABORTED);
    ends.push(up.nextOffset);
    await next(up.nextOffset);
  };
  next(0).catch(() => undefined);
  return ends;
}

async function kindsOf(
  world: ReplicaWorld,
  work: () => Promise<void>,
): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  world.filter = ({ kind }) => {
    counts[kind] = (counts[kind] ?? 0) + 1;
    return true;
  };
  await work();
  return counts;
}
