/** Tests the answers about jobs through elections, on a simulated cluster. */
import assert from "node:assert/strict";
import { outcomeOf, ProglogError } from "../../../core/errors.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { withChangedJobs } from "../../../net/client/jobs.ts";
import {
  runFor,
  runUntilSettled,
  startCluster,
} from "../../sim/node/scenario.ts";

const HANG_MS = 60_000;
const DELAY_MS = 90_000;

async function start() {
  const { world, machine: { client } } = await startCluster();
  const settle = (promise) => runUntilSettled(world, promise, HANG_MS);
  return { world, client, settle };
}

Deno.test("a due job in the store is blocked by an earlier one, also without a worker", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("reminders", { byKey: true });
  const idle = queue.work(() => undefined, { worker: "idle" });
  // The jobs of "a" become due in the order 1, 2, 0.
  const jobs = [["a", 2], ["a", 0], ["a", 1], ["b", 3]].map(
    ([key, seconds], id) => ({
      id,
      key,
      data: id,
      delayMs: DELAY_MS + 1_000 * seconds,
    }),
  );
  await settle(queue.addBulk(jobs));
  await runFor(world, 2_000);
  await settle(idle.close());
  await settle(client.transferLeader());
  await runFor(world, DELAY_MS + 5_000);
  const expected = ["blocked", "ready", "blocked", "ready"];
  const found = await settle(Promise.all(jobs.map(({ id }) => queue.get(id))));
  assert.deepEqual(found.map(({ state }) => state), expected);
  const listed = await settle(
    Array.fromAsync(client.queues.jobs({ log: "reminders", queue: "workers" })),
  );
  assert.deepEqual(listed.map(({ state }) => state), expected);
  const order = [];
  const worker = queue.work(({ data }) => void order.push(data), {
    worker: "w",
  });
  await settle(queue.waitFor(0));
  await settle(worker.close());
  assert.deepEqual(order.filter((id) => id < 3), [1, 2, 0]);
});

Deno.test("a job is redelivered if a handler has released it, but not if a worker had no slot", async () => {
  const { client, settle } = await start();
  await settle(client.topics.create("mail", { partitionCount: 4 }));
  const queue = client.queue("mail");
  const jobs = Array.from(
    { length: 24 },
    (_, id) => ({ id, key: `${id}`, data: id }),
  );
  const ids = await settle(queue.addBulk(jobs));
  const flags = jobs.map(() => []);
  const worker = queue.work(async (job) => {
    const count = flags[job.data].push(job.redelivered);
    if (job.data % 3 === 0 && count === 1) await job.release();
  }, { worker: "w", concurrency: 2 });
  await settle(Promise.all(ids.map((id) => queue.waitFor(id))));
  await settle(worker.close());
  assert.deepEqual(
    flags,
    jobs.map(({ id }) => id % 3 === 0 ? [false, true] : [false]),
  );
});

Deno.test("job() separates the failures that precede a retry", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { attemptsMax: 2, retryMs: 1 });
  await settle(queue.add("data", { id: "a" }));
  const worker = queue.work(() => Promise.reject(new Error("Failed")), {
    worker: "w",
  });
  await runFor(world, 2_000);
  await settle(worker.close());
  const count = async () => {
    const job = await settle(
      client.queues.job({ log: "mail", queue: "workers", id: "a" }),
    );
    return [job.state, job.attempts, job.earlierAttempts];
  };
  assert.deepEqual(await count(), ["dead", 2, undefined]);
  assert.equal(await settle(queue.retry("a")), true);
  assert.deepEqual(await count(), ["ready", 2, 2]);
});

Deno.test("withChangedJobs() does not report a partial change as not done", () => {
  const error = new ProglogError("unavailable", "No leader", {
    outcome: "not_done",
  });
  assert.equal(withChangedJobs(error, 0), error);
  const partial = withChangedJobs(error, 500);
  assert.equal(outcomeOf(partial), "unknown");
  assert.match(partial.message, /^No leader .* changed 500 of the jobs/);
});

