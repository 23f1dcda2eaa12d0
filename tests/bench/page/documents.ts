/** Formats the results of a run for docs/performance.md and the README. */
import { formatMeasurement, type Results } from "../results.ts";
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
  "many": "One node, 64 writers",
  "stream": "One node, one stream of 128 B records",
  "cloud-many": "Three nodes with 3 ms syncs and 2 ms round trips, 64 writers",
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
  return [
    `Measured on ${date.slice(0, 10)} with ${
      versions.join(", ")
    }; ${machine}. Each figure is the median of at least ${burstsMin} bursts, and the best of a comparison is bold.`,
    "![The factor by which proglog or a peer is ahead in each row of the tables below](images/performance.svg)",
    ...tables.map(formatTable),
  ].join("\n\n");
}

function formatTable({ title, lines }: Table): string {
  const peers = peerNames(lines);
  const rows = [
    ["work", "proglog", ...peers],
    ["---", "---", ...peers.map(() => "---")],
    ...lines.map((line) => formatCells(line, peers)),
  ];
  const text = rows.map((cells) => `| ${cells.join(" | ")} |`).join("\n");
  return `## ${title}\n\n${text}`;
}

function formatCells(
  { label, ours, peers }: Line,
  columns: readonly string[],
): string[] {
  const best = peers.reduce((a, b) => advantage(a, b) < 1 ? b : a, ours);
  const measurements = [
    ours,
    ...columns.map((name) => peers.find(({ system }) => system === name)),
  ];
  return [
    label,
    ...measurements.map((measurement) => {
      if (measurement === undefined) return "";
      const text = formatMeasurement(measurement);
      return measurement === best && peers.length > 0 ? `**${text}**` : text;
    }),
  ];
}

/** Formats the headline figures, and lists each line in which a peer is ahead. */
export function formatHeadline(results: Results): string {
  const tables = selectTables(results);
  if (tables.length === 0) return NO_FIGURES;
  const lines = tables.flatMap(({ lines }) => lines);
  const headlines = lines
    .filter(({ row, variant }) => row in HEADLINES && variant === undefined)
    .map(({ row, ours, peers }) => {
      const others = peers
        .map((peer) => `${peer.system} ${formatMeasurement(peer)}`);
      return `${HEADLINES[row]}: ${formatMeasurement(ours)} (${
        others.join(", ")
      }).`;
    });
  const leads = peerNames(lines).flatMap((name) => describeLeads(name, tables));
  return [...headlines, ...leads].map((item) => `- ${item}`).join("\n");
}

/** Returns a sentence about where a peer is ahead, or none if it never is. */
function describeLeads(name: string, tables: readonly Table[]): string[] {
  const leads = tables.flatMap(({ title, lines }) => {
    const labels = lines.filter(({ ours, peers }) =>
      peers.some((peer) => peer.system === name && advantage(ours, peer) < 1)
    ).map(({ label }) => label);
    return labels.length === 0 ? [] : `${title}: ${labels.join(", ")}.`;
  });
  return leads.length === 0
    ? []
    : [`${name} is ahead in these rows. ${leads.join(" ")}`];
}

function peerNames(lines: readonly Line[]): string[] {
  const peers = lines.flatMap(({ peers }) => peers);
  return [...new Set(peers.map(({ system }) => system))];
}
