/**
 * Fixtures for work queue tests: an in-process agent, and a worker that can put
 * jobs into any state.
 */
import type { AgentOptions } from "../../net/agent/agent_config.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import {
  JobResult_Outcome,
  Queues,
} from "../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { callUnary } from "../../net/rpc/protobuf.ts";
import { until } from "../e2e/support/process.ts";
import { agentOptions, withAgent } from "./agent_in_process.ts";

/** The log and queue that the fixtures use by default. */
export const MAIL = { log: "jobs", queue: "mail" } as const;
export const HOUR_MS = 3_600_000;

/** Decodes UTF-8 bytes. */
export const text = (bytes?: Uint8Array) => new TextDecoder().decode(bytes);

/** Makes one call of the Queues service. */
export function call(client: ProglogClient, method: string, request: object) {
  const send = (path, message) =>
    client.proxyUnary(path, message, { isRepeatable: "no" });
  return callUnary(send, Queues.method[method], request);
}

/** A worker that takes and settles jobs on demand. */
export class TestWorker {
  constructor(
    readonly client: ProglogClient,
    readonly name: { log: string; queue: string } = MAIL,
    readonly settings: object = {},
  ) {}

  /** Takes the next `count` jobs that are due. */
  async take(count = 1) {
    const taken = [];
    while (taken.length < count) {
      const { jobs } = await call(this.client, "takeJobs", {
        options: { ...this.name, ...this.settings },
        worker: "w1",
        count: Math.min(count - taken.length, 1_000),
        waitMs: 4_000,
        leaseMs: 300_000,
      });
      if (jobs.length === 0) throw new Error("No job became due");
      taken.push(...jobs);
    }
    return taken;
  }

  /** Reports an outcome for jobs, and returns the offsets that the worker has lost. */
  async settle(jobs, outcome: "DONE" | "RETRY" | "DEAD", reason = "") {
    const results = jobs.map(({ offset, attempt }) => ({
      offset,
      attempt,
      reason,
      outcome: JobResult_Outcome[outcome],
      retryAfterMs: BigInt(HOUR_MS),
    }));
    const request = { ...this.name, worker: "w1", results };
    return (await call(this.client, "settleJobs", request)).lost.map(Number);
  }

  /**
   * Fails the next `count` jobs permanently and waits until their dead letters
   * are written.
   */
  async kill(count = 1, reason = "boom") {
    const jobs = await this.take(count);
    const before = (await this.info()).open;
    await this.settle(jobs, "DEAD", reason);
    await until(
      "the dead letters are written",
      async () => (await this.info()).open <= before - count,
    );
  }

  /** Returns the current status of the worker's queue. */
  async info() {
    const { log, queue } = this.name;
    const queues = await Array.fromAsync(this.client.queues.list({ log }));
    return queues.find((info) => info.queue === queue);
  }
}

/** Runs a test against an agent that has the empty log "jobs". */
export async function withJobsLog(
  test: (running: { client: ProglogClient; address: string }) => Promise<void>,
  options: Partial<AgentOptions> = {},
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_jobs_" });
  try {
    const defaults = agentOptions(directory, { kind: "insecure" });
    const fsync = { kind: "interval", intervalMs: 1_000 };
    await withAgent({ ...defaults, fsync, ...options }, async (running) => {
      const client = running.client();
      await client.logs.create(MAIL.log);
      await test({ client, address: running.address });
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Appends one job for each value. */
export function produce(client: ProglogClient, values, log: string = MAIL.log) {
  const records = values.map((value) =>
    typeof value === "string" ? { value } : value
  );
  return client.produce(records, { log });
}

/** Returns the values of a log as text. */
export function readValues(client: ProglogClient, log: string = MAIL.log) {
  return Array.fromAsync(client.records({ log }), ({ value }) => text(value));
}

/**
 * Gives the queue "mail" one job in each state, in this order: done, dead, retrying,
 * running, delayed, ready. It returns the worker and its running job.
 */
export async function fillQueue(client: ProglogClient) {
  const worker = new TestWorker(client);
  await produce(client, ["done", "dead", "retrying", "running"]);
  await worker.settle(await worker.take(), "DONE");
  await worker.kill(1, "SMTP 550");
  await worker.settle(await worker.take(), "RETRY", "SMTP 421");
  const running = await worker.take();
  await client.produce("delayed", { log: MAIL.log, delayMs: HOUR_MS });
  await produce(client, [{ key: "ann", value: "ready" }]);
  return { worker, running };
}
