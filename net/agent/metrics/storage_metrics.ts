/** Metrics of packs, erasure and the archive. Reading them performs no I/O. */
import {
  ARCHIVE_PROBLEMS,
  type ArchiveStatus,
  getArchiveProblem,
} from "../../../core/archive/types.ts";
import type { Clock } from "../../../core/env.ts";
import type { PackStatus } from "../../../core/replica/packs/types.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { ObjectStoreStats, OperationStats } from "../../store/types.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";

/** The state from which storage metrics are read. */
export interface StorageSources {
  readonly clock: Clock;
  readonly groups: { readonly replica: Replica | undefined };
  readonly archives: { readonly stats: ObjectStoreStats };
  /** Returns why this follower cannot use the archive, if it cannot. */
  readonly archiveError: () => string | undefined;
}

/** A metric whose series are derived from a status. */
type StatusMetric<Status> = Omit<Metric, "read"> & {
  readonly read: (status: Status, nowMs: number) => number | readonly Sample[];
};

const PACK_METRICS: readonly StatusMetric<PackStatus>[] = [
  {
    name: "proglog_packs",
    help: "Number of packs with live records.",
    type: "gauge",
    read: ({ packCount }) => packCount,
  },
  {
    name: "proglog_pack_bytes",
    help: "Size of the packs, by their location.",
    type: "gauge",
    read: ({ localBytes, archivedBytes }) => [
      { labels: { location: "local" }, value: localBytes },
      { labels: { location: "archive" }, value: archivedBytes },
    ],
  },
  {
    name: "proglog_pack_source_bytes",
    help: "Size of the packed records before compression.",
    type: "gauge",
    read: ({ sourceBytes }) => sourceBytes,
  },
  {
    name: "proglog_pack_backlog_bytes",
    help: "Size of the segments that are due to be packed.",
    type: "gauge",
    read: ({ backlogBytes }) => backlogBytes,
  },
  {
    name: "proglog_pack_deferred_bytes",
    help:
      "Size of the segments that are not packed because retention will soon delete their records.",
    type: "gauge",
    read: ({ deferredBytes }) => deferredBytes,
  },
  {
    name: "proglog_append_throttle_bytes_per_second",
    help:
      "Rate to which the leader throttles appends while packing is behind, or 0.",
    type: "gauge",
    read: ({ throttle }) => throttle?.bytesPerSecond ?? 0,
  },
  {
    name: "proglog_append_throttled_seconds_total",
    help: "Time for which appends were delayed because packing was behind.",
    type: "counter",
    read: ({ throttledMs }) => throttledMs / 1_000,
  },
  {
    name: "proglog_pack_blocked",
    help:
      '1 if the last attempt to pack failed; else 0. The cause is always "error".',
    type: "gauge",
    read: ({ lastError }) => [
      { labels: { cause: "error" }, value: Number(lastError !== undefined) },
    ],
  },
  {
    name: "proglog_packs_damaged",
    help: "Number of packs that this node has found to be missing or damaged.",
    type: "gauge",
    read: ({ damagedPacks }) => damagedPacks.length,
  },
  {
    name: "proglog_pack_jobs_total",
    help: "Manifests that this node has published, by the reason for the job.",
    type: "counter",
    read: ({ counters }) =>
      [...new Map([["pack", 0], ...counters.jobs])].map(([reason, value]) => ({
        labels: { reason },
        value,
      })),
  },
  {
    name: "proglog_pack_failures_total",
    help: "Failed attempts to pack or to install a manifest.",
    type: "counter",
    read: ({ counters }) => counters.failures,
  },
  {
    name: "proglog_pack_written_bytes_total",
    help: "Bytes of packs that this node wrote in a job or copied from a peer.",
    type: "counter",
    read: ({ counters }) => [
      { labels: { source: "job" }, value: counters.writtenBytes },
      { labels: { source: "peer" }, value: counters.copiedBytes },
    ],
  },
  {
    name: "proglog_pack_repairs_total",
    help: "Missing or damaged packs that were replaced from a peer.",
    type: "counter",
    read: ({ counters }) => counters.repairs,
  },
  {
    name: "proglog_erasure_overdue_seconds",
    help: "Time since deleted records should have left the disks, or 0.",
    type: "gauge",
    read: ({ erasureDeadlineMs = Infinity }, nowMs) =>
      Math.max(0, nowMs - erasureDeadlineMs) / 1_000,
  },
];

/** The backup of a node, and its interval. Only a leader's backup can lag. */
type BackupStatus = ArchiveStatus & { readonly intervalMs: number };

