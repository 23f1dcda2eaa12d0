/** Metrics of the Kafka listener. They have no samples while it is off. */
import type {
  ApiStats,
  RequestStats,
} from "../../gateway/kafka/request_stats.ts";
import type { NodeStatus } from "../../service/admin/agent_process.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";

/** The state of the Kafka listener. */
export interface KafkaSources {
  readonly stats: RequestStats;
  /** The number of open connections, or undefined if the listener is off. */
  readonly connectionCount: number | undefined;
  readonly status: NodeStatus["kafka"];
}

/** Returns the metrics of Kafka connections and requests. */
export function createKafkaMetrics(kafka: KafkaSources): readonly Metric[] {
  const readPerApi = (read: (stats: ApiStats) => Sample["value"]) => () =>
    [...kafka.stats.byApi].map(([api, stats]) => ({
      labels: { api },
      value: read(stats),
    }));
  const readTotal = (read: (stats: RequestStats) => number) => () =>
    kafka.connectionCount === undefined ? [] : [{ value: read(kafka.stats) }];
  return [{
    name: "proglog_kafka_connections",
    help: "Connections from Kafka clients.",
    type: "gauge",
    read: () => {
      const value = kafka.connectionCount;
      return value === undefined ? [] : [{ value }];
    },
  }, {
    name: "proglog_kafka_client_waits",
    help:
      "Kafka clients that wait for a missing topic or a long transaction, counted per topic.",
    type: "gauge",
    read: () => {
      const value = kafka.status?.waitCount;
      return value === undefined ? [] : [{ value }];
    },
  }, {
    name: "proglog_kafka_failed_logins_total",
    help: "SASL logins that were rejected.",
    type: "counter",
    read: readTotal(({ failedLoginCount }) => failedLoginCount),
  }, {
    name: "proglog_kafka_fetch_sessions",
    help: "Open fetch sessions of Kafka consumers.",
    type: "gauge",
    read: readTotal(({ fetchSessions }) => fetchSessions.openCount),
  }, {
    name: "proglog_kafka_refused_fetch_sessions_total",
    help:
      "Fetch sessions that were refused or closed for lack of memory. Their consumers send full fetches.",
    type: "counter",
    read: readTotal(({ fetchSessions }) => fetchSessions.refusedCount),
  }, {
    name: "proglog_kafka_requests_total",
    help: "Kafka requests started, by API.",
    type: "counter",
    read: readPerApi(({ startedCount }) => startedCount),
  }, {
    name: "proglog_kafka_failed_requests_total",
    help: "Kafka requests that failed in whole or in part, by first error.",
    type: "counter",
    read: () =>
      [...kafka.stats.byApi].flatMap(([api, { failedCounts }]) =>
        [...failedCounts].map(([code, value]) => ({
          labels: { api, code },
          value,
        }))
      ),
  }, {
    name: "proglog_kafka_request_seconds",
    help: "Time from the start of a Kafka request to its response.",
    type: "histogram",
    read: readPerApi(({ durationSeconds }) => durationSeconds),
  }];
}
