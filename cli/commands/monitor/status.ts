/**
 * `proglog status`: shows an overview of the cluster, or the details of one
 * node.
 */
import { DAY_MS } from "../../../core/timing/time.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import {
  type AnyCommand,
  Option,
  optionSource,
} from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import { majority } from "../../../core/raft/quorum.ts";
import { getEnv } from "../../../net/os/process.ts";
import {
  describeDowntime,
  describeFailingWrites,
  type Finding,
  findMissingVoters,
  findProblems,
} from "./cluster_findings.ts";
import { describeMissingVoters } from "../../../core/text/elections.ts";
import { checkDataFormat } from "../../options/data_directory.ts";
import {
  featureLevelToJson,
  formatFeatureLevel,
} from "../../shared/feature_level_text.ts";
import { describeListeners } from "../../shared/kafka_notices.ts";
import {
  type ClusterSnapshot,
  countToleratedFailures,
  findReachableNode,
  formatVersions,
  isVoter,
  listDistinctNodes,
  type NodeSnapshot,
  queryLeader,
  takeClusterSnapshot,
  withNodeAddresses,
} from "../../shared/cluster_snapshot.ts";
import { addCheckOptions, runCheck } from "./health.ts";
import { formatNodeStatus } from "./node_status.ts";
import {
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  findOption,
  limitActiveOptions,
  readClientOptions,
} from "../../options/options.ts";
import { printNotice, toPlainJson, toSafeJson } from "../../terminal/output.ts";
import type {
  LogInfo,
  ProglogClient,
  QueueInfo,
} from "../../../net/client/mod.ts";
import {
  formatCount,
  formatQueueTable,
  listQueues,
  queueToJson,
  sortByOldestJob,
} from "../../shared/queue_table.ts";
import { findQueueProblems } from "../../shared/queue_findings.ts";
import { findPermissionNotice } from "./permission_notice.ts";
import { judgeQueues } from "./queue_health.ts";
import { formatTable } from "../../text/table.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  countSpareVoters,
  getChainExpiryMs,
} from "../../shared/node_problems.ts";
import {
  hasWaitingClients,
  WAITING_CLIENTS,
} from "../../shared/kafka_notices.ts";
import { formatFaultTolerance } from "../../text/units.ts";
import { type Line, printLines, wrapLine } from "../../terminal/lines.ts";
import { findClusterStorage } from "./storage_findings.ts";
import { watch } from "./watch.ts";
import {
  formatTopicTable,
  type TopicRow,
  type View,
} from "../topics/topic_output.ts";
import {
  getClusterTimeMs,
  getLeaderSkewMs,
} from "../../shared/wrong_clocks.ts";
import { describeLeaderClock } from "../../shared/cluster_time.ts";
import { boundQueueAge } from "../../shared/skewed_ages.ts";

/** Creates the `proglog status` command. */
export function statusCommand(): AnyCommand {
  const command = addCheckOptions(defineCommand("status", {
    summary:
      "show whether the cluster is well: its nodes, topics and queues, or one node",
    examples: [
      "proglog status",
      "proglog status --watch",
      "proglog status log2 --addr 10.0.0.7:8400 --json",
      "proglog status --check --wait --timeout 60s && ./after_the_start.sh",
    ],
  }))
    .argument("[node]", "name or ID of a node")
    .addOption(commandLineOnly(new Option(
      "--check",
      "print only the health, and exit with 0 if healthy, 1 if down or the check fails, or 3 if something needs attention; implied by --wait and --live",
    ).default(false)));
  findOption(command, "wait")?.implies({ check: true });
  findOption(command, "live")?.implies({ check: true });
  // A shared config file may have an --http-addr that only an agent accepts.
  limitActiveOptions(
    command,
    (name) =>
      command.opts().check || !["wait", "live", "http-addr"].includes(name),
  );
  return command.action(async (node, { check }, cmd) => {
    if (check && node !== undefined) {
      cmd.error("--check covers the whole cluster: omit the node");
    }
    if (check) return await runCheck(cmd);
    const options = readClientOptions(cmd);
    const render = async (options: ClientOptions, rows: number) => {
      const snapshot = await takeClusterSnapshot(options);
      const optionsWithAllNodes = withNodeAddresses(options, snapshot);
      return {
        snapshot,
        lines: await renderStatus(snapshot, {
          ...optionsWithAllNodes,
          node,
          rows,
        }),
      };
    };
    try {
      if (cmd.opts().watch) await watch(options, render);
      else printLines((await render(options, Infinity)).lines);
    } catch (error) {
      const isLocal = optionSource(cmd, "addr") === "default";
      if (isLocal && isProglogError(error, "unavailable")) {
        checkDataFormat(getEnv);
      }
      throw error;
    }
  });
}

