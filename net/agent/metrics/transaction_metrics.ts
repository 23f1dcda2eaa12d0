/** Metrics of Kafka transactions and of native ones. */
import { SECOND_MS } from "../../../core/timing/time.ts";
import type { GroupReplica } from "../../service/replica.ts";
import { reportOldestTransaction } from "../../service/kafka/transactions/open_report.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";
import type { ConsumerSources } from "./lag_survey.ts";

/** A metric whose series are derived from the state of a Raft group. */
type GroupMetric = Omit<Metric, "read"> & {
  readonly read: (
    replica: GroupReplica,
    nowMs: number,
  ) => number | readonly Sample[];
};

const METRICS: readonly GroupMetric[] = [
  {
    name: "proglog_transactions_open",
    help: "Kafka transactions that are open.",
    type: "gauge",
    read: (replica) => replica.transactions.open.size,
  },
  {
    name: "proglog_transaction_oldest_age_seconds",
    help:
      "Age of the oldest open transaction that delays readers or packing; 0 on a follower.",
    type: "gauge",
    read: (replica, nowMs) =>
      (reportOldestTransaction(replica, nowMs)?.ageMs ?? 0) / SECOND_MS,
  },
  {
    name: "proglog_transactions_ended_total",
    help:
      "Kafka transactions that have ended in the whole cluster. Every outcome except committed is an abort.",
    type: "counter",
    read: (replica) =>
      Object.entries(replica.transactions.outcomeCounts)
        .map(([outcome, value]) => ({ labels: { outcome }, value })),
  },
  {
    name: "proglog_transactional_ids",
    help: "Transactional IDs that the cluster remembers.",
    type: "gauge",
    read: (replica) => replica.transactions.size,
  },
  {
    name: "proglog_transaction_ranges",
    help: "Offset ranges that are open, or aborted and not yet packed.",
    type: "gauge",
    read: ({ transactions }) => [
      { labels: { state: "open" }, value: transactions.openRangeCount },
      { labels: { state: "aborted" }, value: transactions.abortedRangeCount },
    ],
  },
  {
    name: "proglog_transaction_unpublished_bytes",
    help:
      "Size of the records that native transactions have committed but not yet appended.",
    type: "gauge",
    read: (replica) => replica.atomicWrites.unpublishedBytes,
  },
  {
    name: "proglog_transaction_idempotency_keys",
    help:
      "Idempotency keys that remain in the replicated state, each counted once per append. New keys are stored in the ledgers of topics.",
    type: "gauge",
    read: (replica) => replica.idempotencyKeys.usage,
  },
];

/** Returns the metrics of transactions. They have no series until the log is open. */
export function createTransactionMetrics(
  { groups, clock }: Pick<ConsumerSources, "groups" | "clock">,
): readonly Metric[] {
  return METRICS.map((metric) => ({
    ...metric,
    read: () => {
      if (groups.replica === undefined) return [];
      const value = metric.read(groups.serviceReplica, clock.wallMs());
      return typeof value === "number" ? [{ value }] : value;
    },
  }));
}
