/** Tests what happens to a job that is replaced while it runs. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { withClient } from "../atomic_writes/fixture.ts";

const REPLACE = { id: "a", replace: true };
const HOUR_MS = 3_600_000;

/**
 * Starts the job "old" in a worker, and replaces it with one that is due in an hour. The
 * handler ends with the function that the test passes to `finish`.
 */
async function startAndReplace(client, settings = {}) {
  const queue = client.queue("jobs", { retryMs: 0, ...settings });
  const started = Promise.withResolvers();
  const ending = Promise.withResolvers();
  const runs = [];
  const worker = queue.work(async (job) => {
    runs.push(job.data);
    started.resolve(job);
    if (runs.length > 1) return undefined;
    return (await ending.promise)(job);
  }, { onWarning() {} });
  await queue.add("old", REPLACE);
  const job = await started.promise;
  await queue.add("new", { ...REPLACE, delayMs: HOUR_MS });
  return { queue, worker, job, runs, finish: ending.resolve };
}

/** Waits until the first job has ended, and returns it. */
function waitForOldJob(client) {
  const job = { log: "jobs", queue: "workers", offset: 0 };
  return client.queues.job({ ...job, waitMs: 5_000 });
}

function fail() {
  throw new Error("failed");
}

Deno.test("add() with replace cancels a running job whose attempt ends without success", () =>
  withClient(async (client, fixture) => {
    const cases = [
      { name: "a failure", end: fail, attempts: 1 },
      { name: "the last failure", end: fail, attempts: 1, attemptsMax: 1 },
      { name: "a postponement", end: (job) => job.postpone({ afterMs: 1 }) },
      { name: "a release", end: (job) => job.release() },
      { name: "an election", end: fail, attempts: 1, changesLeader: true },
    ];
    for (const { name, end, attempts = 0, changesLeader, ...rest } of cases) {
      const { queue, worker, job, runs, finish } = await startAndReplace(
        client,
        rest,
      );
      if (changesLeader) {
        await fixture.changeLeader();
        await fixture.sleep(2_000);
      }
      assert.equal(job.signal.aborted, false, name);
      finish(end);
      const old = await waitForOldJob(client);
      await worker.close();
      assert.deepEqual(runs, ["old"], name);
      assert.deepEqual([old.isCanceled, old.attempts], [true, attempts], name);
      assert.match(old.reason, /replaced/, name);
      assert.equal((await queue.get("a")).state, "delayed", name);
      await client.topics.delete("jobs");
    }
  }));

Deno.test("add() with replace keeps the success of a running job across an election", () =>
  withClient(async (client, fixture) => {
    const { worker, finish } = await startAndReplace(client);
    await fixture.changeLeader();
    finish(() => "sent");
    const { state, isCanceled, result } = await waitForOldJob(client);
    await worker.close();
    assert.deepEqual([state, !!isCanceled], ["done", false]);
    assert.equal(new TextDecoder().decode(result), '"sent"');
  }));

Deno.test("cancel() also aborts a running job that had the ID before", () =>
  withClient(async (client, fixture) => {
    const { queue, worker, job, finish } = await startAndReplace(client);
    await queue.add("newest", { ...REPLACE, delayMs: HOUR_MS });
    await fixture.changeLeader();
    assert.equal(await queue.cancel("a"), true);
    assert.equal((await waitForOldJob(client)).isCanceled, true);
    assert.equal((await queue.get("a")).state, "canceled");
    assert.equal(await queue.cancel("a"), false);
    await fixture.sleep(2_000);
    assert.equal(job.signal.aborted, true);
    finish(() => undefined);
    await worker.close();
  }));

Deno.test("cancel() returns false for a job that is done, although it aborts the replaced one", () =>
  withClient(async (client) => {
    const { queue, worker, finish } = await startAndReplace(client);
    const other = queue.work(() => "sent");
    await queue.add("newest", REPLACE);
    assert.equal(await queue.waitFor("a"), "sent");
    assert.equal(await queue.cancel("a"), false);
    assert.equal((await waitForOldJob(client)).isCanceled, true);
    finish(() => undefined);
    await Promise.all([worker.close(), other.close()]);
  }));

Deno.test("a queue that is created later cancels the jobs that were replaced before", () =>
  withClient(async (client) => {
    const first = client.queue("jobs");
    for (const data of ["oldest", "old", "new"]) await first.add(data, REPLACE);
    const late = client.queue("jobs", { queue: "late" });
    const runs = [];
    const worker = late.work(({ data }) => void runs.push(data));
    await late.waitFor("a");
    await worker.close();
    assert.deepEqual(runs, ["new"]);
    const job = { log: "jobs", queue: "late", offset: 0 };
    assert.match((await client.queues.job(job)).reason, /replaced/);
  }));

Deno.test("retryJobs() and discardJobs() skip a superseded job, which can only be canceled", () =>
  withClient(async (client) => {
    const { worker, finish } = await startAndReplace(client);
    const selection = { log: "jobs", queue: "workers", offsets: [0] };
    for (const action of ["retryJobs", "discardJobs"]) {
      const { changed, skipped } = await client.queues[action](selection);
      assert.deepEqual(changed, [], action);
      assert.match(skipped[0].reason, /replaced/, action);
    }
    await client.queues.discardJobs({ ...selection, drop: true });
    assert.equal((await waitForOldJob(client)).isCanceled, true);
    finish(() => undefined);
    await worker.close();
  }));

Deno.test("a new leader completes a replacement before a worker gets the replaced job", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue("jobs");
    await queue.add("old", REPLACE);
    const { consumers, replica } = fixture.cluster.leader.group;
    const [state] = replica.queues.listByLog(replica.logs.findId("jobs"));
    consumers.queues.open(state).superseded.replace = () => {
      throw new ProglogError("unavailable", "The cancellation is interrupted");
    };
    const append = { topic: "jobs", newJobs: [{ data: "new", ...REPLACE }] };
    await assert.rejects(client.transact({ appends: [append] }));
    await fixture.changeLeader();
    const runs = [];
    const worker = queue.work(({ data }) => void runs.push(data));
    await queue.waitFor("a");
    await worker.close();
    assert.deepEqual(runs, ["new"]);
  }));

Deno.test("retryJobs() skips a dead job that has been replaced", () =>
  withClient(async (client) => {
    const queue = client.queue("jobs");
    const selection = { log: "jobs", queue: "workers", offsets: [0] };
    await queue.add("old", REPLACE);
    await client.queues.discardJobs(selection);
    await queue.add("new", REPLACE);
    const { changed, skipped } = await client.queues.retryJobs(selection);
    assert.deepEqual(changed, []);
    assert.match(skipped[0].reason, /replaced/);
    assert.equal(
      (await client.queues.discardJobs({ ...selection, state: "dead" })).changed
        .length,
      1,
    );
  }));
