/**
 * Tests recovery from a full disk when a cursor holds back retention: consuming
 * the records must free the space.
 */
import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { testWith, tmpfsMounts } from "../support/requirements.ts";
import { seededBytes } from "../support/seed.ts";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { until, Workspace } from "./support/process.ts";
import { mountTmpfs, unmount } from "./support/small_disk.ts";

const DISK_BYTES = 32 * 1024 * 1024;
/** Incompressible, so that packing cannot free the disk. */
const VALUE = seededBytes(200_000);
const CURSOR = { log: "held", cursor: "reader" };

testWith(
  tmpfsMounts(),
  "consuming a log whose cursor holds back retention frees a full disk",
  () =>
    Workspace.use(async (workspace) => {
      const disk = workspace.path("disk");
      await Deno.mkdir(disk);
      await mountTmpfs(disk, DISK_BYTES);
      try {
        const dataDirectory = () => `${disk}/data`;
        const options = { count: 1, dataDirectory };
        await run(await Cluster.start(workspace, options), disk);
      } finally {
        await unmount(disk);
      }
    }),
);

async function run(cluster: Cluster, disk: string) {
  const { log } = CURSOR;
  await using client = clusterClient(cluster);
  await client.logs.create(log, { retentionMs: 1 });
  await client.cursors.put({ ...CURSOR, holdBytesMax: 1e9 });

  await using writer = clusterClient(cluster, { timeoutMs: 3_000 });
  let count = 0;
  // The writer retries while the disk is full. If an attempt is in flight at its
  // deadline, the record may have been appended.
  let unknownCount = 0;
  await until("an append fails with disk_full", async () => {
    try {
      for (;;) {
        count = (await writer.produce(VALUE, { log })).offset + 1;
        unknownCount = 0;
      }
    } catch (error) {
      if (error.code === "disk_full") return true;
      assert.equal(error.code, "deadline_exceeded");
      unknownCount += 1;
      return false;
    }
  });
  assert.ok(count * VALUE.length > DISK_BYTES / 2, `${count} records`);

  let nextOffset = 0;
  for await (const record of client.subscribe(CURSOR)) {
    assert.equal(record.offset, nextOffset++);
    record.ack();
    if (nextOffset === count) break;
  }
  // Packing lets a nearly full agent accept records for a moment, so its status
  // alone does not show that the consumed records were deleted.
  await until("a quarter of the disk is free", () => {
    const { bavail, bsize } = statfsSync(disk);
    return bavail * bsize > DISK_BYTES / 4;
  });
  await until(
    "the agent accepts records",
    async () => (await cluster.logStatus("node-1"))?.append_blocked === "",
  );
  const { offset } = await client.produce(VALUE, { log });
  assert.ok(offset >= count && offset <= count + unknownCount, `${offset}`);
}
