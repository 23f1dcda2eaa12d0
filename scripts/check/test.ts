/**
 * Implements the test tasks: `test.ts TASK [--slice INDEX/COUNT] [--jobs N]
 * [TEXT...]`. test_plan.ts defines the steps of each task.
 *
 * `--slice` runs every COUNT-th step, starting at INDEX (from 1), so the slices
 * together are one complete run. With TEXT, only the steps whose names contain
 * one of the texts run. `--jobs` sets the number of steps that run at a time.
 */
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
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

const { values, positionals: [taskName, ...texts] } = parseArgs({
  options: {
    slice: { type: "string" },
    jobs: { type: "string", default: `${JOBS}` },
  },
  allowPositionals: true,
});
const task = TASKS.find((name) => name === taskName);
if (task === undefined) {
  throw new Error(`Unknown task "${taskName}": expected ${TASKS.join(", ")}`);
}
if (!/^[1-9]\d*$/.test(values.jobs)) {
  throw new Error(
    `Invalid --jobs "${values.jobs}": expected a positive integer`,
  );
}
// The slices of a soak run in separate processes, and must agree on the seed.
const needsFreshSeed = task === "soak" && values.slice === undefined;
const seed = readSeedVariable() ??
  (needsFreshSeed ? randomInt(SEED_LIMIT) : getCommitSeed());
const phases = planTask(task, {
  seed,
  slice: parseShard("--slice", values.slice ?? "1/1"),
  jobs: Number(values.jobs),
  texts,
});
if (phases.length === 0) {
  throw new Error(`No step of the task "${task}" matches the arguments`);
}
if (task === "soak") console.log(`TEST_SEED=${seed}`);
Deno.exit(await runPhases(phases) ? 0 : 1);
