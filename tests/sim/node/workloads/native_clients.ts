/** Users of the production client on the logs of topics: a writer, and the workers of a queue. */
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import type { ProglogClient } from "../../../../net/client/client.ts";
import type { Job } from "../../../../net/client/job.ts";
import type { Work } from "../../../../net/client/work.ts";
import { fail } from "../../world/fail.ts";
import { MAIN_TOPIC } from "../model/cluster_model.ts";
import type { LogModel, Write } from "../model/log_model.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const text = new TextDecoder();

/** Appends a batch, tells the model the outcome, and returns the error's code if there is one. */
export async function appendNatively(
  client: ProglogClient,
  write: Write,
): Promise<string | undefined> {
  const { log, values } = write;
  write.abandonedBefore = log.listAbandoned(client);
  try {
    const { offset } = await client.produce([...values], { log: log.name });
    log.acknowledge(write, offset);
    return undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    if (error.code === "not_found") log.checkMissing("the native writer");
    if (outcomeOf(error) === "not_done") log.reject(write);
    else log.abandon(write, client);
    return error.code;
  }
}

/** A client that appends to a random log, and then reads its end consistently. */
export class NativeClient implements Workload {
  readonly name = "the native client";
  readonly pauseMaxMs = 2_000;
  readonly #context: WorkloadContext;

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async step(): Promise<boolean> {
    const { machine: { client, random }, model } = this.#context;
    const write = model.pickLog(random).beginWrite("n", 1 + random.below(2));
    const isWritten = await appendNatively(client, write) === undefined;
    return await this.#readEnd(model.pickLog(random)) && isWritten;
  }

  async #readEnd(log: LogModel): Promise<boolean> {
    const { machine } = this.#context;
    const { nowMs } = machine;
    const { deletion, history: { knownEnd } } = log;
    let end: number | undefined;
    try {
      const records = machine.client.records({
        ...{ log: log.name, start: "tail", offset: 3 },
        consistency: "linearizable",
      });
      for await (const { offset, value } of records) {
        log.recordRead({ offset, value: text.decode(value) }, this.name);
        end = offset + 1;
      }
    } catch (error) {
      if (isProglogError(error, "not_found")) log.checkMissing(this.name);
      else if (isProglogError(error, "offset_out_of_range")) {
        log.checkStart(Number(error.details["lowest_offset"]), this.name);
      } else machine.checkFailure("read_topic", nowMs, error);
      return false;
    }
    if (deletion === "acknowledged") fail(`Deletion: ${log.name} was read`);
    if (end === undefined) log.checkStart(knownEnd, this.name);
    else if (end < knownEnd) {
      fail(`Stale read: ${log.name} ends at ${end}, expected ${knownEnd}`);
    }
    return true;
  }
}

/**
 * A worker of a queue on the main topic, which fails some attempts. Every record
 * must be completed as a job, unless it was deleted.
 */
export class QueueWorker implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  /** The offsets of the jobs that any worker has reported as done. */
  readonly #completed: Set<number>;
  #work: Work | undefined;

  constructor(context: WorkloadContext, completed: Set<number>) {
    this.name = `the worker on ${context.machine.name}`;
    this.#context = context;
    this.#completed = completed;
  }

  step(): Promise<boolean> {
    const [log] = this.#context.model.getPartitions(MAIN_TOPIC);
    if (log === undefined) return Promise.resolve(false);
    if (this.#work === undefined) this.#start(log);
    const { knownEnd, deletions } = log.history;
    let offset = deletions.permittedStart;
    while (this.#completed.has(offset)) offset += 1;
    return Promise.resolve(offset >= knownEnd);
  }

  close(): Promise<void> | undefined {
    return this.#work?.close();
  }

  #start(log: LogModel): void {
    const { machine } = this.#context;
    const { nowMs } = machine;
    const work = this.#work = machine.client.work({
      ...{ log: log.name, queue: "jobs", worker: machine.name },
      ...{ concurrency: 3, attemptsMax: 100, retryMs: 10, leaseMs: 3_000 },
      start: "earliest",
      onWarning: () => machine.world.countEvent("worker_warning"),
    });
    machine.run(() =>
      work.run((job) => this.#handle(log, job)).catch((error) => {
        this.#work = undefined;
        machine.checkFailure("work", nowMs, error);
      })
    );
  }

  async #handle(log: LogModel, job: Job): Promise<void> {
    const { machine } = this.#context;
    const { offset, value } = job;
    // The worker would treat a violation as a failed attempt.
    machine.world.check(() =>
      log.recordRead({ offset, value: text.decode(value) }, this.name)
    );
    if (machine.world.isSafetyPhase) {
      await machine.pause(500);
      if (machine.random.chance(0.1)) throw new Error("The job has failed");
    }
    machine.world.countEvent("job_done");
    this.#completed.add(offset);
  }
}