Deno.test("a reset knows of corrected data and of dead jobs that were replaced", async () => {
  const { client, settle } = await start();
  const queue = client.queue("mail");
  const worker = queue.work(
    (job) => job.data === "typo" ? job.dead("bounced") : `sent to ${job.data}`,
    { worker: "w" },
  );
  for (const id of ["corrected", "replaced"]) {
    await settle(queue.add("typo", { id }));
    await assert.rejects(settle(queue.waitFor(id)), { code: "conflict" });
  }
  await settle(queue.retry("corrected", { data: "anna" }));
  await settle(queue.add("bob", { id: "replaced", replace: true }));
  await settle(queue.waitFor("corrected"));
  await settle(queue.waitFor("replaced"));
  await settle(worker.close());
  const name = { log: "mail", queue: "workers" };
  const [letter] = await settle(
    Array.fromAsync(client.queues.jobs({ ...name, state: "dead" })),
  );
  const shown = await settle(client.queues.job({ ...name, offset: 1 }));
  assert.deepEqual([letter.isReplaced, shown.isReplaced], [true, true]);
  const reset = (start, mode) =>
    settle(
      client.cursors.reset({ log: "mail", cursor: "workers", start }, mode),
    );
  const { remarks } = await reset("earliest", "dry_run");
  assert.match(remarks.join(), /runs 1 canceled or replaced job of/);
  assert.match(remarks.join(), /runs 1 corrected job of/);
  const before = await settle(queue.get("corrected"));
  await settle(queue.add("backlog"));
  await reset("latest");
  assert.deepEqual(await settle(queue.get("corrected")), before);
  assert.equal(before.data, undefined);
  const second = await reset("earliest", "dry_run");
  assert.match(second.remarks.join(), /runs 1 corrected job of/);
  assert.match(
    second.remarks.join(),
    /earlier reset has canceled/,
  );
  assert.doesNotMatch(remarks.join(), /earlier reset/);
  await reset("earliest");
  const third = await reset("earliest", "dry_run");
  assert.doesNotMatch(third.remarks.join(), /corrected/);
});

Deno.test("the answers about a job that has died twice keep its deaths apart", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail");
  const name = { log: "mail", queue: "workers" };
  const worker = queue.work((job) => job.dead(`bad ${job.data}`), {
    worker: "w",
  });
  const untilDead = () =>
    assert.rejects(settle(queue.waitFor("a")), { code: "conflict" });
  await settle(queue.add("first", { id: "a" }));
  await untilDead();
  await settle(queue.retry("a", { data: "second" }));
  await untilDead();
  await settle(worker.close());
  await runFor(world, 1_000);
  for (const [offset, reason] of ["bad first", "bad second"].entries()) {
    const letter = client.queues.job({ ...name, offset, isLetter: true });
    assert.equal((await settle(letter)).reason, reason);
  }
  await settle(client.trim({ log: "mail.dead", before: 2 }));
  const { error, data } = await settle(queue.get("a"));
  assert.deepEqual([error, data], ["bad second", undefined]);
});

Deno.test("a retry that loses a race does not call the job finished", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail");
  const worker = queue.work((job) => job.dead("bad"), { worker: "w" });
  await settle(queue.add("data", { id: "a" }));
  await assert.rejects(settle(queue.waitFor("a")), { code: "conflict" });
  await settle(worker.close());
  await runFor(world, 1_000);
  const selection = { log: "mail", queue: "workers", offsets: [0] };
  const results = await settle(
    Promise.all([0, 1].map(() => client.queues.retryJobs(selection))),
  );
  assert.deepEqual(
    results.flatMap(({ skipped }) => skipped).map(({ reason }) => reason),
    ["another request has just retried it"],
  );
});

