/**
 * `proglog status`: shows an overview of the cluster, or the details of one
 * node.
 */
import { type AnyCommand, optionSource } from "../../options/commander.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { majority } from "../../../core/raft/quorum.ts";
import { environment } from "../../../net/os/process.ts";
import { type Finding, findingsOf } from "./cluster_findings.ts";
import { withClient } from "../../shared/connection.ts";
import { refuseOtherVersion } from "../../options/data_directory.ts";
import {
  featureLevelJson,
  formatFeatureLevel,
} from "../../shared/feature_level_text.ts";
import { type LogRow, logTable } from "../logs/logs.ts";
import {
  type ClusterLook,
  lookAtCluster,
  type NodeLook,
  versionsInWords,
  withNodes,
} from "./cluster_snapshot.ts";
import { statusLines } from "./node_status.ts";
import {
  addClientOptions,
  type ClientOptions,
  clientOptionsOf,
  verb,
} from "../../options/options.ts";
import { jsonText, plainJson } from "../../terminal/output.ts";
import type { QueueInfo } from "../../../net/client/mod.ts";
import { listQueues, queueJson, queueTable } from "../../shared/queue_table.ts";
import { table } from "../../text/table.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { duration, moreFailures, sizeText } from "../../text/units.ts";
import { type Line, printLines, wrappedLine } from "../../terminal/lines.ts";
import { watch } from "./watch.ts";

/** Creates the `proglog status` command. */
export function statusCommand(): AnyCommand {
  const command = verb("status", {
    summary: "show the state of the cluster, or of one node",
    examples: [
      "proglog status",
      "proglog status --watch",
      "proglog status log2 --addr 10.0.0.7:8400 --json",
    ],
  });
  return addClientOptions(command)
    .argument("[node]", "name or ID of a node")
    .option("--watch", "show every change until Ctrl-C", false)
    .action(async (node: string | undefined, _, own) => {
      const options = clientOptionsOf(own);
      const show = async (options: ClientOptions, rows: number) => {
        const look = await lookAtCluster(options);
        const known = withNodes(options, look);
        return { look, lines: await linesOf(look, { ...known, node, rows }) };
      };
      try {
        if (own.opts().watch) await watch(options, show);
        else printLines((await show(options, Infinity)).lines);
      } catch (error) {
        const isHere = optionSource(own, "addr") === "default";
        if (isHere && isProglogError(error, "unavailable")) {
          refuseOtherVersion(environment);
        }
        throw error;
      }
    });
}

interface Shown extends ClientOptions {
  /**
   * The name or ID of the node to show in detail; undefined for the overview.
   */
  readonly node: string | undefined;
  /** The number of terminal rows available. */
  readonly rows: number;
}

async function linesOf(look: ClusterLook, options: Shown): Promise<Line[]> {
  const { node, json, rows } = options;
  if (node !== undefined) return nodeLines(look, { node, json });
  const findings = findingsOf(look, Date.now());
  const logs = await logsOf(look, options);
  const queues = look.leader === undefined
    ? []
    : await withClient(options, (client) => listQueues(client));
  const view = { look, logs, queues, findings };
  return json
    ? [{ text: jsonText(clusterJson(view)) }]
    : clusterLines(view, rows);
}

/**
 * Returns the first logs by name, at most LOGS_MAX + 1. Without a leader,
 * returns those in the contacted node's status.
 */
async function logsOf(
  { leader, logs }: ClusterLook,
  options: ClientOptions,
): Promise<LogRow[]> {
  if (leader === undefined) {
    return logs.map(({ name, lowestOffset, nextOffset, sizeBytes }) => ({
      name,
      lowestOffset: Number(lowestOffset),
      nextOffset: Number(nextOffset),
      sizeBytes: Number(sizeBytes),
      appendedMs: undefined,
    }));
  }
  return await withClient(options, async (client) => {
    const found: LogRow[] = [];
    for await (const log of client.logs.list()) {
      if (found.push(log) > LOGS_MAX) break;
    }
    return found;
  });
}