interface StatusOptions extends ClientOptions {
  /**
   * The name or ID of the node to show in detail; undefined for the overview.
   */
  readonly node: string | undefined;
  /** The number of terminal rows available. */
  readonly rows: number;
}

async function renderStatus(
  snapshot: ClusterSnapshot,
  options: StatusOptions,
): Promise<Line[]> {
  const { node, json, rows } = options;
  if (node !== undefined) return formatNodeDetails(snapshot, { node, json });
  const findings = findProblems(snapshot, Date.now());
  const { value, failure } = await queryLeader(
    options,
    snapshot,
    async (client) => ({
      logs: await fetchLogs(client),
      topics: json ? undefined : await fetchTopics(client),
      queues: await listQueues(client),
    }),
  );
  if (failure !== undefined) {
    findings.push({
      severity: "care",
      node: "",
      problem: `the topics and queues are not listed: ${failure}`,
      remedy: "Try `proglog topics` and `proglog queues`",
    });
  }
  const topicLogs = value?.logs;
  const skewMs = getLeaderSkewMs(snapshot.nodes, Date.now());
  const queues = value?.queues.map((it) => boundQueueAge(it, skewMs)) ?? [];
  const logs = topicLogs?.slice(0, ROWS_MAX + 1) ?? listReportedLogs(snapshot);
  findings.push(...(await judgeQueues(queues, snapshot, options)).stuck);
  const topics = value?.topics;
  const notice = await findPermissionNotice(snapshot, options);
  const view = { snapshot, logs, topics, topicLogs, queues, findings, notice };
  if (!json) return formatOverview(view, rows);
  const isWatching = rows !== Infinity;
  if (notice !== undefined && !isWatching) printNotice(notice);
  return [{ text: toSafeJson(clusterToJson(view)) }];
}

/** Returns up to `LOGS_MAX` logs in name order. */
async function fetchLogs(client: ProglogClient): Promise<LogInfo[]> {
  const rows: LogInfo[] = [];
  for await (const log of client.logs.list()) {
    if (rows.push(log) === LOGS_MAX) break;
  }
  return rows;
}

/** Returns up to `ROWS_MAX + 1` topics in name order. */
async function fetchTopics(client: ProglogClient): Promise<TopicRow[]> {
  const rows: TopicRow[] = [];
  for await (const topic of client.topics.list()) {
    // The overview omits the column of hidden bytes.
    if (rows.push({ ...topic, hiddenBytes: 0 }) > ROWS_MAX) break;
  }
  return rows;
}

/** The fields of a log in the JSON output. */
type LogRow = Pick<
  LogInfo,
  "name" | "lowestOffset" | "nextOffset" | "sizeBytes" | "appendedMs"
>;

/** Returns the logs that a node reports in its status, which needs no leader. */
function listReportedLogs(snapshot: ClusterSnapshot): LogRow[] {
  // A node reports only the size of its segments for a log.
  const packedBytes = findClusterStorage(snapshot)?.sourceBytes ?? 0n;
  return snapshot.logs.map(({ name, lowestOffset, nextOffset, sizeBytes }) => ({
    name,
    lowestOffset: Number(lowestOffset),
    nextOffset: Number(nextOffset),
    sizeBytes: Number(sizeBytes + packedBytes),
    appendedMs: undefined,
  }));
}

function formatNodeDetails(
  snapshot: ClusterSnapshot,
  { node, json }: { node: string; json: boolean },
): Line[] {
  const matchingNode = findReachableNode(snapshot, node);
  return json
    ? [{ text: toSafeJson(toPlainJson(matchingNode.status)) }]
    : formatNodeStatus(matchingNode.status, snapshot.nodes).map((text) => ({
      text,
    }));
}