Deno.test("the error of a job that has succeeded expires with its result, and waitFor() then rejects", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { resultTtlMs: 5_000, retryMs: 1 });
  const worker = queue.work(({ attempt }) => {
    if (attempt === 1) throw new Error("bad");
    return "sent";
  }, { worker: "w" });
  await settle(queue.add("data", { id: "a" }));
  await settle(queue.waitFor("a"));
  await settle(worker.close());
  const read = async () => {
    const lookup = { log: "mail", queue: "workers", offset: 0 };
    const { reason, stack } = await settle(client.queues.job(lookup));
    return [reason, stack !== undefined];
  };
  assert.deepEqual(await read(), ["bad", true]);
  await runFor(world, 10_000);
  await settle(client.produce("advances the ledger's clock"));
  assert.deepEqual(await read(), [undefined, false]);
  await assert.rejects(settle(queue.waitFor("a")), {
    code: "not_found",
    details: { kind: "expired_result", state: "done" },
  });
});

Deno.test("retry() rejects a dead job whose letter was discarded", async () => {
  const { client, settle } = await start();
  const queue = client.queue("mail");
  const worker = queue.work((job) => job.dead("bad"), { worker: "w" });
  await settle(queue.add("data", { id: "a" }));
  await assert.rejects(settle(queue.waitFor("a")), { code: "conflict" });
  await settle(worker.close());
  const selection = { log: "mail", queue: "workers", offsets: [0] };
  await settle(client.queues.discardJobs({ ...selection, state: "dead" }));
  await assert.rejects(settle(queue.retry("a")), {
    code: "conflict",
    message: /it is already resolved/,
  });
});

Deno.test("the ID and the error of a job that was once dead expire with its result", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { attemptsMax: 1 });
  const worker = queue.work(({ data }) => {
    if (data === "bad") throw new Error("bad");
    return "sent";
  }, { worker: "w" });
  await settle(queue.add("bad", { id: "a" }));
  await assert.rejects(settle(queue.waitFor("a")), { code: "conflict" });
  await settle(queue.retry("a", { data: "good" }));
  assert.equal(await settle(queue.waitFor("a")), "sent");
  await settle(worker.close());
  for (let hour = 0; hour < 26; hour++) {
    for (const host of world.hosts.values()) host.wallOffsetMs += HOUR_MS;
    await settle(client.produce("advances the ledger's clock"));
  }
  assert.equal(await settle(queue.get("a")), undefined);
  await assert.rejects(settle(queue.waitFor("a")), { code: "not_found" });
  const lookup = { log: "mail", queue: "workers", offset: 0 };
  const { reason, stack } = await settle(client.queues.job(lookup));
  assert.deepEqual([reason, stack], [undefined, undefined]);
  assert.ok((await settle(queue.tryAdd("again", { id: "a" }))).added);
});

Deno.test("the reason of a failure names its causes, and the backoff is not below retryMs", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { retryMs: 2 * HOUR_MS });
  const errors = [
    new Error("fetch failed", { cause: new Error("connect ECONNREFUSED") }),
    new Error("cannot send: timeout", { cause: new Error("timeout") }),
    { status: 503 },
    new AggregateError([new Error("no IPv6"), new Error("no IPv4")]),
  ];
  const worker = queue.work(({ data }) => {
    throw errors[data];
  }, { worker: "w" });
  for (const id of errors.keys()) await settle(queue.add(id, { id }));
  await runFor(world, 1_000);
  await settle(worker.close());
  const jobs = await settle(Promise.all(errors.map((_, id) => queue.get(id))));
  assert.deepEqual(jobs.map(({ error }) => error), [
    "fetch failed: connect ECONNREFUSED",
    "cannot send: timeout",
    '{"status":503}',
    "AggregateError (no IPv6; no IPv4)",
  ]);
  const lookup = { log: "mail", queue: "workers", offset: 0 };
  const { dueMs, appendTimeMs } = await settle(client.queues.job(lookup));
  assert.equal(Math.round((dueMs - appendTimeMs) / HOUR_MS), 2);
});

