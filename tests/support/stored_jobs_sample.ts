/**
 * Writes a queue that is ordered by key and whose jobs wait in its store, and checks that
 * a restored queue has them. Retention has deleted the records of the first six jobs:
 *
 *   0 4      done                1  "a1" failed once, and is due in a day
 *   2        "a2" waits for a1   3  "late" is delayed for a month
 *   5        "a3" waits for a2   6  "kept" is delayed for a month
 *   7        done                8  "big" is delayed, and has 200 KB
 */
import assert from "node:assert/strict";
import { until } from "../e2e/support/process.ts";

const DAY_MS = 86_400_000;
const BIG = "big".padEnd(200_000, ".");

/** Writes the queue "workers" of a new topic, and returns its waiting jobs. */
export async function writeStoredJobs(client, log: string) {
  await client.logs.create(log);
  await client.queues.put({ log, queue: "workers", byKey: true });
  const queue = client.queue(log);
  const worker = queue.work((job) =>
    job.data === "a1" ? job.retry({ afterMs: DAY_MS }) : undefined
  );
  const delayed = { delayMs: 30 * DAY_MS };
  const add = async (jobs) => {
    for (const [data, options] of jobs) await queue.add(data, options);
  };
  const a = { key: "a" };
  await add([["done"], ["a1", a], ["a2", a], ["late", delayed], ["done"]]);
  await add([["a3", a]]);
  const waitForCursor = (offset) =>
    until(`the cursor is at ${offset}`, async () => {
      const cursor = await client.cursors.get({ log, cursor: "workers" });
      return cursor.nextOffset === offset;
    });
  await waitForCursor(6);
  await client.logs.alter(log, { retentionMs: 1 });
  await until(
    "retention has deleted the records",
    async () => (await client.logs.describe(log)).lowestOffset === 6,
  );
  await client.logs.alter(log, { retentionMs: 365 * DAY_MS });
  await add([["kept", delayed], ["done"], [BIG, delayed]]);
  await waitForCursor(9);
  await worker.close();
  return await listWaitingJobs(client, log);
}

/** Checks that a queue has the waiting jobs of a sample, and runs them. */
export async function checkStoredJobs(client, log: string, sample) {
  const jobs = await listWaitingJobs(client, log);
  const omitOffset = ({ offset: _, ...job }) => job;
  assert.deepEqual(jobs.map(omitOffset), sample.map(omitOffset));
  assert.deepEqual(jobs.map(({ attempts }) => attempts), [1, 0, 0, 0, 0, 0]);
  const seen = [];
  const worker = client.queue(log).work(({ data }) => void seen.push(data));
  for (const index of [2, 4, 5, 0]) {
    const { offset } = jobs[index];
    await client.queues.retry({ log, queue: "workers", offset });
    await until(
      "the job has run",
      () => seen.length > [2, 4, 5, 0].indexOf(index),
    );
  }
  await until("the jobs of the key have run", () => seen.length === 6);
  await worker.close();
  assert.deepEqual(seen, ["late", "kept", BIG, "a1", "a2", "a3"]);
}

async function listWaitingJobs(client, log: string) {
  const jobs = await Array.fromAsync(
    client.queues.jobs({ log, queue: "workers" }),
  );
  return jobs.map(({ offset, state, attempts, dueMs, reason }) => (
    { offset, state, attempts, dueMs, reason }
  )).sort((a, b) => a.offset - b.offset);
}
