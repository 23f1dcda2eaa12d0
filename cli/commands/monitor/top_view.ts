/**
 * Renders the screen of `proglog cluster top`: the cluster, its nodes, the busiest logs
 * and the cursors with the most lag, fitted to the terminal.
 */
import { formatLastRecord } from "../../shared/last_record.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import { formatInteger } from "../../text/units.ts";
import type { TerminalSize } from "../../../net/os/terminal.ts";
import {
  type Finding,
  findProblems,
  formatDowntime,
  formatQuorum,
} from "./cluster_findings.ts";
import {
  listDistinctNodes,
  type NodeSnapshot,
} from "../../shared/cluster_snapshot.ts";
import { formatWorkerCount } from "../../shared/queue_table.ts";
import { formatTable, type TableOptions, wrapText } from "../../text/table.ts";
import { computeActivity, computeLogRates, type Sample } from "./top_sample.ts";
import type { Line } from "../../terminal/lines.ts";
import { toPartition } from "../../shared/partitions.ts";
import { formatReaderName } from "../../shared/queue_names.ts";
import { getClusterTimeMs } from "../../shared/wrong_clocks.ts";
import {
  parseCursorName,
  parsePartition,
} from "../../../core/text/vocabulary.ts";
import { formatLagAge } from "../../shared/cursor_lag.ts";

/**
 * The sort orders of the log table. Pressing the first letter of an order
 * selects it.
 */
export const SORT_ORDERS = ["rate", "size", "name"] as const;
/** A sort order of the log table. */
export type SortOrder = typeof SORT_ORDERS[number];

/** The data that one screen is rendered from. */
export interface TopView {
  readonly current: Sample;
  readonly previous: Sample | undefined;
  /** The total records per second in each past interval, newest last. */
  readonly history: readonly number[];
  readonly order: SortOrder;
  readonly nowMs: number;
}

const GAP = "   ";
const SPARK_LEVELS = "▁▂▃▄▅▆▇█";
const NODES_MAX = 9;
/** The width of the activity text, after which the sparkline starts. */
const ACTIVITY_COLUMNS = 58;

/** Renders the screen for a terminal of the given size. */
export function renderTop(
  view: TopView,
  { columns, rows }: TerminalSize,
): Line[] {
  const headerLines = [
    formatHeadline(view, columns),
    ...formatActivity(view, columns),
    ...formatWorstFinding(view, columns),
    ...formatListFailure(view, columns),
    ...formatNodeTable(view, columns),
  ];
  const remainingRows = rows - headerLines.length - 1;
  const cursors = formatCursorRows(view);
  // Reserve up to a third of the rows for cursors. They also get any rows that
  // the logs leave unused.
  const logLinesMax = Math.max(
    remainingRows - Math.min(cursors.length, remainingRows / 3),
    3,
  );
  const logs = formatSection([LOG_HEADINGS, ...formatLogRows(view)], {
    linesMax: Math.floor(logLinesMax),
    rightAligned: NUMERIC_LOG_COLUMNS,
    width: columns,
    optional: OPTIONAL_LOG_COLUMNS,
  });
  const cursorLines = formatSection([CURSOR_HEADINGS, ...cursors], {
    linesMax: remainingRows - logs.length,
    rightAligned: NUMERIC_CURSOR_COLUMNS,
    width: columns,
    optional: OPTIONAL_CURSOR_COLUMNS,
  });
  return [...headerLines, ...logs, ...cursorLines];
}

function formatHeadline(
  { current: { snapshot }, nowMs }: TopView,
  columns: number,
): Line {
  const { leader, log, clusterId } = snapshot;
  const leadershipDuration = formatDuration(Number(log?.ledForMs ?? 0));
  const { unreachableLeader } = snapshot;
  const leadership = unreachableLeader !== undefined
    ? `${unreachableLeader} leads, but its certificate is rejected`
    : leader === undefined
    ? "NO LEADER FOUND"
    : `${leader} leads for ${leadershipDuration}`;
  const time = `${new Date(nowMs).toTimeString().slice(0, 8)} `;
  const parts = [
    "proglog",
    `cluster ${clusterId.slice(0, 8)}`,
    leadership,
  ];
  while (parts.length > 1 && joinedWidth(parts) + time.length >= columns) {
    parts.shift();
  }
  const title = ` ${parts.join(GAP)}`;
  return {
    text: title.padEnd(Math.max(columns - time.length, title.length + 1)) +
      time,
    color: "bar",
  };
}

