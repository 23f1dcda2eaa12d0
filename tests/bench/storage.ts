// deno-lint-ignore-file no-console
/**
 * Measures the storage goals on real agents, and prints whether each is met:
 * `deno task bench:storage [ROW...] [--scale F]`. `--scale` multiplies all sizes,
 * and only scale 1 gets a verdict. A missed goal does not change the exit code; a
 * failed row does. It needs Linux, root for small disks, and MinIO.
 */
import { parseArgs } from "node:util";
import { Workspace } from "../e2e/support/process.ts";
import { describeMachine } from "./results.ts";
import * as archive from "./storage/archive_rows.ts";
import * as local from "./storage/local_rows.ts";
import { formatNumber, type Result, type Row } from "./storage/row.ts";

const ROWS: Readonly<Record<string, Row>> = {
  "amplification": local.measureAmplification,
  "live-share": local.measureLiveShare,
  "compression": local.measureCompression,
  "append-rate": local.measureAppendRate,
  "join-restore": archive.measureJoinAndRestore,
  "read": archive.measureRead,
  "tiny-logs": archive.measureTinyLogs,
  "compaction": local.measureCompaction,
  "acceptance": archive.runAcceptance,
};
/** This row takes as long as all others together, so it runs only when named. */
const OPTIONAL_ROW = "acceptance";

const { values, positionals } = parseArgs({
  args: Deno.args,
  options: { scale: { type: "string", default: "1" } },
  allowPositionals: true,
});
const scale = Number(values.scale);
if (!(scale > 0) || positionals.some((name) => !Object.hasOwn(ROWS, name))) {
  console.error("Usage: deno task bench:storage [ROW...] [--scale F]");
  console.error(`Rows: ${Object.keys(ROWS).join(", ")}`);
  Deno.exit(2);
}
const names = positionals.length > 0
  ? positionals
  : Object.keys(ROWS).filter((name) => name !== OPTIONAL_ROW);

console.log(`${describeMachine()}; scale ${scale}\n`);
console.log("| row | work | result | goal | met |");
console.log("| --- | --- | --- | --- | --- |");
for (const name of names) {
  const print = (cells: string[]) =>
    console.log(`| ${[name, ...cells].join(" | ")} |`);
  const report = (result: Result) => print(formatResult(result));
  try {
    await Workspace.use((workspace) =>
      ROWS[name]!({ workspace, scale, report })
    );
  } catch (error) {
    console.error(error);
    print(["", "failed", "", "unknown"]);
    Deno.exitCode = 1;
  }
}

/** Returns the cells of a result: the work, the value, the goal and the verdict. */
function formatResult({ work, value, unit, goal, note }: Result): string[] {
  const withUnit = (number: number) => `${formatNumber(number)} ${unit}`.trim();
  const result = withUnit(value) + (note === undefined ? "" : ` (${note})`);
  if (goal === undefined) return [work, result, "", ""];
  const [relation, limit] = goal;
  const isMet = relation === "at least" ? value >= limit : value <= limit;
  const verdict = scale !== 1 ? "scaled" : isMet ? "yes" : "NO";
  return [work, result, `${relation} ${withUnit(limit)}`, verdict];
}
