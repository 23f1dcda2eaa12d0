/** The rows of the storage benchmark that use an archive in MinIO on loopback. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { type AddressInfo, connect as dial, createServer } from "node:net";
import { runArchiveScenario } from "../../e2e/support/archive_scenario.ts";
import { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { GeneratedLog } from "../../e2e/support/generated_log.ts";
import { until } from "../../e2e/support/process.ts";
import {
  destroyNodes,
  enableArchive,
  minioArchive,
  PACKS,
  restoreNode,
  runStorage,
  SEGMENTS,
  STORAGE_TIMEOUT_MS,
  sumFileSizes,
  untilBackedUp,
} from "../../e2e/support/storage.ts";
import { startMinio } from "../../support/minio.ts";
import {
  connect,
  forEachConcurrently,
  formatNumber,
  jsonEvents,
  MB,
  MIB,
  restartAgent,
  type RowContext,
  timeSeconds,
  watchMemory,
} from "./row.ts";

const VALUE_BYTES = 16_000;
/** The number of places at which `verifySamples` reads a log. */
const SAMPLE_COUNT = 100;

/**
 * Measures the time until a new node, and then a restored one, serves the oldest
 * and the newest record of 10 GB. The settings are the defaults, so the newest
 * gibibyte is in segments, which the node must copy or replay.
 */
export async function measureJoinAndRestore(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  await using minio = await startMinio();
  const archive = minioArchive(minio);
  const localBytes = Math.round(1024 * MIB * scale);
  const scaledFlags = [
    ...["--local-bytes", `${localBytes}`],
    ...["--segment-bytes-max", `${Math.round(localBytes / 4)}`],
  ];
  const cluster = await Cluster.prepare(workspace, {
    count: 2,
    env: () => archive.env,
    args: () => scale === 1 ? [] : scaledFlags,
  });
  const [first = "", second = ""] = cluster.names;
  await cluster.launch(first, ["--bootstrap"]);
  await enableArchive(cluster, archive);
  const log = GeneratedLog.random("default", VALUE_BYTES);
  {
    await using client = clusterClient(cluster, {
      names: [first],
      timeoutMs: STORAGE_TIMEOUT_MS,
    });
    await log.append(client, 10_000 * MB * scale);
  }
  const sizeOf = (name: string) =>
    sumFileSizes(cluster.dataDirectory(name), SEGMENTS);
  const isPacked = () => sizeOf(first) <= 1.25 * localBytes;
  await until("packing has caught up", isPacked, STORAGE_TIMEOUT_MS);
  await untilBackedUp(cluster);

  const measure = async (
    what: string,
    name: string,
    start: () => Promise<unknown>,
  ) => {
    const seconds = await timeSeconds(async () => {
      await start();
      await untilServing(cluster, name);
      await log.verify(cluster.address(name), { to: 1 });
      await log.verify(cluster.address(name), { from: log.count - 1 });
    });
    const note = `${formatNumber(sizeOf(name) / MB)} MB of segments`;
    await verifySamples(log, cluster, name);
    assert.equal(sumFileSizes(cluster.dataDirectory(name), PACKS), 0);
    const work = `${what} serves ${formatNumber(log.bytes / 1e9)} GB`;
    report({ work, value: seconds, unit: "s", note });
  };
  const join = ["--join", cluster.seed(first)];
  await measure("a new node", second, () => cluster.launch(second, join));
  await destroyNodes(cluster, cluster.names);
  await measure("a restore", first, () => restoreNode(cluster, first, archive));

  /** Waits until a node has applied the last record. */
  function untilServing(cluster: Cluster, name: string): Promise<void> {
    return until(`${name} has the last record`, async () => {
      const status = await cluster.logStatus(name);
      return Number(status?.next_offset) === log.count;
    }, STORAGE_TIMEOUT_MS);
  }
}

/** Verifies ten records at each of `SAMPLE_COUNT` evenly spaced offsets. */
async function verifySamples(
  log: GeneratedLog,
  cluster: Cluster,
  name: string,
) {
  for (let n = 0; n < SAMPLE_COUNT; n++) {
    const from = Math.floor(log.count * n / SAMPLE_COUNT);
    const to = Math.min(log.count, from + 10);
    await log.verify(cluster.address(name), { from, to });
  }
}

