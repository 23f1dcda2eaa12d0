/**
 * `deno task coverage`: measures how much of the source the unit tests execute. It
 * prints a table and writes dist/coverage/html and dist/coverage/lcov.info.
 */
import { rmSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { runUnitTests } from "./ok.ts";
import { finish, runSteps } from "./steps.ts";
import { seedOfRun } from "./test_plan.ts";

const DIRECTORY = "dist/coverage";
const root = RegExp.escape(pathToFileURL(Deno.cwd()).href);
const report = [
  "coverage",
  `--include=^${root}/(cli|core|net|certs)/`,
  "--exclude=/net/rpc/gen/",
  DIRECTORY,
];

rmSync(DIRECTORY, { recursive: true, force: true });
const tests = await runUnitTests(
  `--coverage=${DIRECTORY}`,
  "--coverage-raw-data-only",
);
const reports = await runSteps([
  { name: "HTML report", args: [...report, "--html"] },
  {
    name: "LCOV report",
    args: [...report, "--lcov", `--output=${DIRECTORY}/lcov.info`],
  },
  { name: "coverage", args: report },
]);
finish([tests, ...reports], `TEST_SEED=${seedOfRun()} deno task coverage`);
