/** Tests searches by time, retention and packing while a wall clock is behind. */
import assert from "node:assert/strict";
import { createPauseCommand } from "../../../../core/cluster/logs/pause_command.ts";
import {
  CONFIRMED,
  UNCHECKED,
} from "../../../../core/cluster/logs/retention_pause.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { whenWarm } from "../../../../core/cold_read.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import {
  createLog,
  encodeValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

const RETENTION_MS = 2 * DAY_MS;
const RETENTION_CHECK_MS = 5_100;

/** Returns a cluster with an empty log that keeps its records for two days. */
async function createCluster(ids: string[]) {
  const world = new ReplicaWorld();
  const { time } = world;
  /** The error of each node's wall clock. */
  const behindMs: Record<string, number> = {};
  let skippedMs = 30 * DAY_MS;
  const nowMs = () => time.wallMs() + skippedMs;
  for (const id of ids) {
    await world.open(id, {
      clock: {
        wallMs: () => nowMs() - (behindMs[id] ?? 0),
        monotonicMs: () => time.monotonicMs() + skippedMs,
      },
    });
  }
  for (const id of ids) await world.bootstrap(id, ids);
  const { replica } = await world.leader();
  await time.run(500);
  const logId = await time.settled(
    createLog(replica, "orders", { retentionMs: RETENTION_MS }),
  );
  const log = replica.log(logId);
  return {
    time,
    replica,
    log,
    logId,
    behindMs,
    nowMs,
    async append() {
      await time.settled(
        log.propose({ records: encodeValues(["x"]), count: 1 }),
      );
      await time.run(500);
    },
    search(id: string, timeMs: number) {
      const local = world.node(id).replica.log(logId);
      return time.settled(whenWarm(() => local.offsetAtTime(timeMs)));
    },
    /** Advances both clocks of all nodes, without simulating the time in between. */
    async skip(byMs: number) {
      skippedMs += byMs;
      await time.run(2 * RETENTION_CHECK_MS);
    },
    [Symbol.asyncDispose]: () => world.stopAll(),
  };
}

Deno.test("offsetAtTime() finds recent records on a node whose clock is behind", async () => {
  const ids = ["a", "b", "c"];
  await using cluster = await createCluster(ids);
  await cluster.append();
  await cluster.time.run(2_000);
  const sinceMs = cluster.nowMs();
  await cluster.append();
  for (const id of ids) {
    cluster.behindMs[id] = 10 * MINUTE_MS;
    assert.equal(await cluster.search(id, sinceMs - 10 * MINUTE_MS + 1e4), 0);
    assert.equal(await cluster.search(id, sinceMs), 1);
    cluster.behindMs[id] = 0;
  }
});

Deno.test("offsetAtTime() does not date records by a later one from a clock that is behind", async () => {
  await using cluster = await createCluster(["a"]);
  const sinceMs = cluster.nowMs();
  await cluster.append();
  cluster.behindMs.a = 10 * MINUTE_MS;
  await cluster.append();
  await cluster.skip(2 * MINUTE_MS);
  assert.equal(await cluster.search("a", sinceMs - 9 * MINUTE_MS), 0);
  assert.equal(await cluster.search("a", sinceMs), 0);
});

for (const isPacked of [false, true]) {
  Deno.test(`retention keeps a record that was ${isPacked ? "packed" : "appended"} while the clock was behind until its limit`, async () => {
    await using cluster = await createCluster(["a"]);
    const { time, replica, log } = cluster;
    cluster.behindMs.a = 3 * DAY_MS;
    await cluster.append();
    if (isPacked) {
      const erase = encodeStorageCommand({ kind: "erase" });
      await time.settled(replica.execute(erase));
      await time.until(() => log.packedOffset === 1, 60_000);
    }
    cluster.behindMs.a = 0;
    await cluster.skip(0);
    for (let hours = 0; hours < 42; hours += 6) await cluster.skip(6 * HOUR_MS);
    assert.equal(log.lowestOffset, 0);
    await cluster.skip(7 * HOUR_MS);
    assert.equal(log.lowestOffset, 1);
  });
}

Deno.test("RestoredLogs keeps a pause that only a clock that is behind would end", async () => {
  await using cluster = await createCluster(["a"]);
  const { time, replica, log, logId } = cluster;
  await cluster.append();
  await time.settled(replica.execute(createPauseCommand(logId, CONFIRMED)));
  await cluster.skip(3 * DAY_MS);
  cluster.behindMs.a = 3 * DAY_MS;
  await time.settled(replica.execute(createPauseCommand(logId, UNCHECKED)));
  await cluster.skip(0);
  cluster.behindMs.a = 0;
  await cluster.skip(0);
  await cluster.skip(2 * DAY_MS);
  assert.equal(log.lowestOffset, 0);
});
