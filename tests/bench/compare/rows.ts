/** The setups and workloads from which the comparisons build their rows. */
import { setTimeout as sleep } from "node:timers/promises";
import { fillManyLogs, fillPageCache } from "./many_logs.ts";
import type { Row } from "./runner.ts";
import type { Setup } from "./systems.ts";

export const ONE_NODE: Setup = { nodes: 1 };
export const WITHOUT_SYNCS: Setup = { nodes: 1, syncs: "periodically" };
export const THREE_NODES: Setup = { nodes: 3 };
export const CLOUD: Setup = { nodes: 3, syncMs: 3, roundTripMs: 2 };
export const SLOW_VOLUME: Setup = { nodes: 1, volumeMs: 1 };

/** The window and the batch size with which a log is filled. */
const FILL_FLAGS = "-in-flight 4000 -batch 500";

/**
 * Returns a row that runs a workload of the Go client on an empty log. `load` is
 * the workload followed by its flags.
 */
export function timed(setup: Setup, load: string, durationMs: number): Row {
  return {
    setup,
    metric: "records_per_s",
    // Simulated delays make the bursts of a row nearly equal.
    ...(setup.syncMs ?? setup.volumeMs) !== undefined && { rounds: 3 },
    burst: ({ deployment, flags = "", scale }) =>
      deployment.load(
        `${load} -duration ${durationMs * scale}ms ${flags}`.trim(),
      ),
  };
}

/** Returns a row that reads a log of its own from the page cache. */
export function readBack(
  { sizeBytes, records }: {
    readonly sizeBytes: number;
    readonly records: number;
  },
): Row {
  const data = (scale: number) =>
    `-size ${sizeBytes} -records ${Math.ceil(records * scale)}`;
  return {
    setup: { nodes: 1, syncs: "never" },
    metric: "records_per_s",
    rounds: 3,
    isExclusive: true,
    prepare: ({ deployment, scale }) =>
      deployment.load(`fill -log stored ${data(scale)} ${FILL_FLAGS}`),
    burst: ({ deployment, scale }) =>
      deployment.load(`read -log stored0 ${data(scale)}`),
  };
}

/** Returns a row that measures the time from the start of `proglog produce` to its exit. */
export function produceCommand(): Row {
  return {
    setup: ONE_NODE,
    metric: "mean_ms",
    burst: async ({ deployment }) => {
      const startMs = performance.now();
      await deployment.runCommand("produce", "hello");
      return { mean_ms: performance.now() - startMs };
    },
  };
}

/** Returns a row that measures the memory of a new server that has no clients. */
export function idleMemory(): Row {
  return {
    setup: ONE_NODE,
    metric: "peak_memory_in_mb",
    rounds: 3,
    isExclusive: true,
    startsEachBurstAnew: true,
    needsUnusedServers: true,
    burst: async ({ deployment, system, scale }) => {
      // Only the runtime of proglog releases memory after its start.
      if (system.kind === "proglog") await sleep(3_000 * scale);
      return await deployment.load("idle -duration 100ms");
    },
  };
}

/** The contender's flag that adds the reader in {@link coldReader}. */
export const WITH_READER = "-log";

/**
 * Returns a row that measures a writer at 200 records per second, while a reader
 * reads one of 200 interleaved logs from the slow volume. It counts elections.
 */
export function coldReader(): Row {
  const logs = 200;
  const records = (scale: number) => `-records ${Math.ceil(2_000 * scale)}`;
  return {
    setup: { nodes: 3, syncMs: 1, roundTripMs: 1, volumeMs: 1 },
    metric: "p99_ms",
    rounds: 3,
    isExclusive: true,
    prepare: ({ deployment, scale }) =>
      deployment.load(
        `fill -log sparse -logs ${logs} ${records(scale)} -in-flight 2000`,
      ),
    burst: async ({ rig, deployment, flags, round, scale }) => {
      await rig.evictVolume();
      const [term, reads] = [await deployment.term(), rig.volumeReadCount];
      // Each round reads another log, which the agent cannot have cached.
      const reader = flags === WITH_READER
        ? ` -log sparse${round * 37 % logs} ${records(scale)}`
        : "";
      const report = await deployment.load(
        `paced -rate 200 -duration ${2_500 * scale}ms${reader}`,
      );
      if (flags === WITH_READER && rig.volumeReadCount === reads) {
        throw new Error("The reader was not cold: the volume served no read");
      }
      return { ...report, elections: await deployment.term() - term };
    },
  };
}

/** Returns a row that reads one of 10,000 interleaved logs from the page cache. */
export function manyLogs(totalRecords: number): Row {
  const logs = 10_000;
  const perLog = (scale: number) => Math.ceil(totalRecords * scale / logs);
  return {
    setup: ONE_NODE,
    metric: "cpu_ms",
    isExclusive: true,
    prepare: async ({ deployment, scale }) => {
      await deployment.stop();
      await fillManyLogs(deployment.dataDirectory, {
        prefix: "many",
        logs,
        recordsPerLog: perLog(scale),
      });
      await deployment.start();
    },
    burst: ({ deployment, round, scale }) => {
      fillPageCache(deployment.dataDirectory);
      return deployment.load(
        `read -log many${(round + 1) * 1_237 % logs} -records ${perLog(scale)}`,
      );
    },
  };
}
