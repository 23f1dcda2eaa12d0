// deno-lint-ignore-file no-console
/**
 * Compares proglog's work queues with BullMQ on Redis. Both process the same
 * jobs in alternating bursts, with 64 workers in this process. Requires
 * `redis-server` on the PATH.
 *
 * Usage: `deno run -A --no-lock tests/bench/peers/queues.ts [JOBS] [ROUNDS]`
 */
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createClient } from "../../../net/client/mod.ts";
import { freePort } from "../../support/free_port.ts";
import { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { Workspace } from "../../e2e/support/process.ts";
import { describeMachine, median } from "../results.ts";
import { readVersion, ServerProcess } from "./server_process.ts";

const BULLMQ = "bullmq@6.9.0";
const IOREDIS = "ioredis@6.2.0";
const WORKERS = 64;
const VALUE = "x".repeat(100);

/**
 * The parts of BullMQ's API that are used. The package is imported dynamically.
 */
interface BullMq {
  readonly Queue: new (name: string, options: object) => {
    addBulk(jobs: readonly object[]): Promise<unknown>;
    close(): Promise<void>;
  };
  readonly Worker: new (
    name: string,
    handler: () => Promise<void>,
    options: object,
  ) => { close(): Promise<void> };
}

interface Redis {
  readonly Redis: new (port: number, options: object) => {
    disconnect(): void;
  };
}

/**
 * Processes `jobs` jobs and returns the jobs per second, from the worker's
 * start to the last result.
 */
type Burst = (jobs: number) => Promise<number>;

async function benchProglog(
  client: ProglogClient,
  jobs: number,
): Promise<number> {
  const log = `jobs-${crypto.randomUUID()}`;
  await client.logs.create(log);
  await client.produce(Array(jobs).fill(VALUE), { log });
  const stop = new AbortController();
  let left = jobs;
  const startMs = performance.now();
  await client.work({
    ...{ log, queue: "bench", concurrency: WORKERS, signal: stop.signal },
  }).run(async (job) => {
    await job.done();
    if (--left === 0) stop.abort();
  });
  return jobs * 1_000 / (performance.now() - startMs);
}

async function benchBullMq(
  { Queue, Worker }: BullMq,
  port: number,
  jobs: number,
): Promise<number> {
  const name = `jobs-${crypto.randomUUID()}`;
  const connection = new ioredis.Redis(port, { maxRetriesPerRequest: null });
  const queue = new Queue(name, { connection });
  await queue.addBulk(Array(jobs).fill({ name: "job", data: VALUE }));
  const ended = Promise.withResolvers<void>();
  let left = jobs;
  const startMs = performance.now();
  const worker = new Worker(name, () => {
    if (--left === 0) ended.resolve();
    return Promise.resolve();
  }, { connection, concurrency: WORKERS });
  await ended.promise;
  // Closing waits for the last results to be stored.
  await worker.close();
  const rate = jobs * 1_000 / (performance.now() - startMs);
  await queue.close();
  connection.disconnect();
  return rate;
}

async function startRedis(fsync: "always" | "everysec") {
  const port = await freePort();
  const server = await ServerProcess.start({
    command: "redis-server",
    port,
    args: (directory) => [
      ...["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory],
      ...["--appendonly", "yes", "--appendfsync", fsync, "--save", ""],
      ...["--maxmemory-policy", "noeviction"],
    ],
  });
  return { server, port };
}

async function compare(bursts: Readonly<Record<string, Burst>>) {
  const [jobs = 5_000, rounds = 5] = Deno.args.map(Number);
  const rates = new Map<string, number[]>();
  for (let round = 0; round <= rounds; round++) {
    for (const [name, burst] of Object.entries(bursts)) {
      const rate = await burst(jobs);
      // Round 0 is a warm-up.
      if (round > 0) rates.set(name, [...rates.get(name) ?? [], rate]);
    }
  }
  const [first = []] = rates.values();
  for (const [name, all] of rates) {
    const ratios = first.map((rate, n) => rate / (all[n] ?? NaN));
    const [rate, ratio] = [median(all).toFixed(0), median(ratios).toFixed(2)];
    console.log(`${name}: ${rate} jobs/s; proglog is ${ratio} times as fast`);
  }
}

const bullMq: BullMq = await import(`npm:${BULLMQ}`);
const ioredis: Redis = await import(`npm:${IOREDIS}`);
console.log(describeMachine());
await Workspace.use(async (workspace) => {
  const agent = await workspace.agent({ args: ["--insecure"] });
  await using client = createClient({
    addrs: [`127.0.0.1:${agent.rpcPort}`],
    tls: undefined,
    timeoutMs: 30_000,
  });
  const cluster = await Cluster.start(workspace);
  await using threeNodeClient = clusterClient(cluster);
  const synced = await startRedis("always");
  const everySecond = await startRedis("everysec");
  const redis = `${BULLMQ} on Redis ${readVersion("redis-server")}`;
  try {
    await compare({
      "proglog, synced": (jobs) => benchProglog(client, jobs),
      "proglog, three nodes with TLS": (jobs) =>
        benchProglog(threeNodeClient, jobs),
      [`${redis}, synced`]: (jobs) => benchBullMq(bullMq, synced.port, jobs),
      [`${redis}, synced each second`]: (jobs) =>
        benchBullMq(bullMq, everySecond.port, jobs),
    });
  } finally {
    await synced.server.stop();
    await everySecond.server.stop();
  }
});
