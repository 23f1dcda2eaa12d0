/**
 * Implements `deno task coverage`, which measures how much of the source the
 * unit tests execute. It prints a table and writes dist/coverage/html and
 * dist/coverage/lcov.info.
 */
import { rmSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { runPhases } from "./steps.ts";
import { JOBS, selectUnitSteps } from "./test_plan.ts";

const OUTPUT_DIRECTORY = "dist/coverage";
const rootPattern = RegExp.escape(pathToFileURL(Deno.cwd()).href);
const reportArgs = [
  "coverage",
  `--include=^${rootPattern}/(cli|core|net|certs)/`,
  "--exclude=/net/rpc/gen/",
  OUTPUT_DIRECTORY,
];

rmSync(OUTPUT_DIRECTORY, { recursive: true, force: true });
const tests = selectUnitSteps(() => true, [
  `--coverage=${OUTPUT_DIRECTORY}`,
  "--coverage-raw-data-only",
]);
const reports = [
  { name: "HTML report", args: [...reportArgs, "--html"] },
  {
    name: "LCOV report",
    args: [...reportArgs, "--lcov", `--output=${OUTPUT_DIRECTORY}/lcov.info`],
  },
];
const hasPassed = await runPhases([
  { steps: tests, jobs: JOBS },
  { steps: reports, jobs: JOBS },
]);
const table = await new Deno.Command(Deno.execPath(), { args: reportArgs })
  .spawn().status;
Deno.exit(hasPassed && table.success ? 0 : 1);