Deno.test("a running job is not reported as ready during an election", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail");
  const ending = Promise.withResolvers();
  const worker = queue.work(() => ending.promise, { worker: "w" });
  await settle(queue.add("data", { id: "a" }));
  await runFor(world, 1_000);
  const states = new Set();
  for (let round = 0; round < 5; round++) {
    await settle(client.transferLeader());
    for (let count = 0; count < 20; count++) {
      states.add((await settle(queue.get("a"))).state);
    }
    await runFor(world, 3_000);
  }
  assert.deepEqual([...states], ["running"]);
  ending.resolve();
  await settle(worker.close());
});

Deno.test("jobs without a result keep their endings and attempts through resets", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { retryMs: 1 });
  const name = { log: "mail", queue: "workers" };
  const reset = () =>
    settle(
      client.cursors.reset({ log: "mail", cursor: "workers", start: "latest" }),
    );
  const run = async (jobs) => {
    await settle(queue.addBulk(jobs));
    const worker = client.work({ ...name, worker: "w" });
    const running = worker.run(({ attempt }) => {
      if (attempt < 3) throw new Error("busy");
    });
    await runFor(world, 3_000);
    await settle(Promise.all([worker.close(), running]));
  };
  await run([
    { id: "a", data: 0 },
    { id: "b", data: 1, delayMs: HOUR_MS },
    { id: "c", data: 2 },
  ]);
  assert.equal((await settle(queue.get("a"))).attempts, 3);
  await settle(queue.add(3, { id: "d" }));
  await reset();
  await run([{ id: "e", data: 4 }]);
  await reset();
  await settle(client.queues.open({ topic: "mail", queue: "workers" }));
  const jobs = await settle(
    Promise.all([..."abcde"].map((id) => queue.get(id))),
  );
  assert.deepEqual(jobs.map(({ state, attempts }) => `${state} ${attempts}`), [
    "done 3",
    "canceled 0",
    "done 3",
    "canceled 0",
    "done 3",
  ]);
});

Deno.test("a job can be corrected with much data, which a reset does not replace by the old", async () => {
  const { client, settle } = await start();
  const queue = client.queue("mail");
  const worker = queue.work((job) => job.dead("bad"), { worker: "w" });
  await settle(queue.add("wrong", { id: "a" }));
  await assert.rejects(settle(queue.waitFor("a")), { code: "conflict" });
  await settle(worker.close());
  assert.ok(await settle(queue.retry("a", { data: "x".repeat(500_000) })));
  await settle(
    client.cursors.reset({ log: "mail", cursor: "workers", start: "latest" }),
  );
  const { state, data } = await settle(queue.get("a"));
  assert.deepEqual([state, data], ["canceled", undefined]);
});

Deno.test("the letters of a deleted topic are not those of its successor's jobs", async () => {
  const { client, settle } = await start();
  const name = { log: "mail", queue: "workers" };
  for (const id of ["old", "new"]) {
    if (id === "new") await settle(client.topics.delete("mail"));
    const queue = client.queue("mail");
    const worker = queue.work((job) => id === "old" ? job.dead("bad") : 1, {
      worker: id,
    });
    await settle(queue.add(id, { id }));
    await settle(
      queue.waitFor(id).catch(({ code }) => assert.equal(code, "conflict")),
    );
    await settle(worker.close());
  }
  const [{ isForeign }] = await settle(
    Array.fromAsync(client.queues.jobs({ ...name, state: "dead" })),
  );
  assert.equal(isForeign, true);
  const { changed } = await settle(
    client.queues.retryJobs({ ...name, offsets: [0] }),
  );
  assert.deepEqual(changed, []);
});