interface ClusterView {
  readonly snapshot: ClusterSnapshot;
  /** The logs for `--json`. One extra entry indicates that the list is truncated. */
  readonly logs: readonly LogRow[];
  /**
   * The topics for the text, also with one extra entry if there are more. It is undefined
   * if no leader has listed them.
   */
  readonly topics: readonly TopicRow[] | undefined;
  /** The first logs of those topics, if a leader has listed them. */
  readonly topicLogs: readonly LogInfo[] | undefined;
  readonly queues: readonly QueueInfo[];
  readonly findings: readonly Finding[];
  /** Says what the user's permissions have excluded from the check, if anything. */
  readonly notice: string | undefined;
}

/**
 * Formats the overview: leader, fault tolerance, nodes, topics, queues and
 * problems.
 */
function formatOverview(view: ClusterView, rows: number): Line[] {
  const { snapshot, topics, topicLogs, queues, findings, notice } = view;
  const nowMs = getClusterTimeMs(snapshot.nodes, Date.now());
  const width = outputWidth();
  const queueSection = formatQueueSection(queues, width);
  const rowsLeft = rows - snapshot.nodes.length - queueSection.length -
    findings.length - (notice === undefined ? 0 : 1) -
    FIXED_ROWS;
  const topicsMax = Math.max(0, Math.min(rowsLeft, ROWS_MAX));
  const [nodeHeading = "", ...nodes] = formatTable([
    NODE_HEADINGS,
    ...listDistinctNodes(snapshot).map((node) => formatNodeRow(node, nowMs)),
  ], { width, optional: OPTIONAL_NODE_COLUMNS });
  const versions = formatVersions(snapshot);
  const lines: Line[] = [
    formatVerdict(view),
    ...notice === undefined ? [] : [{ text: notice, color: "yellow" } as const],
    ...formatHeadlines(snapshot),
  ];
  if (snapshot.featureLevel !== undefined) {
    lines.push({
      text: `feature level ${formatFeatureLevel(snapshot.featureLevel)}`,
    });
  }
  const archive = findClusterStorage(snapshot)?.archive;
  if (archive !== undefined) lines.push({ text: `archive ${archive.url}` });
  lines.push(...describeListeners(snapshot.nodes).map((text) => ({ text })));
  lines.push(
    ...describeEstimatedLags(snapshot.nodes).map((text) => ({ text })),
  );
  const ageWarning = describeLeaderClock(snapshot.nodes);
  if (ageWarning !== undefined) {
    lines.push({ text: ageWarning, color: "yellow" });
  }
  if (versions !== undefined) {
    lines.push({ text: `different versions: ${versions}`, color: "yellow" });
  }
  return [
    ...lines.flatMap((line) => wrapLine(line, width)),
    { text: "" },
    { text: nodeHeading, color: "dim" },
    ...nodes.map((text, n): Line => ({
      text,
      color: snapshot.nodes[n]?.status === undefined ? "red" : undefined,
    })),
    { text: "" },
    ...formatTopicSection(topics, { topicsMax, nowMs, width, logs: topicLogs }),
    ...queueSection,
    ...(findings.length > 0 ? [{ text: "" }] : []),
    ...findings.flatMap((finding) => wrapLine(formatFinding(finding), width)),
  ];
}

/** Formats a table of the first `topicsMax` topics, or the reason why there is none. */
function formatTopicSection(
  topics: ClusterView["topics"],
  { topicsMax, ...view }: View & { readonly topicsMax: number },
): Line[] {
  if (topics === undefined) return [{ text: UNKNOWN_TOPICS, color: "dim" }];
  // The default topic always exists, so the caller's permissions have hidden it.
  if (topics.length === 0) return [{ text: NO_VISIBLE_TOPICS, color: "dim" }];
  const [heading = "", ...rows] = formatTopicTable(
    topics.slice(0, topicsMax),
    view,
  );
  return [
    ...(rows.length > 0 ? [{ text: heading, color: "dim" } as const] : []),
    ...rows.map((text) => ({ text })),
    ...(topics.length > topicsMax
      ? [{ text: "and more: proglog topics list", color: "dim" } as const]
      : []),
  ];
}

/**
 * Formats a blank line and a table of `QUEUES_MAX` queues: those that need attention, and
 * then those with the oldest jobs.
 */
function formatQueueSection(
  queues: readonly QueueInfo[],
  width: number,
): Line[] {
  if (queues.length === 0) return [];
  const { urgent = [], other = [] } = Object.groupBy(
    sortByOldestJob(queues),
    (queue) => needsAttention(queue) ? "urgent" : "other",
  );
  const selected = [...urgent, ...other].slice(0, QUEUES_MAX);
  const [heading = "", ...shown] = formatQueueTable(selected, width);
  const omittedCount = queues.length - selected.length;
  return [
    { text: "" },
    { text: heading, color: "dim" },
    ...shown.map((text) => ({ text })),
    ...(omittedCount > 0
      ? [{ text: `and ${omittedCount} more: proglog queues` }]
      : []),
  ];
}

