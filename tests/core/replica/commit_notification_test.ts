/**
 * Tests which followers get a separate commit notification, and how quickly.
 */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import { RAFT_CONFIG_DEFAULT } from "../../../core/raft/config.ts";
import { COMMIT_NOTIFICATION_LINGER_MS } from "../../../core/replica/loop/create_raft.ts";
import {
  NEVER_ABORTED,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";

const { heartbeatIntervalMs } = RAFT_CONFIG_DEFAULT;
/** Enough time for an append, its response and a notification, at 1 ms each. */
const NOTIFY_MS = 10;

Deno.test("a write costs one append and one response per follower if no reader is waiting", async () => {
  const { world, leader } = await createIdleCluster();
  const kinds = await countMessages(world, async () => {
    await world.produce(leader, ["x"]);
    await world.time.run(NOTIFY_MS);
  });
  assert.deepEqual(kinds, {
    append: 2,
    append_accepted: 2,
  });
  await world.converge();
  await world.stopAll();
});

Deno.test("a reader waiting on a follower adds one notification per write", async () => {
  const { world, leader, follower } = await createIdleCluster();
  const ends = tailLog(follower);
  await world.time.run(NOTIFY_MS);
  const kinds = await countMessages(world, async () => {
    await world.produce(leader, ["x"]);
    await world.time.run(NOTIFY_MS);
  });
  assert.deepEqual(ends, [1]);
  assert.deepEqual(kinds, {
    append: 2,
    append_accepted: 2,
    heartbeat: 1,
  });
  await world.stopAll();
});

Deno.test("whenReadable() on a follower immediately requests a deferred notification", async () => {
  const { world, leader, follower } = await createIdleCluster();
  await world.produce(leader, ["x"]);
  await world.time.run(NOTIFY_MS);
  assert.equal(
    follower.replica.stableOffset,
    0,
    "the follower does not know of the commit yet",
  );
  const ends = tailLog(follower);
  await world.time.run(NOTIFY_MS);
  assert.deepEqual(ends, [1]);
  await world.stopAll();
});

Deno.test("readBarrier() on a follower does not wait for a heartbeat", async () => {
  const { world, leader, follower } = await createIdleCluster();
  await world.produce(leader, ["x"]);
  await world.time.run(NOTIFY_MS);
  let isFresh = false;
  const kinds = await countMessages(world, async () => {
    follower.replica.readBarrier("linearizable").then(() => isFresh = true);
    await world.time.run(NOTIFY_MS);
  });
  assert.equal(isFresh, true);
  assert.equal(follower.replica.stableOffset, 1);
  // The read needs no round. One heartbeat carries the commit index beside the response.
  assert.deepEqual(kinds, {
    read_request: 1,
    heartbeat: 1,
    read_response: 1,
  });
  await world.stopAll();
});

/**
 * Returns an idle cluster with no waiting readers, just after a heartbeat
 * round.
 */
async function createIdleCluster(): Promise<
  { world: ReplicaWorld; leader: WorldNode; follower: WorldNode }
> {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  await world.time.run(COMMIT_NOTIFICATION_LINGER_MS + 3 * heartbeatIntervalMs);
  let isRound = false;
  world.filter = ({ kind }) => {
    isRound ||= kind === "heartbeat_response";
    return true;
  };
  await world.time.until(() => isRound);
  await world.time.run(NOTIFY_MS);
  const [follower] = world.getFollowers(leader);
  assert(follower);
  return { world, leader, follower };
}

/**
 * Tails the log, and returns a live list of its end offsets at each wake-up.
 */
function tailLog({ replica }: WorldNode): number[] {
  const ends: number[] = [];
  const next = async (from: number): Promise<void> => {
    await replica.whenReadable(offset(from), NEVER_ABORTED);
    ends.push(replica.stableOffset);
    await next(replica.stableOffset);
  };
  next(0).catch(() => undefined);
  return ends;
}

async function countMessages(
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