Deno.test("done() rejects after a timeout, and a running job does not count as failed", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { retryMs: 1, attemptsMax: 2 });
  const late = Promise.withResolvers();
  const codes = [];
  const worker = queue.work(async (job) => {
    if (job.attempt === 1) throw new Error("busy");
    await late.promise;
    await job.done().catch(({ code }) => codes.push(code));
  }, { worker: "w", jobTimeoutMs: 5_000 });
  await settle(queue.add("data", { id: "a" }));
  await runFor(world, 1_000);
  const [{ running, failed }] = await settle(
    Array.fromAsync(client.queues.list()),
  );
  assert.deepEqual([running, failed], [1, 0]);
  await runFor(world, 5_000);
  late.resolve();
  await settle(worker.close());
  await runFor(world, 100);
  assert.deepEqual(codes, ["fenced"]);
});

Deno.test("a letter of a deleted topic takes nothing from an equal job of the new topic", async () => {
  for (const delayMs of [0, HOUR_MS]) {
    const { world, client, settle } = await start();
    const name = { log: "mail", queue: "workers" };
    const old = client.queue("mail");
    const failing = old.work((job) => job.dead("failed"), { worker: "old" });
    await settle(old.add("data", { id: "a" }));
    await runFor(world, 1_000);
    await settle(failing.close());
    await settle(client.topics.delete("mail"));

    const queue = client.queue("mail");
    const worker = queue.work(({ offset }) => offset, { worker: "new" });
    await settle(queue.add("data", { id: "a", delayMs }));
    await runFor(world, 3_000);
    const before = await settle(queue.get("a"));
    const [letter] = await settle(
      Array.fromAsync(client.queues.jobs({ ...name, state: "dead" })),
    );
    assert.equal(letter.isForeign, true);
    const shown = await settle(
      client.queues.job({ ...name, offset: 0, isLetter: true }),
    );
    assert.deepEqual([shown.isForeign, shown.id], [true, undefined]);
    if (delayMs === 0) assert.equal(await settle(queue.retry("a")), false);
    const { changed } = await settle(
      client.queues.retryJobs({ ...name, offsets: [0], isLetter: true }),
    );
    assert.equal(changed[0].isForeign, true);
    await runFor(world, 3_000);
    assert.deepEqual(await settle(queue.get("a")), before);
    const requeued = await settle(client.queues.job({ ...name, offset: 1 }));
    assert.equal(requeued.state, "done");
    await settle(worker.close());
  }
});

Deno.test("a job keeps its attempts through a reset, and its time through a retry", async () => {
  const { world, client, settle } = await start();
  const name = { log: "mail", queue: "workers" };
  const queue = client.queue("mail", { retryMs: HOUR_MS });
  await settle(
    queue.addBulk([
      { id: "failed", data: 0 },
      { id: "retried", data: 1, delayMs: HOUR_MS },
    ]),
  );
  const worker = queue.work(() => Promise.reject(new Error("busy")), {
    worker: "w",
  });
  await runFor(world, 3_000);
  await settle(worker.close());
  const find = () => settle(client.queues.job({ ...name, id: "retried" }));
  const { appendTimeMs } = await find();
  await settle(client.queues.discardJobs({ ...name, ids: ["retried"] }));
  await runFor(world, 3_000);
  await settle(queue.retry("retried"));
  assert.equal((await find()).appendTimeMs, appendTimeMs);
  await settle(
    client.cursors.reset({ log: "mail", cursor: "workers", start: "latest" }),
  );
  const { state, attempts } = await settle(queue.get("failed"));
  assert.deepEqual([state, attempts], ["canceled", 1]);
});

Deno.test("close() warns if it gives up a result in an outage", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail");
  const ending = Promise.withResolvers();
  const warnings = [];
  const worker = queue.work(() => ending.promise, {
    worker: "w",
    onWarning: ({ message }) => warnings.push(message),
  });
  await settle(queue.add("data"));
  await runFor(world, 1_000);
  const closing = worker.close();
  for (const host of world.hosts.values()) host.kill();
  ending.resolve("sent");
  await settle(closing);
  assert.match(warnings.join(), /1 of its results unconfirmed/);
});

