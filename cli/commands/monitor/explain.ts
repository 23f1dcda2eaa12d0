/**
 * `proglog explain`: reports the probable causes of leader changes, rejected
 * writes and stalls, based on the recent log events that each node keeps in
 * memory.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { type Finding, findingsOf } from "./cluster_findings.ts";
import { lookAtCluster } from "./cluster_snapshot.ts";
import { explain, type Explanation } from "./explanations.ts";
import {
  addClientOptions,
  type ClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "../../options/options.ts";
import { jsonText } from "../../terminal/output.ts";
import { findingLine } from "./status.ts";
import { readTimeline, type TimelineEvent } from "./timeline.ts";
import { parseDurationMs } from "../../text/units.ts";
import { type Line, printLines } from "../../terminal/lines.ts";

const DAY_MS = 86_400_000;

/** Creates the `proglog explain` command. */
export function explainCommand(): AnyCommand {
  const command = verb("explain", {
    summary: "explain leader changes and rejected writes",
    examples: ["proglog explain", "proglog explain --since 10m --events"],
  });
  return addClientOptions(command)
    .addOption(
      valueOption("--since <duration>", "how far to look back", parseDurationMs)
        .default(DAY_MS, "24h"),
    )
    .option("--events", "also show all log lines of the nodes", false)
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      const { since, events: withEvents } = own.opts();
      const story = await readStory(options, Date.now() - since);
      const events = withEvents ? story.events : [];
      const { explanations, findings } = story;
      if (options.json) {
        return printLines([{ text: jsonText(plain({ ...story, events })) }]);
      }
      printLines([
        ...events.map((event) => ({ text: eventText(event) })),
        ...explanations.flatMap(explanationLines),
        ...(explanations.length === 0
          ? [{
            text: "No leader changes, rejected writes or stalls",
          }]
          : []),
        ...findings.map(findingLine),
      ]);
    });
}

/**
 * Recent events, their explanations, and the current problems of the cluster.
 */
interface Story {
  readonly explanations: readonly Explanation[];
  readonly events: readonly TimelineEvent[];
  readonly findings: readonly Finding[];
}

async function readStory(
  options: ClientOptions,
  fromMs: number,
): Promise<Story> {
  const look = await lookAtCluster(options);
  const timeline = await readTimeline(look, options);
  const isRecent = ({ timeMs }: { timeMs: number }) => timeMs >= fromMs;
  return {
    explanations: explain(timeline).filter(isRecent),
    events: timeline.events.filter(isRecent),
    findings: findingsOf(look, Date.now()),
  };
}

/**
 * Returns the output of `explain --events --json` for the last 24 hours. Used
 * by the console.
 */
export async function explainAsJson(options: ClientOptions): Promise<string> {
  return jsonText(plain(await readStory(options, Date.now() - DAY_MS)));
}

function explanationLines(
  { timeMs, what, why, evidence }: Explanation,
): Line[] {
  return [
    { text: `${timeText(timeMs)}  ${what}`, colour: "bold" },
    { text: `  because ${why}` },
    ...evidence.map((event): Line => ({
      text: `    ${eventText(event)}`,
      colour: "dim",
    })),
  ];
}

function eventText({ timeMs, node, message, fields }: TimelineEvent): string {
  const words = Object.entries(fields).map(([name, value]) =>
    `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`
  );
  return [timeText(timeMs), ` ${node}:`, message, ...words].join(" ");
}

/** Formats a timestamp in the local time zone, with milliseconds. */
function timeText(timeMs: number): string {
  const time = new Date(timeMs);
  const two = (value: number) => String(value).padStart(2, "0");
  const day = [
    time.getFullYear(),
    two(time.getMonth() + 1),
    two(time.getDate()),
  ];
  const hour = [time.getHours(), time.getMinutes(), time.getSeconds()].map(two);
  const ms = String(time.getMilliseconds()).padStart(3, "0");
  return `${day.join("-")} ${hour.join(":")}.${ms}`;
}

function plain({ explanations, events, findings }: Story) {
  const event = ({ timeMs, ...rest }: TimelineEvent) => ({
    time: new Date(timeMs).toISOString(),
    ...rest,
  });
  return {
    explanations: explanations.map(({ timeMs, evidence, ...rest }) => ({
      time: new Date(timeMs).toISOString(),
      ...rest,
      evidence: evidence.map(event),
    })),
    events: events.map(event),
    findings,
  };
}
