// deno-lint-ignore-file no-console
/**
 * Measures the rows of docs/performance.md, and writes the page, its chart and
 * the README's figures: `deno task bench:page [--out FILE] [--rounds N] [ROW...]`.
 *
 * Without names, it measures the rows that FILE lacks or that failed, so it can
 * continue a run of `bench:goals`. With `--scale`, it only prints the tables.
 */
import { join } from "node:path";
import { contendersOf, PEER_ROWS } from "./compare/peer_rows.ts";
import { buildWithPeers, parseOptions, Runner } from "./compare/runner.ts";
import { drawChart } from "./page/chart.ts";
import {
  CHART,
  DOCUMENTS,
  formatPage,
  PUBLISHED_RESULTS,
  replaceFigures,
} from "./page/documents.ts";
import { PUBLISHED_ROWS, selectTables } from "./page/tables.ts";
import type { Results } from "./results.ts";
import { run } from "./rig/processes.ts";
import { withRig } from "./rig/rig.ts";

const ROOT = new URL("../..", import.meta.url).pathname;

const options = parseOptions([...PUBLISHED_ROWS]);
await withRig(buildWithPeers, async (rig, program) => {
  const runner = new Runner(rig, options);
  const contenders = contendersOf(program);
  const { results } = runner.recorder;
  const measured = new Set<string>(
    selectTables(results).flatMap(({ lines }) => lines.map(({ row }) => row)),
  );
  for (const [name, row] of Object.entries(PEER_ROWS)) {
    const isSelected = options.names.length > 0
      ? options.names.includes(name)
      : PUBLISHED_ROWS.has(name) && !measured.has(name);
    if (!isSelected) continue;
    console.log(`Measuring ${name}`);
    await runner.measure(name, row, contenders(row));
  }
  await runner.close();
  console.log(`\n${formatPage(results)}`);
  if (options.scale === 1) await publish(results);
});

async function publish(results: Results): Promise<void> {
  const files: Record<string, string> = {
    [PUBLISHED_RESULTS]: JSON.stringify(results),
    [CHART]: drawChart(selectTables(results)),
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
}