Deno.test("a job that has died twice keeps its attempts and its stack through a reset", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { attemptsMax: 2, retryMs: 1 });
  const failFor = async (change) => {
    const worker = queue.work(() => Promise.reject(new Error("busy")), {
      worker: "w",
    });
    await settle(change());
    await runFor(world, 3_000);
    await settle(worker.close());
  };
  await failFor(() => queue.add("data", { id: "a" }));
  await failFor(() => queue.retry("a"));
  const before = await settle(queue.get("a"));
  assert.equal(before.attempts, 4);
  await settle(
    client.cursors.reset({ log: "mail", cursor: "workers", start: "latest" }),
  );
  assert.deepEqual(await settle(queue.get("a")), before);
  const [listed] = await settle(
    Array.fromAsync(
      client.queues.jobs({ log: "mail", queue: "workers", state: "dead" }),
    ),
  );
  assert.deepEqual([listed.attempts, listed.earlierAttempts], [4, 2]);
  await failFor(() => queue.retry("a"));
  assert.equal((await settle(queue.get("a"))).attempts, 6);
});

Deno.test("a job that is retried between two resets keeps its last ending", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail", { attemptsMax: 1 });
  const name = { log: "mail", queue: "workers" };
  const ids = ["discarded", "dead", "done", "silent"];
  const reset = () =>
    settle(
      client.cursors.reset({ log: "mail", cursor: "workers", start: "latest" }),
    );
  const run = async (handler) => {
    const worker = queue.work(handler, { worker: "w" });
    await runFor(world, 3_000);
    await settle(worker.close());
  };
  const describe = async () => {
    const jobs = await settle(Promise.all([
      ...ids.map((id) => queue.get(id)),
      ...ids.map((_, offset) => client.queues.job({ ...name, offset })),
    ]));
    return jobs.map((job) =>
      `${job.state} ${job.attempts} ${job.reason ?? job.error}`
    );
  };
  await settle(queue.addBulk(ids.map((id) => ({ id, data: id }))));
  await run((job) => job.dead("first"));
  await reset();
  await settle(
    client.queues.discardJobs({ ...name, offsets: [0], state: "dead" }),
  );
  for (const id of ids.slice(1)) await settle(queue.retry(id));
  await run((job) => {
    if (job.data === "dead") return job.dead("second");
    return job.data === "done" ? "sent" : undefined;
  });
  const before = await describe();
  assert.equal(before[1], "dead 2 second");
  for (let round = 0; round < 2; round++) {
    await reset();
    assert.deepEqual(await describe(), before);
    const dead = await settle(
      Array.fromAsync(client.queues.jobs({ ...name, state: "dead" })),
    );
    assert.deepEqual(dead.map((job) => [job.offset, job.attempts]), [[1, 2]]);
    const [info] = await settle(Array.fromAsync(client.queues.list()));
    assert.equal(info.deadLetters, 1);
  }
  await settle(queue.retry("dead"));
  await run((job) => job.dead("third"));
  await reset();
  assert.equal((await describe())[1], "dead 3 third");
});

Deno.test("a renamed topic does not take the letters of a deleted one for its own", async () => {
  const { world, client, settle } = await start();
  for (const topic of ["mail", "draft"]) {
    const queue = client.queue(topic);
    const worker = queue.work((job) => job.dead("failed"), { worker: topic });
    await settle(queue.add(topic, { id: topic }));
    await runFor(world, 1_000);
    await settle(worker.close());
  }
  await settle(client.topics.delete("mail"));
  await settle(client.logs.rename("draft", "mail"));
  const name = { log: "mail", queue: "workers" };
  const queue = client.queue("mail");
  assert.equal((await settle(queue.get("draft"))).data, "draft");
  await assert.rejects(settle(queue.retry("draft")), { code: "conflict" });
  const [letter] = await settle(
    Array.fromAsync(client.queues.jobs({ ...name, state: "dead" })),
  );
  assert.equal(letter.isForeign, true);
  await settle(
    client.queues.retryJobs({ ...name, offsets: [0], isLetter: true }),
  );
  assert.equal(
    (await settle(client.queues.job({ ...name, offset: 1 }))).state,
    "ready",
  );
});

