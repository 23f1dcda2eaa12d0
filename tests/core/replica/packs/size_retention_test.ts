/** Tests retention by size in logs whose records are in the archive. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { ENTRY_HEADER_BYTES } from "../../../../core/log/entry.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import { createLog, encodeValues } from "../support/replica_world.ts";
import { packAll, transferTo } from "./pack_world.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";

const CHECK_INTERVAL_MS = 5_000;
const RECORDS = encodeValues(["x".repeat(200)]);
const ENTRY_BYTES = ENTRY_HEADER_BYTES + RECORDS.length;
/** A limit that 20 entries exceed and 19 do not reach. */
const LIMIT_BYTES = 20 * ENTRY_BYTES - 1;

/** Returns a cluster with eight packed logs of 20 entries, which are at their limit. */
async function createFullLogs(nodeIds = ["a"]) {
  const cluster = new ArchiveWorld();
  cluster.getPackOptions = () => ({ cacheBytes: 1 });
  await cluster.start(nodeIds);
  await cluster.enable();
  const { time, bucket, world } = cluster;
  const { replica } = await cluster.leader();
  const append = (id) =>
    time.settled(replica.log(id).propose({ records: RECORDS, count: 1 }));
  const ids = [];
  for (let n = 0; n < 8; n++) {
    const change = { retentionBytes: LIMIT_BYTES };
    ids.push(await time.settled(createLog(replica, `log-${n}`, change)));
    for (let count = 0; count < 20; count++) await append(ids[n]);
  }
  await packAll(cluster);
  let readCount = 0;
  bucket.onEffect = ({ operation, key }) => {
    if (operation === "get" && key.includes("/packs/")) readCount += 1;
  };
  /** Runs retention twice, and returns the number of reads of packs. */
  const check = async () => {
    readCount = 0;
    await time.run(2 * CHECK_INTERVAL_MS);
    return readCount;
  };
  await check();
  return {
    cluster,
    ids,
    append,
    check,
    getStarts: () => ids.map((id) => replica.log(id).lowestOffset),
    execute: (command) =>
      time.settled(
        replica.execute({ section: LOGS, bytes: encodeLogCommand(command) }),
      ),
    [Symbol.asyncDispose]: () => world.stopAll(),
  };
}

Deno.test("retention by size reads no pack of an idle log, however small the cache", async () => {
  await using logs = await createFullLogs();
  assert.equal(await logs.check(), 0);
  assert.deepEqual(logs.getStarts(), [0, 0, 0, 0, 0, 0, 0, 0]);
});

Deno.test("retention by size resumes after an append to an idle log, or a lower limit", async () => {
  await using logs = await createFullLogs();
  await logs.append(logs.ids[0]);
  const change = { retentionBytes: 5 * ENTRY_BYTES };
  await logs.execute({ kind: "alter", id: logs.ids[1], change });
  await logs.check();
  assert.deepEqual(logs.getStarts(), [1, 15, 0, 0, 0, 0, 0, 0]);
  // The log returns to the size at which it was idle.
  await logs.append(logs.ids[0]);
  await logs.check();
  assert.deepEqual(logs.getStarts(), [2, 15, 0, 0, 0, 0, 0, 0]);
  assert.equal(await logs.check(), 0);
});

Deno.test("retention by size catches up after an outage of the archive", async () => {
  await using logs = await createFullLogs();
  logs.cluster.bucket.isDown = true;
  await logs.append(logs.ids[0]);
  await logs.check();
  assert.deepEqual(logs.getStarts(), [0, 0, 0, 0, 0, 0, 0, 0]);
  logs.cluster.bucket.isDown = false;
  await logs.cluster.time.until(() => logs.getStarts()[0] > 0, 120_000);
  assert.deepEqual(logs.getStarts(), [1, 0, 0, 0, 0, 0, 0, 0]);
});

Deno.test("retention by age deletes the records of an idle log that is at its size limit", async () => {
  await using logs = await createFullLogs();
  const change = { retentionMs: 60_000 };
  await logs.execute({ kind: "alter", id: logs.ids[0], change });
  await logs.check();
  assert.equal(logs.getStarts()[0], 0);
  await logs.cluster.time.run(60_000);
  assert.deepEqual(logs.getStarts(), [20, 0, 0, 0, 0, 0, 0, 0]);
});

Deno.test("a new leader keeps the same records of a log that is in packs and segments", async () => {
  await using logs = await createFullLogs(["a", "b", "c"]);
  const { cluster } = logs;
  await logs.append(logs.ids[0]);
  for (const node of cluster.world.getFollowers(await cluster.leader())) {
    await transferTo(cluster, node);
    await logs.check();
    assert.deepEqual(logs.getStarts(), [1, 0, 0, 0, 0, 0, 0, 0]);
  }
  assert.equal(await logs.check(), 0);
});
