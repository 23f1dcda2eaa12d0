// deno-lint-ignore-file no-console
/**
 * Runs every benchmark of docs/performance.md against the compiled executable:
 * `deno task bench:all [--page] [--quick] [--compare OLD.json]`.
 *
 * The results are saved to one file in dist/ and printed as tables. `--page`
 * also writes them into the page. A failing benchmark does not stop the others.
 * Run this on an otherwise idle machine.
 */
import { formatTables, writePage } from "./page.ts";
import { describeChanges, readResults } from "./results.ts";

const compareIndex = Deno.args.indexOf("--compare");
const flags = Deno.args.filter((arg) => arg === "--quick");
const file = `dist/bench-${new Date().toISOString().slice(0, 16)}.json`;
const BENCHES = [
  ["bench"],
  ["bench", "--insecure", "stream"],
  ["bench:cluster"],
  ["bench:peers"],
];

if (!await runTask(["compile"])) Deno.exit(1);
const failed: string[] = [];
for (const bench of BENCHES) {
  const isDone = await runTask([...bench, ...flags, "--out", file]);
  if (!isDone) failed.push(bench.join(" "));
}
const results = readResults(file);
console.log(`\n${formatTables(results)}\n\nsaved to ${file}`);
if (compareIndex >= 0) {
  const old = readResults(Deno.args[compareIndex + 1] ?? "");
  console.log(
    `\ncompared with ${old.date}:\n${describeChanges(old, results).join("\n")}`,
  );
}
if (Deno.args.includes("--page")) writePage(file);
for (const bench of failed) console.error(`deno task ${bench} failed`);
Deno.exit(failed.length === 0 ? 0 : 1);

async function runTask(args: string[]): Promise<boolean> {
  const { success } = await new Deno.Command(Deno.execPath(), {
    args: ["task", ...args],
    env: { PROGLOG_BIN: `${Deno.cwd()}/dist/proglog` },
  }).spawn().status;
  return success;
}
