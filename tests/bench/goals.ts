// deno-lint-ignore-file no-console
/**
 * Measures the performance goals, and prints whether each is met: `deno task
 * bench:goals [OPTION...] [ROW...]`. A missed goal does not change the exit code; a
 * failed row does.
 */
import { ROWS } from "./compare/catalog.ts";
import { parseOptions, runComparison } from "./compare/command.ts";
import { formatGoals, GOAL_ROWS } from "./compare/goals.ts";

await runComparison(
  parseOptions(Object.keys(ROWS)),
  GOAL_ROWS,
  (results) => console.log(`\n${formatGoals(results)}`),
);
