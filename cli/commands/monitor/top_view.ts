/**
 * Renders the screen of `proglog top`: the cluster, its nodes, the busiest logs
 * and the cursors with the most lag, fitted to the terminal.
 */
import type { TerminalSize } from "../../../net/os/terminal.ts";
import { type Finding, findingsOf, quorumInWords } from "./cluster_findings.ts";
import type { NodeLook } from "./cluster_snapshot.ts";
import { workersText } from "../../shared/queue_table.ts";
import { table, type TableOptions, wrapped } from "../../text/table.ts";
import { ratesOf, type Sample, workOf } from "./top_sample.ts";
import { duration, sizeText } from "../../text/units.ts";
import type { Line } from "../../terminal/lines.ts";

/** The sort orders of the log table. The first letter of each is its key. */
export const ORDERS = ["rate", "size", "name"] as const;
export type Order = typeof ORDERS[number];

/** The data that one screen is rendered from. */
export interface View {
  readonly now: Sample;
  readonly before: Sample | undefined;
  /** The total records per second in each past interval, newest last. */
  readonly history: readonly number[];
  readonly order: Order;
  readonly nowMs: number;
}

const GAP = "   ";
const STEPS = "▁▂▃▄▅▆▇█";
const NODES_MAX = 9;
/** The width of the activity text, after which the sparkline starts. */
const ACTIVITY_COLUMNS = 58;
const number = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** Renders the screen for a terminal of the given size. */
export function topLines(view: View, { columns, rows }: TerminalSize): Line[] {
  const head = [
    headline(view, columns),
    ...activity(view, columns),
    ...worstFinding(view, columns),
    ...nodeLines(view, columns),
  ];
  const left = rows - head.length - 1;
  const cursors = cursorRows(view);
  // Reserve up to a third of the rows for cursors. They also get any rows that
  // the logs leave unused.
  const logsMax = Math.max(left - Math.min(cursors.length, left / 3), 3);
  const logs = withHead([LOG_HEAD, ...logRows(view)], {
    linesMax: Math.floor(logsMax),
    right: LOG_NUMBERS,
    width: columns,
    spare: LOG_SPARE,
  });
  const ofCursors = withHead([CURSOR_HEAD, ...cursors], {
    linesMax: left - logs.length,
    right: CURSOR_NUMBERS,
    width: columns,
    spare: CURSOR_SPARE,
  });
  return [...head, ...logs, ...ofCursors];
}

function headline({ now: { look }, nowMs }: View, columns: number): Line {
  const { leader, log, clusterId } = look;
  const since = duration(Number(log?.ledForMs ?? 0));
  const led = leader === undefined
    ? "NO LEADER"
    : `${leader} leads for ${since}`;
  const time = `${new Date(nowMs).toTimeString().slice(0, 8)} `;
  const parts = ["proglog top", `cluster ${clusterId.slice(0, 8)}`, led];
  while (parts.length > 1 && widthOf(parts) + time.length >= columns) {
    parts.shift();
  }
  const left = ` ${parts.join(GAP)}`;
  return {
    text: left.padEnd(Math.max(columns - time.length, left.length + 1)) + time,
    colour: "bar",
  };
}

function activity(view: View, columns: number): Line[] {
  const { now, before, history } = view;
  const works = now.look.nodes.flatMap((node) =>
    workOf(node, now, before) ?? []
  );
  const read = works.reduce((sum, work) => sum + work.readPerSecond, 0);
  const written = Math.max(0, ...works.map((work) => work.writtenPerSecond));
  const acked = works.map(({ commits }) => commits)
    .find(({ usualMs }) => usualMs !== undefined);
  const parts = [
    `in ${number.format(history.at(-1) ?? 0)}/s ${rateText(written)}`,
    `out ${rateText(read)}`,
    `acks ${timeText(acked?.usualMs)} p99 ${timeText(acked?.slowMs)}`,
  ];
  while (parts.length > 1 && widthOf(parts) > columns) parts.pop();
  const text = parts.join(GAP).padEnd(Math.min(ACTIVITY_COLUMNS, columns - 2));
  const curve = sparkline(history, columns - text.length - 2);
  return [{ text: `${text}  ${curve}`, colour: "cyan" }];
}

function widthOf(parts: readonly string[]): number {
  return parts.join(GAP).length;
}

/**
 * Renders the last `width` values as block characters, scaled to the largest of
 * them.
 */
export function sparkline(values: readonly number[], width: number): string {
  const shown = width > 0 ? values.slice(-width) : [];
  const top = Math.max(...shown, 1);
  return shown.map((value) =>
    STEPS[Math.min(Math.floor((value / top) * STEPS.length), STEPS.length - 1)]
  ).join("");
}

function worstFinding({ now: { look }, nowMs }: View, width: number): Line[] {
  const findings: Finding[] = findingsOf(look, nowMs);
  const [worst, ...others] = findings;
  if (worst === undefined) {
    return wrapped(quorumInWords(look), width)
      .map((text) => ({ text, colour: "green" }));
  }
  const { node, problem, severity } = worst;
  const more = others.length === 0 ? "" : ` (and ${others.length} more)`;
  const what = `! ${node === "" ? "" : `${node} `}${problem}${more}`;
  const colour = severity === "down" ? "red" : "yellow";
  return wrapped(what, width).map((text) => ({ text, colour }));
}

