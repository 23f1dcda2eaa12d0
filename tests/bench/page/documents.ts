/** Formats the results of a run for the README and the pages that publish figures. */
import { renderTable } from "../../../scripts/gen/markdown_table.ts";
import { formatGoals } from "../compare/goals.ts";
import {
  formatMeasurement,
  formatRatio,
  isRate,
  type Measurement,
  type Results,
} from "../results.ts";
import {
  advantage,
  type Line,
  omitSummary,
  selectTables,
  SUMMARY,
  type Table,
} from "./tables.ts";

/** The results from which the published figures are generated. */
export const PUBLISHED_RESULTS = "tests/bench/page/results.json";
export const CHART = "docs/images/performance.svg";

const BEGIN = "<!-- figures: written by `deno task bench:page` -->";
const END = "<!-- end of figures -->";
const RATIO_NOTE =
  "The two systems take turns, and each round gives one ratio. The table shows the median and the range of those ratios. That median is not the quotient of the two results, which can come from different rounds.";
const CPU_NOTE = "Parentheses give the server's CPU time per GB of values.";
const FLOOR_NOTE =
  "The [floor program](#the-floor) only parses, checksums, writes, syncs and replies. It shows what the runtime and the client allow on this machine.";
const NO_FIGURES = "No figures are published for this version.";

/** The documents that hold figures, each with the function that formats them. */
export const DOCUMENTS = {
  "docs/performance.md": formatSummary,
  "docs/contributing/benchmarks.md": formatDetails,
  "README.md": formatHeadline,
};

/** The lines that the README repeats, by row and metric, with their wording there. */
const HEADLINES: Readonly<Record<string, string>> = {
  "many: records_per_s": "With 64 writers and syncs, one node appends",
  "java-produce-1k: megabytes_per_s": "Kafka's Java client writes",
  "write-100: records_per_s": "On 100 partitions, librdkafka writes",
  "java-produce-1k: peak_memory_in_mb": "The node's memory then peaks at",
};

/** The workloads for which the README gives a peer's largest lead. */
const LEADS = [
  {
    peer: "Kafka",
    rows: /^(java-produce|write)-/,
    wording: "Without syncs, Kafka writes up to",
  },
  { peer: "Redis", rows: /^one$/, wording: "Redis serves a single writer" },
];

/** Returns a document with `figures` between its two marker comments. */
export function replaceFigures(document: string, figures: string): string {
  const [from, to] = [document.indexOf(BEGIN), document.indexOf(END)];
  if (from < 0 || to < from) throw new Error("The document has no markers");
  const before = document.slice(0, from + BEGIN.length);
  return `${before}\n\n${figures}\n\n${document.slice(to)}`;
}

/** Formats the chart's link and the tables of the performance page. */
export function formatSummary(results: Results): string {
  const tables = selectTables(results, SUMMARY);
  if (tables.length === 0) return NO_FIGURES;
  return [
    "![The factor by which proglog or a peer is ahead in each row below](images/performance.svg)",
    describeRun(results, tables),
    ...tables.map(formatTable),
  ].join("\n\n");
}

/** Formats the figures that the performance page omits. */
export function formatDetails(results: Results): string {
  const all = selectTables(results);
  const tables = omitSummary(all);
  if (tables.length === 0) return NO_FIGURES;
  return [
    describeRun(results, tables),
    ...[...tables.map(formatTable), ...formatFloors(all)].map(nestHeading),
  ].join("\n\n");
}

