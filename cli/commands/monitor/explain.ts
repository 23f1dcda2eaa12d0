/**
 * `proglog doctor history`: reports the probable causes of leader changes, rejected
 * writes and stalls, based on the recent diagnostic messages (events) that each
 * node keeps in memory.
 */
import { DAY_MS } from "../../../core/timing/time.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { type Finding, findProblems } from "./cluster_findings.ts";
import { takeClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { explainPossibleLoss } from "./election_findings.ts";
import { explain, type Explanation } from "./explanations.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { printNotice, toSafeJson } from "../../terminal/output.ts";
import { formatFinding } from "./status.ts";
import { readTimeline, type TimelineEvent } from "./timeline.ts";
import { parseDurationMs } from "../../text/units.ts";
import { type Line, printLines } from "../../terminal/lines.ts";
import { formatLocalTime } from "../../text/times.ts";
import {
  explainDiscards,
  explainReaderChanges,
  explainSchedules,
  explainSettingChanges,
  explainTrims,
  explainWithdrawals,
} from "./change_explanations.ts";
import { explainRestores } from "./restore_explanations.ts";
import { getReferenceTimeMs } from "../../shared/wrong_clocks.ts";

/** The longest time between the starts of nodes that count as started together. */
const START_SPREAD_MS = 5_000;

/** Creates the `proglog doctor history` command. */
export function historyCommand(): AnyCommand {
  const command = defineCommand("history", {
    summary: "explain leader changes, rejected writes, deletions and trims",
    examples: [
      "proglog doctor history",
      "proglog doctor history --since 10m --events",
    ],
  });
  return addClientOptions(command)
    .addOption(
      valueOption("--since <duration>", "how far to look back", parseDurationMs)
        .default(DAY_MS, "24h"),
    )
    .option(
      "--events",
      "also show every line of the nodes' diagnostic logs",
      false,
    )
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const { since, events: includesEvents } = cmd.opts();
      const report = await buildReport(options, since);
      const events = includesEvents ? report.events : [];
      const { explanations, findings } = report;
      if (report.coverageNotice !== undefined) {
        printNotice(report.coverageNotice);
      }
      if (options.json) {
        return printLines([{
          text: toSafeJson(reportToJson({ ...report, events })),
        }]);
      }
      printLines([
        ...events.map((event) => ({ text: formatEvent(event) })),
        ...explanations.flatMap(formatExplanation),
        ...(explanations.length === 0
          ? [{
            text:
              "The available log lines show no leader changes, rejected writes or stalls",
          }]
          : []),
        ...findings.map(formatFinding),
      ]);
    });
}

/**
 * Recent events, their explanations, and the current problems of the cluster.
 */
interface IncidentReport {
  readonly explanations: readonly Explanation[];
  readonly events: readonly TimelineEvent[];
  readonly findings: readonly Finding[];
  /** Set if the events of a node do not reach back to the start of the requested period. */
  readonly coverageNotice: string | undefined;
}

async function buildReport(
  options: ClientOptions,
  periodMs: number,
): Promise<IncidentReport> {
  const snapshot = await takeClusterSnapshot(options);
  const nowMs = getReferenceTimeMs(snapshot.nodes, Date.now());
  const fromMs = nowMs - periodMs;
  const timeline = await readTimeline(snapshot, options);
  const isRecent = ({ timeMs }: { timeMs: number }) => timeMs >= fromMs;
  const { restores, otherEvents } = explainRestores(timeline.events);
  return {
    explanations: [
      ...restores.filter(isRecent),
      // An outage may have begun before the period, and ended in it.
      ...explain(timeline).filter((it) =>
        isRecent(it) || it.evidence.some(isRecent)
      ),
      ...explainTrims(timeline.events, fromMs),
      ...explainReaderChanges(timeline.events).filter(isRecent),
      ...explainDiscards(otherEvents, fromMs),
      ...explainSettingChanges(otherEvents).filter(isRecent),
      ...explainSchedules(otherEvents).filter(isRecent),
      ...explainWithdrawals(timeline.events).filter(isRecent),
      ...explainPossibleLoss(snapshot, nowMs),
    ].sort((a, b) => a.timeMs - b.timeMs),
    events: timeline.events.filter(isRecent),
    findings: findProblems(snapshot, Date.now()),
    coverageNotice: describeCoverage(timeline.events, {
      nodes: snapshot.nodes.map(({ name }) => name),
      fromMs,
    }),
  };
}