const NODE_HEAD = [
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

const NODE_SPARE = ["MEMORY", "P99", "UP", "FREE", "READS", "SYNC", "WRITES"];

function nodeLines(view: View, width: number): Line[] {
  const nodes = view.now.look.nodes.slice(0, NODES_MAX);
  const [head = "", ...rows] = table([
    NODE_HEAD,
    ...nodes.map((node) => nodeRow(node, view)),
  ], { right: [2, 3, 4, 5, 6, 7, 8], width, spare: NODE_SPARE });
  return [
    { text: "" },
    { text: head, colour: "dim" },
    ...rows.map((text, n): Line => ({
      text,
      colour: nodes[n]?.status === undefined
        ? "red"
        : nodes[n]?.role === "leader"
        ? "bold"
        : undefined,
    })),
  ];
}

function nodeRow(node: NodeLook, { now, before }: View): string[] {
  const { name, role, status, progress, state, sinceMs } = node;
  if (status === undefined) {
    const what = state === "alive" || state === "unknown" ? "silent" : state;
    return [name, role, what.toUpperCase(), duration(sinceMs)];
  }
  const work = workOf(node, now, before);
  const lag = progress === undefined
    ? "-"
    : progress.isHeard
    ? number.format(Number(progress.lagRecords))
    : "?";
  return [
    name,
    role,
    lag,
    timeText(work?.syncs.usualMs),
    timeText(work?.syncs.slowMs),
    work === undefined ? "..." : rateText(work.writtenPerSecond),
    work === undefined ? "..." : rateText(work.readPerSecond),
    roughly(status.memoryBytes),
    roughly(status.diskFreeBytes),
    duration(Number(status.uptimeMs)),
  ];
}

/**
 * Formats a size without decimals, such as "129 MB", so that a row fits in 80
 * columns.
 */
function roughly(bytes: bigint): string {
  return sizeText(Number(bytes)).replace(/\.\d/, "");
}

function timeText(ms: number | undefined): string {
  return ms === undefined
    ? "-"
    : `${ms < 10 ? ms.toFixed(1) : ms.toFixed(0)}ms`;
}

function rateText(bytesPerSecond: number): string {
  const bytes = Math.round(bytesPerSecond);
  return bytes === 0 ? "-" : `${sizeText(bytes)}/s`;
}

const LOG_HEAD = ["LOG", "RECORDS/S", "RECORDS", "SIZE", "LAST RECORD"];
const LOG_NUMBERS = [1, 2, 3];
const LOG_SPARE = ["LAST RECORD", "SIZE", "RECORDS"];

function logRows({ now, before, order, nowMs }: View): string[][] {
  const rates = ratesOf(now, before);
  const rateOf = (name: string) => rates.get(name) ?? 0;
  const sorted = now.logs.toSorted((a, b) => {
    const byRate = order === "rate" ? rateOf(b.name) - rateOf(a.name) : 0;
    const bySize = order === "name" ? 0 : b.sizeBytes - a.sizeBytes;
    return byRate || bySize || (a.name < b.name ? -1 : 1);
  });
  return sorted.map((log) => [
    log.name,
    before === undefined ? "..." : number.format(rateOf(log.name)),
    number.format(log.nextOffset - log.lowestOffset),
    sizeText(log.sizeBytes),
    log.appendedMs === undefined
      ? "-"
      : `${duration(Math.max(nowMs - log.appendedMs, 0))} ago`,
  ]);
}

const CURSOR_HEAD = ["CURSOR", "LOG", "LAG", "BEHIND", "LOSS IN", "READER"];
const CURSOR_NUMBERS = [2, 3, 4];
const CURSOR_SPARE = ["READER", "BEHIND", "LOSS IN", "LOG"];

/** Returns a row for each cursor, largest lag first. */
function cursorRows({ now: { cursors, queues } }: View): string[][] {
  return cursors.toSorted((a, b) => b.lagRecords - a.lagRecords)
    .map((cursor) => [
      cursor.cursor,
      cursor.log,
      number.format(cursor.lagRecords),
      cursor.lagRecords === 0 ? "-" : duration(cursor.lagMs),
      cursor.timeToLossMs === undefined ? "-" : duration(cursor.timeToLossMs),
      cursor.holder ?? workersText(queues, cursor) ?? "nobody",
    ]);
}

/**
 * Formats a table in at most `linesMax` lines, preceded by a blank line.
 * Returns nothing if no data row is shown.
 */
function withHead(
  rows: readonly (readonly string[])[],
  { linesMax, ...options }: TableOptions & { readonly linesMax: number },
): Line[] {
  const shown = rows.slice(0, Math.max(linesMax - 1, 0));
  if (shown.length < 2) return [];
  const hidden = rows.length - shown.length;
  const [names = "", ...lines] = table(shown, options);
  const more = hidden === 0 ? "" : `   (${hidden} more)`;
  return [
    { text: "" },
    { text: `${names}${more}`, colour: "dim" },
    ...lines.map((text) => ({ text })),
  ];
}
