/**
 * Tests inspecting, retrying and discarding jobs with `client.queues`, against
 * a real agent.
 */
import assert from "node:assert/strict";
import {
  JobResult_Outcome,
  JobState,
} from "../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { until } from "../../e2e/support/process.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import {
  call,
  fillQueue,
  HOUR_MS,
  MAIL,
  produce,
  readValues,
  TestWorker,
  text,
  withJobsLog,
} from "../../support/queue_fixture.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";
import { errorWith } from "../../support/errors.ts";

const listOffsets = (client, state?: string) =>
  Array.fromAsync(
    client.queues.jobs({ ...MAIL, state }),
    ({ offset }) => offset,
  );
const getState = async (client, offset: number) =>
  (await client.queues.job({ ...MAIL, offset })).state;

Deno.test("job() and jobs() report each state with its details", () =>
  withJobsLog(async ({ client }) => {
    const beforeMs = Date.now();
    await fillQueue(client);
    const expected = [
      { state: "done" },
      { state: "dead", attempts: 1, reason: "SMTP 550", letter: 0 },
      { state: "retrying", attempts: 1, reason: "SMTP 421" },
      { state: "running", attempts: 0, worker: "w1", dueMs: undefined },
      { state: "delayed", attempts: 0, worker: undefined },
      { state: "ready", reason: undefined, dueMs: undefined },
    ];
    for (const [offset, fields] of expected.entries()) {
      const job = await client.queues.job({ ...MAIL, offset });
      assert.partialDeepStrictEqual(job, { offset, ...fields });
      assert.equal(text(job.record.value), fields.state);
      if (["retrying", "delayed"].includes(job.state)) {
        assert.ok(job.dueMs >= beforeMs + HOUR_MS);
      }
      if (job.state === "done") continue;
      assert.deepEqual(await listOffsets(client, job.state), [offset]);
    }
    assert.deepEqual(await listOffsets(client), [2, 3, 4, 5]);
    const letter = { ...MAIL, offset: 0, isLetter: true };
    assert.equal((await client.queues.job(letter)).offset, 1);
    await assert.rejects(
      client.queues.job({ ...MAIL, offset: 6 }),
      errorWith({
        code: "not_found",
        details: { offset: "6" },
        message: /job 6: .*next offset .*"jobs" is 6$/,
      }),
    );
  }));

Deno.test("job() reports a job as blocked while an earlier job with the same key is open", () =>
  withJobsLog(async ({ client }) => {
    await produce(client, ["a", "b"].map((value) => ({ key: "k", value })));
    const worker = new TestWorker(client, MAIL, { byKey: true });
    await worker.take();
    assert.equal(await getState(client, 1), "blocked");
    assert.deepEqual(await listOffsets(client, "blocked"), [1]);
  }));

Deno.test("job() reports a job as blocked before the leader has read it", () =>
  withJobsLog(async ({ client }) => {
    const worker = new TestWorker(client, MAIL, { byKey: true });
    await produce(client, [{ key: "first", value: "x" }]);
    await worker.take();
    // The ready jobs end the leader's scan, because no worker can take them.
    const keys = Array.from({ length: 3_000 }, (_, n) => `k${n}`);
    const records = [...keys, "k2999", "first", "last"]
      .map((key) => ({ key, value: "x" }));
    await produce(client, records);
    assert.equal(await getState(client, 3_000), "ready");
    assert.equal(await getState(client, 3_001), "blocked");
    assert.deepEqual(await listOffsets(client, "blocked"), [3_001, 3_002]);
  }));

Deno.test("retryJobs() keeps the order of a key, whichever of its jobs died first", () =>
  withJobsLog(async ({ client }) => {
    const queue = client.queue(MAIL.log, { queue: MAIL.queue, byKey: true });
    const offsets = Array.from({ length: 100 }, (_, n) => n);
    await queue.addBulk(offsets.map((data) => ({ data, key: "k" })));
    for (const offset of offsets.toReversed()) {
      await client.queues.discardJobs({ ...MAIL, offsets: [offset] });
    }
    await client.queues.retryJobs({ ...MAIL, offsets: offsets.toReversed() });
    const runs = [];
    const worker = queue.work(({ data }) => void runs.push(data));
    await until("all jobs have run", () => runs.length === offsets.length);
    await worker.close();
    assert.deepEqual(runs, offsets);
  }));

