/** Tests that a pending clock jump survives restarts, elections and new members. */
import assert from "node:assert/strict";
import { readWholeFile } from "../../../../core/disk/directories.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import {
  bootstrapMember,
  createLog,
  encodeValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

const JUMP_MS = 40 * DAY_MS;
const RETENTION_CHECK_MS = 5_100;

/** Returns a cluster with one record that has a retention of 30 days. */
async function createCluster(ids: string[], level: number) {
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
  await time.settled(first.featureGate.raise({ level, dryRun: false }));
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

for (const level of [9, 10]) {
  Deno.test(`ExpiryClock keeps a jump pending across restarts, for one day in total, at level ${level}`, async () => {
    await using cluster = await createCluster(["a"], level);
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
    const { features, storage } = (await cluster.leader()).sections;
    assert.equal(features.level, level);
    assert.equal(storage.clock !== undefined, level === 10);
  });

  Deno.test(`ExpiryClock detects a clock that is wrong at startup, and its correction, at level ${level}`, async () => {
    await using cluster = await createCluster(["a"], level);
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

  Deno.test(`ExpiryClock keeps a jump pending across an election at level ${level}`, async () => {
    await using cluster = await createCluster(["a", "b", "c"], level);
    const { world } = cluster;
    Object.assign(cluster.aheadMs, { a: JUMP_MS, b: JUMP_MS, c: JUMP_MS });
    await cluster.append();
    world.kill((await world.leader()).id);
    assert.equal(await cluster.countDeleted(), 0);
  });

  Deno.test(`ExpiryClock distrusts a new leader whose clock has been wrong for days at level ${level}`, async () => {
    await using cluster = await createCluster(["a", "b", "c"], level);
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
}

Deno.test("ExpiryClock passes a pending jump to a new member", async () => {
  await using cluster = await createCluster(["a"], 10);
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

Deno.test("ExpiryClock replicates a pending jump when the level is raised", async () => {
  await using cluster = await createCluster(["a"], 9);
  cluster.aheadMs.a = JUMP_MS;
  await cluster.append();
  const { featureGate } = await cluster.leader();
  await cluster.world.time.settled(featureGate.raise({ dryRun: false }));
  await cluster.append();
  await cluster.world.stop("a");
  cluster.world.node("a").disk.remove("/data/default/clock");
  await cluster.open("a");
  assert.equal(await cluster.countDeleted(), 0);
});

Deno.test("ExpiryClock does not mistake an idle month for a jump", async () => {
  await using cluster = await createCluster(["a"], 10);
  await cluster.skip(30 * DAY_MS - MINUTE_MS);
  await cluster.restart();
  assert.equal(await cluster.countDeleted(), 0);
  assert.equal((await cluster.leader()).expiryClock.pendingJump, undefined);
  await cluster.skip(HOUR_MS);
  assert.equal(await cluster.countDeleted(), 1);
});

Deno.test("a stream expires although one append was stamped in the future", async () => {
  await using cluster = await createCluster(["a"], 10);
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

for (const name of ["clock", "first_deletion"]) {
  Deno.test(`a node replaces an unreadable file "${name}"`, async () => {
    await using cluster = await createCluster(["a"], 9);
    const { world } = cluster;
    await cluster.skip(31 * DAY_MS);
    await world.stop("a");
    const { disk } = world.node("a");
    const path = `/data/default/${name}`;
    disk.breakSector(path, 0);
    await cluster.open("a");
    await cluster.skip(HOUR_MS);
    await cluster.append();
    assert.ok(readWholeFile(disk, path)!.some((byte) => byte !== 0));
  });
}

Deno.test("ExpiryClock treats the idle time before an election as a jump below level 10", async () => {
  await using cluster = await createCluster(["a"], 9);
  await cluster.skip(2 * DAY_MS);
  await cluster.restart();
  const { expiryClock } = await cluster.leader();
  assert.equal(Math.round(expiryClock.pendingJump!.sizeMs / DAY_MS), 2);
  await cluster.skip(DAY_MS);
  assert.equal(expiryClock.pendingJump, undefined);
});
