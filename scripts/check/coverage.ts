/**
 * Implements `deno task coverage`, which measures how much of the source the
 * unit tests execute. It prints a table and writes dist/coverage/html and
 * dist/coverage/lcov.info.
 */
import { rmSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { runUnitTests } from "./ok.ts";
import { exitWithSummary, runSteps } from "./steps.ts";
import { getTestSeed } from "./test_plan.ts";

const OUTPUT_DIRECTORY = "dist/coverage";
const rootPattern = RegExp.escape(pathToFileURL(Deno.cwd()).href);
const reportArgs = [
  "coverage",
  `--include=^${rootPattern}/(cli|core|net|certs)/`,
  "--exclude=/net/rpc/gen/",
  OUTPUT_DIRECTORY,
];

rmSync(OUTPUT_DIRECTORY, { recursive: true, force: true });
const testResult = await runUnitTests(
  `--coverage=${OUTPUT_DIRECTORY}`,
  "--coverage-raw-data-only",
);
const reportResults = await runSteps([
  { name: "HTML report", args: [...reportArgs, "--html"] },
  {
    name: "LCOV report",
    args: [...reportArgs, "--lcov", `--output=${OUTPUT_DIRECTORY}/lcov.info`],
  },
  { name: "coverage", args: reportArgs },
]);
exitWithSummary(
  [testResult, ...reportResults],
  `TEST_SEED=${getTestSeed()} deno task coverage`,
);
