// deno-lint-ignore-file no-console
/**
 * Formats benchmark results as Markdown tables.
 *
 * `deno run -A tests/bench/page.ts FILE.json` writes the results of a run into
 * docs/performance.md, between its two marker comments.
 */
import { type Goal, type Section, SECTIONS, type Shown } from "./goals.ts";
import {
  type Figure,
  isRate,
  median,
  peerName,
  readResults,
  type Results,
  show,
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
      const { text, measured, peers } = cellsOf(row, results);
      return lineOf([title, text, measured, peers]);
    })
  );
  return [
    factsOf(results),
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
export function tables(results: Results): string {
  const sections = measuredSections(results).map(({ title, rows }) =>
    [
      `### ${title}\n`,
      "| workload | measured (range) | goal | reached | peers in the same run |",
      "| --- | --- | --- | --- | --- |",
      ...rows.map((row) => {
        const { text, measured, goals, reached, peers } = cellsOf(row, results);
        return lineOf([text, measured, goals, reached, peers]);
      }),
    ].join("\n")
  );
  return [factsOf(results), ...sections].join("\n\n");
}

function factsOf({ date, machine, figures }: Results): string {
  const systems = new Set(figures.map(({ system }) => system));
  const peers = [...systems].filter((one) => !one.startsWith("proglog"));
  const beside = peers.length === 0 ? "" : ` Peers: ${peers.join("; ")}.`;
  return `${date.slice(0, 16).replace("T", " ")} UTC, ${machine}.${beside}`;
}

function measuredSections({ figures }: Results): readonly Section[] {
  const measured = new Set(figures.map(({ name }) => name));
  return SECTIONS.filter(({ rows }) =>
    rows.some(({ name }) => measured.has(name))
  );
}

function lineOf(cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |`;
}

function cellsOf(row: Shown, { figures }: Results) {
  const { name, text = name, goals } = row;
  const all = figures.filter((it) => it.name === name && it.runs.length > 0);
  const ours = all.find(({ system }) => system.startsWith("proglog"));
  const peers = all.filter((it) => it !== ours);
  const value = ours && valueOf(ours, row);
  return {
    text,
    measured: ours === undefined ? "not measured" : shown(ours, row),
    goals: goals.map((goal) => goalText(goal, ours)).join(", "),
    reached: value === undefined
      ? ""
      : goals.map((goal) => verdict({ goal, value, row, figures })).join(", "),
    peers: peers.map((it) => `${peerName(it)} ${show(it)}`)
      .join(", "),
  };
}

function valueOf({ runs }: Figure, { of }: Shown): number {
  return of === "worst" ? Math.max(...runs) : median(runs);
}

function shown(figure: Figure, row: Shown): string {
  const { runs } = figure;
  if (row.of === "worst") {
    return show({ ...figure, runs: [valueOf(figure, row)] });
  }
  const [low, high] = [Math.min(...runs), Math.max(...runs)];
  if (low === high) return show(figure);
  const text = (value: number) =>
    show({ ...figure, runs: [value] }).replace(/[/ ].*$/, "");
  return `${show(figure)} (${text(low)} to ${text(high)})`;
}

function goalText(goal: Goal, ours: Figure | undefined): string {
  if (goal.kind === "times") return `${goal.factor} x ${goal.peer}`;
  const value = goal.value.toLocaleString("en");
  return ours === undefined ? value : show({ ...ours, runs: [goal.value] });
}

function verdict({ goal, value, row, figures }: {
  readonly goal: Goal;
  readonly value: number;
  readonly row: Shown;
  readonly figures: readonly Figure[];
}): string {
  if (goal.kind !== "times") {
    const isHigh = value >= goal.value;
    return isHigh === (goal.kind === "at_least") ? "yes" : "no";
  }
  const peer = figures.find((it) =>
    it.name === (goal.name ?? row.name) && it.system.startsWith(goal.peer)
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
