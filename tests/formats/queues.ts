/**
 * Writes the work queues of an archive, and checks that they resume correctly.
 *
 * jobs/mail, with 3 attempts per job:
 *
 *   0 1 3 4 9 11  done                7     failed twice, due
 *   2             failed, not due     8 10  released
 *   5             dead immediately    12    delayed until 2100
 *   6             dead after 3 tries  13    delayed, due
 *
 * keyed/ordered, with the keys a b a b a: job 1 is done.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { until } from "../e2e/support/process.ts";
import type { HttpApi } from "./http_api.ts";

const THIRTY_YEARS_MS = 946_080_000_000;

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
  const mail = new Queue(api, { log: "jobs", queue: "mail" }, {
    attempts_max: 3,
    retry_ms: 2500,
  });
  const first = await mail.take([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
  const pick = (...offsets: number[]) =>
    first.filter(({ offset }) => offsets.includes(offset));
  await mail.settle(pick(0, 1, 3, 4, 9, 11), "DONE");
  await mail.settle(pick(2), "RETRY", { retry_after_ms: THIRTY_YEARS_MS });
  await mail.settle(pick(5), "DEAD");
  await mail.settle(pick(6, 7), "RETRY");
  const second = await mail.take([6, 7]);
  await mail.settle(second.slice(0, 1), "RETRY");
  await mail.settle([...await mail.take([6]), ...second.slice(1)], "RETRY");
  await mail.settle(pick(8, 10), "RELEASED");
  await deadLetters(client, 2);
  for (const value of ["4102444800000", "1700000000000"]) {
    const headers = [{ name: "proglog-not-before", value }];
    await client.produce({ value: "later", headers }, { log: "jobs" });
  }

  await client.logs.create("keyed");
  await client.produce([..."ababa"].map((key) => ({ key, value: key })), {
    log: "keyed",
  });
  const ordered = new Queue(api, { log: "keyed", queue: "ordered" }, {
    by_key: true,
  });
  const jobs = await ordered.take([0, 1]);
  await ordered.settle(jobs.slice(1), "DONE");
  await ordered.settle(jobs.slice(0, 1), "RELEASED");
}

/** Drains both queues. Each must hand out exactly its open jobs, when they are due. */
export async function checkQueues(
  api: HttpApi,
  client: ProglogClient,
): Promise<void> {
  const mail = new Queue(api, { log: "jobs", queue: "mail" });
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
  const due = await mail.take([7, 8, 10, 13]);
  assert.deepEqual(due.map(({ attempt }) => attempt), [3, 1, 1, 1]);
  await mail.settle(due.slice(0, 1), "RETRY");
  await mail.settle(due.slice(1), "DONE");
  for (const offset of [2, 12]) {
    await client.queues.retry({ log: "jobs", queue: "mail", offset });
  }
  const woken = await mail.take([2, 12]);
  assert.deepEqual(woken.map(({ attempt }) => attempt), [2, 1]);
  await mail.settle(woken, "DONE");
  assert.deepEqual(await deadLetters(client, 3), [
    ["5", "1", "job 5 failed ✗"],
    ["6", "3", "job 6 failed ✗"],
    ["7", "3", "job 7 failed ✗"],
  ]);
  assert.partialDeepStrictEqual(await mail.state(), { open: "0", dead: "3" });

  const ordered = new Queue(api, { log: "keyed", queue: "ordered" });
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

/** Waits for `count` dead letters and returns offset, attempts and reason of each. */
async function deadLetters(client: ProglogClient, count: number) {
  const log = "jobs.dead";
  await until(`${log} has ${count} records`, async () => {
    const [found] = await Array.fromAsync(client.logs.list({ prefix: log }));
    return found !== undefined && found.nextOffset >= count;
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

/** One worker of a queue. It uses the unary calls, which take and settle jobs on demand. */
class Queue {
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
    // After a restart the queue waits for the lease of the worker that wrote it.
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
    const takeMore = async () => {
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
    // A worker that was killed with the cluster keeps its jobs for a lease of 10 s.
    await until(`the queue hands out ${offsets}`, takeMore, 60_000);
    // One more call finds jobs that must not be handed out.
    await takeMore();
    jobs.sort((a, b) => a.offset - b.offset);
    assert.deepEqual(jobs.map(({ offset }) => offset), offsets);
    return jobs;
  }

  async settle(
    jobs: readonly Job[],
    outcome: "DONE" | "RETRY" | "DEAD" | "RELEASED",
    more = {},
  ): Promise<void> {
    const results = jobs.map((job) => ({
      ...job,
      ...more,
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
