/** Tests that a pending clock jump survives restarts, elections and new members. */
import assert from "node:assert/strict";
import { crc32 } from "../../../../core/bytes/crc32.ts";
import { encode, struct, u32 } from "../../../../core/bytes/layout.ts";
import {
  advanceClock,
  CLOCK_STATE,
  createClockState,
} from "../../../../core/cluster/trusted_time.ts";
import { readWholeFile } from "../../../../core/disk/directories.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import {
  bootstrapMember,
  createLog,
  encodeValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

const CLOCK_PATH = "/data/default/clock";
const JUMP_MS = 40 * DAY_MS;
const RETENTION_CHECK_MS = 5_100;

/** Returns a cluster with one record that has a retention of 30 days. */
async function createCluster(ids: string[]) {
  const world = new ReplicaWorld();
  const { time } = world;
  /** The error of each node's wall clock. */
  const aheadMs: Record<string, number> = {};
  let skippedMs = 0;
  const open = (id: string) =>
    world.open(id, {
      clock: {
        wallMs: () => time.wallMs() + skippedMs + (aheadMs[id] ?? 0),
        monotonicMs: () => time.monotonicMs() + skippedMs,
      },
    });
  for (const id of ids) await open(id);
  for (const id of ids) await world.bootstrap(id, ids);
  const leader = async () => (await world.leader()).replica;
  const first = await leader();
  await time.run(500);
  const logId = await time.settled(
    createLog(first, "orders", { retentionMs: 30 * DAY_MS }),
  );
  const append = async (id = logId) => {
    const log = (await leader()).log(id);
    await time.settled(log.propose({ records: encodeValues(["x"]), count: 1 }));
    await time.run(500);
  };
  await append();
  return {
    world,
    aheadMs,
    open,
    leader,
    append,
    /** Advances both clocks of all nodes, without simulating the time in between. */
    async skip(byMs: number) {
      skippedMs += byMs;
      await time.run(2 * RETENTION_CHECK_MS);
    },
    async restart() {
      for (const id of ids) world.kill(id);
      for (const id of ids) await open(id);
    },
    async transferTo(id: string) {
      await time.run(2_000);
      if (world.node(id).replica.isLeader) return;
      await time.settled((await leader()).transferLeadership(id));
      await world.leader([id]);
    },
    async countDeleted() {
      await time.run(RETENTION_CHECK_MS);
      return (await leader()).log(logId).lowestOffset;
    },
    [Symbol.asyncDispose]: () => world.stopAll(),
  };
}

Deno.test("ExpiryClock keeps a jump pending across restarts, for one day in total", async () => {
  await using cluster = await createCluster(["a"]);
  cluster.aheadMs.a = JUMP_MS;
  for (const hours of [24, 15, 6]) {
    await cluster.append();
    await cluster.restart();
    assert.equal(await cluster.countDeleted(), 0);
    const jump = (await cluster.leader()).expiryClock.pendingJump!;
    assert.equal(Math.round(jump.sizeMs / DAY_MS), 40);
    assert.equal(Math.round(jump.remainingMs / HOUR_MS), hours);
    await cluster.skip(9 * HOUR_MS);
  }
  assert.equal(await cluster.countDeleted(), 1);
  assert.equal(cluster.world.node("a").disk.exists(CLOCK_PATH), false);
});

Deno.test("ExpiryClock detects a clock that is wrong at startup, and its correction", async () => {
  await using cluster = await createCluster(["a"]);
  for (const aheadMs of [JUMP_MS, JUMP_MS, 0, JUMP_MS]) {
    await cluster.world.stop("a");
    cluster.aheadMs.a = aheadMs;
    await cluster.open("a");
    await cluster.append();
    assert.equal(await cluster.countDeleted(), 0);
    const { pendingJump } = (await cluster.leader()).expiryClock;
    assert.equal(pendingJump !== undefined, aheadMs > 0);
  }
});

Deno.test("ExpiryClock keeps a jump pending across an election", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { world } = cluster;
  Object.assign(cluster.aheadMs, { a: JUMP_MS, b: JUMP_MS, c: JUMP_MS });
  await cluster.append();
  world.kill((await world.leader()).id);
  assert.equal(await cluster.countDeleted(), 0);
});

