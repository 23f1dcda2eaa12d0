// deno-lint-ignore-file no-console
/**
 * Compares proglog's work queues with BullMQ on Redis. Both process the same
 * jobs in alternating bursts, with 64 workers in this process. A second comparison
 * uses IDs and results, and also times the adds. Requires `redis-server` on the PATH.
 *
 * Usage: `deno task bench queues [JOBS] [ROUNDS]`
 */
import assert from "node:assert/strict";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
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
const VALUE_BYTES = 100;

/**
 * The parts of BullMQ's API that are used. The package is imported dynamically.
 */
interface BullMq {
  readonly Queue: new (name: string, options: object) => {
    addBulk(jobs: readonly object[]): Promise<unknown>;
    add(name: string, data: string, options: object): Promise<unknown>;
    getJob(id: string): Promise<{ readonly returnvalue: unknown }>;
    getCompletedCount(): Promise<number>;
    close(): Promise<void>;
  };
  readonly Worker: new (
    name: string,
    handler: (job: { readonly data: string }) => Promise<unknown>,
    options: object,
  ) => { close(): Promise<void> };
}

interface Redis {
  readonly Redis: new (port: number, options: object) => {
    disconnect(): void;
  };
}

/** The outcome of a burst. */
interface BurstResult {
  /** The time from the worker's start to the last result. */
  readonly elapsedMs: number;
  /** The values that the handlers received or stored as results, in any order. */
  readonly received: readonly string[];
  /** The number of jobs that the server has not recorded as completed. */
  readonly unfinished: number;
}

/** A function that enqueues one job for each value and processes all of them. */
type Burst = (values: readonly string[]) => Promise<BurstResult>;

async function benchProglog(
  client: ProglogClient,
  values: readonly string[],
): Promise<BurstResult> {
  const log = `jobs-${crypto.randomUUID()}`;
  await client.logs.create(log);
  await client.produce(values, { log });
  const stop = new AbortController();
  const decoder = new TextDecoder();
  const received: string[] = [];
  const startMs = performance.now();
  await client.work({
    ...{ log, queue: "bench", concurrency: WORKERS, signal: stop.signal },
  }).run(async (job) => {
    await job.done();
    received.push(decoder.decode(job.value));
    if (received.length === values.length) stop.abort();
  });
  const elapsedMs = performance.now() - startMs;
  const [queue] = await Array.fromAsync(client.queues.list({ log }));
  assert.ok(queue !== undefined, "the queue does not exist");
  return { elapsedMs, received, unfinished: queue.open + queue.dead };
}

async function benchBullMq(
  { Queue, Worker }: BullMq,
  port: number,
  values: readonly string[],
): Promise<BurstResult> {
  const name = `jobs-${crypto.randomUUID()}`;
  const connection = new ioredis.Redis(port, { maxRetriesPerRequest: null });
  const queue = new Queue(name, { connection });
  await queue.addBulk(values.map((data) => ({ name: "job", data })));
  const ended = Promise.withResolvers<void>();
  const received: string[] = [];
  const startMs = performance.now();
  const worker = new Worker(name, ({ data }) => {
    received.push(data);
    if (received.length === values.length) ended.resolve();
    return Promise.resolve();
  }, { connection, concurrency: WORKERS });
  await ended.promise;
  // Closing waits for the last results to be stored.
  await worker.close();
  const elapsedMs = performance.now() - startMs;
  const unfinished = values.length - await queue.getCompletedCount();
  await queue.close();
  connection.disconnect();
  return { elapsedMs, received, unfinished };
}

/** Returns the ID of the job with a value. BullMQ rejects an ID that is a number. */
function toId(value: string): string {
  return `job-${Number(value)}`;
}

/** Makes one call for each job, from as many callers as there are workers. */
function forEachJob(
  values: readonly string[],
  call: (value: string) => Promise<unknown>,
): Promise<void> {
  return forEachConcurrently(
    values,
    WORKERS,
    async (value) => void await call(value),
  );
}

async function benchProglogResults(
  client: ProglogClient,
  values: readonly string[],
): Promise<BurstResult> {
  const queue = client.queue<string, { sent: string }>(
    `jobs-${crypto.randomUUID()}`,
  );
  await queue.open();
  const ended = Promise.withResolvers<void>();
  let count = 0;
  const startMs = performance.now();
  const worker = queue.work(({ data }) => {
    if (++count === values.length) ended.resolve();
    return { sent: data };
  }, { concurrency: WORKERS });
  await forEachJob(values, (value) => queue.add(value, { id: toId(value) }));
  await ended.promise;
  await worker.close();
  const elapsedMs = performance.now() - startMs;
  const received: string[] = [];
  await forEachJob(
    values,
    async (value) =>
      received.push((await queue.get(toId(value)))?.result?.sent ?? ""),
  );
  return { elapsedMs, received, unfinished: values.length - count };
}

async function benchBullMqResults(
  { Queue, Worker }: BullMq,
  port: number,
  values: readonly string[],
): Promise<BurstResult> {
  const name = `jobs-${crypto.randomUUID()}`;
  const connection = new ioredis.Redis(port, { maxRetriesPerRequest: null });
  const queue = new Queue(name, { connection });
  await queue.getCompletedCount();
  const ended = Promise.withResolvers<void>();
  let count = 0;
  const startMs = performance.now();
  const worker = new Worker(name, ({ data }) => {
    if (++count === values.length) ended.resolve();
    return Promise.resolve({ sent: data });
  }, { connection, concurrency: WORKERS });
  await forEachJob(
    values,
    (value) => queue.add("job", value, { jobId: toId(value) }),
  );
  await ended.promise;
  await worker.close();
  const elapsedMs = performance.now() - startMs;
  const received: string[] = [];
  await forEachJob(
    values,
    async (value) =>
      received.push(Object((await queue.getJob(toId(value))).returnvalue).sent),
  );
  await queue.close();
  connection.disconnect();
  return { elapsedMs, received, unfinished: values.length - count };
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
  // The values are distinct and sorted, so a lost or repeated job is detected.
  const values = Array.from(
    { length: jobs },
    (_, n) => `${n}`.padStart(VALUE_BYTES, "0"),
  );
  const rates = new Map<string, number[]>();
  for (let round = 0; round <= rounds; round++) {
    for (const [name, burst] of Object.entries(bursts)) {
      const { elapsedMs, received, unfinished } = await burst(values);
      assert.deepEqual(received.toSorted(), values, `${name}: jobs received`);
      assert.equal(unfinished, 0, `${name}: unfinished jobs`);
      const rate = jobs * 1_000 / elapsedMs;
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
      "proglog, synced": (values) => benchProglog(client, values),
      "proglog, three nodes with TLS": (values) =>
        benchProglog(threeNodeClient, values),
      [`${redis}, synced`]: (values) =>
        benchBullMq(bullMq, synced.port, values),
      [`${redis}, synced each second`]: (values) =>
        benchBullMq(bullMq, everySecond.port, values),
    });
    await compare({
      "proglog, synced, with IDs and results": (values) =>
        benchProglogResults(client, values),
      [`${redis}, synced, with IDs and results`]: (values) =>
        benchBullMqResults(bullMq, synced.port, values),
    });
  } finally {
    await synced.server.stop();
    await everySecond.server.stop();
  }
});