Deno.test("a renamed topic does not take the letter of a deleted one for that of a trimmed job", async () => {
  const { world, client, settle } = await start();
  for (const topic of ["draft", "mail"]) {
    const queue = client.queue(topic);
    const worker = queue.work((job) => job.dead("failed"), { worker: topic });
    await settle(queue.add(topic, { id: topic }));
    await runFor(world, 1_000);
    await settle(worker.close());
  }
  await settle(client.trim({ log: "draft", before: 1 }));
  await settle(client.topics.delete("mail"));
  await settle(client.logs.rename("draft", "mail"));
  const queue = client.queue("mail");
  assert.notEqual((await settle(queue.get("draft"))).data, "mail");
  await assert.rejects(settle(queue.retry("draft")), { code: "conflict" });
});

Deno.test("the lag of a queue has the age of a job that is overdue in its store", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("reminders");
  const idle = queue.work(() => undefined, { worker: "idle" });
  await settle(queue.add("a", { delayMs: DELAY_MS }));
  await runFor(world, 2_000);
  await settle(idle.close());
  const readLag = async () => {
    const [{ lagRecords, lagMs }] = await settle(
      Array.fromAsync(client.cursors.list({ log: "reminders" })),
    );
    return [lagRecords, Math.round(lagMs / DELAY_MS)];
  };
  assert.deepEqual(await readLag(), [1, 0]);
  await runFor(world, 2 * DELAY_MS);
  assert.deepEqual(await readLag(), [1, 1]);
  await settle(client.transferLeader());
  assert.deepEqual(await readLag(), [1, 1]);
});

Deno.test("a job that is postponed in memory counts as delayed", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("mail");
  const worker = queue.work((job) => job.postpone({ afterMs: 50_000 }), {
    worker: "w",
  });
  await settle(queue.add("data"));
  await runFor(world, 12_000);
  const [{ open, delayed, failed, oldest }] = await settle(
    Array.fromAsync(client.queues.list()),
  );
  assert.deepEqual([open, delayed, failed, oldest.ageMs], [1, 1, 0, 0]);
  await settle(worker.close());
});

Deno.test("a retry of a job that is done says so, even if its record is deleted", async () => {
  const { client, settle } = await start();
  const queue = client.queue("mail");
  const worker = queue.work(() => "sent", { worker: "w" });
  await settle(queue.waitFor(await settle(queue.add("data", { id: "a" }))));
  await settle(worker.close());
  await settle(client.trim({ log: "mail", before: 1 }));
  const { skipped } = await settle(
    client.queues.retryJobs({ log: "mail", queue: "workers", ids: ["a"] }),
  );
  assert.match(skipped[0].reason, /^it is done now/);
});

Deno.test("the oldest job is the one that has been due longest, whatever its offset", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("reminders");
  await settle(
    queue.addBulk([20_000, 2_000, 0].map((delayMs) => ({ data: 0, delayMs }))),
  );
  await runFor(world, 22_000);
  const findOldest = async () =>
    (await settle(Array.fromAsync(client.queues.list())))[0].oldest.offset;
  const name = { log: "reminders", queue: "workers" };
  assert.equal(await findOldest(), 2);
  await settle(
    client.queues.discardJobs({ ...name, offsets: [2], drop: true }),
  );
  assert.equal(await findOldest(), 1);
  const plan = await settle(
    client.cursors.delete({ log: name.log, cursor: name.queue }, "dry_run"),
  );
  assert.match(plan.remarks.join(), /runs them again, even canceled ones/);
});

