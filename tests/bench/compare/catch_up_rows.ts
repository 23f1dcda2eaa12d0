/** The rows that measure a replay of scattered records, and its effects on other work. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { evictFiles } from "../rig/rig.ts";
import { Topic } from "../versus_kafka/brokers.ts";
import { BROKER } from "./kafka_rows.ts";
import { SINGLE_RECORDS } from "./many_clients.ts";
import { countDeviceBytes, meter } from "./meter.ts";
import type { Context, Row } from "./runner.ts";
import {
  PARTITIONS,
  type Replay,
  ScatteredBacklog,
} from "./scattered_backlog.ts";
import type { Deployment, Report, Setup } from "./systems.ts";

const REPLAY_COUNT = 10;
/** The time within which an election ends, once a replay has failed. */
const ELECTION_MS = 3_000;

const CATCH_UP = {
  setup: { ...BROKER, syncs: "never" },
  metric: "records_per_s",
  rounds: 3,
  isExclusive: true,
  prepare: (context: Context) =>
    ScatteredBacklog.write(context, { records: 600_000, valueBytes: 100 }),
} as const;

/** Returns a row in which one consumer reads all partitions. */
export function catchUp(source: "cache" | "device"): Row<ScatteredBacklog> {
  return {
    ...CATCH_UP,
    burst: ({ deployment }, backlog) => {
      const read = () => measureReplay(deployment, backlog, PARTITIONS);
      return source === "cache" ? read() : readFromDevice(deployment, read);
    },
  };
}

/** Returns a row in which one consumer reads one partition from the device. */
export function coldPartition(): Row<ScatteredBacklog> {
  let burstCount = 0;
  return {
    ...CATCH_UP,
    burst: async ({ deployment }, backlog) => {
      // Each burst reads another partition, which the server cannot have cached.
      const partitions = [burstCount++ * 37 % PARTITIONS.length];
      const report = await readFromDevice(
        deployment,
        () => measureReplay(deployment, backlog, partitions),
      );
      // The burst is too short for the resolution of a process's CPU time.
      const { cpu_s_per_gb: _gb, cpu_us_per_record: _record, ...rest } = report;
      return rest;
    },
  };
}

/** Returns a row that measures the latency of another topic, without and during replays. */
export function besideReplay(): Row<
  { readonly backlog: ScatteredBacklog; readonly topic: Topic }
> {
  const live = { ...SINGLE_RECORDS, partitions: 10, writers: 10, rate: 500 };
  return {
    setup: BROKER,
    metric: "p50_ms",
    rounds: 3,
    isExclusive: true,
    prepare: async (context) => ({
      backlog: await ScatteredBacklog.write(context, {
        records: 200_000,
        valueBytes: 100,
      }),
      topic: context.resources.use(
        await Topic.create(context.deployment.broker, live),
      ),
    }),
    burst: async ({ deployment, scale }, { backlog, topic }) => {
      const phase = { warm_up_seconds: scale, seconds: 4 * scale };
      const quiet = await (await topic.startLive(phase)).result;
      const { result } = await topic.startLive(phase);
      let isDone = false;
      const repeatReplay = async () => {
        while (!isDone) await backlog.replay(PARTITIONS);
      };
      return await meter(deployment.pids, async () => {
        const [{ count, p50Ms, p99Ms }] = await Promise.all([
          result.finally(() => isDone = true),
          repeatReplay(),
        ]);
        return {
          records: count,
          quiet_p50_ms: quiet.p50Ms,
          p50_ms: p50Ms,
          p99_ms: p99Ms,
        };
      });
    },
  };
}

/** Returns a row that counts the elections during ten replays of records of 8 bytes. */
export function replayElections(setup: Setup): Row<ScatteredBacklog> {
  return {
    setup,
    metric: "elections",
    rounds: 1,
    isExclusive: true,
    skipsWarmUpRound: true,
    prepare: (context) =>
      ScatteredBacklog.write(context, { records: 150_000, valueBytes: 8 }),
    burst: async ({ deployment }, backlog) => {
      const firstTerm = await deployment.term();
      for (let n = 0; n < REPLAY_COUNT; n++) {
        const term = await deployment.term();
        try {
          backlog.verify(await backlog.replay(PARTITIONS));
        } catch (error) {
          if (error instanceof assert.AssertionError) throw error;
          // Only an election may interrupt a replay.
          await sleep(ELECTION_MS);
          if (await deployment.term() === term) throw error;
        }
      }
      return { elections: await deployment.term() - firstTerm };
    },
  };
}

/** Measures a replay from its connection to its last record, and then verifies it. */
async function measureReplay(
  { pids }: Deployment,
  backlog: ScatteredBacklog,
  partitions: readonly number[],
): Promise<Report> {
  const records = backlog.recordsPerPartition * partitions.length;
  let replay: Replay | undefined;
  const report = await meter(pids, async () => {
    const startMs = performance.now();
    replay = await backlog.replay(partitions);
    return {
      records,
      bytes: records * backlog.valueBytes,
      records_per_s: records / (performance.now() - startMs) * 1_000,
    };
  });
  backlog.verify(replay!);
  return report;
}

/** Removes the servers' files from the page cache, and runs a burst that must read the device. */
async function readFromDevice(
  { pids, dataDirectory }: Deployment,
  burst: () => Promise<Report>,
): Promise<Report> {
  assert.ok(pids.length > 0, "Cannot evict the files of an external broker");
  await evictFiles(dataDirectory, "1k");
  const deviceBytes = countDeviceBytes(pids);
  const report = await burst();
  assert.ok(
    countDeviceBytes(pids) > deviceBytes,
    "The replay was not cold: the device served no read",
  );
  return report;
}
