/** Tests `client.queue()` against a real agent. */
import assert from "node:assert/strict";
import { createClient } from "../../../net/client/mod.ts";
import { setWarningHandler } from "../../../net/os/options.ts";
import { TestCluster } from "../../cli/support/cluster.ts";
import { freePort } from "../../support/free_port.ts";
import { until } from "../../e2e/support/process.ts";

/** Runs a worker for the duration of `action`. */
async function withWorker(queue, handler, action, options = {}) {
  const worker = queue.work(handler, { onWarning() {}, ...options });
  try {
    return await action();
  } finally {
    await worker.close({ timeoutMs: 0 });
    await worker.finished;
  }
}

Deno.test("JobQueue", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;

  await t.step("add() enqueues once, and get() follows the job", async () => {
    const queue = client.queue("once", { retryMs: 0 });
    assert.equal(await queue.get("a"), undefined);
    assert.equal(await queue.add({ n: 1 }, { id: "a" }), "a");
    assert.equal(await queue.add({ n: 2 }, { id: "a" }), "a");
    assert.deepEqual(await queue.get("a"), {
      ...{ id: "a", state: "ready", attempts: 0, data: { n: 1 } },
      ...{ error: undefined, stack: undefined, result: undefined },
    });
    const seen = [];
    const result = await withWorker(queue, async function send(job) {
      const { state, attempts } = await queue.get(job.id);
      seen.push([job.id, state, attempts]);
      if (job.attempt === 1) throw new Error("busy");
      return { sum: job.data.n + 1 };
    }, () => queue.waitFor("a"));
    assert.deepEqual(result, { sum: 2 });
    assert.deepEqual(seen, [["a", "running", 1], ["a", "running", 2]]);
    const { state, attempts, error, stack } = await queue.get("a");
    assert.deepEqual([state, attempts, error], ["done", 2, "busy"]);
    assert.match(stack, /at .*send /);
    assert.deepEqual(await queue.waitFor("a"), { sum: 2 });
    assert.deepEqual(await cluster.values("once"), ['{"n":1}']);
  });

  await t.step("IDs and JSON values arrive unchanged", async () => {
    await client.topics.create("ids", { partitionCount: 3 });
    const queue = client.queue("ids");
    const ids = [
      0,
      -7,
      2n ** 64n,
      "a:b/c d",
      "\u{1F4E8}",
      "\0",
      " x",
      "x",
      "__proto__",
      "é".repeat(127),
    ];
    const values = [
      undefined,
      null,
      0,
      "",
      false,
      [],
      "text",
      { a: [1] },
      1.5,
      {},
    ];
    await withWorker(
      queue,
      ({ id, data }) => data === undefined ? undefined : { id, data },
      async () => {
        for (const [n, id] of ids.entries()) {
          const data = values[n];
          assert.equal(await queue.add(data, { id, key: n }), `${id}`);
          assert.deepEqual(
            await queue.waitFor(id),
            n === 0 ? undefined : { id: `${id}`, data },
          );
        }
      },
    );
    assert.equal((await queue.get("0")).attempts, 1);
    for (
      const id of [
        "",
        null,
        NaN,
        2 ** 53,
        {},
        "\uD800",
        "\uFEFFx",
        "x".repeat(256),
      ]
    ) {
      await assert.rejects(queue.add(1, { id }), { code: "invalid_argument" });
    }
  });

  await t.step("an invalid job does not fail concurrent ones", async () => {
    const queue = client.queue("mixed");
    const outcomes = await Promise.allSettled(
      ["a", "x".repeat(256), "b", "a"].map((id) => queue.add(id[0], { id })),
    );
    assert.deepEqual(outcomes.map(({ status }) => status), [
      "fulfilled",
      "rejected",
      "fulfilled",
      "fulfilled",
    ]);
    assert.deepEqual((await cluster.values("mixed")).sort(), ['"a"', '"b"']);
  });

  await t.step(
    "addBulk() and add() exceed the limits of one request",
    async () => {
      const queue = client.queue("bulk");
      assert.deepEqual(await queue.addBulk([]), []);
      const small = Array.from({ length: 2_500 }, (_, data) => ({ data }));
      const large = Array(12).fill({ data: "x".repeat(400_000) });
      const ids = await queue.addBulk([...small, ...large]);
      ids.push(
        ...await Promise.all(
          [...small, ...large].map(({ data }) => queue.add(data)),
        ),
      );
      assert.equal(new Set(ids).size, 5_024);
      const values = await cluster.values("bulk");
      assert.equal(values.length, 5_024);
      assert.deepEqual(
        values.slice(0, 2_500),
        small.map(({ data }) => `${data}`),
      );
    },
  );

  await t.step(
    "a job that cannot succeed is dead after one attempt",
    async () => {
      const queue = client.queue("bad");
      const cycle = {};
      cycle.self = cycle;
      const results = { cycle, bigint: 1n, large: "x".repeat(256 * 1024) };
      await queue.addBulk([
        ...Object.keys(results).map((id) => ({ id })),
        { id: "bytes", value: "{" },
      ]);
      await withWorker(queue, ({ id }) => results[id], async () => {
        for (
          const [id, message] of Object.entries({
            cycle: /Invalid result: .*circular/,
            bigint: /Invalid result: .*BigInt/,
            large: /result of 262146 bytes/,
            bytes: /not valid JSON/,
          })
        ) {
          await assert.rejects(queue.waitFor(id), {
            code: "conflict",
            message,
          });
          assert.equal((await queue.get(id)).attempts, 1);
        }
      });
    },
  );

  await t.step(
    "large results that finish together are all stored",
    async () => {
      const queue = client.queue("large");
      const ids = await queue.addBulk(Array(20).fill({}));
      const started = Promise.withResolvers();
      const result = "x".repeat(256 * 1024 - 2);
      let count = 0;
      const handler = () => {
        if (++count === 20) started.resolve(result);
        return started.promise;
      };
      await withWorker(queue, handler, async () => {
        for (const id of ids) assert.ok(await queue.waitFor(id) === result);
      }, { concurrency: 20 });
    },
  );

  await t.step("retry() runs a dead job again under its ID", async () => {
    const queue = client.queue("again", { attemptsMax: 1 });
    await queue.add(1, { id: "a" });
    let isDown = true;
    await withWorker(
      queue,
      () => isDown ? assert.fail("down") : "sent",
      async () => {
        await assert.rejects(queue.waitFor("a"), {
          message: 'Job "a" is dead: down',
          details: { state: "dead" },
        });
        assert.equal(await queue.cancel("a"), false);
        isDown = false;
        assert.equal(await queue.retry("a"), true);
        assert.equal(await queue.waitFor("a"), "sent");
      },
    );
    assert.equal((await queue.get("a")).attempts, 2);
    assert.deepEqual(
      [await queue.retry("a"), await queue.retry("b")],
      [false, false],
    );
  });

  await t.step("cancel() ends a wait, and aborts a running job", async () => {
    const queue = client.queue("cancel");
    await queue.add(1, { id: "later", delayMs: 3_600_000 });
    await queue.add(2, { id: "now" });
    assert.equal((await queue.get("later")).state, "delayed");
    const waiting = assert.rejects(queue.waitFor("later"), /is canceled/);
    assert.equal(await queue.cancel("later"), true);
    await waiting;
    const running = Promise.withResolvers();
    await withWorker(queue, ({ signal }) => {
      running.resolve(signal);
      return new Promise((resolve) => signal.onabort = () => resolve("late"));
    }, async () => {
      const signal = await running.promise;
      assert.equal(await queue.cancel("now"), true);
      await until("the job is aborted", () => signal.aborted);
    });
    const { state, result } = await queue.get("now");
    assert.deepEqual([state, result], ["canceled", undefined]);
    assert.deepEqual(
      [await queue.cancel("now"), await queue.cancel("none")],
      [false, false],
    );
  });

  await t.step(
    "waitFor() rejects an unknown ID, and after an abort",
    async () => {
      const queue = client.queue("wait");
      await assert.rejects(queue.waitFor("none"), { code: "not_found" });
      const controller = new AbortController();
      const waiting = queue.waitFor(await queue.add(1), {
        signal: controller.signal,
      });
      controller.abort(new Error("enough"));
      await assert.rejects(waiting, /enough/);
    },
  );

  await t.step("transactions add jobs and store a result", async () => {
    const [first, second] = ["first", "second"].map((name) =>
      client.queue(name)
    );
    await Promise.all([first.open(), second.open()]);
    const appends = [{ topic: "first", newJobs: [{ id: 1, data: "a" }] }];
    assert.deepEqual((await client.transact({ appends })).existingIds, []);
    const { jobIds, existingIds } = await client.transact({ appends });
    assert.deepEqual([jobIds, existingIds], [["1"], ["1"]]);
    const warnings = [];
    setWarningHandler((message) => warnings.push(message));
    await withWorker(first, async (job) => {
      const newJobs = [{ id: job.id, data: `${job.data}b` }];
      await job.done({
        appends: [{ topic: "second", newJobs }],
        result: "passed on",
      });
      return "ignored";
    }, async () => {
      assert.equal(await first.waitFor(1), "passed on");
      await until("the handler has returned", () => warnings.length > 0);
    });
    setWarningHandler(undefined);
    assert.match(warnings.join(), /return value is ignored/);
    assert.equal((await second.get(1)).data, "ab");
  });

  await t.step("a transform adds the jobs of all its appends", async () => {
    await cluster.create("events", "a");
    const queue = client.queue("derived");
    await queue.open();
    const controller = new AbortController();
    const options = { log: "events", cursor: "c", signal: controller.signal };
    await client.transform(options, () => {
      controller.abort();
      return [0, 1].map((id) => ({
        topic: "derived",
        newJobs: [{ id, data: id }],
      }));
    });
    assert.deepEqual(await cluster.values("derived"), ["0", "1"]);
  });

  await t.step("a worker of client.work() stores no result", async () => {
    const queue = client.queue("released");
    const id = await queue.add(1);
    const work = client.work({ log: "released", queue: "workers" });
    const running = work.run(() => 1n);
    assert.equal(await queue.waitFor(id), undefined);
    await Promise.all([work.close(), running]);
  });

  await t.step(
    "client.close() stores the results of running jobs",
    async () => {
      const queue = client.queue("close");
      for (const isInHandler of [false, true]) {
        const id = await queue.add(1);
        const other = cluster.connect();
        const [started, closing] = [
          Promise.withResolvers(),
          Promise.withResolvers(),
        ];
        const worker = other.queue("close").work(async () => {
          started.resolve();
          await (isInHandler ? other.close() : closing.promise);
          return "kept";
        });
        await started.promise;
        const closed = isInHandler ? worker.finished : other.close();
        closing.resolve();
        await closed;
        assert.equal((await queue.get(id)).result, "kept");
      }
    },
  );

  await t.step(
    "a queue is paused and limited before it has a worker",
    async () => {
      const queue = client.queue("paused", {
        queue: "q",
        runningMax: 2,
        rateMax: 50,
      });
      assert.equal((await queue.pause()).changed, 1);
      const [info] = await Array.fromAsync(
        client.queues.list({ log: "paused" }),
      );
      assert.deepEqual(
        [info.queue, info.isPaused, info.limits],
        ["q", true, {
          runningMax: 2,
          rateMax: 50,
        }],
      );
      assert.equal((await queue.resume()).changed, 1);
    },
  );

  await t.step("schedule() adds jobs until unschedule()", async () => {
    const queue = client.queue("timer");
    const schedule = {
      everyMs: 1_000,
      overlap: false,
      missed: "skip",
      data: { n: 1 },
    };
    assert.equal((await queue.schedule("tick", schedule)).changed, true);
    assert.equal((await queue.schedule("tick", schedule)).changed, false);
    const first = Promise.withResolvers();
    const job = await withWorker(queue, first.resolve, () => first.promise);
    assert.match(job.id, /^tick@\d{4}-/);
    assert.deepEqual(job.data, { n: 1 });
    const [{ id, everyMs, overlap, missed }] = await queue.schedules();
    assert.deepEqual(
      [id, everyMs, overlap, missed],
      ["tick", 1_000, false, "skip"],
    );
    assert.deepEqual(
      [await queue.unschedule("tick"), await queue.unschedule("tick")],
      [true, false],
    );
  });

  await t.step("misspelt and misplaced options are errors", async () => {
    const queue = client.queue("typos");
    for (
      const call of [
        () => client.queue("typos", { attempts: 3 }),
        () => queue.add("name", { to: "anna" }),
        () => queue.add(1, { jobId: "a" }),
        () => queue.add(Promise.resolve(1)),
        () => queue.addBulk([{ data: 1, opts: { delay: 1 } }]),
        () => queue.addBulk([{ data: 1, value: "1" }]),
        () => queue.work(() => {}, { log: "other" }),
        () => queue.waitFor("a", { timeout: 1 }),
        () => queue.schedule("s", { cron: "* * * * *", tz: "UTC" }),
        () =>
          client.transact({
            appends: [{ topic: "typos", newJobs: [{}], delayMs: 1 }],
          }),
      ]
    ) {
      await assert.rejects(async () => await call(), {
        code: "invalid_argument",
      }, `${call}`);
    }
    await assert.rejects(queue.add(1, { jobId: "a" }), /options are id,/);
    await assert.rejects(queue.add(1, { id: 1.5 }), /safe integer, got 1\.5/);
  });

  await t.step("a deleted topic is created again after one error", async () => {
    const queue = client.queue("deleted");
    await queue.add(1, { id: "a" });
    await client.topics.delete("deleted");
    await assert.rejects(queue.get("a"), { code: "not_found" });
    assert.equal(await queue.get("a"), undefined);
  });

  await t.step("a failed open() is repeated", async () => {
    await using other = cluster.connect(1_000);
    const queue = other.queue("outage");
    await cluster.stop();
    await assert.rejects(queue.open());
    await cluster.resume();
    await until(
      "the queue opens",
      () => queue.open().then(() => true, () => false),
    );
  });

  await t.step(
    "a result and a wait survive a restart of the agent",
    async () => {
      const queue = client.queue("restart");
      const id = await queue.add(1);
      const [started, stopped] = [
        Promise.withResolvers(),
        Promise.withResolvers(),
      ];
      let runs = 0;
      await withWorker(queue, () => {
        started.resolve();
        runs += 1;
        return stopped.promise;
      }, async () => {
        await started.promise;
        const waiting = queue.waitFor(id);
        await cluster.stop();
        stopped.resolve("kept");
        await cluster.resume();
        assert.deepEqual([await waiting, runs], ["kept", 1]);
      });
    },
  );
});

Deno.test("the first add() of a queue retries a refused connection", async () => {
  const refusals = Promise.withResolvers();
  let count = 0;
  const client = createClient({
    addrs: [`127.0.0.1:${await freePort()}`],
    onUnreachable: () => ++count === 4 && refusals.resolve("retried"),
  });
  const added = client.queue("mail").add("data").catch(() => "failed");
  const first = await Promise.race([added, refusals.promise]);
  await client.close();
  await added;
  assert.equal(first, "retried");
});
