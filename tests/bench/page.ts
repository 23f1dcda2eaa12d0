// deno-lint-ignore-file no-console
/**
 * Formats benchmark results as Markdown tables.
 *
 * `deno run -A tests/bench/page.ts FILE.json` writes the results of a run into
 * docs/performance.md, between its two marker comments.
 */
import { type Goal, type Section, SECTIONS, type TableRow } from "./goals.ts";
import {
  formatMeasurement,
  isRate,
  type Measurement,
  median,
  peerName,
  readResults,
  type Results,
} from "./results.ts";

const PAGE = new URL("../../docs/performance.md", import.meta.url).pathname;
const BEGIN = "<!-- figures: written by `deno task bench:all --page` -->";
const END = "<!-- end of figures -->";

/** Replaces the table in docs/performance.md with the results in `file`. */
export function writePage(file: string): void {
  const page = Deno.readTextFileSync(PAGE);
  const from = page.indexOf(BEGIN);
  const to = page.indexOf(END);
  if (from < 0 || to < from) {
    throw new Error(`Missing table markers in ${PAGE}`);
  }
  const before = page.slice(0, from + BEGIN.length);
  const text = `${before}\n\n${pageTable(readResults(file))}\n\n${
    page.slice(to)
  }`;
  Deno.writeTextFileSync(PAGE, text);
  new Deno.Command(Deno.execPath(), { args: ["fmt", "--quiet", PAGE] })
    .outputSync();
}

function pageTable(results: Results): string {
  const rows = measuredSections(results).flatMap(({ title, rows }) =>
    rows.map((row) => {
      const { text, measured, peers } = formatCells(row, results);
      return formatRow([title, text, measured, peers]);
    })
  );
  return [
    describeRun(results),
    "",
    "| setup | work | measured (range) | peers in the same run |",
    "| --- | --- | --- | --- |",
    ...rows,
  ].join("\n");
}

/**
 * Formats results for a terminal, with one table per section and each result
 * next to its goal.
 */
export function formatTables(results: Results): string {
  const sections = measuredSections(results).map(({ title, rows }) =>
    [
      `### ${title}\n`,
      "| workload | measured (range) | goal | reached | peers in the same run |",
      "| --- | --- | --- | --- | --- |",
      ...rows.map((row) => {
        const { text, measured, goals, reached, peers } = formatCells(
          row,
          results,
        );
        return formatRow([text, measured, goals, reached, peers]);
      }),
    ].join("\n")
  );
  return [describeRun(results), ...sections].join("\n\n");
}

function describeRun(
  { date, machine, figures }: Results,
): string {
  const systems = new Set(figures.map(({ system }) => system));
  const peers = [...systems].filter((system) => !system.startsWith("proglog"));
  const peerList = peers.length === 0 ? "" : ` Peers: ${peers.join("; ")}.`;
  return `${date.slice(0, 16).replace("T", " ")} UTC, ${machine}.${peerList}`;
}

function measuredSections({ figures }: Results): readonly Section[] {
  const measured = new Set(figures.map(({ name }) => name));
  return SECTIONS.filter(({ rows }) =>
    rows.some(({ name }) => measured.has(name))
  );
}

function formatRow(cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |`;
}

function formatCells(row: TableRow, { figures }: Results) {
  const { name, label: text = name, goals } = row;
  const all = figures.filter((figure) =>
    figure.name === name && figure.runs.length > 0
  );
  const ours = all.find(({ system }) => system.startsWith("proglog"));
  const peers = all.filter((figure) => figure !== ours);
  const value = ours && selectValue(ours, row);
  return {
    text,
    measured: ours === undefined ? "not measured" : formatRange(ours, row),
    goals: goals.map((goal) => goalText(goal, ours)).join(", "),
    reached: value === undefined
      ? ""
      : goals.map((goal) => verdict({ goal, value, row, figures })).join(", "),
    peers: peers.map((figure) =>
      `${peerName(figure)} ${formatMeasurement(figure)}`
    )
      .join(", "),
  };
}

function selectValue(
  { runs }: Measurement,
  { statistic: of }: TableRow,
): number {
  return of === "worst" ? Math.max(...runs) : median(runs);
}

function formatRange(figure: Measurement, row: TableRow): string {
  const { runs } = figure;
  if (row.statistic === "worst") {
    return formatMeasurement({ ...figure, runs: [selectValue(figure, row)] });
  }
  const [low, high] = [Math.min(...runs), Math.max(...runs)];
  if (low === high) return formatMeasurement(figure);
  const text = (value: number) =>
    formatMeasurement({ ...figure, runs: [value] }).replace(/[/ ].*$/, "");
  return `${formatMeasurement(figure)} (${text(low)} to ${text(high)})`;
}

function goalText(goal: Goal, ours: Measurement | undefined): string {
  if (goal.kind === "times") return `${goal.factor} x ${goal.peer}`;
  const value = goal.value.toLocaleString("en");
  return ours === undefined
    ? value
    : formatMeasurement({ ...ours, runs: [goal.value] });
}

function verdict({ goal, value, row, figures }: {
  readonly goal: Goal;
  readonly value: number;
  readonly row: TableRow;
  readonly figures: readonly Measurement[];
}): string {
  if (goal.kind !== "times") {
    const isHigh = value >= goal.value;
    return isHigh === (goal.kind === "at_least") ? "yes" : "no";
  }
  const peer = figures.find((figure) =>
    figure.name === (goal.name ?? row.name) &&
    figure.system.startsWith(goal.peer)
  );
  if (peer === undefined) return "?";
  const ratio = value / median(peer.runs);
  const gain = isRate(peer) ? ratio : 1 / ratio;
  return `${gain >= goal.factor ? "yes" : "no"}, ${gain.toFixed(2)}`;
}

if (import.meta.main) {
  const [file] = Deno.args;
  if (file === undefined) {
    console.error("Usage: page.ts FILE.json");
    Deno.exit(2);
  }
  writePage(file);
}