Deno.test("get() reports the new failure of a dead job that was retried", () =>
  withJobsLog(async ({ client }) => {
    const queue = client.queue(MAIL.log, { queue: MAIL.queue });
    const endings = [
      (job) => job.dead("old"),
      (job) => job.retry({ reason: "new", afterMs: HOUR_MS }),
    ];
    const worker = queue.work((job) => endings.shift()(job));
    const waitFor = (state) =>
      until(
        `the job is ${state}`,
        async () => (await queue.get("a")).state === state,
      );
    await queue.add(1, { id: "a" });
    await waitFor("dead");
    await queue.retry("a");
    await waitFor("retrying");
    await worker.close();
    assert.equal((await queue.get("a")).error, "new");
  }));

Deno.test("get() keeps the due time of a job that has returned from the store", () =>
  withJobsLog(async ({ client }) => {
    const queue = client.queue(MAIL.log, { queue: MAIL.queue });
    const dueMs = Date.now() - HOUR_MS;
    for (const id of ["a", "b"]) await queue.add(id, { id, dueMs });
    await client.queues.discardJobs({ ...MAIL, offsets: [0, 1] });
    await client.queues.retryJobs({ ...MAIL, offsets: [0, 1] });
    const seen = Promise.withResolvers();
    const worker = queue.work(async () => seen.resolve(await queue.get("b")), {
      concurrency: 1,
    });
    const job = await seen.promise;
    await worker.close();
    assert.equal(job.state, "ready");
    assert.ok(job.dueMs >= dueMs, `${job.dueMs}`);
  }));

Deno.test("retryJobs() runs a job in any unfinished state once more", () =>
  withJobsLog(async ({ client }) => {
    const { worker, running } = await fillQueue(client);
    const selection = { ...MAIL, offsets: [0, 1, 2, 3, 4, 5, 99] };
    const planned = await client.queues.retryJobs(selection, "dry_run");
    assert.equal(await getState(client, 1), "dead");
    assert.equal(await getState(client, 3), "running");
    const changes = await client.queues.retryJobs(selection);
    assert.deepEqual(changes.changed, planned.changed);
    assert.deepEqual(changes.skipped.map(({ offset }) => offset), [0, 99]);
    assert.deepEqual(await worker.settle(running, "RETRY"), [3]);
    const jobs = await worker.take(5);
    assert.deepEqual(
      jobs.map(({ record, attempt }) => `${text(record.value)} ${attempt}`)
        .sort(),
      ["dead 1", "delayed 1", "ready 1", "retrying 2", "running 1"],
    );
    assert.equal(await getState(client, 1), "running");
    const again = await client.queues.retryJobs({
      ...MAIL,
      offsets: [1],
      state: "dead",
    });
    assert.deepEqual(again.changed, []);
    assert.equal((await readValues(client)).length, 6);
  }));

Deno.test("discardJobs() turns open jobs into dead letters or drops them, and resolves only jobs that are selected as dead", () =>
  withJobsLog(async ({ client }) => {
    const { worker, running } = await fillQueue(client);
    const reason = "cancelled";
    await client.queues.discardJobs({ ...MAIL, offsets: [1, 2, 3, 3], reason });
    await client.queues.discardJobs({ ...MAIL, offsets: [4, 5], drop: true });
    const repeated = await client.queues.discardJobs({
      ...MAIL,
      offsets: [1, 2],
    });
    assert.deepEqual([repeated.changed, repeated.skipped.length], [[], 2]);
    await client.queues.discardJobs({ ...MAIL, offsets: [1], state: "dead" });
    assert.deepEqual(await worker.settle(running, "RETRY"), [3]);
    await until("no job is open", async () => (await worker.info()).open === 0);
    const states = [1, 2, 3, 4, 5].map((offset) => getState(client, offset));
    assert.deepEqual(await Promise.all(states), [
      "resolved",
      "dead",
      "dead",
      "done",
      "done",
    ]);
    assert.equal(
      (await client.queues.job({ ...MAIL, offset: 3 })).reason,
      reason,
    );
  }));

Deno.test("discardJobs() skips a job that has left the selected state", () =>
  withJobsLog(async ({ client }) => {
    await fillQueue(client);
    const selection = { ...MAIL, offsets: [1, 3], state: "retrying" } as const;
    assert.partialDeepStrictEqual(await client.queues.discardJobs(selection), {
      changed: [],
      skipped: [
        { offset: 1, reason: "it is dead now" },
        { offset: 3, reason: "it is running now" },
      ],
    });
    await assert.rejects(
      client.queues.discardJobs({ ...MAIL, offsets: [5], dryRun: true }),
      { code: "invalid_argument" },
    );
  }));