function nodeLines(
  look: ClusterLook,
  { node, json }: { node: string; json: boolean },
): Line[] {
  const found = look.nodes.find(({ name, id }) => name === node || id === node);
  if (found?.status === undefined) {
    const why = found === undefined
      ? `There is no node "${node}" in the cluster`
      : `The node ${found.name} is unreachable at ${found.address}`;
    throw new ProglogError(
      found === undefined ? "not_found" : "unavailable",
      why,
    );
  }
  return json
    ? [{ text: jsonText(plainJson(found.status)) }]
    : statusLines(found.status).map((text) => ({ text }));
}

interface ClusterView {
  readonly look: ClusterLook;
  /** The logs to show. One extra entry indicates that the list is truncated. */
  readonly logs: readonly LogRow[];
  readonly queues: readonly QueueInfo[];
  readonly findings: readonly Finding[];
}

/**
 * Formats the overview: leader, fault tolerance, nodes, logs, queues and
 * problems.
 */
function clusterLines(
  { look, logs, queues, findings }: ClusterView,
  rows: number,
): Line[] {
  const nowMs = Date.now();
  const width = outputWidth();
  const ofQueues = queueLines(queues, width);
  const left = rows - look.nodes.length - ofQueues.length - findings.length -
    LINES_AROUND;
  const logsMax = Math.max(0, Math.min(left, LOGS_MAX));
  const [nodeHead = "", ...nodes] = table([
    NODE_HEAD,
    ...look.nodes.map((node) => nodeRow(node, nowMs)),
  ], { width, spare: NODE_SPARE });
  const [logHead = "", ...logRows] = logTable(
    logs.slice(0, logsMax),
    nowMs,
    width,
  );
  const versions = versionsInWords(look);
  const lines: Line[] = headlines(look);
  if (look.featureLevel !== undefined) {
    lines.push({
      text: `feature level ${formatFeatureLevel(look.featureLevel)}`,
    });
  }
  if (versions !== undefined) {
    lines.push({ text: `different versions: ${versions}`, colour: "yellow" });
  }
  return [
    ...lines.flatMap((line) => wrappedLine(line, width)),
    { text: "" },
    { text: nodeHead, colour: "dim" },
    ...nodes.map((text, n): Line => ({
      text,
      colour: look.nodes[n]?.status === undefined ? "red" : undefined,
    })),
    { text: "" },
    { text: logHead, colour: "dim" },
    ...logRows.map((text) => ({ text })),
    ...(logs.length > logsMax
      ? [{ text: "and more: proglog logs list", colour: "dim" } as const]
      : []),
    ...ofQueues,
    ...(findings.length > 0 ? [{ text: "" }] : []),
    ...findings.flatMap((found) => wrappedLine(findingLine(found), width)),
  ];
}

/** Formats the queues with the oldest jobs, preceded by a blank line. */
function queueLines(queues: readonly QueueInfo[], width: number): Line[] {
  if (queues.length === 0) return [];
  const [head = "", ...rows] = queueTable(queues, width);
  const shown = rows.slice(0, QUEUES_MAX);
  const isMore = shown.length < rows.length;
  return [
    { text: "" },
    { text: head, colour: "dim" },
    ...shown.map((text) => ({ text })),
    ...(isMore ? [{ text: "and more: proglog queues" }] : []),
  ];
}

/** Formats a finding as a line, colored by severity. */
export function findingLine({ severity, node, problem }: Finding): Line {
  return {
    text: `! ${node === "" ? "" : `${node}: `}${problem}`,
    colour: severity === "down" ? "red" : "yellow",
  };
}

const NODE_HEAD = [
  "NODE",
  "RPC",
  "ROLE",
  "STATE",
  "LAG",
  "DISK FREE",
  "CERT",
  "UP",
];
const NODE_SPARE = ["CERT", "RPC", "UP", "DISK FREE", "LAG"];
/** The number of rows taken by headlines, table headings and blank lines. */
const LINES_AROUND = 9;
/** Maximum number of logs shown, so that the overview fits on one screen. */
const LOGS_MAX = 10;
const QUEUES_MAX = 5;
const DAY_MS = 86_400_000;

