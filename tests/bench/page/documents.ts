/** Formats the results of a run for docs/performance.md and the README. */
import { renderTable } from "../../../scripts/gen/markdown_table.ts";
import { formatGoals } from "../compare/goals.ts";
import {
  formatMeasurement,
  isRate,
  type Measurement,
  type Results,
} from "../results.ts";
import { advantage, type Line, selectTables, type Table } from "./tables.ts";

/** The results from which the published figures are generated. */
export const PUBLISHED_RESULTS = "tests/bench/page/results.json";
export const CHART = "docs/images/performance.svg";

const BEGIN = "<!-- figures: written by `deno task bench:page` -->";
const END = "<!-- end of figures -->";
const NO_FIGURES = "No figures are published for this version.";

/** The documents that hold figures, each with the function that formats them. */
export const DOCUMENTS = {
  "docs/performance.md": formatPage,
  "README.md": formatHeadline,
};

/** The rows whose figures the README repeats, with their wording there. */
const HEADLINES: Readonly<Record<string, string>> = {
  "many": "With 64 writers, one node appends",
  "stream": "From one stream of 128-byte records, one node appends",
  "cloud-many":
    "With 64 writers, 3 ms syncs and 2 ms round trips, three nodes append",
  "java-produce-1k": "Kafka's ProducerPerformance writes records of 1 KiB at",
  "java-consume-1k": "Kafka's ConsumerPerformance reads them at",
};

/** How the README names a row in which a peer is ahead. The default is its label. */
const WORKLOADS: Readonly<Record<string, string>> = {
  "one": "single writes to one node",
  "many": "concurrent writes to one node",
  "live": "latency to a live reader",
  "stream": "streams of small records",
  "huge": "writes of 1 MiB records",
  "fan-out": "CPU use with many readers",
  "cloud-one": "single writes to a cluster",
  "cloud-many": "concurrent writes to a cluster",
  "cloud-stream": "streams to a cluster",
  "java-produce-100": "ProducerPerformance",
  "java-produce-1k": "ProducerPerformance",
  "java-consume-100": "ConsumerPerformance",
  "java-consume-1k": "ConsumerPerformance",
  "java-latency": "EndToEndLatency",
  "java-latency-1000": "EndToEndLatency",
  "write-16": "writes to many partitions",
  "write-100": "writes to many partitions",
  "write-lz4": "writes to many partitions",
  "read-1": "reads with librdkafka",
  "read-16": "reads with librdkafka",
  "read-lz4": "reads with librdkafka",
  "read-lz4-packs": "reads with librdkafka",
};

/** Returns a document with `figures` between its two marker comments. */
export function replaceFigures(document: string, figures: string): string {
  const [from, to] = [document.indexOf(BEGIN), document.indexOf(END)];
  if (from < 0 || to < from) throw new Error("The document has no markers");
  const before = document.slice(0, from + BEGIN.length);
  return `${before}\n\n${figures}\n\n${document.slice(to)}`;
}

/** Formats the chart's link and the tables. */
export function formatPage(results: Results): string {
  const tables = selectTables(results);
  if (tables.length === 0) return NO_FIGURES;
  const { date, machine, versions = [] } = results;
  const burstsMin = Math.min(
    ...tables.flatMap(({ lines }) => lines.map(({ ours }) => ours.runs.length)),
  );
  const goals = formatGoals(results);
  return [
    `Measured on ${date.slice(0, 10)} with ${
      versions.join(", ")
    }; ${machine}. Each figure of a comparison is the median of at least ${burstsMin} bursts, and the best is bold. [Method](#method) describes the work.`,
    "![The factor by which proglog or a peer is ahead in each row of the tables below](images/performance.svg)",
    ...tables.map(formatTable),
    ...goals === "" ? [] : ["## Goals", goals],
  ].join("\n\n");
}

function formatTable({ title, lines }: Table): string {
  const peers = peerNames(lines);
  const rows = [
    ["work", "proglog", ...peers],
    ...lines.map((line) => formatCells(line, peers)),
  ];
  return `## ${title}\n\n${renderTable(rows).trimEnd()}`;
}

function formatCells(
  { label, ours, peers, coldPeers }: Line,
  columns: readonly string[],
): string[] {
  const best = peers.reduce((a, b) => advantage(a, b) < 1 ? b : a, ours);
  const hasWinner = peers.length > 0 && coldPeers.length === 0;
  const cells = [ours.system, ...columns].map((name) => {
    if (coldPeers.includes(name)) return "still warming up";
    const measurement = [ours, ...peers].find(({ system }) => system === name);
    if (measurement === undefined) return "";
    const text = formatMeasurement(measurement);
    return hasWinner && text === formatMeasurement(best) ? `**${text}**` : text;
  });
  return [label, ...cells];
}

/** Formats the headline figures, and names the workloads in which a peer is ahead. */
export function formatHeadline(results: Results): string {
  const tables = selectTables(results);
  if (tables.length === 0) return NO_FIGURES;
  const lines = tables.flatMap(({ lines }) => lines);
  const headlines = lines
    .filter(({ row, variant, ours }) =>
      row in HEADLINES && isRate(ours) && variant === undefined
    )
    .map(({ row, ours, peers }) => {
      const others = peers.map((peer) =>
        `${withVersion(peer.system, results)}: ${formatRate(peer)}`
      )
        .join("; ");
      const unit = ours.unit === "/s" ? " records a second" : "";
      return `- ${HEADLINES[row]} ${formatRate(ours)}${unit}${
        others && ` (${others})`
      }.`;
    });
  const leads = peerNames(lines).flatMap((name) => describeLeads(name, lines));
  const version = results.versions?.find((text) => text.startsWith("proglog"));
  const source = version ? [`These figures are from ${version}.`] : [];
  return `${headlines.join("\n")}\n\n${[...leads, ...source].join(" ")}`;
}

/** Returns the name of a system with the version that was measured. */
function withVersion(system: string, { versions = [] }: Results): string {
  const product = system.split(" ").at(-1);
  const text = versions.find((text) => text.startsWith(`${product} `));
  if (text === undefined) {
    throw new Error(`The results have no version of ${system}`);
  }
  return `${system} ${text.split(" ")[1]}`;
}

/** Formats a rate. A rate of records has no unit. */
function formatRate(rate: Measurement): string {
  return formatMeasurement(rate).replace(/(?<=\d)\/s/, "");
}

/** Returns a sentence about where a peer is ahead, or none if it never is. */
function describeLeads(name: string, lines: readonly Line[]): string[] {
  const workloads = lines.filter(({ ours, peers }) =>
    ours.unit !== "bytes" &&
    peers.some((peer) => peer.system === name && advantage(ours, peer) < 1)
  ).map(({ row, label }) => WORKLOADS[row] ?? label);
  if (workloads.length === 0) return [];
  const list = new Intl.ListFormat("en").format(new Set(workloads));
  return [`${name[0]!.toUpperCase()}${name.slice(1)} is ahead in ${list}.`];
}

function peerNames(lines: readonly Line[]): string[] {
  const names = lines.flatMap((
    { peers, coldPeers },
  ) => [...peers.map(({ system }) => system), ...coldPeers]);
  return [...new Set(names)];
}
