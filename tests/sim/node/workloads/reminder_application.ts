/**
 * An application whose jobs wait for a month, in a topic that keeps records for seconds. It
 * replaces, cancels and trims them, and makes them due. Its handlers have outages in which
 * every job fails or is postponed for another month, which blocks the job's key.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { Reminder } from "../model/reminder_model.ts";

const TOPIC = "reminders";
const QUEUE = { log: TOPIC, queue: "workers" };
const CONFIGS = { "retention.ms": "1000", "retention.bytes": "-1" };
const MONTH_MS = 30 * DAY_MS;
const REMINDERS_MAX = 30;
/** The number of reminders that a step adds or changes. */
const STEP_REMINDERS = 3;

/** The workload. It sends one request for each reminder at a time. */
export class ReminderApplication {
  readonly name;
  readonly pauseMaxMs = 600;
  readonly #machine;
  readonly #queue;
  readonly #reminders = new Map();
  #worker;
  #isCreated = false;

  constructor({ machine }) {
    this.name = `the reminder application on ${machine.name}`;
    this.#machine = machine;
    this.#queue = machine.client.queue(TOPIC, {
      attemptsMax: 100,
      byKey: true,
    });
  }

  async step() {
    const { client, world, random, nowMs } = this.#machine;
    try {
      this.#isCreated ||= !!await client.topics.ensure(TOPIC, {
        partitionCount: 1,
        configs: CONFIGS,
      });
      await this.#queue.open();
      this.#worker ??= this.#startWorker();
      if (!world.isSafetyPhase) return await this.#end();
      if (random.chance(0.04)) await this.#trim();
      await settleAll(this.#pickReminders().map((it) => this.#visit(it)));
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.checkFailure("reminders", nowMs, error);
    }
    return false;
  }

  close() {
    return this.#worker?.close();
  }

  #pickReminders() {
    const reminders = this.#reminders;
    if (reminders.size < REMINDERS_MAX) {
      const reminder = new Reminder(reminders.size);
      reminders.set(reminder.id, reminder);
    }
    const all = [...reminders.values()];
    const others = Array.from(
      { length: STEP_REMINDERS - 1 },
      () => this.#machine.random.pick(all),
    );
    return [...new Set([all.at(-1), ...others])];
  }

  /** Checks the state of a reminder, and then changes it. */
  async #visit(reminder) {
    const { random } = this.#machine;
    if (reminder.state === "absent") return await this.#add(reminder);
    await this.#lookUp(reminder);
    if (reminder.state === "unknown") return;
    if (random.chance(0.3)) await this.#add(reminder);
    else if (random.chance(0.25)) await this.#cancel(reminder);
    else if (random.chance(0.5)) await this.#makeDue(reminder);
  }

  async #lookUp(reminder) {
    const status = await this.#queue.get(reminder.id);
    this.#machine.addTrace(`finds ${reminder.id} ${status?.state}`);
    reminder.checkStatus(status);
    return status;
  }

  /** Marks the state as unknown until a change is confirmed, and returns the previous one. */
  #beginChange(reminder, action) {
    const { id, state } = reminder;
    this.#machine.addTrace(`${action} ${id}, which is ${state}`);
    reminder.state = "unknown";
    return state;
  }

  async #add(reminder) {
    const { random, world } = this.#machine;
    const state = this.#beginChange(reminder, "adds");
    const replace = state !== "absent";
    if (state === "due") reminder.mayHaveSupersededRun = true;
    const isDue = random.chance(0.3);
    await this.#queue.add(reminder.createVersion({ isDue }), {
      ...{ id: reminder.id, key: `${random.below(3)}`, replace },
      delayMs: isDue ? 0 : MONTH_MS,
    });
    reminder.confirmVersion();
    reminder.state = isDue ? "due" : "waiting";
    if (replace) world.countEvent("job_replaced");
  }

  async #cancel(reminder) {
    const state = this.#beginChange(reminder, "cancels");
    const isChanged = await this.#queue.cancel(reminder.id);
    if (isChanged && state !== "waiting" && reminder.mayHaveSupersededRun) {
      // The request may have canceled only an earlier version.
      if (state !== "due") reminder.state = state;
      return;
    }
    reminder.checkChange("cancel", { state, isChanged });
    if (isChanged) reminder.state = "canceled";
    else reminder.state = state === "due" ? "done" : state;
  }

  async #makeDue(reminder) {
    const state = this.#beginChange(reminder, "retries");
    if (state === "waiting" || state === "unknown") reminder.allowRun();
    const { changed } = await this.#machine.client.queues.retryJobs({
      ...QUEUE,
      ids: [reminder.id],
    });
    if (state === "unknown") return;
    reminder.checkChange("retry", { state, isChanged: changed.length > 0 });
    reminder.state = state === "waiting" ? "due" : state;
  }

  /** Deletes all records, and with them all open jobs. */
  async #trim() {
    const { client, world } = this.#machine;
    const { nextOffset } = await client.logs.describe(TOPIC);
    const open = [...this.#reminders.values()]
      .filter(({ state }) => state === "waiting" || state === "due");
    // A due job can still end as done.
    const waiting = open
      .filter((it) => this.#beginChange(it, "trims") === "waiting");
    await client.trim({ log: TOPIC, before: nextOffset });
    for (const reminder of waiting) reminder.state = "trimmed";
    if (waiting.length > 0) world.countEvent("job_trimmed");
  }

  /** Checks all reminders, makes the open ones due, and reports whether all have ended. */
  async #end() {
    const { client, world } = this.#machine;
    const reminders = [...this.#reminders.values()];
    const waiting = reminders.find(({ state }) => state === "waiting");
    if (waiting !== undefined) {
      const { offset } = await client.queues.job({ ...QUEUE, id: waiting.id });
      const { lowestOffset } = await client.logs.describe(TOPIC);
      if (offset < lowestOffset) world.countEvent("job_outlived_record");
    }
    let openCount = 0;
    await settleAll(reminders.map(async (reminder) => {
      const status = await this.#lookUp(reminder);
      if ([undefined, "done", "canceled"].includes(status?.state)) return;
      openCount += 1;
      if (status.state === "delayed" || status.state === "retrying") {
        await this.#makeDue(reminder);
      }
    }));
    return openCount === 0;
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

  #handle(job) {
    const { world, random, nowMs } = this.#machine;
    const reminder = this.#reminders.get(job.id);
    this.#machine.addTrace(`runs ${job.id} in version ${job.data}`);
    // The worker would treat a violation as a failed attempt.
    world.check(() => reminder.checkRun(job.data));
    const isOutage = world.isSafetyPhase && nowMs % 8_000 > 2_000;
    if (!isOutage) return reminder.succeed(job.data);
    world.countEvent("job_put_off");
    const wait = { afterMs: random.pick([100, MONTH_MS, MONTH_MS]) };
    return random.chance(0.5) ? job.postpone(wait) : job.retry(wait);
  }
}

/** Waits for all requests, so that none overlaps the next step. Throws their first error. */
async function settleAll(requests) {
  const errors = (await Promise.allSettled(requests))
    .flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  // A violation must not hide behind a failure that is exempt.
  if (errors.length > 0) {
    throw errors.find((error) => !isProglogError(error)) ?? errors[0];
  }
}
