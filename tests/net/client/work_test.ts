/** Tests workers and work queues against a real agent. */
import assert from "node:assert/strict";
import type {
  Job,
  LogRecord,
  ProglogClient,
  WorkOptions,
} from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { errorWith } from "../../support/errors.ts";

const LOG = "jobs";
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/**
 * Runs `test` against an agent with one job per value. A value of the form
 * "k:v" has the key "k".
 */
async function withJobs(
  values: readonly string[],
  test: (client: () => ProglogClient) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_work_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async ({ client }) => {
      const first = client();
      await first.logs.create(LOG);
      if (values.length > 0) await add(first, values);
      await test(client);
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function add(client: ProglogClient, values: readonly string[]) {
  const records = values.map((value) => {
    const [key = ""] = value.split(":");
    return value.includes(":") ? { key, value } : { value };
  });
  return client.produce(records, { log: LOG });
}

/**
 * Runs a worker until it has handled `count` jobs. Returns "value attempt" for
 * each of them.
 */
async function runUntil(
  client: ProglogClient,
  { count, ...options }: Partial<WorkOptions> & { readonly count: number },
  handler: (job: Job) => unknown = () => undefined,
): Promise<string[]> {
  const controller = new AbortController();
  const seen: string[] = [];
  const work = client.work({
    ...{ log: LOG, queue: "mail", signal: controller.signal },
    ...options,
  });
  await work.run(async (job) => {
    seen.push(`${text(job.value)} ${job.attempt}`);
    try {
      await handler(job);
    } finally {
      if (seen.length === count) controller.abort();
    }
  });
  return seen;
}

const committedOffset = async (client: ProglogClient) =>
  (await client.cursors.get({ log: LOG, cursor: "mail" })).nextOffset;

/** Waits for the first dead letter and returns it. */
async function firstLetter(client: ProglogClient): Promise<LogRecord> {
  const log = `${LOG}.dead`;
  for (let count = 0; count === 0;) {
    const logs = await Array.fromAsync(client.logs.list({ prefix: log }));
    count = logs[0]?.nextOffset ?? 0;
  }
  const [letter] = await Array.fromAsync(client.records({ log }));
  return letter ?? assert.fail("There is no dead letter");
}

Deno.test("work() shares the jobs among workers, and runs each once", async () => {
  await withJobs([], async (client) => {
    const values = Array.from({ length: 300 }, (_, n) => `job ${n}`);
    await add(client(), values);
    const seen: [number, string][] = [];
    const controller = new AbortController();
    const workers = [1, 2, 3].map((n) =>
      client().work({
        ...{ log: LOG, queue: "mail", concurrency: 8, worker: `w${n}` },
        signal: controller.signal,
      }).run((job) => {
        seen.push([n, text(job.value)]);
        if (seen.length === values.length) controller.abort();
      })
    );
    await Promise.all(workers);
    assert.deepEqual(seen.map(([, value]) => value).sort(), values.sort());
    assert.equal(new Set(seen.map(([n]) => n)).size, 3);
    assert.equal(await committedOffset(client()), 300);
  });
});

Deno.test("work() retries a job whose handler throws, and runs later jobs in the meantime", async () => {
  await withJobs(["a", "b"], async (client) => {
    const seen = await runUntil(client(), { count: 3, retryMs: 50 }, (job) => {
      if (text(job.value) === "a" && job.attempt === 1) throw new Error("no");
    });
    assert.deepEqual(seen, ["a 1", "b 1", "a 2"]);
    assert.equal(await committedOffset(client()), 2);
  });
});

Deno.test("work() writes a dead letter with the reason after the last attempt", async () => {
  await withJobs(["x:1"], async (client) => {
    const options = { count: 2, retryMs: 0, attemptsMax: 2 };
    await runUntil(client(), options, () => {
      throw new Error("mailbox full");
    });
    const letter = await firstLetter(client());
    assert.equal(text(letter.value), "x:1");
    assert.equal(text(letter.key), "x");
    assert.deepEqual(
      letter.headers.map(({ name, value }) => [name, text(value)]),
      [
        ["proglog-dead-log", LOG],
        ["proglog-dead-queue", "mail"],
        ["proglog-dead-offset", "0"],
        ["proglog-dead-attempts", "2"],
        ["proglog-dead-reason", "mailbox full"],
      ],
    );
  });
});

Deno.test("work() with byKey runs jobs with the same key serially and in order", async () => {
  const values = ["a:1", "a:2", "b:1", "a:3", "b:2", "b:3"];
  await withJobs(values, async (client) => {
    const running = new Set<string>();
    const options = { count: 6, concurrency: 6, byKey: true };
    const seen = await runUntil(client(), options, async (job) => {
      const key = text(job.key);
      assert.ok(!running.has(key), `two jobs with key ${key} are running`);
      running.add(key);
      await new Promise((resolve) => setTimeout(resolve, 5));
      running.delete(key);
    });
    const withKey = (key: string) =>
      seen.filter((value) => value.startsWith(key));
    assert.deepEqual(withKey("a"), ["a:1 1", "a:2 1", "a:3 1"]);
    assert.deepEqual(withKey("b"), ["b:1 1", "b:2 1", "b:3 1"]);
  });
});

Deno.test("work() runs a delayed job when it is due, without blocking other jobs", async () => {
  await withJobs([], async (client) => {
    const notBefore = Date.now() + 1_500;
    await client().produce([
      {
        value: "later",
        headers: [{ name: "proglog-not-before", value: `${notBefore}` }],
      },
      { value: "now" },
    ], { log: LOG });
    const seen = await runUntil(client(), { count: 2 });
    assert.deepEqual(seen, ["now 1", "later 1"]);
    assert.ok(Date.now() >= notBefore);
  });
});

Deno.test("work() reassigns the jobs of a disconnected worker without counting an attempt", async () => {
  await withJobs(["a"], async (client) => {
    const disconnected = client();
    const first = disconnected.work({ log: LOG, queue: "mail", retryMs: 0 });
    const jobs = first[Symbol.asyncIterator]();
    const { value: job } = await jobs.next();
    assert.equal(job && text(job.value), "a");
    // Simulate the exit of the worker's process.
    await disconnected.close();
    assert.deepEqual(await runUntil(client(), { count: 1 }), ["a 1"]);
    await first.close();
  });
});

Deno.test("work() releases the jobs of a stopping worker without counting an attempt", async () => {
  await withJobs(["a", "b"], async (client) => {
    for await (
      const job of client().work({ log: LOG, queue: "mail", concurrency: 2 })
    ) {
      assert.equal(text(job.value), "a");
      break;
    }
    assert.deepEqual(await runUntil(client(), { count: 2 }), ["a 1", "b 1"]);
  });
});

Deno.test("a queue's cursor rejects commits and subscribers, but can be reset", async () => {
  await withJobs(["a", "b"], async (client) => {
    await runUntil(client(), { count: 2 });
    const { cursors } = client();
    const cursor = { log: LOG, cursor: "mail" };
    await assert.rejects(
      cursors.commit({ ...cursor, nextOffset: 1 }),
      /as a cursor: only workers move it/,
    );
    const subscription = client().subscribe(cursor)[Symbol.asyncIterator]();
    await assert.rejects(subscription.next(), /as a cursor: only workers/);
    await cursors.reset({ ...cursor, offset: 1 });
    assert.deepEqual(await runUntil(client(), { count: 1 }), ["b 1"]);
  });
});

Deno.test("queues.list() counts open and failed jobs, which retry() and discard() can change", async () => {
  await withJobs(["a", "b", "c"], async (client) => {
    const options = { count: 3, concurrency: 3, retryMs: 3_600_000 };
    await runUntil(client(), options, (job) => {
      if (text(job.value) !== "c") throw new Error("no");
    });
    const { queues } = client();
    const [info, ...others] = await Array.fromAsync(queues.list());
    assert.ok(info);
    assert.deepEqual(others, []);
    const { open, running, failed, dead, workers, oldest } = info;
    assert.deepEqual(
      { open, running, failed, dead, workers },
      { ...{ open: 2, running: 0, failed: 2, dead: 0, workers: 0 } },
    );
    assert.deepEqual([oldest?.offset, oldest?.attempts], [0, 1]);
    const job = { log: LOG, queue: "mail" };
    await queues.retry({ ...job, offset: 0 });
    await queues.discard({ ...job, offset: 1 }, "not wanted");
    await assert.rejects(
      queues.retry({ ...job, offset: 2 }),
      errorWith({
        code: "conflict",
        details: { offset: 2 },
        message: /job 2: .*finished/,
      }),
    );
    assert.deepEqual(await runUntil(client(), { count: 1 }), ["a 2"]);
    const letter = await firstLetter(client());
    assert.equal(text(letter.value), "b");
  });
});

Deno.test("work() survives the late arrival of one of its own abandoned calls", async () => {
  await withJobs([], async (client) => {
    const controller = new AbortController();
    const seen: string[] = [];
    const named = { log: LOG, queue: "mail", worker: "w" };
    const first = client().work({ ...named, signal: controller.signal })
      .run((job) => seen.push(text(job.value)));
    await add(client(), ["a"]);
    while (seen.length < 1) await client().status();
    // The reset ends the worker's call, so it reconnects.
    await client().cursors.reset({ log: LOG, cursor: "mail", offset: 1 });
    // To the leader, a late call looks like a second worker with the same name.
    const late = client().work(named).run(() => undefined);
    await assert.rejects(late, /Worker w connected again/);
    await add(client(), ["b"]);
    while (seen.length < 2) await client().status();
    controller.abort();
    await first;
  });
});

Deno.test("work() skips deleted jobs, and writes an empty dead letter for one that was running", async () => {
  await withJobs(["a", "b", "c"], async (client) => {
    const seen = await runUntil(client(), { count: 2 }, async (job) => {
      if (job.offset > 0) return;
      await client().trim({ log: LOG, before: 3 });
      await add(client(), ["d"]);
      await job.dead("too old");
    });
    assert.deepEqual(seen, ["a 1", "d 1"]);
    const letter = await firstLetter(client());
    assert.equal(text(letter.value), "");
    while (await committedOffset(client()) < 4);
  });
});
