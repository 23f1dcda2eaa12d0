/** Work queues through a real agent: what a worker sees. */
import assert from "node:assert/strict";
import type {
  Job,
  LogRecord,
  ProglogClient,
  WorkOptions,
} from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

const LOG = "jobs";
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/** An agent with a log of jobs with these values; "k:v" has the key k. */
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

/** Runs until `count` jobs have had a result; answers with what the handler saw. */
async function runUntil(
  client: ProglogClient,
  { count, ...options }: Partial<WorkOptions> & { readonly count: number },
  handler: (job: Job) => unknown = () => undefined,
): Promise<string[]> {
  const control = new AbortController();
  const seen: string[] = [];
  const work = client.work({
    ...{ log: LOG, queue: "mail", signal: control.signal },
    ...options,
  });
  await work.run(async (job) => {
    seen.push(`${text(job.value)} ${job.attempt}`);
    try {
      await handler(job);
    } finally {
      if (seen.length === count) control.abort();
    }
  });
  return seen;
}

const offsetOf = async (client: ProglogClient) =>
  (await client.cursors.get({ log: LOG, cursor: "mail" })).nextOffset;

/** Waits until it is written. */
async function firstLetter(client: ProglogClient): Promise<LogRecord> {
  const log = `${LOG}.dead`;
  for (let count = 0; count === 0;) {
    const logs = await Array.fromAsync(client.logs.list({ prefix: log }));
    count = logs[0]?.nextOffset ?? 0;
  }
  const [letter] = await Array.fromAsync(client.records({ log }));
  return letter ?? assert.fail("There is no letter");
}

Deno.test("work(): workers share the jobs, each of which is done once", async () => {
  await withJobs([], async (client) => {
    const values = Array.from({ length: 300 }, (_, n) => `job ${n}`);
    await add(client(), values);
    const seen: [number, string][] = [];
    const control = new AbortController();
    const workers = [1, 2, 3].map((n) =>
      client().work({
        ...{ log: LOG, queue: "mail", concurrency: 8, worker: `w${n}` },
        signal: control.signal,
      }).run((job) => {
        seen.push([n, text(job.value)]);
        if (seen.length === values.length) control.abort();
      })
    );
    await Promise.all(workers);
    assert.deepEqual(seen.map(([, value]) => value).sort(), values.sort());
    assert.equal(new Set(seen.map(([n]) => n)).size, 3);
    assert.equal(await offsetOf(client()), 300);
  });
});

Deno.test("work(): a handler that throws is tried again, later jobs meanwhile", async () => {
  await withJobs(["a", "b"], async (client) => {
    const seen = await runUntil(client(), { count: 3, retryMs: 50 }, (job) => {
      if (text(job.value) === "a" && job.attempt === 1) throw new Error("no");
    });
    assert.deepEqual(seen, ["a 1", "b 1", "a 2"]);
    assert.equal(await offsetOf(client()), 2);
  });
});

Deno.test("work(): after the last attempt a job is a dead letter, with its reason", async () => {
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

Deno.test("work(): jobs of one key run one after another, in order", async () => {
  const values = ["a:1", "a:2", "b:1", "a:3", "b:2", "b:3"];
  await withJobs(values, async (client) => {
    const running = new Set<string>();
    const options = { count: 6, concurrency: 6, byKey: true };
    const seen = await runUntil(client(), options, async (job) => {
      const key = text(job.key);
      assert.ok(!running.has(key), `two jobs of key ${key} run`);
      running.add(key);
      await new Promise((resolve) => setTimeout(resolve, 5));
      running.delete(key);
    });
    const of = (key: string) => seen.filter((value) => value.startsWith(key));
    assert.deepEqual(of("a"), ["a:1 1", "a:2 1", "a:3 1"]);
    assert.deepEqual(of("b"), ["b:1 1", "b:2 1", "b:3 1"]);
  });
});

Deno.test("work(): a delayed job waits for its time, and holds up no other", async () => {
  await withJobs([], async (client) => {
    const notBefore = Date.now() + 300;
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

Deno.test("work(): the jobs of a worker that is gone go to another one, and use no attempt", async () => {
  await withJobs(["a"], async (client) => {
    const gone = client();
    const first = gone.work({ log: LOG, queue: "mail", retryMs: 0 });
    const jobs = first[Symbol.asyncIterator]();
    const { value: job } = await jobs.next();
    assert.equal(job && text(job.value), "a");
    // As if its process had ended.
    await gone.close();
    assert.deepEqual(await runUntil(client(), { count: 1 }), ["a 1"]);
    await first.close();
  });
});

Deno.test("work(): a worker that stops returns its jobs, which does not count as an attempt", async () => {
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

Deno.test("a queue's cursor is moved by its workers alone, and a reset starts them anew", async () => {
  await withJobs(["a", "b"], async (client) => {
    await runUntil(client(), { count: 2 });
    const { cursors } = client();
    const place = { log: LOG, cursor: "mail" };
    await assert.rejects(
      cursors.commit({ ...place, nextOffset: 1 }),
      /is a work queue: only workers move it/,
    );
    const subscription = client().subscribe(place)[Symbol.asyncIterator]();
    await assert.rejects(subscription.next(), /is a work queue/);
    await cursors.reset({ ...place, offset: 1 });
    assert.deepEqual(await runUntil(client(), { count: 1 }), ["b 1"]);
  });
});

Deno.test("queues: what is open, what failed, and jobs that an operator decides about", async () => {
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
    assert.deepEqual({ open, running, failed, dead, workers }, {
      ...{ open: 2, running: 0, failed: 2, dead: 0, workers: 0 },
    });
    assert.deepEqual([oldest?.offset, oldest?.attempts], [0, 1]);
    const job = { log: LOG, queue: "mail" };
    await queues.retry({ ...job, offset: 0 });
    await queues.discard({ ...job, offset: 1 }, "not wanted");
    await assert.rejects(
      queues.retry({ ...job, offset: 2 }),
      /Cannot change job 2: it is finished, or a worker has it/,
    );
    assert.deepEqual(await runUntil(client(), { count: 1 }), ["a 2"]);
    const letter = await firstLetter(client());
    assert.equal(text(letter.value), "b");
  });
});

Deno.test("work(): a worker outlives an abandoned call of its own that arrives late", async () => {
  await withJobs([], async (client) => {
    const control = new AbortController();
    const seen: string[] = [];
    const named = { log: LOG, queue: "mail", worker: "w" };
    const first = client().work({ ...named, signal: control.signal })
      .run((job) => seen.push(text(job.value)));
    await add(client(), ["a"]);
    while (seen.length < 1) await client().status();
    // Its call breaks, and it connects again.
    await client().cursors.reset({ log: LOG, cursor: "mail", offset: 1 });
    // The late call looks to the leader like this one.
    const late = client().work(named).run(() => undefined);
    await assert.rejects(late, /Worker w connected again/);
    await add(client(), ["b"]);
    while (seen.length < 2) await client().status();
    control.abort();
    await first;
  });
});

Deno.test("work(): jobs that retention has removed are passed over, dead ones have an empty letter", async () => {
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
    while (await offsetOf(client()) < 4);
  });
});
