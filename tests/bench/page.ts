// deno-lint-ignore-file no-console
/**
 * Measures the published rows, and writes docs/performance.md, its chart, the
 * README's figures and docs/contributing/benchmarks.md:
 * `deno task bench:page [OPTION...] [ROW...]`.
 *
 * Without names, it measures the rows for which the file of `--out` has no valid
 * result, so it can continue a run. `bench:page --from FILE` measures nothing. With
 * `--scale`, `--aged` or `--broker`, it only prints the tables. With `--against`, it
 * also runs `REGRESSION_ROWS`, and prints the ratio of every row to that commit.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { REGRESSION_ROWS, type RowName } from "./compare/catalog.ts";
import { parseOptions, runComparison } from "./compare/command.ts";
import { formatBaseline, selectPublished } from "./page/baseline.ts";
import { drawChart } from "./page/chart.ts";
import {
  CHART,
  DOCUMENTS,
  formatReport,
  PUBLISHED_RESULTS,
  replaceFigures,
} from "./page/documents.ts";
import {
  listMissingRows,
  PUBLISHED_ROWS,
  selectTables,
  SUMMARY,
} from "./page/tables.ts";
import { readResults, type Results } from "./results.ts";
import { run } from "./rig/processes.ts";

const ROOT = new URL("../..", import.meta.url).pathname;

if (Deno.args.length === 2 && Deno.args[0] === "--from") {
  const results = readResults(Deno.args[1]!);
  print(results);
  await publish(selectPublished(results));
} else {
  const all = [...PUBLISHED_ROWS, ...Object.keys(REGRESSION_ROWS) as RowName[]];
  const options = parseOptions(all);
  const { names, out, scale, isAged, broker, against } = options;
  const needsBaseline = against !== undefined;
  const rows = needsBaseline ? all : PUBLISHED_ROWS;
  const saved = out !== undefined && existsSync(out)
    ? readResults(out)
    : undefined;
  const missing = saved
    ? listMissingRows(saved, { rows, needsBaseline })
    : rows;
  const finish = async (results: Results) => {
    print(results);
    if (scale !== 1 || isAged || broker !== undefined) return;
    await publish(selectPublished(results));
  };
  if (saved && names.length === 0 && missing.length === 0) await finish(saved);
  else await runComparison(options, missing, finish);
}

function print(results: Results): void {
  console.log(`\n${formatReport(selectPublished(results))}`);
  if (results.baseline !== undefined) {
    console.log(`\n${formatBaseline(results)}`);
  }
  for (const { name, system, error } of results.failures ?? []) {
    console.log(`\n${name} failed for ${system}: ${error}`);
  }
}

async function publish(results: Results): Promise<void> {
  const files: Record<string, string> = {
    [PUBLISHED_RESULTS]: JSON.stringify(results),
    [CHART]: drawChart(selectTables(results, SUMMARY)),
  };
  for (const [path, format] of Object.entries(DOCUMENTS)) {
    const document = Deno.readTextFileSync(join(ROOT, path));
    files[path] = replaceFigures(document, format(results));
  }
  for (const [path, text] of Object.entries(files)) {
    Deno.writeTextFileSync(join(ROOT, path), text);
  }
  const paths = Object.keys(files);
  await run([Deno.execPath(), "fmt", "--quiet", ...paths], { cwd: ROOT });
  console.log(`\nWrote ${paths.join(", ")}`);
  const missing = listMissingRows(results);
  if (missing.length > 0) console.log(`Missing rows: ${missing.join(" ")}`);
}