function formatActivity(view: TopView, columns: number): Line[] {
  const { current, previous, history } = view;
  const activities = current.snapshot.nodes.flatMap((node) =>
    computeActivity(node, current, previous) ?? []
  );
  const readRate = activities.reduce(
    (sum, activity) => sum + activity.readPerSecond,
    0,
  );
  const writeRate = Math.max(
    0,
    ...activities.map((activity) => activity.writtenPerSecond),
  );
  const commitLatency = activities.map(({ commits }) => commits)
    .find(({ p50Ms }) => p50Ms !== undefined);
  const parts = [
    `in ${formatInteger(history.at(-1) ?? 0)}/s ${formatRate(writeRate)}`,
    `out ${formatRate(readRate)}`,
    `acks ${formatLatency(commitLatency?.p50Ms)} p99 ${
      formatLatency(commitLatency?.p99Ms)
    }`,
  ];
  while (parts.length > 1 && joinedWidth(parts) > columns) parts.pop();
  const text = parts.join(GAP).padEnd(Math.min(ACTIVITY_COLUMNS, columns - 2));
  const curve = sparkline(history, columns - text.length - 2);
  return [{ text: `${text}  ${curve}`, color: "cyan" }];
}

function joinedWidth(parts: readonly string[]): number {
  return parts.join(GAP).length;
}

/**
 * Renders the last `width` values as block characters, scaled to the largest of
 * them.
 */
export function sparkline(values: readonly number[], width: number): string {
  const shown = width > 0 ? values.slice(-width) : [];
  const maxValue = Math.max(...shown, 1);
  return shown.map((value) =>
    SPARK_LEVELS[
      Math.min(
        Math.floor((value / maxValue) * SPARK_LEVELS.length),
        SPARK_LEVELS.length - 1,
      )
    ]
  ).join("");
}

function formatWorstFinding(
  { current: { snapshot }, nowMs }: TopView,
  width: number,
): Line[] {
  const findings: Finding[] = findProblems(snapshot, nowMs);
  const [worst, ...others] = findings;
  if (worst === undefined) {
    return wrapText(formatQuorum(snapshot), width)
      .map((text) => ({ text, color: "green" }));
  }
  const { node, problem, severity } = worst;
  const othersNote = others.length === 0 ? "" : ` (and ${others.length} more)`;
  const label = `! ${node === "" ? "" : `${node} `}${problem}${othersNote}`;
  const color = severity === "down" ? "red" : "yellow";
  return wrapText(label, width).map((text) => ({ text, color }));
}

function formatListFailure(
  { current: { failure } }: TopView,
  width: number,
): Line[] {
  if (failure === undefined) return [];
  return wrapText(`! the topics and readers are not listed: ${failure}`, width)
    .map((text) => ({ text, color: "yellow" }));
}

/**
 * The columns of the node table. LAG is the number of records by which a node
 * trails the leader. SYNC and P99 are the median and 99th percentile of its
 * disk sync latency.
 */
const NODE_HEADINGS = [
  "NODE",
  "ROLE",
  "LAG",
  "SYNC",
  "P99",
  "WRITES",
  "READS",
  "MEMORY",
  "FREE",
  "UP",
];

const OPTIONAL_NODE_COLUMNS = [
  "MEMORY",
  "P99",
  "UP",
  "FREE",
  "READS",
  "SYNC",
  "WRITES",
];

/** Ranks the nodes for a full table: the leader first, then unreachable nodes. */
function rankNode({ role, status }: NodeSnapshot): number {
  return role === "leader" ? 2 : Number(status === undefined);
}

function formatNodeTable(view: TopView, width: number): Line[] {
  const all = listDistinctNodes(view.current.snapshot);
  const shown = new Set(
    all.toSorted((a, b) => rankNode(b) - rankNode(a)).slice(0, NODES_MAX),
  );
  const nodes = all.filter((node) => shown.has(node));
  const hiddenCount = all.length - nodes.length;
  const hiddenNote = hiddenCount === 0 ? "" : `   (${hiddenCount} more)`;
  const [headingLine = "", ...rows] = formatTable([
    NODE_HEADINGS,
    ...nodes.map((node) => formatNodeRow(node, view)),
  ], {
    rightAligned: [2, 3, 4, 5, 6, 7, 8],
    width,
    optional: OPTIONAL_NODE_COLUMNS,
  });
  return [
    { text: "" },
    { text: `${headingLine}${hiddenNote}`, color: "dim" },
    ...rows.map((text, n): Line => ({
      text,
      color: nodes[n]?.status === undefined
        ? "red"
        : nodes[n]?.role === "leader"
        ? "bold"
        : undefined,
    })),
  ];
}

function formatNodeRow(
  node: NodeSnapshot,
  { current, previous }: TopView,
): string[] {
  const { name, role, state, status, progress } = node;
  if (status === undefined) {
    if (role === "joining" && state === "alive") return [name, role, state];
    return [name, role, "UNREACHABLE", formatDowntime(node) ?? ""];
  }
  const activity = computeActivity(node, current, previous);
  const lag = progress === undefined
    ? "-"
    : progress.isHeard
    ? (progress.isLagEstimated ? "~" : "") +
      formatInteger(Number(progress.lagRecords))
    : "?";
  return [
    name,
    role,
    lag,
    formatLatency(activity?.syncs.p50Ms),
    formatLatency(activity?.syncs.p99Ms),
    activity === undefined ? "..." : formatRate(activity.writtenPerSecond),
    activity === undefined ? "..." : formatRate(activity.readPerSecond),
    formatRoundedSize(status.memoryBytes),
    formatRoundedSize(status.diskFreeBytes),
    formatDuration(Number(status.uptimeMs)),
  ];
}