Deno.test("ExpiryClock distrusts a new leader whose clock has been wrong for days", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { world } = cluster;
  const [{ id }] = world.getFollowers(await world.leader());
  cluster.aheadMs[id] = JUMP_MS;
  await cluster.append();
  world.isolate(id);
  await cluster.skip(2 * DAY_MS);
  world.heal();
  await cluster.transferTo(id);
  assert.equal(await cluster.countDeleted(), 0);
  await cluster.append();
  world.kill(id);
  await cluster.open(id);
  await cluster.transferTo(id);
  assert.equal(await cluster.countDeleted(), 0);
});

Deno.test("ExpiryClock passes a pending jump to a new member", async () => {
  await using cluster = await createCluster(["a"]);
  const { time } = cluster.world;
  Object.assign(cluster.aheadMs, { a: JUMP_MS, b: JUMP_MS });
  await cluster.append();
  await cluster.open("b");
  const replica = await cluster.leader();
  await time.settled(
    replica.changeMembership({
      kind: "add_learner",
      member: bootstrapMember("b"),
    }),
  );
  await time.run(1_000);
  await time.settled(replica.changeMembership({ kind: "promote", id: "b" }));
  await cluster.transferTo("b");
  assert.equal(await cluster.countDeleted(), 0);
});

Deno.test("ExpiryClock replicates the state in the file of an earlier release", async () => {
  await using cluster = await createCluster(["a"]);
  const { world } = cluster;
  await world.stop("a");
  const wallMs = world.time.wallMs();
  const state = advanceClock(createClockState(wallMs - JUMP_MS), {
    wallMs,
    elapsedMs: 0,
  });
  const crc = crc32(encode(CLOCK_STATE, state));
  const file = encode(struct({ state: CLOCK_STATE, crc: u32 }), { state, crc })
    .slice();
  const { disk } = world.node("a");
  disk.put(CLOCK_PATH, file);
  await cluster.open("a");
  await cluster.append();
  await world.stop("a");
  assert.deepEqual(readWholeFile(disk, CLOCK_PATH), file);
  disk.remove(CLOCK_PATH);
  const { expiryClock } = await cluster.open("a");
  assert.equal(Math.round(expiryClock.pendingJump!.sizeMs / DAY_MS), 40);
});

Deno.test("ExpiryClock does not mistake an idle month for a jump", async () => {
  await using cluster = await createCluster(["a"]);
  await cluster.skip(30 * DAY_MS - MINUTE_MS);
  await cluster.restart();
  assert.equal(await cluster.countDeleted(), 0);
  assert.equal((await cluster.leader()).expiryClock.pendingJump, undefined);
  await cluster.skip(HOUR_MS);
  assert.equal(await cluster.countDeleted(), 1);
});

Deno.test("a stream expires although one append was stamped in the future", async () => {
  await using cluster = await createCluster(["a"]);
  const replica = await cluster.leader();
  const labels = new Map([["stream.ttl", "3600"]]);
  const id = await cluster.world.time.settled(
    createLog(replica, "stream", { labels }),
  );
  cluster.aheadMs.a = JUMP_MS;
  await cluster.append(id);
  cluster.aheadMs.a = 0;
  await cluster.skip(0);
  await cluster.skip(59 * MINUTE_MS);
  assert.equal(replica.sections.logs.findId("stream"), id);
  await cluster.skip(MINUTE_MS);
  assert.equal(replica.sections.logs.findId("stream"), undefined);
});

Deno.test('a node replaces an unreadable file "first_deletion"', async () => {
  await using cluster = await createCluster(["a"]);
  const { world } = cluster;
  await cluster.skip(31 * DAY_MS);
  await world.stop("a");
  const { disk } = world.node("a");
  const path = "/data/default/first_deletion";
  disk.breakSector(path, 0);
  await cluster.open("a");
  await cluster.skip(HOUR_MS);
  await cluster.append();
  assert.ok(readWholeFile(disk, path)!.some((byte) => byte !== 0));
});

Deno.test("ExpiryClock treats the downtime of a cluster without a saved state as a jump", async () => {
  await using cluster = await createCluster(["a"]);
  await cluster.world.stop("a");
  const { disk } = cluster.world.node("a");
  disk.put(CLOCK_PATH, new Uint8Array(16).fill(1));
  disk.breakSector(CLOCK_PATH, 0);
  await cluster.skip(2 * DAY_MS);
  const { expiryClock } = await cluster.open("a");
  assert.equal(Math.round(expiryClock.pendingJump!.sizeMs / DAY_MS), 2);
  await cluster.skip(0);
  await cluster.skip(DAY_MS);
  assert.equal(expiryClock.pendingJump, undefined);
});