/** Reports whether a queue has a problem that the verdict mentions. */
function needsAttention(queue: QueueInfo): boolean {
  return findQueueProblems(queue).some(({ kind }) => kind !== "deleted_jobs");
}

/** Formats a finding as a line, colored by severity. */
export function formatFinding({ severity, node, problem }: Finding): Line {
  return {
    text: `! ${node === "" ? "" : `${node}: `}${problem}`,
    color: severity === "down" ? "red" : "yellow",
  };
}

const NODE_HEADINGS = [
  "NODE",
  "RPC",
  "ROLE",
  "STATE",
  "LAG",
  "DISK FREE",
  "CERT",
  "UP",
];
const OPTIONAL_NODE_COLUMNS = ["CERT", "RPC", "UP", "DISK FREE", "LAG"];
/** The number of rows taken by headlines, table headings and blank lines. */
const FIXED_ROWS = 10;
/** Maximum number of topics or logs shown, so that the overview fits on one screen. */
const ROWS_MAX = 10;
/** Maximum number of logs that are read to describe the listed topics. */
const LOGS_MAX = 100;
const NO_VISIBLE_TOPICS = "topics are not shown: you have no permission on any";
const UNKNOWN_TOPICS = "topics and queues are unknown until a leader responds";
const QUEUES_MAX = 5;

/**
 * Formats the line that says whether the cluster is well. As in `--check`, a queue
 * affects the cluster's health only if it is stuck, which is one of the findings.
 */
export function formatVerdict(
  { snapshot, findings, queues, notice }: ClusterView,
): Line {
  const { leader, nodes } = snapshot;
  const advice = "run `proglog doctor`";
  if (findings.some(({ severity }) => severity === "down")) {
    // Nodes that this client cannot reach may have elected a leader.
    const problem =
      leader === undefined && nodes.some(({ status }) => status === undefined)
        ? "no leader is reachable"
        : "the cluster accepts no writes";
    return { text: `down: ${problem}; ${advice}`, color: "red" };
  }
  const failure = describeFailingWrites(snapshot);
  if (failure !== undefined) {
    return { text: `needs attention: ${failure}; ${advice}`, color: "red" };
  }
  if (findings.length > 0) {
    // `doctor` also lists the problems of queues that are not stuck.
    const bound = queues.some(needsAttention) ? "at least " : "";
    const problems = bound + formatCount(findings.length, "problem");
    return { text: `needs attention: ${problems}; ${advice}`, color: "yellow" };
  }
  if (hasWaitingClients(nodes)) {
    return {
      text: `healthy, but ${WAITING_CLIENTS}; ${advice}`,
      color: "yellow",
    };
  }
  return queues.some(needsAttention)
    ? {
      text: `healthy, but a queue needs attention; ${advice}`,
      color: "yellow",
    }
    : {
      text: notice === undefined
        ? "healthy"
        : "healthy, as far as you are permitted to see",
      color: "green",
    };
}