/** Makes a second-level heading at the start of a block a third-level one. */
function nestHeading(block: string): string {
  return block.replace(/^## /, "### ");
}

/** Formats all tables and the goals, for the terminal. */
export function formatReport(results: Results): string {
  const tables = selectTables(results);
  if (tables.length === 0) return NO_FIGURES;
  const goals = formatGoals(results);
  return [
    describeRun(results, tables),
    ...tables.map(formatTable),
    ...formatFloors(tables),
    ...goals === "" ? [] : ["## Goals", RATIO_NOTE, goals],
  ].join("\n\n");
}

function describeRun(
  { date, machine, versions = [] }: Results,
  tables: readonly Table[],
): string {
  const lines = tables.flatMap(({ lines }) => lines);
  const burstsMin = Math.min(...lines.map(({ ours }) => ours.runs.length));
  const hasCosts = lines.some(({ cpuCosts }) => cpuCosts.length > 0);
  const note = hasCosts ? ` ${CPU_NOTE}` : "";
  return `Measured on ${date.slice(0, 10)} with ${
    versions.join(", ")
  }; ${machine}. Each figure is the median of at least ${burstsMin} bursts, and the best is bold.${note}`;
}

function formatTable({ title, lines }: Table): string {
  const peers = peerNames(lines);
  const rows = [
    ["work", "proglog", ...peers],
    ...lines.map((line) => formatCells(line, peers)),
  ];
  return `## ${title}\n\n${renderTable(rows).trimEnd()}`;
}

/** Formats the section that compares proglog with the floor program, if that has figures. */
function formatFloors(tables: readonly Table[]): string[] {
  const rows = tables.flatMap(({ title, lines }) =>
    lines.flatMap(({ label, ours, floor }) =>
      floor === undefined || ours.unit === "MB" ? [] : [[
        title,
        label,
        floor.caveat ?? formatMeasurement(floor),
        formatRatio(ours, floor),
      ]]
    )
  );
  if (rows.length === 0) return [];
  const header = ["table", "work", "floor", "proglog's ratio (range)"];
  const table = renderTable([header, ...rows]).trimEnd();
  return ["## Distance from the floor", FLOOR_NOTE, table];
}

function formatCells(
  { label, ours, peers, withheld, cpuCosts }: Line,
  columns: readonly string[],
): string[] {
  const best = peers.reduce((a, b) => advantage(a, b) < 1 ? b : a, ours);
  const hasWinner = peers.length > 0 && withheld.length === 0;
  const cells = [ours.system, ...columns].map((name) => {
    const caveat = withheld.find(({ system }) => system === name)?.caveat;
    if (caveat !== undefined) return caveat;
    const measurement = [ours, ...peers].find(({ system }) => system === name);
    if (measurement === undefined) return "";
    const text = formatMeasurement(measurement);
    const isBest = hasWinner && text === formatMeasurement(best);
    const cell = isBest ? `**${text}**` : text;
    const cost = cpuCosts.find(({ system }) => system === name);
    return cost === undefined ? cell : `${cell} (${formatMeasurement(cost)})`;
  });
  return [label, ...cells];
}

/** Formats the headline figures, and the leads of the peers. */
export function formatHeadline(results: Results): string {
  const tables = selectTables(results);
  if (tables.length === 0) return NO_FIGURES;
  const lines = tables.flatMap(({ lines }) => lines);
  const headlines = lines
    .filter(({ ours, variant }) =>
      ours.name in HEADLINES && variant === undefined
    )
    .map(({ ours, peers }) => {
      const others = peers.map((peer) => `${peer.system}: ${formatRate(peer)}`)
        .join("; ");
      const unit = ours.unit === "/s" ? " records a second" : "";
      return `- ${HEADLINES[ours.name]} ${formatRate(ours)}${unit}${
        others && ` (${others})`
      }.`;
    });
  // The README links to the performance page, so a lead must be visible there.
  const shown = selectTables(results, SUMMARY).flatMap(({ lines }) => lines);
  const leads = LEADS.flatMap((lead) => describeLead(lead, shown));
  return `${headlines.join("\n")}\n\n${leads.join(" ")}`;
}

/** Formats a rate. A rate of records has no unit. */
function formatRate(rate: Measurement): string {
  return formatMeasurement(rate).replace(/(?<=\d)\/s/, "");
}

/** Returns a sentence with a peer's largest lead in rate, or none if it is not ahead. */
function describeLead(
  { peer, rows, wording }: typeof LEADS[number],
  lines: readonly Line[],
): string[] {
  const factors = lines
    .filter(({ row, ours }) => rows.test(row) && isRate(ours))
    .flatMap(({ ours, peers }) =>
      peers.filter(({ system }) => system === peer)
        .map((theirs) => 1 / advantage(ours, theirs))
    );
  const factor = Math.max(...factors);
  return factor > 1 ? [`${wording} ${factor.toFixed(1)} times as fast.`] : [];
}

function peerNames(lines: readonly Line[]): string[] {
  const names = lines.flatMap(({ peers, withheld }) => [...peers, ...withheld])
    .map(({ system }) => system);
  return [...new Set(names)];
}