Deno.test("ListJobs limits a page by count and by size, and omits jobs added after the first page", () =>
  withJobsLog(async ({ client }) => {
    await client.queues.put(MAIL);
    await produce(client, Array.from({ length: 1_500 }, (_, n) => `${n}`));
    for (let n = 0; n < 8; n++) await produce(client, ["x".repeat(900_000)]);
    const first = await call(client, "listJobs", { ...MAIL, limit: 5_000 });
    assert.equal(first.jobs.length, 1_000);
    await produce(client, ["later"]);
    const pages = [first];
    for (let page = first.nextPage; page !== ""; page = pages.at(-1).nextPage) {
      pages.push(
        await call(client, "listJobs", { ...MAIL, limit: 1_000, page }),
      );
    }
    assert.ok(pages.length > 2, "large records end a page");
    const jobs = pages.flatMap(({ jobs }) => jobs);
    assert.deepEqual(jobs.map(({ offset }) => Number(offset)), [
      ...Array(1_508).keys(),
    ]);
    assert.equal(jobs.at(-1).valueBytes, 900_000n);
    assert.equal(jobs.at(-1).record.value.length, 256);
    const complete = await client.queues.job({ ...MAIL, offset: 1_507 });
    assert.equal(complete.record.value.length, 900_000);
    for (const bad of [{ page: "7" }, { state: JobState.RESOLVED }]) {
      await assert.rejects(call(client, "listJobs", { ...MAIL, ...bad }), {
        code: "invalid_argument",
      });
    }
    const offsets = [...Array(1_500).keys()];
    await client.queues.discardJobs({ ...MAIL, offsets, drop: true });
    assert.equal((await listOffsets(client)).length, 9);
  }));

Deno.test("job operations check the permissions on the queue's log, and its owner", async () => {
  const { directory, remove } = makeTestCertificates();
  const rules = ["jobs, consume", "mine, *", "mine.dead, consume", "yours, *"];
  Deno.writeTextFileSync(
    `${directory}/policy.csv`,
    rules.map((rule) => `\np, nobody, ${rule}\n`).join(""),
    { append: true },
  );
  const denied = { code: "permission_denied" };
  const options = agentOptions(directory, tlsSecurity(directory));
  await withAgent(options, async ({ client }) => {
    const root = client(certificateFiles(directory, "root-client"));
    const { queues, logs } = client(
      certificateFiles(directory, "nobody-client"),
    );
    await root.logs.create("jobs");
    await fillQueue(root);
    assert.equal((await queues.job({ ...MAIL, offset: 2 })).state, "retrying");
    assert.equal((await queues.job({ ...MAIL, offset: 1 })).state, "dead");
    assert.deepEqual(
      await listOffsets({ queues }, "dead"),
      await listOffsets(root, "dead"),
    );
    await assert.rejects(queues.requeue("jobs"), denied);
    for (const offsets of [[1], [2]]) {
      await assert.rejects(queues.retryJobs({ ...MAIL, offsets }), denied);
      await assert.rejects(queues.discardJobs({ ...MAIL, offsets }), denied);
    }
    await root.logs.create("mine");
    await produce(root, ["a"], "mine");
    await new TestWorker(root, { log: "mine", queue: "mail" }).kill();
    await logs.rename("mine", "yours");
    assert.deepEqual(await readValues(root, "mine.dead"), ["a"]);
  }).finally(remove);
});

Deno.test("a run from before a job's death does not end the job after its retry", () =>
  withJobsLog(async ({ client }) => {
    const worker = new TestWorker(client);
    const selection = { ...MAIL, offsets: [0] };
    await produce(client, ["wrong"]);
    const [stale] = await worker.take();
    await client.queues.discardJobs(selection);
    await client.queues.retryJobs({ ...selection, value: "right" });
    const [current] = await worker.take();
    const toClaim = ({ offset, attempt, epoch, appendTimeMs }) => (
      { offset, attempt, epoch, appendTimeMs: Number(appendTimeMs) }
    );
    const settle = async (job, outcome) => {
      const results = [{ ...toClaim(job), outcome }];
      const request = { ...MAIL, worker: "w1", results };
      return (await call(client, "settleJobs", request)).lost.map(Number);
    };
    assert.deepEqual(await settle(stale, JobResult_Outcome.DONE), [0]);
    assert.deepEqual(await settle(stale, JobResult_Outcome.DEAD), [0]);
    const { offset, epoch, appendTimeMs } = stale;
    const jobs = [{ ...MAIL, worker: "w1", offset, epoch, appendTimeMs }];
    await assert.rejects(client.transact({ jobs }), { code: "fenced" });
    assert.equal(await getState(client, 0), "running");
    assert.deepEqual(await settle(current, JobResult_Outcome.DONE), []);
    assert.equal(await getState(client, 0), "done");
  }));