/**
 * Returns a notice if the events of some of `nodes` do not reach back to `fromMs`. Only
 * the node that serves a request logs it, so the other nodes cannot fill the gap.
 */
export function describeCoverage(
  events: readonly TimelineEvent[],
  { nodes, fromMs }: {
    readonly nodes: readonly string[];
    readonly fromMs: number;
  },
): string | undefined {
  const oldestMs = events[0]?.timeMs ?? -Infinity;
  const coveredFromMs = Math.max(fromMs, oldestMs + START_SPREAD_MS);
  const gaps = [...new Set(nodes)].flatMap((name) => {
    const oldest = events.find(({ node }) => node === name);
    if (oldest === undefined) return `the log lines of ${name} cannot be read`;
    if (oldest.timeMs <= coveredFromMs) return [];
    const time = formatTimestamp(oldest.timeMs);
    return `the log lines of ${name} reach back only to ${time}`;
  });
  const limits: string[] = [];
  if (oldestMs > fromMs) {
    limits.push(
      `this history reaches back only to ${formatTimestamp(oldestMs)}`,
    );
  }
  if (gaps.length > 0) {
    limits.push(
      `deletions, trims and other requests may be missing, because only one node logs each: ${
        gaps.join(", and ")
      }`,
    );
  }
  if (limits.length === 0) return undefined;
  return `${
    limits.join("; ")
  }. A node keeps its latest log lines, and loses them when it restarts. For the rest, read the agents' logs`;
}

/**
 * Returns the output of `doctor history --events --json` for the last 24 hours. Used
 * by the console.
 */
export async function explainAsJson(options: ClientOptions): Promise<string> {
  return toSafeJson(
    reportToJson(await buildReport(options, DAY_MS)),
  );
}

/** Formats an incident, its cause and the log lines that show it. */
export function formatExplanation(
  { timeMs, incident, cause, isCauseUnknown, evidence }: Explanation,
): Line[] {
  return [
    { text: `${formatTimestamp(timeMs)}  ${incident}`, color: "bold" },
    {
      text: `  ${
        isCauseUnknown ? "the cause is unknown:" : "because"
      } ${cause}`,
    },
    ...evidence.map((event): Line => ({
      text: `    ${formatEvent(event)}`,
      color: "dim",
    })),
  ];
}

function formatEvent({ timeMs, node, message, fields }: TimelineEvent): string {
  const pairs = Object.entries(fields).map(([name, value]) =>
    `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`
  );
  return [formatTimestamp(timeMs), ` ${node}:`, message, ...pairs].join(" ");
}

/** Formats a timestamp in the local time zone, with milliseconds. */
function formatTimestamp(timeMs: number): string {
  return formatLocalTime(timeMs).slice(0, 23).replace("T", " ");
}

/** Converts a report to the JSON output, whose keys must stay stable. */
function reportToJson(
  { explanations, events, findings, coverageNotice }: IncidentReport,
) {
  return {
    explanations: explanations.map(explanationToJson),
    events: events.map(eventToJson),
    findings,
    ...(coverageNotice !== undefined && { coverage_notice: coverageNotice }),
  };
}

/** Converts an explanation to its JSON output. */
export function explanationToJson(
  { timeMs, incident, cause, isCauseUnknown, evidence }: Explanation,
) {
  return {
    time: new Date(timeMs).toISOString(),
    what: incident,
    why: cause,
    ...(isCauseUnknown && { unexplained: true }),
    evidence: evidence.map(eventToJson),
  };
}

function eventToJson({ timeMs, ...rest }: TimelineEvent) {
  return { time: new Date(timeMs).toISOString(), ...rest };
}