Deno.test("a job that has waited for its key in the store keeps its age", async () => {
  const { world, client, settle } = await start();
  const queue = client.queue("hooks", { byKey: true });
  const ending = Promise.withResolvers();
  const worker = queue.work((job) => {
    if (job.data === "second") return ending.promise;
    if (job.attempt === 1) return job.retry({ afterMs: DELAY_MS });
  }, { worker: "w" });
  await settle(
    queue.addBulk(["first", "second"].map((data) => ({ key: "k", data }))),
  );
  await runFor(world, DELAY_MS + 5_000);
  const [{ oldest }] = await settle(Array.fromAsync(client.queues.list()));
  assert.deepEqual([oldest.offset, oldest.ageMs >= DELAY_MS], [1, true]);
  ending.resolve();
  await settle(worker.close());
});

Deno.test("a letter is foreign if its offset is at or beyond the end of the topic", async () => {
  const { world, client, settle } = await start();
  await settle(client.queue("draft").add("draft"));
  await settle(client.queues.put({ log: "draft", queue: "workers" }));
  const old = client.queue("mail");
  const worker = old.work((job) => job.dead("failed"), { worker: "old" });
  for (const data of ["a", "b", "c", "d"]) await settle(old.add(data));
  await runFor(world, 1_000);
  await settle(worker.close());
  await settle(client.topics.delete("mail"));
  await settle(client.logs.rename("draft", "mail"));
  const name = { log: "mail", queue: "workers" };
  const listForeign = (jobs) =>
    jobs.filter((job) => job.isForeign).map((job) => job.offset).sort();
  const dead = await settle(
    Array.fromAsync(client.queues.jobs({ ...name, state: "dead" })),
  );
  assert.deepEqual(listForeign(dead), [0, 1, 2, 3]);
  // No other job has this offset, so it selects the letter.
  const byOffset = await settle(
    client.queues.retryJobs({ ...name, offsets: [3] }),
  );
  assert.deepEqual(listForeign(byOffset.changed), [3]);
  const offsets = dead.filter((job) => job.offset < 3).map((job) => job.letter);
  const byLetter = await settle(
    client.queues.retryJobs({ ...name, offsets, isLetter: true }),
  );
  assert.deepEqual(listForeign(byLetter.changed), [0, 1, 2]);
  const { recordCount } = await settle(client.topics.describe("mail"));
  assert.equal(recordCount, 5);
});

for (const resetCount of [1, 2]) {
  Deno.test(`a retried job that reset ${resetCount} drops is canceled`, async () => {
    const { world, client, settle } = await start();
    const queue = client.queue("mail", { attemptsMax: 1 });
    const name = { log: "mail", queue: "workers" };
    const cursor = { log: "mail", cursor: "workers", start: "latest" };
    await settle(queue.add("data", { id: "a" }));
    await settle(client.produce(["1", "2"], { log: "mail" }));
    const worker = queue.work((job) => job.dead("first"), { worker: "w" });
    await runFor(world, 3_000);
    await settle(worker.close());
    if (resetCount === 2) await settle(client.cursors.reset(cursor));
    await settle(client.queues.retryJobs({ ...name, offsets: [0, 1] }));
    await settle(
      client.queues.discardJobs({ ...name, offsets: [2], state: "dead" }),
    );
    const describe = async (selector) => {
      const job = await settle(client.queues.job({ ...name, ...selector }));
      return `${job.isCanceled ? "canceled" : job.state}: ${job.reason}`;
    };
    const skipped =
      "canceled: the queue was created or reset at a later offset";
    for (let round = 0; round < 2; round++) {
      await settle(client.cursors.reset(cursor));
      const answers = [await describe({ id: "a" })];
      for (const offset of [0, 1, 2]) answers.push(await describe({ offset }));
      assert.deepEqual(answers, [skipped, skipped, skipped, "resolved: first"]);
      assert.equal((await settle(queue.get("a"))).attempts, 1);
    }
    await settle(client.trim({ log: "mail", before: 3 }));
    assert.equal(await describe({ offset: 1 }), skipped);
  });
}