/**
 * Formats a size without decimals, such as "129 MB", so that a row fits in 80
 * columns.
 */
function formatRoundedSize(bytes: bigint): string {
  return formatSize(Number(bytes)).replace(/\.\d/, "");
}

function formatLatency(ms: number | undefined): string {
  return ms === undefined
    ? "-"
    : `${ms < 10 ? ms.toFixed(1) : ms.toFixed(0)}ms`;
}

function formatRate(bytesPerSecond: number): string {
  const bytes = Math.round(bytesPerSecond);
  return bytes === 0 ? "-" : `${formatSize(bytes)}/s`;
}

const LOG_HEADINGS = [
  "TOPIC",
  "PARTITION",
  "RECORDS/S",
  "RECORDS",
  "SIZE",
  "LAST RECORD",
];
const NUMERIC_LOG_COLUMNS = [1, 2, 3, 4];
const OPTIONAL_LOG_COLUMNS = ["LAST RECORD", "SIZE", "RECORDS", "PARTITION"];

function formatLogRows(
  { current, previous, order, nowMs }: TopView,
): string[][] {
  const timeMs = getClusterTimeMs(current.snapshot.nodes, nowMs);
  const rates = computeLogRates(current, previous);
  const logRate = (name: string) => rates.get(name) ?? 0;
  const sorted = current.logs.toSorted((a, b) => {
    const byRate = order === "rate" ? logRate(b.name) - logRate(a.name) : 0;
    const bySize = order === "name" ? 0 : b.sizeBytes - a.sizeBytes;
    return byRate || bySize || (a.name < b.name ? -1 : 1);
  });
  return sorted.map((log) => [
    toPartition(log).topic,
    `${toPartition(log).partition}`,
    previous === undefined ? "..." : formatInteger(logRate(log.name)),
    formatRecords(log),
    formatSize(log.sizeBytes),
    formatLastRecord(log.appendedMs, [log], timeMs),
  ]);
}

/** Formats the number of records, which is an upper bound in a log that may have gaps. */
function formatRecords(
  { nextOffset, lowestOffset, compact }: Sample["logs"][number],
): string {
  const count = nextOffset - lowestOffset;
  const bound = compact !== undefined && count > 0 ? "<= " : "";
  return bound + formatInteger(count);
}

/**
 * The columns of the cursor table. LAG is the number of unprocessed records,
 * BEHIND is the age of the oldest of them, and LOSS IN is the estimated time
 * until retention deletes one of them.
 */
const CURSOR_HEADINGS = [
  "READER",
  "TOPIC",
  "PARTITION",
  "LAG",
  "BEHIND",
  "LOSS IN",
  "HELD BY",
];
const NUMERIC_CURSOR_COLUMNS = [2, 3, 4, 5];
const OPTIONAL_CURSOR_COLUMNS = [
  "HELD BY",
  "BEHIND",
  "LOSS IN",
  "PARTITION",
  "TOPIC",
];

/** Returns a row for each cursor, largest lag first. */
function formatCursorRows(
  { current: { logs, cursors, queues } }: TopView,
): string[][] {
  const partitions = new Map(logs.map((log) => [log.name, toPartition(log)]));
  const toNames = ({ cursor, log }: Sample["cursors"][number]): string[] => {
    const { topic, partition } = partitions.get(log) ?? parsePartition(log);
    return [formatReaderName(cursor, topic), topic, `${partition}`];
  };
  return cursors.toSorted((a, b) => b.lagRecords - a.lagRecords)
    .map((cursor) => [
      ...toNames(cursor),
      formatInteger(cursor.lagRecords),
      formatLagAge(cursor),
      cursor.timeToLossMs === undefined
        ? "-"
        : formatDuration(cursor.timeToLossMs),
      formatWorkerCount(queues, cursor) ?? formatHolder(cursor),
    ]);
}

/** Formats the holder of a cursor. The members of a group commit without holding one. */
function formatHolder({ cursor, holder }: Sample["cursors"][number]): string {
  if (holder !== undefined) return holder;
  return parseCursorName(cursor) === undefined
    ? "nobody"
    : "its members, if any";
}

/**
 * Formats a blank line and a table, in at most `linesMax` lines. The first row
 * holds the headings. Returns no lines if there is no data row, or no room for
 * one.
 */
function formatSection(
  rows: readonly (readonly string[])[],
  { linesMax, ...options }: TableOptions & { readonly linesMax: number },
): Line[] {
  const shown = rows.slice(0, Math.max(linesMax - 1, 0));
  if (shown.length < 2) return [];
  const hiddenCount = rows.length - shown.length;
  const [headingLine = "", ...lines] = formatTable(shown, options);
  const hiddenNote = hiddenCount === 0 ? "" : `   (${hiddenCount} more)`;
  return [
    { text: "" },
    { text: `${headingLine}${hiddenNote}`, color: "dim" },
    ...lines.map((text) => ({ text })),
  ];
}
