/**
 * Repeatedly fills the disks of all three agents, while every segment holds
 * records of many logs with different retention. The files that fill the disks
 * are never removed, so the cluster can recover only by deleting records.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/client.ts";
import { testWith, tmpfsMounts } from "../support/requirements.ts";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { randomText } from "./support/generated_log.ts";
import { until, Workspace } from "./support/process.ts";
import { readRetained } from "./support/read_node.ts";
import { fillDisk, mountTmpfs, unmount } from "./support/small_disk.ts";

const NAMES = ["node-1", "node-2", "node-3"];
const DISK_BYTES = 48 * 1024 * 1024;
const RECOVERY_MS = 90_000;
const SMALL_LOG_COUNT = 40;
const SMALL_BYTES = 500;
const SIZE_LIMIT_BYTES = 2_000;
const BULK_BYTES = 64_000;
const ROUNDS = 16;
/**
 * The number of records per bulk log and round. Each bulk log grows to about 6
 * MB.
 */
const BULK_COUNT = 6;

/** The acknowledged records of each log. */
type Acknowledged = Map<string, string[]>;

/** The retention policies of the small logs, assigned in rotation. */
const POLICIES = [
  { name: "kept", settings: {} },
  { name: "young", settings: { retentionMs: 3_600_000 } },
  { name: "sized", settings: { retentionBytes: SIZE_LIMIT_BYTES } },
  { name: "held", settings: { retentionMs: 1 } },
] as const;

testWith(
  tmpfsMounts(),
  "a cluster with three full disks recovers through a trim, a deletion and retention, and loses no other records",
  () =>
    Workspace.use(async (workspace) => {
      const disk = (name: string) => workspace.path(`${name}-disk`);
      try {
        for (const name of NAMES) {
          await Deno.mkdir(disk(name));
          await mountTmpfs(disk(name), DISK_BYTES);
        }
        const cluster = await Cluster.start(workspace, {
          dataDirectory: (name) => `${disk(name)}/data`,
        });
        await run(cluster, () => NAMES.forEach((name) => fillDisk(disk(name))));
      } finally {
        for (const name of NAMES) await unmount(disk(name));
      }
    }),
);

async function run(cluster: Cluster, fillDisks: () => void) {
  await using client = clusterClient(cluster);
  const acknowledged = await writeLogs(client);
  const exhaust = () => writeUntilFull(cluster, acknowledged, fillDisks);

  await exhaust();
  await cluster.run(
    "topics",
    "trim",
    "bulk/trimmed",
    "--before",
    "90",
    "--yes",
  );
  await untilWritable(cluster);

  await exhaust();
  const leader = await cluster.leader();
  await cluster.agent(leader).stop("SIGKILL");
  await cluster.leader(cluster.others(leader));
  await cluster.launch(leader);
  await cluster.run("topics", "delete", "bulk/deleted", "--yes");
  await untilWritable(cluster);

  await exhaust();
  await cluster.run(
    "topics",
    "set",
    "bulk/expired",
    "--retention-age",
    "1s",
    "--yes",
  );
  await untilWritable(cluster);

  acknowledged.delete("bulk/deleted");
  acknowledged.delete("bulk/expired");
  for (const name of NAMES) await checkNode(cluster, name, acknowledged);
  for (const name of NAMES) {
    assert.equal(await cluster.agent(name).stop("SIGTERM"), 0);
  }
}

async function writeLogs(client: ProglogClient): Promise<Acknowledged> {
  const small: string[] = [];
  for (let n = 0; n < SMALL_LOG_COUNT; n++) {
    const { name, settings } = POLICIES[n % POLICIES.length]!;
    const log = `${name}/${n}`;
    await client.logs.create(log, settings);
    if (name === "held") {
      await client.cursors.put({ log, cursor: "slow", holdBytesMax: 1e9 });
    }
    small.push(log);
  }
  const bulk = ["bulk/trimmed", "bulk/deleted", "bulk/expired"];
  for (const log of bulk) await client.logs.create(log);
  const acknowledged: Acknowledged = new Map();
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all([
      ...small.map((log) => append(client, acknowledged, { log })),
      ...bulk.map((log) =>
        append(client, acknowledged, {
          log,
          count: BULK_COUNT,
          bytes: BULK_BYTES,
        })
      ),
    ]);
  }
  return acknowledged;
}

async function append(
  client: ProglogClient,
  acknowledged: Acknowledged,
  { log, count = 1, bytes = SMALL_BYTES }: {
    log: string;
    count?: number;
    bytes?: number;
  },
) {
  const known = acknowledged.get(log) ?? [];
  acknowledged.set(log, known);
  const values = Array.from(
    { length: count },
    // Packing must not free the disks by compressing the records.
    (_, n) => randomText(`${log}:${known.length + n}`, bytes),
  );
  const { offset } = await client.produce(values, { log });
  for (const [n, value] of values.entries()) known[offset + n] = value;
}

/**
 * Fills the disks, then appends to a log without retention until the cluster
 * returns `disk_full`.
 */
async function writeUntilFull(
  cluster: Cluster,
  acknowledged: Acknowledged,
  fillDisks: () => void,
) {
  await using client = clusterClient(cluster, { timeoutMs: 3_000 });
  await until("the cluster rejects records", async () => {
    // The previous trim or deletion may still be freeing space.
    fillDisks();
    try {
      await append(client, acknowledged, { log: "kept/0", bytes: 8_000 });
      return false;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return error.code === "disk_full";
    }
  }, RECOVERY_MS);
}

async function untilWritable(cluster: Cluster) {
  for (const name of NAMES) {
    await until(
      `${name} accepts records`,
      async () => (await cluster.logStatus(name))?.append_blocked === "",
      RECOVERY_MS,
    );
  }
  await cluster.run("produce", "works again");
}

async function checkNode(
  cluster: Cluster,
  name: string,
  acknowledged: Acknowledged,
) {
  for (const [log, expected] of acknowledged) {
    const { lowestOffset, values } = await readRetained(cluster, name, { log });
    const where = `${log} on ${name}`;
    if (log.startsWith("sized/")) {
      // The overhead of an entry is smaller than its record.
      const countMin = SIZE_LIMIT_BYTES / (2 * SMALL_BYTES);
      assert.ok(lowestOffset > 0 && values.length >= countMin, where);
    } else assert.equal(lowestOffset, log === "bulk/trimmed" ? 90 : 0, where);
    // The array has holes where the outcome of a request was unknown.
    expected.forEach((value, offset) => {
      if (offset < lowestOffset) return;
      assert.ok(values[offset - lowestOffset] === value, `${where}: ${offset}`);
    });
  }
}
