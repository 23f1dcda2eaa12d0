/** Simulated agents with a topic for schedules. */
import { finishSteps } from "../../../core/timing/steps.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import { createScheduleMetric } from "../../../net/agent/metrics/queue_metrics.ts";
import { WALL_START_MS } from "../world/host.ts";
import { runFor, runUntilSettled, startCluster } from "./scenario.ts";

/** The topic that holds the schedules. */
export const TOPIC = "jobs";
const text = new TextDecoder();

/** Starts a cluster with the topic, whose wall clock is at noon of a day. */
export async function start(machineCount = 1) {
  const { world, machine: { client }, leader } = await startCluster(
    machineCount,
  );
  const run = (promise) => runUntilSettled(world, promise, 30_000);
  const f = {
    world,
    client,
    leader,
    run,
    wait: (durationMs) => runFor(world, durationMs),
    put: (id, schedule, topic = TOPIC) =>
      run(client.queues.putSchedule(topic, id, schedule)),
    list: (topic = TOPIC) => run(client.queues.schedules(topic)),
    stepClocks(byMs) {
      for (const host of world.hosts.values()) host.wallOffsetMs += byMs;
    },
    /** Returns the times of a schedule's jobs, in the order of the log. */
    async times(id, log = TOPIC) {
      const records = await run(
        Array.fromAsync(client.records({ log, consistency: "linearizable" })),
      );
      return records.map(({ headers }) => text.decode(headers.at(-1)?.value))
        .filter((jobId) => jobId.startsWith(`${id}@`))
        .map((jobId) => Date.parse(jobId.slice(id.length + 1)));
    },
    /** Returns the samples of `proglog_schedule_late_seconds`. */
    async readLateness() {
      const { groups, rpc } = leader.agent.node;
      const { wallOffsetMs } = world.hosts.get(leader.name);
      const wallMs = () => WALL_START_MS + world.events.nowMs + wallOffsetMs;
      const schedules = () => rpc.schedules;
      const metric = createScheduleMetric({
        clock: { wallMs },
        groups,
        schedules,
      });
      await metric.prepare({ run: finishSteps });
      return metric.read();
    },
  };
  f.stepClocks(1.5 * DAY_MS - (WALL_START_MS + world.events.nowMs) % DAY_MS);
  const configs = { "retention.ms": "-1" };
  await run(client.topics.create(TOPIC, { configs }));
  return f;
}
