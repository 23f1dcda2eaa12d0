/**
 * Per-log metrics of offsets, size and traffic. To bound the number of series,
 * only the oldest and the largest logs are exported individually; the others are
 * counted, and summed under the label `_other`.
 */
import type { LogId } from "../../../core/ids.ts";
import type { Logs, LogState } from "../../../core/cluster/logs.ts";
import type { BytesByLog } from "../../../core/replica/bytes_by_log.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";
import { oncePerScrape } from "./per_scrape.ts";
import { selectWorst } from "./worst_cases.ts";

/** The number of oldest logs that have series, and the number of largest other ones. */
const LOGS_MAX = 100;
const OTHER_LOGS_LABEL = "_other";

const PER_LOG_METRICS: readonly (Omit<Metric, "read"> & {
  readonly read: (log: LogState) => number;
})[] = [
  {
    name: "proglog_log_records_total",
    help: "Records appended to the log since it was created.",
    type: "counter",
    read: ({ nextOffset }) => nextOffset,
  },
  {
    name: "proglog_log_start_offset",
    help: "Offset of the first record.",
    type: "gauge",
    read: ({ startOffset }) => startOffset,
  },
  {
    name: "proglog_log_next_offset",
    help: "Offset of the next record.",
    type: "gauge",
    read: ({ nextOffset }) => nextOffset,
  },
];

/** Returns the metrics of the logs that a replica stores. */
export function createLogMetrics(
  getReplica: () => Replica | undefined,
): readonly Metric[] {
  const getLogs = () => getReplica()?.sections.logs;
  const getExported = oncePerScrape(() => listExportedLogs(getLogs()));
  return [
    {
      name: "proglog_logs",
      help: "Number of logs.",
      type: "gauge",
      read: () => [{ value: getLogs()?.size ?? 0 }],
    },
    {
      name: "proglog_logs_omitted",
      help: "Logs without series of their own.",
      type: "gauge",
      read: () => [{ value: (getLogs()?.size ?? 0) - getExported().length }],
    },
    ...PER_LOG_METRICS.map((metric): Metric => ({
      ...metric,
      read: () =>
        getExported().map((log) => ({
          labels: { log: log.name },
          value: metric.read(log),
        })),
    })),
    {
      name: "proglog_log_size_bytes",
      help: "Approximate size of the records of a log.",
      type: "gauge",
      read: () => collectSizeSamples(getLogs(), getExported()),
    },
    {
      name: "proglog_log_bytes_total",
      help: "Bytes of records appended by this leader, or read from this node.",
      type: "counter",
      read: () => {
        const replica = getReplica();
        if (replica === undefined) return [];
        const { proposedBytesByLog, readBytesByLog } = replica.stats.measures;
        const { logs } = replica.sections;
        return [
          ...collectTrafficSamples(logs, proposedBytesByLog, "in"),
          ...collectTrafficSamples(logs, readBytesByLog, "out"),
        ];
      },
    },
  ];
}

/**
 * Returns the first `LOGS_MAX` logs in order of creation, starting with the
 * default log, and the `LOGS_MAX` largest of the others.
 */
function listExportedLogs(logs: Logs | undefined): LogState[] {
  if (logs === undefined) return [];
  const ids = [...logs.ids()];
  const largestIds = selectWorst(ids.slice(LOGS_MAX), LOGS_MAX, [
    (id) => logs.get(id)!.sizeBytes,
  ]);
  return [...ids.slice(0, LOGS_MAX), ...largestIds].map((id) => logs.get(id)!);
}

function collectSizeSamples(
  logs: Logs | undefined,
  exported: readonly LogState[],
): Sample[] {
  const perLog = exported.map(({ name, sizeBytes }) => ({
    labels: { log: name },
    value: sizeBytes,
  }));
  const exportedBytes = exported.reduce(
    (sum, { sizeBytes }) => sum + sizeBytes,
    0,
  );
  const value = Math.max(0, (logs?.sizeBytes ?? 0) - exportedBytes);
  return [...perLog, { labels: { log: OTHER_LOGS_LABEL }, value }];
}

/**
 * Returns the byte counts of each log in one direction. The default log has a
 * series even before it has any traffic. The counts of deleted logs are removed
 * from `bytes`.
 */
function collectTrafficSamples(
  logs: Logs,
  bytes: BytesByLog,
  direction: "in" | "out",
): Sample[] {
  const [defaultLogId] = logs.ids();
  const ids = new Set<LogId>([
    ...(defaultLogId ? [defaultLogId] : []),
    ...bytes.logIds,
  ]);
  const perLog = [...ids].flatMap((id) => {
    const log = logs.get(id)?.name;
    if (log !== undefined) {
      return [{ labels: { log, direction }, value: bytes.get(id) }];
    }
    bytes.remove(id);
    return [];
  });
  const labels = { log: OTHER_LOGS_LABEL, direction };
  return [...perLog, { labels, value: bytes.otherBytes }];
}
