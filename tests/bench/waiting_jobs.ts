// deno-lint-ignore-file no-console
/**
 * Measures what waiting and failing jobs cost, on one agent with default settings. Each
 * rate alternates with the same work in a queue without such jobs.
 *
 * Usage: `deno task bench waiting-jobs waiting|failing [JOBS] [ROUNDS]`
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { DAY_MS } from "../../core/timing/time.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { describeMachine, median } from "./results.ts";

const QUEUE = "bench";
const CONCURRENCY = 1_000;
const BURST_JOBS = 50_000;
const BATCH_JOBS = 5_000;
const VALUE = "x".repeat(100);
const HANG_MS = 3_600_000;

const [name, jobsText = "1000000", roundsText = "3"] = Deno.args;
const [jobCount, rounds] = [Number(jobsText), Number(roundsText)];

/** Runs a worker until it has ended `count` jobs, and returns their rate. */
async function work(
  client: ProglogClient,
  log: string,
  count: number,
  end = (job) => job.done(),
) {
  const stop = new AbortController();
  let ended = 0;
  const startMs = performance.now();
  await client.work({
    log,
    queue: QUEUE,
    concurrency: CONCURRENCY,
    signal: stop.signal,
  })
    .run(async (job) => {
      await end(job);
      if (++ended === count) stop.abort();
    });
  return count * 1_000 / (performance.now() - startMs);
}

async function add(client: ProglogClient, log: string, count: number) {
  for (let left = count; left > 0; left -= BATCH_JOBS) {
    await client.produce(Array(Math.min(left, BATCH_JOBS)).fill(VALUE), {
      log,
    });
  }
}

async function describe(client: ProglogClient, log: string) {
  return (await Array.fromAsync(client.queues.list({ log })))[0];
}

function report(
  what: string,
  pairs: readonly (readonly number[])[],
  unit: string,
) {
  const [own, other] = [0, 1].map((at) =>
    median(pairs.map((pair) => pair[at]))
  );
  const ratio = median(pairs.map(([a, b]) => a / b));
  console.log(
    `${what}: ${own.toFixed(1)} against ${other.toFixed(1)} ${unit}, ratio ${
      ratio.toFixed(2)
    }`,
  );
}

function readPeakMib(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1024);
}

/** Mixes jobs with random delays of up to 30 days with as many that finish. */
async function fillWithWaitingJobs(client: ProglogClient, log: string) {
  const random = new SeededRandom(1);
  const worked = work(client, log, jobCount);
  for (let added = 0; added < jobCount; added += BATCH_JOBS) {
    const records = Array.from({
      length: Math.min(BATCH_JOBS, jobCount - added),
    }, () => {
      const dueMs = Date.now() + DAY_MS + random.below(29 * 86_400) * 1_000;
      return [{ value: VALUE, headers: { "proglog-not-before": `${dueMs}` } }, {
        value: VALUE,
      }];
    });
    await client.produce(records.flat(), { log });
  }
  console.log(
    `${Math.round(await worked)} jobs/s ran between as many delayed ones`,
  );
  await until(
    "all delayed jobs are counted",
    async () => (await describe(client, log)).delayed === jobCount,
    HANG_MS,
  );
}

async function benchWaiting(workspace: Workspace) {
  const options = { args: ["--insecure"] };
  let agent = await workspace.agent(options);
  const { rpcPort } = agent;
  await using client = connect(rpcPort);
  for (const log of ["waiting", "empty"]) await client.logs.create(log);
  await fillWithWaitingJobs(client, "waiting");
  const rates = [];
  for (let round = 0; round < rounds; round++) {
    const pair = [];
    for (const log of ["waiting", "empty"]) {
      await add(client, log, BURST_JOBS);
      pair.push(await work(client, log, BURST_JOBS));
    }
    rates.push(pair);
  }
  report(`new jobs behind ${jobCount} waiting ones`, rates, "jobs/s");
  console.log(`peak memory of the agent: ${readPeakMib(agent.pid)} MiB`);

  // One job is due in the store, and one on the main line.
  await client.produce("stored", { log: "waiting", delayMs: 65_000 });
  const dueAtMs = Date.now() + 65_000;
  await add(client, "waiting", 1);
  await work(client, "waiting", 1, async (job) => {
    await until(
      "the job is due soon",
      () => Date.now() > dueAtMs - 1_000,
      HANG_MS,
    );
    await job.done();
  });
  await add(client, "waiting", 1);
  await agent.stop("SIGKILL");
  agent = await workspace.agent(options);
  await using restarted = connect(agent.rpcPort);
  await restarted.logs.describe("waiting");
  await until("the job is due", () => Date.now() > dueAtMs, HANG_MS);
  const delayMs = 2_000 / await work(restarted, "waiting", 2);
  console.log(
    `after a restart, the due jobs had ended in ${Math.round(delayMs)} ms`,
  );
}

async function benchFailing(workspace: Workspace) {
  await using client = connect(
    (await workspace.agent({ args: ["--insecure"] })).rpcPort,
  );
  const [deaths, retries, lookups] = [[], [], []];
  for (let round = 0; round < rounds; round++) {
    const [good, bad] = [`good-${round}`, `bad-${round}`];
    for (const log of [good, bad]) {
      await client.logs.create(log);
      await add(client, log, jobCount);
    }
    const successRate = await work(client, good, jobCount);
    let startMs = performance.now();
    await work(client, bad, jobCount, (job) => job.dead("503"));
    await until(
      "all letters are written",
      async () => (await describe(client, bad)).open === 0,
      HANG_MS,
    );
    deaths.push([
      jobCount * 1_000 / (performance.now() - startMs),
      successRate,
    ]);
    lookups.push([
      await timeLookups(client, bad, "dead"),
      await timeLookups(client, good, "done"),
    ]);
    startMs = performance.now();
    await client.queues.requeue(bad);
    retries.push([
      jobCount * 1_000 / (performance.now() - startMs),
      successRate,
    ]);
    const rerunRate = await work(client, bad, jobCount);
    console.log(`${Math.round(rerunRate)} retried jobs/s ran`);
  }
  report(`${jobCount} jobs die, against successes`, deaths, "jobs/s");
  report("all are retried, against successes", retries, "jobs/s");
  report("the lookup of a dead job, against a done one", lookups, "ms");
}

/** Returns the median time of a lookup of jobs throughout a queue. */
async function timeLookups(client: ProglogClient, log: string, state: string) {
  const timesMs = [];
  for (let n = 0; n < 200; n++) {
    const startMs = performance.now();
    const job = await client.queues.job({
      log,
      queue: QUEUE,
      offset: Math.floor(jobCount * n / 200),
    });
    timesMs.push(performance.now() - startMs);
    assert.equal(job.state, state);
  }
  return median(timesMs);
}

function connect(port: number): ProglogClient {
  return createClient({
    addrs: [`127.0.0.1:${port}`],
    tls: undefined,
    timeoutMs: 120_000,
  });
}

const bench = { waiting: benchWaiting, failing: benchFailing }[name];
assert.ok(bench, 'The first argument must be "waiting" or "failing"');
console.log(describeMachine());
await Workspace.use(bench);
