/** The rows of the storage benchmark that keep packs on the agents' own disks. */
import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { GeneratedLog } from "../../e2e/support/generated_log.ts";
import {
  mountSmallDisks,
  runStorage,
  sumFileSizes,
} from "../../e2e/support/storage.ts";
import { run } from "../rig/processes.ts";
import {
  connect,
  formatNumber,
  jsonEvents,
  MB,
  MIB,
  packAll,
  readProcField,
  type RowContext,
} from "./row.ts";

const VALUE_BYTES = 16_000;

/**
 * Measures the bytes written to disk and sent by the leader for each byte of a
 * busy log that retains 8 MiB, beside 500 MiB of kept records.
 */
export async function measureAmplification(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  const mib = (count: number) => Math.round(count * scale * MIB);
  const cluster = await Cluster.start(workspace, {
    args: () => ["--segment-bytes-max", `${mib(32)}`],
  });
  await using client = connect(cluster);
  const kept = GeneratedLog.random("kept", VALUE_BYTES);
  const busy = GeneratedLog.random("busy", VALUE_BYTES);
  await client.logs.create(kept.name);
  await client.logs.create(busy.name, { retentionBytes: mib(8) });
  await kept.append(client, mib(500));
  await runStorage(cluster, "cluster", "pack");

  const leader = await cluster.leader();
  const before = await readCounters(cluster, leader);
  await busy.append(client, mib(700));
  await verifyEveryNode(cluster, client, [busy], { lastOnly: true });
  const after = await readCounters(cluster, leader);
  assert.equal(await cluster.leader(), leader, "the leader changed");
  await verifyEveryNode(cluster, client, [kept, busy]);
  const written = after.written.map((bytes, n) => bytes - before.written[n]!);
  const work = `per new byte, beside ${formatNumber(500 * scale)} MiB in packs`;
  report({
    work: `bytes written ${work}, worst node`,
    value: Math.max(...written) / busy.bytes,
    unit: "",
    goal: ["at most", 1.2],
  });
  report({
    work: `bytes sent by the leader ${work}`,
    value: (after.sent - before.sent) / busy.bytes,
    unit: "",
    goal: ["at most", 2.2],
  });
}

/**
 * Returns the kernel's counts of the bytes that each agent has written to disk,
 * and that the leader has sent on its open TCP connections.
 */
async function readCounters(cluster: Cluster, leader: string) {
  const agents = cluster.names.map((name) => cluster.agent(name));
  const filter = agents
    .map(({ rpcPort }) => `sport = :${rpcPort} or dport = :${rpcPort}`);
  const sockets = await run(["ss", "-tinpHO", filter.join(" or ")]);
  const sent = sockets.split("\n")
    .filter((line) => line.includes(`pid=${cluster.agent(leader).pid},`))
    .map((line) => Number(/bytes_acked:(\d+)/.exec(line)?.[1] ?? 0))
    .reduce((sum, bytes) => sum + bytes, 0);
  const written = agents.map(({ pid }) =>
    readProcField(pid, "io", "write_bytes")
  );
  return { sent, written };
}

/** Verifies the retained records of logs, or only the last of each, on every node. */
async function verifyEveryNode(
  cluster: Cluster,
  client: ProglogClient,
  logs: readonly GeneratedLog[],
  { lastOnly = false } = {},
): Promise<void> {
  for (const log of logs) {
    const { retentionBytes } = await client.logs.describe(log.name);
    // Half of the limit leaves room for the overhead that retention counts.
    const retained = retentionBytes !== "default"
      ? Math.ceil(retentionBytes / 2 / VALUE_BYTES)
      : log.count;
    const from = Math.max(0, log.count - (lastOnly ? 1 : retained));
    await Promise.all(
      cluster.names.map((name) => log.verify(cluster.address(name), { from })),
    );
  }
}

/** The shares of the disk, in percent, at which writes are tried. */
const LIVE_SHARES = [70, 80, 85];

/**
 * Finds the share of a 500 MB disk, up to the goal, that incompressible kept records can take,
 * while a busy log continues to write a fifth of the disk's size. The records of
 * both logs share the segments.
 */
