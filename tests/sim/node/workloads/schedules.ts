/**
 * Clients that declare the same schedules again and again, like the servers of an
 * application. The model knows only each period: from its first declaration on, every
 * multiple of the period must have exactly one job, and none may be early.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { JOB_ID_HEADER } from "../../../../core/log/record/job_headers.ts";
import { fail } from "../../world/fail.ts";
import { WALL_START_MS } from "../../world/host.ts";
import type { ClientMachine } from "../client_machine.ts";
import type { Workload } from "./workload.ts";

const TOPIC = "scheduled";
const CONFIGS = { "retention.ms": "-1", "retention.bytes": "-1" };
/** The schedules. No run has an outage of 100 periods, so none loses an occurrence. */
const SCHEDULES = [
  { id: "cron", periodMs: 2_000, times: { cron: "*/2 * * * * *" } },
  { id: "interval", periodMs: 2_500, times: { everyMs: 2_500 } },
];
/** A schedule that is declared and deleted, which rewrites the list of the others. */
const TRANSIENT_ID = "transient";
/** Maximum error of a node's clock, as a fraction of the elapsed time. */
const CLOCK_ERROR = 0.011;

const text = new TextDecoder();

/** The workload. Each step declares from all machines at once, and checks the log. */
export class ScheduleClients implements Workload {
  readonly name = "the clients of schedules";
  readonly pauseMaxMs = 600;
  readonly #machines: readonly ClientMachine[];
  /** The earliest occurrence that a response has announced, by schedule. */
  readonly #announcedMs = new Map<string, number>();
  #isCreated = false;
  /** The time up to which all occurrences must have a job in the end. */
  #finalMs: number | undefined;
  #isChecked = false;

  constructor(machines: readonly ClientMachine[]) {
    this.#machines = machines;
  }

  async step(): Promise<boolean> {
    const [machine] = this.#machines;
    const { client, world, nowMs } = machine;
    if (!world.isSafetyPhase) this.#finalMs ??= WALL_START_MS + nowMs;
    try {
      this.#isCreated ||= !!await client.topics.ensure(TOPIC, {
        configs: CONFIGS,
      });
      if (!this.#isChecked) {
        await Promise.all(this.#machines.map((it) => this.#declare(it)));
        this.#isChecked = await this.#check(machine);
      }
      // The final checks of the simulator need a cluster without writes.
      if (this.#isChecked) await client.topics.delete(TOPIC);
      return this.#isChecked;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (this.#isChecked && error.code === "not_found") return true;
      machine.addTrace(`${this.name} failed: ${error.message}`);
      return false;
    }
  }

  async #declare({ client, random, world }: ClientMachine): Promise<void> {
    for (const { id, times } of SCHEDULES) {
      // Two versions of the application differ in the job's data.
      const data = random.pick(["old", "new"]);
      const schedule = { ...times, data, missed: "all" } as const;
      const { nextMs } = await client.queues.putSchedule(TOPIC, id, schedule);
      const earlierMs = this.#announcedMs.get(id) ?? Infinity;
      this.#announcedMs.set(id, Math.min(earlierMs, nextMs!));
      world.countEvent("schedule_declared");
    }
    if (random.chance(0.5)) {
      await client.queues.putSchedule(TOPIC, TRANSIENT_ID, { everyMs: 1_000 });
    } else await client.queues.deleteSchedule(TOPIC, TRANSIENT_ID);
  }

  /** Checks the jobs, and reports whether they are complete up to the final phase. */
  async #check(machine: ClientMachine): Promise<boolean> {
    const listed = await machine.client.queues.schedules(TOPIC);
    const jobIds = await Array.fromAsync(
      machine.client.records({ log: TOPIC, consistency: "linearizable" }),
      ({ headers }) =>
        text.decode(headers.find(({ name }) => name === JOB_ID_HEADER)?.value),
    );
    if (new Set(jobIds).size < jobIds.length) {
      fail(`Schedules: an occurrence has two jobs: ${jobIds}`);
    }
    const latestMs = WALL_START_MS + machine.nowMs * (1 + CLOCK_ERROR);
    return SCHEDULES.map(({ id, periodMs }) => {
      const info = listed.find((it) => it.id === id);
      if (info === undefined) fail(`Schedules: ${id} is not listed`);
      if (info.lastJobId && !jobIds.includes(info.lastJobId)) {
        fail(`Schedules: the last job ${info.lastJobId} is not in the log`);
      }
      const timesMs = jobIds.filter((jobId) => jobId.startsWith(`${id}@`))
        .map((jobId) => Date.parse(jobId.slice(id.length + 1)));
      const firstMs = this.#announcedMs.get(id)!;
      for (const [index, timeMs] of timesMs.entries()) {
        const expectedMs = index > 0
          ? timesMs[index - 1] + periodMs
          : Math.min(timeMs - timeMs % periodMs, firstMs);
        if (timeMs !== expectedMs) {
          fail(`Schedules: ${id} ran for ${timeMs}, expected ${expectedMs}`);
        }
        if (timeMs > latestMs) fail(`Schedules: ${id} ran early for ${timeMs}`);
      }
      if (timesMs.length > 1) machine.world.countEvent("schedule_ran");
      return (timesMs.at(-1) ?? 0) >= (this.#finalMs ?? Infinity);
    }).every(Boolean);
  }
}
