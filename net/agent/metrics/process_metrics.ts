/**
 * Metrics of the process and its machine: CPU, memory, file descriptors, disk
 * space, and the load and lag of the event loop.
 */
import process from "node:process";
import v8 from "node:v8";
import { getOpenFileLimit } from "../../os/file_limit.ts";
import { listNames } from "../../os/files.ts";
import { type StorageSpace, tryGetStorageSpace } from "../../os/storage.ts";
import type { Metric } from "../../telemetry/metrics.ts";
import { VERSION } from "../../version.ts";
import type { EventLoopLoad } from "../event_loop_load.ts";
import type { StallMonitor } from "../stall_monitor.ts";

/** Returns the process metrics, and starts counting garbage collections. */
export function createProcessMetrics(
  { dataDirectory, stalls, load }: {
    readonly dataDirectory: string;
    readonly stalls: StallMonitor;
    readonly load: EventLoopLoad;
  },
): readonly Metric[] {
  const collections = countCollections();
  const openFileLimit = getOpenFileLimit();
  const startTimeSeconds = Date.now() / 1_000 - process.uptime();
  const createGauge = (
    name: string,
    help: string,
    getValue: () => number,
  ): Metric => ({
    name,
    help,
    type: "gauge",
    read: () => [{ value: getValue() }],
  });
  return [
    {
      name: "proglog_build_info",
      help: "Always 1; the labels name the version and the runtime.",
      type: "gauge",
      read: () => [{
        value: 1,
        labels: { version: VERSION, runtime: getRuntimeName() },
      }],
    },
    {
      name: "process_cpu_seconds_total",
      help: "CPU time of the process, user and system.",
      type: "counter",
      read: () => {
        const { user, system } = process.cpuUsage();
        return [{ value: (user + system) / 1e6 }];
      },
    },
    createGauge(
      "process_resident_memory_bytes",
      "Resident memory of the process.",
      () => process.memoryUsage.rss(),
    ),
    createGauge(
      "process_open_fds",
      "Open files and connections.",
      () => listNames("/proc/self/fd")?.length ?? 0,
    ),
    createGauge(
      "process_max_fds",
      "Maximum number of open files and connections.",
      () => openFileLimit,
    ),
    createGauge(
      "process_start_time_seconds",
      "Start time of the process, in Unix time.",
      () => startTimeSeconds,
    ),
    createGauge(
      "proglog_heap_used_bytes",
      "Memory used by JavaScript objects.",
      () => v8.getHeapStatistics().used_heap_size,
    ),
    {
      name: "proglog_heap_collections_total",
      help:
        "Garbage collections, at most one counted for each turn of the event loop.",
      type: "counter",
      read: () => [{ value: collections.count }],
    },
    {
      name: "proglog_event_loop_lag_seconds",
      help: "Delay of timers.",
      type: "histogram",
      read: () => [{ value: stalls.lagSeconds }],
    },
    {
      name: "proglog_event_loop_busy_seconds_total",
      help:
        "Time for which the thread that serves requests ran or waited for a CPU.",
      type: "counter",
      read: () => [{ value: load.busyMs / 1_000 }],
    },
    createGauge(
      "proglog_event_loop_saturated",
      "1 if that thread was at least 90% busy for half of the last minute, apart from Kafka replays.",
      () => Number(load.status.isSaturated),
    ),
    ...createSpaceMetrics(dataDirectory),
  ];
}

/** Returns the metrics of the disk. They have no samples until the data directory exists. */
function createSpaceMetrics(dataDirectory: string): Metric[] {
  const createSpaceGauge = (
    name: string,
    help: string,
    field: keyof StorageSpace,
  ): Metric => ({
    name,
    help,
    type: "gauge",
    read: () => {
      const space = tryGetStorageSpace(dataDirectory);
      return space === undefined ? [] : [{ value: space[field] }];
    },
  });
  return [
    createSpaceGauge(
      "proglog_storage_free_bytes",
      "Free space on the disk of the data directory.",
      "freeBytes",
    ),
    createSpaceGauge(
      "proglog_storage_total_bytes",
      "Size of the disk of the data directory.",
      "totalBytes",
    ),
  ];
}

/**
 * Counts garbage collections by registering an unreachable object, and
 * registering a new one each time it is finalized.
 */
function countCollections(): { readonly count: number } {
  const counter = { count: 0 };
  const registry = new FinalizationRegistry(() => {
    counter.count += 1;
    registry.register({}, undefined);
  });
  registry.register({}, undefined);
  return counter;
}

function getRuntimeName(): string {
  const { deno, node } = process.versions as Record<string, string | undefined>;
  return deno === undefined ? `node ${node}` : `deno ${deno}`;
}
