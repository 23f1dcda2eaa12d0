/**
 * Implements the test tasks: `test.ts TASK [--slice INDEX/COUNT] [--jobs N]
 * [--seeds N] [TEXT...]`. test_plan.ts defines the steps of each task.
 *
 * `--slice` runs every COUNT-th step, starting at INDEX (from 1), so the slices
 * together are one complete run. With TEXT, only the steps whose names contain
 * one of the texts run. `--jobs` sets the number of steps that run at a time.
 * `--seeds` sets the number of seeds that `sim:fresh` runs in each simulator.
 */
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { findChange } from "./changes.ts";
import { runPhases } from "./steps.ts";
import {
  getCommitSeed,
  JOBS,
  parseShard,
  planTask,
  readSeedVariable,
  SEED_LIMIT,
  TASKS,
} from "./test_plan.ts";
import { GATE_TIERS, listUnitTests, UNIT_GROUPS } from "./tiers.ts";

const FRESH_SEEDS_DEFAULT = "1000";

const { values, positionals: [taskName, ...texts] } = parseArgs({
  options: {
    slice: { type: "string" },
    jobs: { type: "string", default: `${JOBS}` },
    seeds: { type: "string" },
  },
  allowPositionals: true,
});
const task = TASKS.find((name) => name === taskName);
if (task === undefined) {
  throw new Error(`Unknown task "${taskName}": expected ${TASKS.join(", ")}`);
}
if (values.seeds !== undefined && task !== "sim:fresh") {
  throw new Error(`Cannot use --seeds with "${task}": only sim:fresh takes it`);
}
// The slices of a run are separate processes, and must agree on the seed.
const seed = readSeedVariable() ??
  (values.slice === undefined ? randomInt(SEED_LIMIT) : getCommitSeed());
const change = task === "ok"
  ? findChange(
    Deno.cwd(),
    UNIT_GROUPS.flatMap((group) => listUnitTests(group, GATE_TIERS)),
  )
  : undefined;
const phases = planTask(task, {
  seed,
  seedCount: parseCount("--seeds", values.seeds ?? FRESH_SEEDS_DEFAULT),
  slice: parseShard("--slice", values.slice ?? "1/1"),
  jobs: parseCount("--jobs", values.jobs),
  texts,
  change,
});
if (phases.length === 0 && change === undefined) {
  throw new Error(`No step of the task "${task}" matches the arguments`);
}
if (task === "soak" || task === "sim:fresh") console.log(`TEST_SEED=${seed}`);
if (change !== undefined) {
  const { paths, tests, omittedTestCount } = change;
  console.log(
    `Changed files: ${paths.length}. Nearest test files: ${tests.length}. ` +
      `Other affected test files, which \`deno task test\` runs: ${omittedTestCount}.`,
  );
}
Deno.exit(await runPhases(phases) ? 0 : 1);

function parseCount(flag: string, text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new Error(`Invalid ${flag} "${text}": expected a positive integer`);
}
