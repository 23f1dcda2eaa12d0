/**
 * Writes the work queues of an archive, and checks that they resume correctly.
 *
 * The state of each job of queue "mail" in log "jobs", by offset. A job has 3
 * attempts:
 *
 *   0 1 3 4 9 11  done                7     failed twice, due
 *   2             failed, not due     8 10  released
 *   5             dead immediately    12    delayed until 2100
 *   6             dead after 3 tries  13    delayed, due
 *
 * Queue "ordered" in log "keyed" has five jobs with the keys a, b, a, b, a.
 * Only job 1 is done. The archive of 0.5.0 lacks this queue.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { until } from "../e2e/support/process.ts";
import type { ClusterContents } from "./contents.ts";
import type { HttpApi } from "./http_api.ts";

const THIRTY_YEARS_MS = 946_080_000_000;
/** Retries without the backoff, during which the lease of another job could end. */
const AT_ONCE = { retry_after_ms: 0 };

/** The logs and cursors of both queues. `checkQueues` checks their records. */
export const QUEUE_CONTENTS: ClusterContents = {
  logs: {
    "jobs": { nextOffset: 14 },
    "jobs.dead": { nextOffset: 2 },
    "keyed": { nextOffset: 5 },
  },
  cursors: {
    // A cursor passes the jobs that have moved to its queue's store.
    "jobs mail": {},
    "keyed ordered": {},
  },
};

interface Job {
  readonly offset: number;
  readonly attempt: number;
}

