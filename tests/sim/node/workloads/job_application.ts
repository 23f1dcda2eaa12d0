/**
 * An application that adds, runs, looks up, cancels and retries jobs by ID. Two of them
 * share a queue and a model, and often add the same job.
 */
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import { readJobId } from "../../../../net/client/new_jobs.ts";
import { ModelJob } from "../model/job_model.ts";

const TOPIC = "mail";
const JOBS_MAX = 40;
/** The number of newest jobs from which a step chooses. */
const RECENT_JOBS = 4;

/** The workload. `jobs` maps each ID to its `ModelJob`. */
export class JobApplication {
  readonly name;
  readonly pauseMaxMs = 800;
  readonly #machine;
  readonly #jobs;
  readonly #queue;
  #worker;
  #isCreated = false;

  constructor({ machine }, jobs) {
    this.name = `the job application on ${machine.name}`;
    this.#machine = machine;
    this.#jobs = jobs;
    this.#queue = machine.client.queue(TOPIC, {
      attemptsMax: 100,
      retryMs: 10,
    });
  }

  async step() {
    const { client, world, nowMs } = this.#machine;
    try {
      this.#isCreated ||= !!await client.topics.ensure(TOPIC, {
        partitionCount: 2,
        configs: { "retention.ms": "-1", "retention.bytes": "-1" },
      });
      await this.#queue.open();
      this.#worker ??= this.#startWorker();
      if (!world.isSafetyPhase && this.#jobs.size > 0) return await this.#end();
      await this.#add();
      await this.#inspect(this.#pickJob());
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.checkFailure("jobs", nowMs, error);
    }
    return false;
  }

  close() {
    return this.#worker?.close();
  }

  #pickJob() {
    const recent = [...this.#jobs.values()].slice(-RECENT_JOBS);
    return this.#machine.random.pick(recent);
  }

  /** Adds a new job and a recent one, which is usually a duplicate. */
  async #add() {
    const { random, world } = this.#machine;
    const fresh = new ModelJob(Math.min(this.#jobs.size, JOBS_MAX));
    if (!this.#jobs.has(fresh.id)) this.#jobs.set(fresh.id, fresh);
    const jobs = [this.#jobs.get(fresh.id), this.#pickJob()];
    const newJobs = jobs.map((job) => ({
      id: job.id,
      data: job.createInput(),
      key: `${random.below(8)}`,
      delayMs: random.pick([0, 0, 1_500]),
    }));
    const checks = jobs.map((job, index) => job.beginAdd(newJobs[index].data));
    if (random.chance(0.5)) await this.#queue.addBulk(newJobs);
    else {
      const results = await this.#queue.tryAddBulk(newJobs);
      for (const [index, { added }] of results.entries()) checks[index](added);
    }
    for (const job of jobs) job.isAdded = true;
    world.countEvent("job_added");
  }

  /** Looks up a job. It retries a dead job, and sometimes cancels an open one. */
  async #inspect(job) {
    const { random, world } = this.#machine;
    const check = job.beginLookup();
    const status = await this.#queue.get(job.id);
    check(status);
    if (status === undefined) return;
    world.countEvent(`job_found_${status.state}`);
    if (status.state === "dead") {
      const options = random.chance(0.5)
        ? { data: job.createCorrection() }
        : {};
      const check = job.beginRetry(options.data);
      check(
        await this.#queue.retry(job.id, options).catch(ignoreUnknownOutcome),
      );
    } else if (world.isSafetyPhase && random.chance(0.2)) {
      const check = job.beginCancel();
      check(await this.#queue.cancel(job.id).catch(ignoreUnknownOutcome));
    }
  }

  /** Checks all jobs and their records, and reports whether every job has ended. */
  async #end() {
    const jobs = [...this.#jobs.values()];
    await Promise.all(jobs.map((job) => this.#inspect(job)));
    if (jobs.some(({ isAdded, end }) => isAdded && !end)) return false;
    const ids = [];
    for (const log of [TOPIC, `${TOPIC}/1`]) {
      const range = { log, consistency: "linearizable" };
      for await (const record of this.#machine.client.records(range)) {
        ids.push(readJobId(record));
      }
    }
    for (const job of jobs) {
      job.checkRecordCount(ids.filter((id) => id === job.id).length);
    }
    return true;
  }

  #startWorker() {
    const machine = this.#machine;
    const { nowMs } = machine;
    const worker = this.#queue.work((job) => this.#handle(job), {
      ...{ worker: machine.name, concurrency: 3, leaseMs: 3_000 },
      onWarning: () => machine.world.countEvent("worker_warning"),
    });
    machine.run(() =>
      worker.finished.catch((error) => {
        this.#worker = undefined;
        machine.checkFailure("work", nowMs, error);
      })
    );
    return worker;
  }

  async #handle(delivery) {
    const { world, random } = this.#machine;
    const job = this.#jobs.get(delivery.id);
    let result;
    // The worker would treat a violation as a failed attempt.
    world.check(() => void (result = job.run(delivery.data)));
    if (job.isPoison && !job.isRetrySent) return delivery.dead("poison");
    if (world.isSafetyPhase) {
      await this.#machine.pause(500);
      if (random.chance(0.2)) throw createJobError();
      if (random.chance(0.1)) return delivery.postpone({ afterMs: 300 });
    }
    return result;
  }
}

/** Exempts a call that the client must not repeat, because it may have taken effect. */
function ignoreUnknownOutcome(error) {
  if (!isProglogError(error) || outcomeOf(error) !== "unknown") throw error;
}

/**
 * Returns an error with a fixed stack. The queue stores the stack, so a real one would
 * make the run depend on the path of the checkout and on `Error.stackTraceLimit`.
 */
function createJobError() {
  const error = new Error("The job has failed");
  return Object.assign(error, { stack: `${error}` });
}