export async function measureLiveShare(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  const diskBytes = Math.round(500 * MB * scale);
  await using disks = await mountSmallDisks(workspace, diskBytes);
  const { dataDirectory } = disks;
  const cluster = await Cluster.start(workspace, { dataDirectory });
  const { blocks, bsize } = statfsSync(dataDirectory(cluster.names[0]!));
  await using client = clusterClient(cluster, { timeoutMs: 15_000 });
  const kept = GeneratedLog.random("kept", VALUE_BYTES);
  const busy = GeneratedLog.random("busy", VALUE_BYTES);
  await client.logs.create(kept.name);
  await client.logs.create(busy.name, { retentionBytes: diskBytes / 500 });
  const options = { batchBytes: diskBytes / 2_000 };
  let passed = { percent: 0, stallMs: 0 };
  for (const percent of LIVE_SHARES) {
    const missingBytes = blocks * bsize * percent / 100 - kept.bytes;
    const outcomes = await Promise.allSettled([
      kept.append(client, missingBytes, options),
      busy.append(client, missingBytes, options)
        .then(() => busy.append(client, diskBytes / 5, options)),
    ]);
    const errors = outcomes.flatMap((outcome) => outcome["reason"] ?? []);
    assert.ifError(errors.find((error) => !isProglogError(error, "disk_full")));
    if (errors.length > 0) break;
    const stallMs = Math.max(kept.stallMaxMs, busy.stallMaxMs);
    passed = { percent, stallMs };
  }
  for (const name of cluster.names) {
    await kept.verify(cluster.address(name), { to: kept.count });
  }
  report({
    work: `live share of ${formatNumber(diskBytes / MB)} MB disks with writes`,
    value: passed.percent,
    unit: "%",
    goal: ["at least", 85],
    note: `of ${LIVE_SHARES.join(", ")} tried; longest stall ${
      formatNumber(passed.stallMs)
    } ms`,
  });
}

/** Compares the size of a million JSON events on disk before and after packing. */
export async function measureCompression(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  const cluster = await Cluster.start(workspace, { count: 1 });
  const [name = ""] = cluster.names;
  await using client = connect(cluster);
  const events = new GeneratedLog("default", jsonEvents());
  await events.append(client, 115 * MB * scale, { batchBytes: 16_000 });
  await packAll(client);
  await events.verify(cluster.address(name));
  // A clean stop removes the space that is allocated ahead of the active segment.
  await cluster.agent(name).stop("SIGTERM");
  const storedBytes = sumFileSizes(cluster.dataDirectory(name), "groups/**");
  report({
    work: `${
      formatNumber(events.count)
    } JSON events on disk, against their size`,
    value: 100 * storedBytes / events.bytes,
    unit: "%",
    goal: ["at most", 20],
    note: `${formatNumber(storedBytes / MB)} MB`,
  });
}

/** The time for which the append rate is measured without packing, twice. */
const BASELINE_MS = 3_000;
/** The longest time for which the append rate is measured during packing. */
const PACKING_MS = 8_000;

/**
 * Compares the rate of 64 small appends in flight while three agents pack 300 MB
 * of JSON events with the rate before and after.
 */
export async function measureAppendRate(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  const cluster = await Cluster.start(workspace);
  await using client = connect(cluster);
  const old = new GeneratedLog("old", jsonEvents());
  const hot = GeneratedLog.random("hot", 128);
  for (const { name } of [old, hot]) await client.logs.create(name);
  await old.append(client, 300 * MB * scale);
  const baselineMs = BASELINE_MS * Math.min(1, 10 * scale);
  await appendFor(client, hot, { durationMs: baselineMs / 3 });
  const before = await appendFor(client, hot, { durationMs: baselineMs });
  let isPacked = false;
  const [during] = await Promise.all([
    appendFor(client, hot, { durationMs: PACKING_MS, isDone: () => isPacked }),
    packAll(client).finally(() => isPacked = true),
  ]);
  const after = await appendFor(client, hot, { durationMs: baselineMs });
  await verifyEveryNode(cluster, client, [old, hot]);
  report({
    work: "append rate during packing, against without",
    value: 100 * during.rate / ((before.rate + after.rate) / 2),
    unit: "%",
    note: [before, during, after].map(({ rate }) => formatNumber(rate))
      .join(", ") + " per second before, during and after",
  });
  report({
    work: `longest pause in ${formatNumber(during.seconds)} s of packing`,
    value: during.pauseMs,
    unit: "ms",
    note: `${formatNumber(Math.max(before.pauseMs, after.pauseMs))} ms without`,
  });
}

/**
 * Keeps 64 single-record appends in flight. Returns their rate and the longest
 * time between two acknowledgements.
 */
async function appendFor(
  client: ProglogClient,
  log: GeneratedLog,
  { durationMs, isDone = () => false }: {
    durationMs: number;
    isDone?: () => boolean;
  },
) {
  await using producer = client.producer({ log: log.name });
  const firstOffset = log.count;
  const startMs = performance.now();
  let [lastAckMs, pauseMs] = [startMs, 0];
  await Promise.all(Array.from({ length: 64 }, async () => {
    while (lastAckMs - startMs < durationMs && !isDone()) {
      await producer.send(log.valueAt(log.count++));
      const nowMs = performance.now();
      pauseMs = Math.max(pauseMs, nowMs - lastAckMs);
      lastAckMs = nowMs;
    }
  }));
  const seconds = (lastAckMs - startMs) / 1_000;
  return { rate: (log.count - firstOffset) / seconds, pauseMs, seconds };
}