/** Formats the lines that name the leader and count the voters. */
export function formatHeadlines(snapshot: ClusterSnapshot): Line[] {
  const { clusterId, log, leader, unreachableLeader, nodes } = snapshot;
  const voters = nodes.filter(isVoter);
  const reachable = voters.filter(({ status }) => status !== undefined).length;
  const term = log?.raft?.term ?? 0n;
  const faultToleranceLeft = countToleratedFailures(snapshot);
  // Derive the count from the leader's fault tolerance, so that the two figures
  // agree. The number of nodes that this client reached may differ briefly when
  // a node starts or stops.
  const upCount = faultToleranceLeft + majority(voters.length);
  const cluster = `cluster ${clusterId || "none"}`;
  const voterSummary = `${upCount} of ${voters.length} voters up`;
  const { empty } = findMissingVoters(snapshot);
  const emptyNote = empty.length === 0
    ? ""
    : `; ${describeMissingVoters({ unreachable: [], empty })}`;
  const reachability: Line = {
    text: `${reachable} of ${voters.length} voters reachable${emptyNote}`,
    color: "yellow",
  };
  if (unreachableLeader !== undefined) {
    return [
      { text: `${cluster}, led by ${unreachableLeader}, term ${term}` },
      reachability,
    ];
  }
  if (leader === undefined) {
    return [
      { text: `${cluster}, term ${term}` },
      { text: `NO LEADER FOUND, ${reachability.text}`, color: "red" },
    ];
  }
  const leadershipDuration = formatDuration(Number(log?.ledForMs ?? 0));
  const leadership = {
    text:
      `${cluster}, led by ${leader} for ${leadershipDuration}, term ${term}`,
  };
  // The leader counts a crashed voter until its contact times out. This client cannot
  // tell such a voter from one that only the leader can reach.
  const respondedCount =
    voters.filter(({ status, certificateError }) =>
      status !== undefined || certificateError !== undefined
    ).length;
  if (respondedCount < upCount) return [leadership, reachability];
  return [
    leadership,
    {
      text: `${voterSummary}, tolerates ${
        formatFaultTolerance(
          Math.min(faultToleranceLeft, countSpareVoters(voters)),
        )
      }`,
      color: upCount === voters.length ? "green" : "yellow",
    },
  ];
}

/** Formats a row of the node table. Only gossip knows since when a node is down. */
function formatNodeRow(node: NodeSnapshot, nowMs: number): string[] {
  const { name, address, role, state, status } = node;
  const identity = [name, address, role];
  if (node.certificateError !== undefined) {
    return [...identity, "BAD CERT", "?", "?", "rejected", "?"];
  }
  if (status === undefined) {
    return [
      ...identity,
      role === "joining" && state === "alive" ? state : "UNREACHABLE",
      "?",
      "?",
      "?",
      describeDowntime(node) ?? "?",
    ];
  }
  const expiryMs = getChainExpiryMs(status);
  return [
    ...identity,
    state,
    formatLag(node),
    formatSize(Number(status.diskFreeBytes)),
    expiryMs === 0 ? "none" : `${Math.floor((expiryMs - nowMs) / DAY_MS)} d`,
    formatDuration(Number(status.uptimeMs)),
  ];
}

/**
 * Returns a line that names the nodes whose lag is an estimate, if there are any. The
 * table has no mark, so that scripts can read its cells as numbers.
 */
export function describeEstimatedLags(
  nodes: readonly NodeSnapshot[],
): string[] {
  const names = nodes.filter(({ status, progress }) =>
    status !== undefined && progress?.isHeard && progress.isLagEstimated
  ).map(({ name }) => name);
  if (names.length === 0) return [];
  return [`the lag of ${names.join(" and ")} is an estimate`];
}

/** Formats the replication lag in records, as reported by the leader. */
function formatLag({ progress }: NodeSnapshot): string {
  if (progress === undefined) return "-";
  return progress.isHeard ? `${progress.lagRecords}` : "?";
}

function clusterToJson({ snapshot, logs, queues, findings }: ClusterView) {
  return {
    cluster_id: snapshot.clusterId,
    leader: snapshot.leader ?? snapshot.unreachableLeader ?? "",
    term: Number(snapshot.log?.raft?.term ?? 0n),
    led_for_ms: Number(snapshot.log?.ledForMs ?? 0n),
    feature_level: snapshot.featureLevel
      ? featureLevelToJson(snapshot.featureLevel)
      : null,
    nodes: snapshot.nodes.map((node) => nodeToJson(node)),
    logs: logs.slice(0, ROWS_MAX).map((log) => ({
      name: log.name,
      lowest_offset: log.lowestOffset,
      next_offset: log.nextOffset,
      size_bytes: log.sizeBytes,
      appended_ms: log.appendedMs ?? null,
    })),
    logs_truncated: logs.length > ROWS_MAX,
    queues: queues.map(queueToJson),
    findings,
  };
}

function nodeToJson({ status, progress, ...node }: NodeSnapshot) {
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
      ...(progress.isLagEstimated && { is_lag_estimated: true }),
      lag_ms: Number(progress.lagMs),
    }),
    ...(status !== undefined && {
      version: status.version,
      uptime_ms: Number(status.uptimeMs),
      disk_free_bytes: Number(status.diskFreeBytes),
      certificate_ends_ms: Number(status.certificateEndsMs),
      failed_checks: status.failedChecks.map(({ name }) => name),
      kafka: toPlainJson(status.kafka),
    }),
  };
}