const BACKUP_METRICS: readonly StatusMetric<BackupStatus>[] = [
  {
    name: "proglog_backup_lag_seconds",
    help:
      "Age of the oldest entry that the archive cannot restore, or 0. It is at most the time since the election.",
    type: "gauge",
    read: ({ lagMs }) => lagMs / 1_000,
  },
  {
    name: "proglog_backup_restorable_timestamp_seconds",
    help:
      "Start and end of the newest period that the archive can restore, or 0.",
    type: "gauge",
    read: ({ restorableFromMs = 0, restorableToMs = 0 }) => [
      { labels: { bound: "from" }, value: restorableFromMs / 1_000 },
      { labels: { bound: "to" }, value: restorableToMs / 1_000 },
    ],
  },
  {
    name: "proglog_archive_problem",
    help:
      "1 on the leader while the archive has a problem that needs an operator.",
    type: "gauge",
    read: ({ lastError }) =>
      ARCHIVE_PROBLEMS.map((problem) => ({
        labels: { problem },
        value: problem === getArchiveProblem(lastError) ? 1 : 0,
      })),
  },
  {
    name: "proglog_backup_interval_seconds",
    help: "Interval at which new entries are uploaded to the archive.",
    type: "gauge",
    read: ({ intervalMs }) => intervalMs / 1_000,
  },
  {
    name: "proglog_backup_failures_total",
    help: "Failed attempts to back up or to delete expired objects.",
    type: "counter",
    read: ({ counters }) => counters.failures,
  },
];

const REQUEST_METRICS: readonly (readonly [
  name: string,
  help: string,
  field: keyof OperationStats,
])[] = [
  [
    "proglog_archive_requests_total",
    "Requests to the archive, excluding retries.",
    "requests",
  ],
  [
    "proglog_archive_retries_total",
    "Additional attempts within requests to the archive.",
    "retries",
  ],
  [
    "proglog_archive_request_failures_total",
    "Requests to the archive that failed after all attempts.",
    "failures",
  ],
  [
    "proglog_archive_bytes_total",
    "Bytes of objects that were written to or read from the archive.",
    "bytes",
  ],
];

/** Returns the metrics of packs, erasure and the archive. */
export function createStorageMetrics(
  { clock, groups, archives, archiveError }: StorageSources,
): readonly Metric[] {
  return [
    ...bindMetrics(PACK_METRICS, clock, () => groups.replica?.packStatus),
    ...bindMetrics(BACKUP_METRICS, clock, () => getBackup(groups.replica)),
    {
      name: "proglog_archive_test_failing",
      help: "1 on a follower whose periodic test of the archive fails.",
      type: "gauge",
      read: () => [{ value: archiveError() === undefined ? 0 : 1 }],
    },
    {
      name: "proglog_clock_jump_seconds",
      help:
        "Pending jump of the clock, which retention ignores for a day, or 0.",
      type: "gauge",
      read: () => [{
        value: (groups.replica?.expiryClock.pendingJump?.sizeMs ?? 0) /
          1_000,
      }],
    },
    {
      name: "proglog_task_pass_age_seconds",
      help:
        "Time since a long task last completed a pass on this node, or else started its first.",
      type: "gauge",
      read: () =>
        (groups.replica?.stats.passes ?? []).map(({ task, ageMs }) => ({
          labels: { task },
          value: ageMs / 1_000,
        })),
    },
    ...REQUEST_METRICS.map(([name, help, field]): Metric => ({
      name,
      help,
      type: "counter",
      read: () =>
        Object.entries(archives.stats).map(([operation, stats]) => ({
          labels: { operation },
          value: stats[field],
        })),
    })),
  ];
}

function getBackup(replica: Replica | undefined): BackupStatus | undefined {
  if (replica === undefined) return undefined;
  const intervalMs = replica.sections.storage.settings.backupIntervalMs;
  return { ...replica.archiveStatus, intervalMs };
}

/** Binds metrics to a status. They have no series while it is undefined. */
function bindMetrics<Status>(
  metrics: readonly StatusMetric<Status>[],
  clock: Clock,
  getStatus: () => Status | undefined,
): Metric[] {
  let cached: Status | undefined;
  return metrics.map((metric) => ({
    ...metric,
    read: () => {
      // A scrape reads all metrics synchronously, so cache the status until the
      // next microtask.
      if (cached === undefined) queueMicrotask(() => cached = undefined);
      cached ??= getStatus();
      if (cached === undefined) return [];
      const value = metric.read(cached, clock.wallMs());
      return typeof value === "number" ? [{ value }] : value;
    },
  }));
}
