/**
 * Tests how a worker shuts down, times out jobs, and handles outages and
 * changes to its queue.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../../net/client/mod.ts";
import { proglog } from "../../cli/support/proglog.ts";
import { until } from "../../e2e/support/process.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { freePort } from "../../support/free_port.ts";

const QUEUE = { log: "jobs", queue: "mail" };
const INSECURE = { kind: "insecure" } as const;
const never = () => new Promise(() => undefined);

async function inDirectory(test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_work_" });
  try {
    await test(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function testWithJobs(name, count, test) {
  Deno.test(
    name,
    () =>
      inDirectory((directory) =>
        withAgent(agentOptions(directory, INSECURE), async (running) => {
          const client = running.client();
          await client.logs.create(QUEUE.log);
          await add(client, count);
          await test(client, { ...running, directory });
        })
      ),
  );
}

function add(client, count, log = QUEUE.log) {
  return client.produce(Array(count).fill("job"), { log });
}

async function queueInfo(client, log = QUEUE.log) {
  return (await Array.fromAsync(client.queues.list({ log })))[0];
}

/** Starts a worker whose handlers block until the test calls their `finish`. */
function start(client, options = {}) {
  const [jobs, warnings] = [[], []];
  const work = client.work({
    ...QUEUE,
    onWarning: (warning) => warnings.push(warning),
    ...options,
  });
  const ended = work.run((job) =>
    new Promise((finish) => jobs.push({ job, finish }))
  );
  ended.catch(() => undefined);
  const has = (count) =>
    until(`${count} jobs have started`, () => jobs.length >= count);
  return { work, jobs, warnings, ended, has };
}

testWithJobs(
  "close() takes no further job, and waits for the running handler",
  1,
  async (client) => {
    const first = start(client, { concurrency: 8 });
    await first.has(1);
    let isClosed = false;
    const closing = first.work.close().then(() => isClosed = true);
    const second = start(client, { concurrency: 20 });
    await add(client, 20);
    await second.has(20);
    assert.deepEqual([first.jobs.length, isClosed], [1, false]);
    for (const { finish } of [...first.jobs, ...second.jobs]) finish();
    await Promise.all([closing, first.ended, second.work.close()]);
    assert.deepEqual(
      [(await queueInfo(client)).open, second.jobs.length],
      [0, 20],
    );
  },
);

testWithJobs(
  "close() inside a handler does not wait for that handler",
  2,
  async (client) => {
    const work = client.work(QUEUE);
    await work.run(async () => {
      await sleep(1);
      await work.close();
    });
    assert.equal((await queueInfo(client)).open, 1);
  },
);

testWithJobs(
  "close() with a timeout aborts and releases a hung job",
  1,
  async (client) => {
    const { work, jobs, has, ended } = start(client);
    await has(1);
    await Promise.all([work.close({ timeoutMs: 10 }), ended]);
    const { open, running, failed } = await queueInfo(client);
    assert.deepEqual(
      [jobs[0].job.signal.aborted, open, running, failed],
      [true, 1, 0, 0],
    );
  },
);

testWithJobs(
  "jobTimeoutMs fails a hung attempt and frees its slot",
  2,
  async (client) => {
    const signals = [];
    const work = client.work({ ...QUEUE, jobTimeoutMs: 20, attemptsMax: 1 });
    const ended = work.run(({ signal }) => signals.push(signal) && never());
    await until(
      "both are dead",
      async () => (await queueInfo(client))?.open === 0,
    );
    await Promise.all([work.close(), ended]);
    assert.deepEqual(signals.map(({ reason }) => reason.message), [
      "Job 0 timed out after 20 ms",
      "Job 1 timed out after 20 ms",
    ]);
    assert.equal((await queueInfo(client)).dead, 2);
  },
);

testWithJobs(
  "a worker reports 1,000 concurrent failures with long messages or unusual thrown values",
  1_000,
  async (client) => {
    const work = client.work({
      ...QUEUE,
      concurrency: 1_000,
      retryMs: 3_600_000,
    });
    const ended = work.run(({ offset }) => {
      throw offset === 0 ? Object.create(null) : new Error("€".repeat(100_000));
    });
    await until(
      "all have failed",
      async () => (await queueInfo(client))?.failed === 1_000,
    );
    await Promise.all([work.close(), ended]);
  },
);

testWithJobs(
  "job.release() does not count as an attempt, and the worker continues",
  1,
  async (client) => {
    const attempts = [];
    for await (const job of client.work(QUEUE)) {
      if (attempts.push(job.attempt) === 3) break;
      await job.release();
    }
    assert.deepEqual(attempts, [1, 1, 1]);
  },
);

