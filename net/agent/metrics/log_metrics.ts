/**
 * Per-log metrics of offsets, size and traffic. To bound the number of series,
 * only the oldest and the largest logs are exported individually; the others are
 * counted, and summed under the label `_other`. The size of all ledgers has the label
 * `:ledgers`, which no log can have.
 */
import type { LogId } from "../../../core/ids.ts";
import { isLedgerName } from "../../../core/cluster/logs/ledger_names.ts";
import type { Logs, LogState } from "../../../core/cluster/logs/logs.ts";
import type { BytesByLog } from "../../../core/replica/reads/bytes_by_log.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";
import { oncePerScrape } from "./per_scrape.ts";
import { selectWorst } from "./worst_cases.ts";

/** The number of oldest logs that have series, and the number of largest other ones. */
const LOGS_MAX = 100;
const OTHER_LOGS_LABEL = "_other";
const LEDGERS_LABEL = ":ledgers";

/** The logs that have series, and the totals of the others. */
interface LogSurvey {
  readonly exported: readonly LogState[];
  readonly omittedCount: number;
  readonly omittedBytes: number;
  readonly ledgerBytes: number;
}

const PER_LOG_METRICS: readonly (Omit<Metric, "read"> & {
  readonly read: (log: LogState) => number;
})[] = [
  {
    name: "proglog_log_records_total",
    help: "Records appended to the partition since it was created.",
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
  const { prepare, get } = oncePerScrape(() => surveyLogs(getLogs()));
  return [
    {
      name: "proglog_logs",
      help: "Number of partitions of all topics.",
      type: "gauge",
      read: () => [{ value: getLogs()?.size ?? 0 }],
    },
    {
      name: "proglog_logs_omitted",
      help: "Partitions without series of their own.",
      type: "gauge",
      prepare,
      read: () => [{ value: get().omittedCount }],
    },
    ...PER_LOG_METRICS.map((metric): Metric => ({
      ...metric,
      prepare,
      read: () =>
        get().exported.map((log) => ({
          labels: { log: log.name },
          value: metric.read(log),
        })),
    })),
    {
      name: "proglog_log_size_bytes",
      help:
        'Approximate size of the records of a partition. ":ledgers" is that of all idempotency keys, job IDs, results and schedules.',
      type: "gauge",
      prepare,
      read: () => collectSizeSamples(get()),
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
 * Selects the first `LOGS_MAX` logs in order of creation, starting with the
 * default log, and the `LOGS_MAX` largest of the others.
 */
function* surveyLogs(logs: Logs | undefined): Steps<LogSurvey> {
  if (logs === undefined) {
    return { exported: [], omittedCount: 0, omittedBytes: 0, ledgerBytes: 0 };
  }
  const nonEmpty: { readonly id: LogId; readonly sizeBytes: number }[] = [];
  // Empty logs fill the places that remain.
  const firstIds = logs.ids().filter((id) => !isLedgerName(logs.name(id)!))
    .take(2 * LOGS_MAX).toArray();
  const oldestIds = firstIds.slice(0, LOGS_MAX);
  const lastOldestId = oldestIds.at(-1)!;
  let totalBytes = 0;
  let ledgerBytes = 0;
  for (const id of logs.scanNonEmptyLogs(() => true)) {
    if (id === undefined) {
      yield;
      continue;
    }
    const { name, sizeBytes } = logs.get(id)!;
    if (isLedgerName(name)) ledgerBytes += sizeBytes;
    else if (id > lastOldestId) {
      nonEmpty.push({ id, sizeBytes });
      totalBytes += sizeBytes;
    }
  }
  const largest = yield* selectWorst(nonEmpty, LOGS_MAX, [
    ({ sizeBytes }) => sizeBytes,
  ]);
  const ids = new Set([
    ...oldestIds,
    ...largest.map(({ id }) => id),
    ...firstIds,
  ]);
  // The names are read in one step, so that no two series have the same one.
  const exported = [...ids].slice(0, 2 * LOGS_MAX).flatMap((id) =>
    logs.get(id) ?? []
  );
  return {
    exported,
    ledgerBytes,
    omittedCount: logs.size - exported.length,
    omittedBytes: largest.reduce(
      (rest, { sizeBytes }) => rest - sizeBytes,
      totalBytes,
    ),
  };
}

function collectSizeSamples(
  { exported, omittedBytes, ledgerBytes }: LogSurvey,
): Sample[] {
  const perLog = exported.map(({ name, sizeBytes }) => ({
    labels: { log: name },
    value: sizeBytes,
  }));
  if (ledgerBytes > 0) {
    perLog.push({ labels: { log: LEDGERS_LABEL }, value: ledgerBytes });
  }
  return [...perLog, {
    labels: { log: OTHER_LOGS_LABEL },
    value: omittedBytes,
  }];
}

/**
 * Returns the byte counts of each log in one direction. The default log has a
 * series even before it has any traffic. The counts of deleted logs and ledgers are removed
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
    if (log !== undefined && !isLedgerName(log)) {
      return [{ labels: { log, direction }, value: bytes.get(id) }];
    }
    bytes.remove(id);
    return [];
  });
  const labels = { log: OTHER_LOGS_LABEL, direction };
  return [...perLog, { labels, value: bytes.otherBytes }];
}