/** Brings both queues into the state described above. */
export async function writeQueues(
  api: HttpApi,
  client: ProglogClient,
): Promise<void> {
  await client.logs.create("jobs");
  await client.produce(Array.from({ length: 12 }, (_, n) => `job ${n}`), {
    log: "jobs",
  });
  const mail = new QueueWorker(
    api,
    { log: "jobs", queue: "mail" },
    { attempts_max: 3, retry_ms: 2500 },
  );
  const firstAttempts = await mail.take([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
  const pickJobs = (...offsets: number[]) =>
    firstAttempts.filter(({ offset }) => offsets.includes(offset));
  await mail.settle(pickJobs(0, 1, 3, 4, 9, 11), "DONE");
  await mail.settle(pickJobs(2), "RETRY", { retry_after_ms: THIRTY_YEARS_MS });
  await mail.settle(pickJobs(5), "DEAD");
  await mail.settle(pickJobs(6, 7), "RETRY", AT_ONCE);
  const secondAttempts = await mail.take([6, 7]);
  await mail.settle(secondAttempts.slice(0, 1), "RETRY", AT_ONCE);
  await mail.settle(
    [...await mail.take([6]), ...secondAttempts.slice(1)],
    "RETRY",
    AT_ONCE,
  );
  await mail.settle(pickJobs(8, 10), "RELEASED");
  await waitForDeadLetters(client, 2);
  for (const value of ["4102444800000", "1700000000000"]) {
    const headers = [{ name: "proglog-not-before", value }];
    await client.produce({ value: "later", headers }, { log: "jobs" });
  }

  await client.logs.create("keyed");
  await client.produce([..."ababa"].map((key) => ({ key, value: key })), {
    log: "keyed",
  });
  const ordered = new QueueWorker(
    api,
    { log: "keyed", queue: "ordered" },
    { by_key: true },
  );
  const jobs = await ordered.take([0, 1]);
  await ordered.settle(jobs.slice(1), "DONE");
  await ordered.settle(jobs.slice(0, 1), "RELEASED");
}

/**
 * Drains the queues of an archive. Each must deliver exactly its unfinished
 * jobs, once they are due.
 */
export async function checkQueues(
  api: HttpApi,
  client: ProglogClient,
  { logs }: ClusterContents,
): Promise<void> {
  await checkMailQueue(api, client);
  if ("keyed" in logs) await checkOrderedQueue(api);
}

async function checkMailQueue(
  api: HttpApi,
  client: ProglogClient,
): Promise<void> {
  const mail = new QueueWorker(api, { log: "jobs", queue: "mail" });
  assert.partialDeepStrictEqual(await mail.state(), {
    ...{ attemptsMax: 3, retryMs: 2500, byKey: false },
    ...{
      open: "6",
      failed: 2,
      dead: "2",
      oldestOffset: "2",
      oldestAttempts: 1,
    },
  });
  const dueJobs = await mail.take([7, 8, 10, 13]);
  assert.deepEqual(dueJobs.map(({ attempt }) => attempt), [3, 1, 1, 1]);
  await mail.settle(dueJobs.slice(0, 1), "RETRY");
  await mail.settle(dueJobs.slice(1), "DONE");
  for (const offset of [2, 12]) {
    await client.queues.retry({ log: "jobs", queue: "mail", offset });
  }
  const retriedJobs = await mail.take([2, 12]);
  assert.deepEqual(retriedJobs.map(({ attempt }) => attempt), [2, 1]);
  await mail.settle(retriedJobs, "DONE");
  assert.deepEqual(await waitForDeadLetters(client, 3), [
    ["5", "1", "job 5 failed ✗"],
    ["6", "3", "job 6 failed ✗"],
    ["7", "3", "job 7 failed ✗"],
  ]);
  assert.partialDeepStrictEqual(await mail.state(), { open: "0", dead: "3" });
}

async function checkOrderedQueue(api: HttpApi): Promise<void> {
  const ordered = new QueueWorker(api, { log: "keyed", queue: "ordered" });
  assert.partialDeepStrictEqual(await ordered.state(), {
    attemptsMax: 5,
    retryMs: 1000,
    byKey: true,
    open: "4",
    dead: "0",
  });
  for (const offsets of [[0, 3], [2], [4]]) {
    await ordered.settle(await ordered.take(offsets), "DONE");
  }
  assert.partialDeepStrictEqual(await ordered.state(), {
    open: "0",
    dead: "0",
  });
}

/**
 * Waits for `count` dead letters and returns the offset, attempt count and
 * failure reason of each.
 */
async function waitForDeadLetters(client: ProglogClient, count: number) {
  const log = "jobs.dead";
  await until(`${log} has ${count} records`, async () => {
    const [deadLog] = await Array.fromAsync(client.logs.list({ prefix: log }));
    return deadLog !== undefined && deadLog.nextOffset >= count;
  });
  const records = client.records({ log, consistency: "linearizable" });
  return await Array.fromAsync(
    records,
    ({ headers }) =>
      ["offset", "attempts", "reason"].map((field) => {
        const header = headers.find(({ name }) =>
          name === `proglog-dead-${field}`
        );
        return new TextDecoder().decode(header?.value);
      }),
  );
}

/** A queue worker that takes and settles jobs through the unary RPCs. */
class QueueWorker {
  readonly #api: HttpApi;
  readonly #name: { readonly log: string; readonly queue: string };
  readonly #settings: object | undefined;
  readonly #leaseMs: number;
  readonly #worker = `worker-${crypto.randomUUID()}`;

  constructor(
    api: HttpApi,
    name: { log: string; queue: string },
    settings?: object,
  ) {
    this.#api = api;
    this.#name = name;
    this.#settings = settings;
    // Use a short lease while writing the archive, because after a restart the
    // queue waits for that lease to expire.
    this.#leaseMs = settings === undefined ? 120_000 : 5_000;
  }

  async state(): Promise<unknown> {
    const { log, queue } = this.#name;
    const { queues } = await this.#call("ListQueues", { log });
    return queues.find(({ name }: { name: string }) => name === queue);
  }

  /** Takes all jobs that are due and checks that they are exactly `offsets`. */
  async take(offsets: readonly number[]): Promise<Job[]> {
    const jobs: Job[] = [];
    const takeBatch = async () => {
      const response = await this.#call("TakeJobs", {
        options: { ...this.#name, ...this.#settings },
        ...{
          worker: this.#worker,
          count: 100,
          wait_ms: 100,
          lease_ms: this.#leaseMs,
        },
      });
      for (const { offset, attempt } of response.jobs) {
        jobs.push({ offset: Number(offset), attempt });
      }
      return jobs.length >= offsets.length;
    };
    // A worker that was killed with the cluster holds its jobs until its 10 s
    // lease expires.
    await until(`the queue hands out ${offsets}`, takeBatch, 60_000);
    // Take once more, to detect jobs that should not have been delivered.
    await takeBatch();
    jobs.sort((a, b) => a.offset - b.offset);
    assert.deepEqual(jobs.map(({ offset }) => offset), offsets);
    return jobs;
  }

  async settle(
    jobs: readonly Job[],
    outcome: "DONE" | "RETRY" | "DEAD" | "RELEASED",
    extraFields = {},
  ): Promise<void> {
    const results = jobs.map((job) => ({
      ...job,
      ...extraFields,
      outcome: `OUTCOME_${outcome}`,
      reason: `job ${job.offset} failed ✗`,
    }));
    const { lost } = await this.#call("SettleJobs", {
      ...this.#name,
      worker: this.#worker,
      results,
    });
    assert.deepEqual(lost, []);
  }

  #call(method: string, request: object) {
    return this.#api.call(`proglog.v1.Queues/${method}`, request);
  }
}