testWithJobs(
  "a handler that blocks past its lease still succeeds without a rerun, with a warning",
  1,
  async (client) => {
    const warnings = [];
    let runCount = 0;
    const onWarning = ({ details }) => warnings.push(details.kind);
    const work = client.work({
      ...QUEUE,
      leaseMs: 1_000,
      attemptsMax: 1,
      onWarning,
    });
    const ended = work.run(async () => {
      runCount += 1;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100);
      await sleep(50);
    });
    await until(
      "it is finished",
      async () => (await queueInfo(client))?.open === 0,
    );
    await Promise.all([work.close(), ended]);
    assert.deepEqual(
      [runCount, warnings, (await queueInfo(client)).dead],
      [1, [
        "lease_expired",
      ], 0],
    );
  },
);

Deno.test("a worker survives an outage, and reruns only the job whose handler read the abort signal", () =>
  inDirectory(async (directory) => {
    const options = {
      ...agentOptions(directory, INSECURE),
      rpcAddress: { host: "127.0.0.1", port: await freePort() },
    };
    await using client = createClient({
      addrs: [`127.0.0.1:${options.rpcAddress.port}`],
      tls: undefined,
      timeoutMs: 1_000,
    });
    let worker;
    await withAgent(options, async (running) => {
      await running.client().logs.create(QUEUE.log);
      await add(running.client(), 3);
      worker = start(client, { concurrency: 3, leaseMs: 1_000 });
      await worker.has(3);
    });
    const [early, watching, unaware] = worker.jobs;
    early.finish();
    await until("the lease has expired", () => watching.job.signal.aborted);
    watching.finish();
    await sleep(1_000);
    await withAgent(options, async (running) => {
      await worker.has(4);
      unaware.finish();
      worker.jobs[3].finish();
      await until(
        "all are done",
        async () => (await queueInfo(running.client())).open === 0,
      );
      await Promise.all([worker.work.close(), worker.ended]);
    });
    assert.deepEqual(
      worker.jobs.map(({ job }) => `${job.offset}/${job.attempt}`),
      ["0/1", "1/1", "2/1", "1/1"],
    );
  }));

testWithJobs(
  "renaming the log lets running jobs finish, then ends the worker",
  2,
  async (client) => {
    const { jobs, has, ended } = start(client, { attemptsMax: 1 });
    await has(1);
    await client.logs.rename("jobs", "tasks");
    jobs[0].finish();
    await assert.rejects(ended, /topic "jobs" .* renamed/);
    const { open, dead, failed } = await queueInfo(client, "tasks");
    assert.deepEqual([jobs.length, open, dead, failed], [1, 1, 0, 0]);
  },
);

testWithJobs(
  "resetting the cursor keeps the queue's settings, and aborts running jobs",
  1,
  async (client) => {
    await client.queues.put({
      ...QUEUE,
      attemptsMax: 9,
      retryMs: 7,
      byKey: true,
    });
    const { work, jobs, has } = start(client);
    await has(1);
    await client.cursors.reset({
      log: QUEUE.log,
      cursor: QUEUE.queue,
      offset: 0,
    });
    await has(2);
    assert.equal(jobs[0].job.signal.aborted, true);
    jobs[0].finish();
    const { attemptsMax, retryMs, byKey, open } = await queueInfo(client);
    assert.deepEqual([attemptsMax, retryMs, byKey, open], [9, 7, true, 1]);
    await work.close({ timeoutMs: 0 });
  },
);

testWithJobs(
  "restore --log keeps the settings, finished jobs and attempts of a queue",
  400,
  async (client, { address, directory }) => {
    const run = (...args) =>
      proglog([...args, "--insecure", "--addr", address]);
    await client.trim({ log: QUEUE.log, before: 10 });
    const settings = { attemptsMax: 9, retryMs: 3_600_000, byKey: true };
    let remaining = 390;
    for await (
      const job of client.work({ ...QUEUE, ...settings, concurrency: 100 })
    ) {
      if (job.offset % 2 === 0) job.retry({ reason: "x".repeat(255) });
      else job.done();
      if (--remaining === 0) break;
    }
    const file = join(directory, "backup");
    assert.equal((await run("backup", file)).code, 0);
    assert.equal(
      (await run("backup", "restore", file, "--log", "jobs=again")).code,
      0,
    );
    const { attemptsMax, retryMs, byKey, open, failed } = await queueInfo(
      client,
      "again",
    );
    assert.deepEqual(
      { attemptsMax, retryMs, byKey, open, failed },
      { ...settings, open: 195, failed: 195 },
    );
    await client.queues.retry({ ...QUEUE, log: "again", offset: 388 });
    for await (const job of client.work({ ...QUEUE, log: "again" })) {
      assert.deepEqual([job.offset, job.attempt], [388, 2]);
      break;
    }
  },
);
