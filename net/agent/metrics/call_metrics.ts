/**
 * Calls as go-grpc-middleware counts them, under its names: dashboards for any
 * gRPC server fit.
 */
import type { CallCounts } from "../../protocol/grpc/call_times.ts";
import type { GrpcServer } from "../../protocol/grpc/server.ts";
import { STATUS } from "../../protocol/grpc/status.ts";
import type {
  LimitCounts,
  SubjectLimits,
} from "../../service/limits/subject_limits.ts";
import type { Labels, Metric, Sample } from "../../telemetry/metrics.ts";

/** Of all methods that there are not: callers must not make series. */
const OTHER = "_other";
const TYPES = {
  unary: "unary",
  server_stream: "server_stream",
  bidi: "bidi_stream",
} as const;
const CODE_NAMES = Object.keys(STATUS).map(codeInWords);

export function callMetrics(
  server: () => GrpcServer | undefined,
): readonly Metric[] {
  const each = (read: (counts: CallCounts) => Sample["value"]) => () =>
    (server()?.counts ?? []).map(({ counts, ...method }) => ({
      labels: labelsOf(method),
      value: read(counts),
    }));
  return [
    {
      name: "grpc_server_started_total",
      help: "Calls that started.",
      type: "counter",
      read: each(({ started }) => started),
    },
    {
      name: "grpc_server_handled_total",
      help: "Calls that ended, by status.",
      type: "counter",
      read: () => handled(server()),
    },
    {
      name: "grpc_server_msg_received_total",
      help: "Messages from clients.",
      type: "counter",
      read: each(({ messagesReceived }) => messagesReceived),
    },
    {
      name: "grpc_server_msg_sent_total",
      help: "Messages to clients.",
      type: "counter",
      read: each(({ messagesSent }) => messagesSent),
    },
    {
      name: "grpc_server_handling_seconds",
      help: "Time from the first byte of a call to its status.",
      type: "histogram",
      read: each(({ seconds }) => seconds),
    },
    {
      name: "proglog_server_calls_open",
      help: "Open calls.",
      type: "gauge",
      read: () => [{ value: server()?.callCount ?? 0 }],
    },
    {
      name: "proglog_server_connections",
      help: "Connections from clients, and from agents that forward calls.",
      type: "gauge",
      read: () => [{ value: server()?.connectionCount ?? 0 }],
    },
  ];
}

function* handled(server: GrpcServer | undefined): Iterable<Sample> {
  for (const { counts, ...method } of server?.counts ?? []) {
    for (const [code, value] of counts.ended.entries()) {
      const grpc_code = CODE_NAMES[code] ?? "Unknown";
      yield { labels: { ...labelsOf(method), grpc_code }, value };
    }
  }
}

/** `path`: "/log.v1.Log/Produce", or "" for all that there are not. */
function labelsOf(
  { path, kind }: { path: string; kind: keyof typeof TYPES },
): Labels {
  const [, service = OTHER, name = OTHER] = path.split("/");
  return { grpc_type: TYPES[kind], grpc_service: service, grpc_method: name };
}

/** "DEADLINE_EXCEEDED" is DeadlineExceeded, and "OK" is OK, as in Go. */
function codeInWords(name: string): string {
  if (name === "OK") return name;
  return name.toLowerCase().replace(
    /(?:^|_)([a-z])/g,
    (_, first: string) => first.toUpperCase(),
  ).replace("Cancelled", "Canceled");
}

/** Calls that the limits of subjects refused or delayed. */
export function limitMetrics(
  limits: Pick<SubjectLimits, "counts">,
): readonly Metric[] {
  const read = (value: (counts: LimitCounts) => number) => () =>
    [...limits.counts].map(([subject, counts]) => ({
      labels: { subject },
      value: value(counts),
    }));
  return [{
    name: "proglog_limit_refused_calls_total",
    help:
      "Calls refused over the limit of their subject; * covers subjects without a limit of their own.",
    type: "counter",
    read: read(({ refused }) => refused),
  }, {
    name: "proglog_limit_wait_seconds_total",
    help: "Time that calls and streams waited for the limit of their subject.",
    type: "counter",
    read: read(({ waitedMs }) => waitedMs / 1_000),
  }];
}