/** Reads 1 GB of incompressible records that only the archive has. */
export async function measureRead(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  await using minio = await startMinio();
  const archive = minioArchive(minio);
  const env = () => archive.env;
  const cluster = await Cluster.start(workspace, { count: 1, env });
  const [name = ""] = cluster.names;
  await enableArchive(cluster, archive);
  await using client = connect(cluster);
  const log = GeneratedLog.random("default", VALUE_BYTES);
  await log.append(client, 1_000 * MB * scale);
  await runStorage(cluster, "cluster", "pack");
  await untilBackedUp(cluster);
  const agent = await restartAgent(cluster);
  const localBytes = sumFileSizes(cluster.dataDirectory(name), "groups/**");
  assert.ok(localBytes < log.bytes / 10, `${localBytes} bytes are on disk`);

  let seconds = 0;
  const { beforeMib, peakMib } = await watchMemory(agent, async () => {
    seconds = await timeSeconds(() => log.verify(cluster.address(name)));
  });
  const work = `read ${formatNumber(log.bytes / MB)} MB from MinIO`;
  const value = log.bytes / MB / seconds;
  report({ work, value, unit: "MB/s" });
  report({
    work: `${work}, growth of memory`,
    value: peakMib - beforeMib,
    unit: "MiB",
    goal: ["at most", 256],
    note: `peak ${formatNumber(peakMib)} MiB`,
  });
}

/**
 * Counts the PUT requests that pack 100,000 logs of one record each, and those
 * that rewrite them after a hundredth of the logs is deleted.
 */
export async function measureTinyLogs(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  await using minio = await startMinio();
  await using proxy = await startCountingProxy(minio.endpoint);
  const archive = minioArchive(minio, proxy.endpoint);
  const env = () => archive.env;
  const cluster = await Cluster.start(workspace, { count: 1, env });
  await enableArchive(cluster, archive);
  await using client = connect(cluster);
  // The default log counts too.
  const count = Math.round(100_000 * scale) - 1;
  const valueAt = jsonEvents();
  const nameOf = (n: number) => `tiny/${n}`;
  await forEachConcurrently(count, async (n) => {
    await client.logs.create(nameOf(n));
    await client.produce(valueAt(n), { log: nameOf(n) });
  });
  const countPuts = async () => {
    await untilBackedUp(cluster);
    const before = proxy.putCount();
    await runStorage(cluster, "cluster", "pack");
    assert.ok(proxy.putCount() > before, "the proxy saw no PUT");
    return proxy.putCount() - before;
  };
  const packPuts = await countPuts();
  const deletedCount = Math.floor(count / 100);
  await forEachConcurrently(
    deletedCount,
    (n) => client.logs.delete(nameOf(100 * n)),
  );
  const rewritePuts = await countPuts();
  await forEachConcurrently(count, async (n) => {
    if (n % 100 === 0 && n < 100 * deletedCount) return;
    const records = await Array.fromAsync(client.records({ log: nameOf(n) }));
    assert.equal(records.length, 1, nameOf(n));
    assert.equal(Buffer.compare(records[0]!.value, valueAt(n)), 0, nameOf(n));
  });
  const logs = `${formatNumber(count + 1)} logs`;
  report({ work: `pack ${logs}`, value: packPuts, unit: "PUTs" });
  report({ work: `rewrite ${logs}`, value: rewritePuts, unit: "PUTs" });
}

/** Starts a TCP proxy for an HTTP server that counts PUT requests. */
async function startCountingProxy(endpoint: string) {
  const { hostname: host, port } = new URL(endpoint);
  const sockets = new Set<{ destroy(): void }>();
  let putCount = 0;
  const server = createServer((client) => {
    const upstream = dial({ host, port: Number(port) });
    // Requests are not pipelined, so each starts a chunk.
    client.on("data", (chunk: Buffer) => {
      if (chunk.toString("latin1", 0, 5) === "PUT /") putCount++;
    });
    for (
      const [from, to] of [[client, upstream], [upstream, client]] as const
    ) {
      sockets.add(from);
      from.on("error", () => to.destroy()).pipe(to);
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    putCount: () => putCount,
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), "close");
    },
  };
}

/** Runs the acceptance scenario with 5 GB of records on disks of 500 MB. */
export async function runAcceptance(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  await using minio = await startMinio();
  const [totalMb, diskMb] = [5_000 * scale, 500 * scale];
  const sizes = `${formatNumber(totalMb)} MB on ${
    formatNumber(diskMb)
  } MB disks`;
  await runArchiveScenario(workspace, {
    archive: minioArchive(minio),
    totalBytes: totalMb * MB,
    diskBytes: Math.round(diskMb * MB),
    limit: "tmpfs",
    freezeMs: Math.max(1_000, 15_000 * scale),
    async step(name, run) {
      const value = await timeSeconds(run);
      report({ work: `${sizes}: ${name}`, value, unit: "s", note: "passed" });
    },
  });
}