function headlines({ clusterId, log, leader, nodes }: ClusterLook): Line[] {
  const voters = nodes.filter(({ role }) =>
    role === "voter" || role === "leader"
  );
  const answering = voters.filter(({ status }) => status !== undefined).length;
  const { term = 0n, faultToleranceLeft = 0 } = log?.raft ?? {};
  // Prefer the leader's count, so that it agrees with the fault tolerance. Our
  // own view may differ briefly when a node starts or stops.
  const up = leader === undefined
    ? answering
    : faultToleranceLeft + majority(voters.length);
  const cluster = `cluster ${clusterId || "none"}`;
  const votes = `${up} of ${voters.length} voters up`;
  if (leader === undefined) {
    return [
      { text: `${cluster}, term ${term}` },
      { text: `NO LEADER, ${votes}`, colour: "red" },
    ];
  }
  const since = duration(Number(log?.ledForMs ?? 0));
  return [
    { text: `${cluster}, led by ${leader} for ${since}, term ${term}` },
    {
      text: `${votes}, tolerates ${moreFailures(faultToleranceLeft)}`,
      colour: up === voters.length ? "green" : "yellow",
    },
  ];
}

function nodeRow(node: NodeLook, nowMs: number): string[] {
  const { name, address, role, state, sinceMs, status } = node;
  const place = [name, address, role];
  if (status === undefined) {
    const seen = state === "alive" || state === "unknown"
      ? "silent"
      : `${state} for ${duration(sinceMs)}`;
    return [
      ...place,
      state === "alive" ? "SILENT" : state.toUpperCase(),
      "?",
      "?",
      "?",
      seen,
    ];
  }
  return [
    ...place,
    state,
    lagOf(node),
    sizeText(Number(status.diskFreeBytes)),
    status.certificateEndsMs === 0n
      ? "none"
      : `${Math.floor((Number(status.certificateEndsMs) - nowMs) / DAY_MS)} d`,
    duration(Number(status.uptimeMs)),
  ];
}

/** Formats the replication lag in records, as reported by the leader. */
function lagOf({ progress }: NodeLook): string {
  if (progress === undefined) return "-";
  return progress.isHeard ? `${progress.lagRecords}` : "?";
}

function clusterJson({ look, logs, queues, findings }: ClusterView) {
  return {
    cluster_id: look.clusterId,
    leader: look.leader ?? "",
    term: Number(look.log?.raft?.term ?? 0n),
    led_for_ms: Number(look.log?.ledForMs ?? 0n),
    feature_level: look.featureLevel
      ? featureLevelJson(look.featureLevel)
      : null,
    nodes: look.nodes.map((node) => nodeJson(node)),
    logs: logs.slice(0, LOGS_MAX).map((log) => ({
      name: log.name,
      lowest_offset: log.lowestOffset,
      next_offset: log.nextOffset,
      size_bytes: log.sizeBytes,
      appended_ms: log.appendedMs ?? null,
    })),
    queues: queues.map(queueJson),
    findings,
  };
}

function nodeJson({ status, progress, ...node }: NodeLook) {
  return {
    name: node.name,
    id: node.id,
    rpc_addr: node.address,
    role: node.role,
    state: node.state,
    since_ms: node.sinceMs,
    supported_feature_level: node.supportedLevel ?? null,
    answers: status !== undefined,
    ...(progress !== undefined && {
      lag_records: Number(progress.lagRecords),
      lag_ms: Number(progress.lagMs),
    }),
    ...(status !== undefined && {
      version: status.version,
      uptime_ms: Number(status.uptimeMs),
      disk_free_bytes: Number(status.diskFreeBytes),
      certificate_ends_ms: Number(status.certificateEndsMs),
      failed_checks: status.failedChecks.map(({ name }) => name),
    }),
  };
}
