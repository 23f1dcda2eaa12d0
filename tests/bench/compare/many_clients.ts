/** The rows in which many clients of librdkafka write and follow single records. */
import assert from "node:assert/strict";
import { type LoadOptions, Topic } from "../versus_kafka/brokers.ts";
import { meter, readThreadTimes } from "./meter.ts";
import type { Row } from "./runner.ts";
import type { Deployment, Report, Setup } from "./systems.ts";

/** Producers that send each small record at once, and consumers that commit every 5 s. */
export const SINGLE_RECORDS: LoadOptions = {
  "size": 100,
  "client.linger.ms": 0,
  "client.enable.auto.commit": "true",
  "client.statistics.interval.ms": 0,
};

/** Many small applications. Each has a topic, ten producers and a group of two consumers. */
export const SERVICES: LoadOptions = {
  topics: 20,
  partitions: 25,
  writers: 200,
  members: 2,
};

/**
 * One topic that many groups read. It has few partitions, because librdkafka has no
 * fetch sessions, and lists all its partitions in every fetch.
 */
export const FAN_OUT: LoadOptions = { partitions: 25, writers: 25, groups: 20 };

/** Returns a row that measures the time from the producers to the consumers. */
export function manyClients(setup: Setup, load: LoadOptions): Row<Topic> {
  // A leader must have been busy for a while before it sends consumers to followers.
  const warmUpSeconds = setup.nodes === 1 ? 2 : 10;
  return {
    setup,
    metric: "p50_ms",
    rounds: 3,
    isExclusive: true,
    prepare: async ({ deployment, resources }) =>
      resources.use(
        await Topic.create(deployment.broker, { ...SINGLE_RECORDS, ...load }),
      ),
    burst: async ({ deployment, system, scale }, topic) => {
      const { result } = await topic.startLive({
        warm_up_seconds: warmUpSeconds * scale,
        seconds: 6 * scale,
      });
      const measure = () =>
        meter(deployment.pids, async () => {
          const { count, p50Ms, p99Ms } = await result;
          return { records: count, p50_ms: p50Ms, p99_ms: p99Ms };
        });
      if (system.kind !== "proglog") return await measure();
      return await meterLeader(deployment, measure);
    },
  };
}

/** Runs a burst, and adds the CPU time of the leader's event loop, and its share of all nodes. */
async function meterLeader(
  deployment: Deployment,
  burst: () => Promise<Report>,
): Promise<Report> {
  const { pids } = deployment;
  const readCpuMs = () => pids.map((pid) => readThreadTimes(pid).cpuMs);
  const beforeMs = readCpuMs();
  const [report, leaderPid] = await Promise.all([
    burst(),
    deployment.findLeaderPid(),
  ]);
  const usedMs = readCpuMs().map((cpuMs, n) => cpuMs - beforeMs[n]!);
  assert.equal(
    await deployment.findLeaderPid(),
    leaderPid,
    "The leader has changed",
  );
  const leaderMs = usedMs[pids.indexOf(leaderPid)]!;
  return {
    ...report,
    leader_cpu_us_per_record: leaderMs * 1_000 / report["records"]!,
    leader_percent: leaderMs / usedMs.reduce((sum, ms) => sum + ms) * 100,
  };
}
