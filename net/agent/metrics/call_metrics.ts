/**
 * Metrics of RPC calls and rate limits. The call metrics use the names of
 * go-grpc-middleware, so that standard gRPC dashboards work.
 */
import type { CallCounts } from "../../protocol/grpc/call_times.ts";
import type { GrpcServer } from "../../protocol/grpc/server.ts";
import { STATUS } from "../../protocol/grpc/status.ts";
import type { LimitCounts } from "../../service/limits/accounts.ts";
import type { SubjectLimits } from "../../service/limits/subject_limits.ts";
import type { Labels, Metric, Sample } from "../../telemetry/metrics.ts";

/**
 * The label for all unknown methods, which prevents callers from creating new
 * series.
 */
const UNKNOWN_METHOD_LABEL = "_other";
const GRPC_TYPE_LABELS = {
  unary: "unary",
  server_stream: "server_stream",
  bidi: "bidi_stream",
} as const;
const CODE_NAMES = Object.keys(STATUS).map(formatStatusName);

/**
 * Returns the metrics of the RPC server. They are empty or zero until the
 * server has started.
 */
export function createCallMetrics(
  getServer: () => GrpcServer | undefined,
): readonly Metric[] {
  const readPerMethod = (read: (counts: CallCounts) => Sample["value"]) => () =>
    (getServer()?.counts ?? []).map(({ counts, ...method }) => ({
      labels: toMethodLabels(method),
      value: read(counts),
    }));
  return [
    {
      name: "grpc_server_started_total",
      help: "Calls started.",
      type: "counter",
      read: readPerMethod(({ started }) => started),
    },
    {
      name: "grpc_server_handled_total",
      help: "Calls completed, by status.",
      type: "counter",
      read: () => collectHandledSamples(getServer()),
    },
    {
      name: "grpc_server_msg_received_total",
      help: "Messages received from clients.",
      type: "counter",
      read: readPerMethod(({ messagesReceived }) => messagesReceived),
    },
    {
      name: "grpc_server_msg_sent_total",
      help: "Messages sent to clients.",
      type: "counter",
      read: readPerMethod(({ messagesSent }) => messagesSent),
    },
    {
      name: "grpc_server_handling_seconds",
      help: "Time from the first byte of a call to its status.",
      type: "histogram",
      read: readPerMethod(({ durationSeconds }) => durationSeconds),
    },
    {
      name: "proglog_server_calls_open",
      help: "Open calls.",
      type: "gauge",
      read: () => [{ value: getServer()?.callCount ?? 0 }],
    },
    {
      name: "proglog_server_connections",
      help: "Connections from clients, and from nodes that forward calls.",
      type: "gauge",
      read: () => [{ value: getServer()?.connectionCount ?? 0 }],
    },
  ];
}

function* collectHandledSamples(
  server: GrpcServer | undefined,
): Iterable<Sample> {
  for (const { counts, ...method } of server?.counts ?? []) {
    for (const [code, value] of counts.endedByCode.entries()) {
      const grpc_code = CODE_NAMES[code] ?? "Unknown";
      yield { labels: { ...toMethodLabels(method), grpc_code }, value };
    }
  }
}

/**
 * Returns the labels of a method. `path` has the form "/log.v1.Log/Produce", or
 * empty for unknown methods.
 */
function toMethodLabels(
  { path, kind }: { path: string; kind: keyof typeof GRPC_TYPE_LABELS },
): Labels {
  const [, service = UNKNOWN_METHOD_LABEL, name = UNKNOWN_METHOD_LABEL] = path
    .split("/");
  return {
    grpc_type: GRPC_TYPE_LABELS[kind],
    grpc_service: service,
    grpc_method: name,
  };
}

/**
 * Formats a status name as grpc-go does: "DEADLINE_EXCEEDED" becomes
 * "DeadlineExceeded".
 */
function formatStatusName(name: string): string {
  if (name === "OK") return name;
  return name.toLowerCase().replace(
    /(?:^|_)([a-z])/g,
    (_, letter: string) => letter.toUpperCase(),
  ).replace("Cancelled", "Canceled");
}

/** Returns the metrics of calls that per-subject limits rejected or delayed. */
export function createLimitMetrics(
  limits: Pick<SubjectLimits, "counts">,
): readonly Metric[] {
  const readPerSubject = (read: (counts: LimitCounts) => number) => () =>
    [...limits.counts].map(([subject, counts]) => ({
      labels: { subject },
      value: read(counts),
    }));
  return [{
    name: "proglog_limit_refused_calls_total",
    help:
      "Calls rejected by a per-user limit; * covers users without a limit of their own.",
    type: "counter",
    read: readPerSubject(({ rejectedCount }) => rejectedCount),
  }, {
    name: "proglog_limit_wait_seconds_total",
    help: "Time that calls and streams were throttled by a per-user limit.",
    type: "counter",
    read: readPerSubject(({ waitedMs }) => waitedMs / 1_000),
  }];
}
