/**
 * Checks the goals for jobs that wait, fail or succeed, on agents with default settings:
 * `deno task bench waiting-jobs [ROW...] [--scale F]`. It needs Linux, 20 GB of free
 * space, and the git history for the row "successes".
 */
import { runGoalTable } from "./goal_table.ts";
import {
  measureFailures,
  measureLookups,
} from "./waiting_jobs/failure_rows.ts";
import { measureSuccesses } from "./waiting_jobs/success_row.ts";
import { measureWaitingJobs } from "./waiting_jobs/waiting_row.ts";

await runGoalTable({
  task: "bench waiting-jobs",
  operandTitles: ["measured", "baseline"],
  rows: {
    "waiting": (context) =>
      measureWaitingJobs(context, { count: 10_000_000, byKey: false }),
    "waiting-by-key": (context) =>
      measureWaitingJobs(context, { count: 1_000_000, byKey: true }),
    "failures": measureFailures,
    "get": measureLookups,
    "successes": measureSuccesses,
  },
});
