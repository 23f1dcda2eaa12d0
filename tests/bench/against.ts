/**
 * Compares the agent of this tree with that of an earlier commit, without peers:
 * `deno task bench --against COMMIT [OPTION...] [ROW...]`. The table also shows the
 * agents' CPU time per record, which is less noisy than the rate.
 */
import { ROWS, SHORT_ROWS } from "./compare/catalog.ts";
import { parseOptions, runComparison } from "./compare/command.ts";

/** Builds both versions, runs the selected rows, and prints a Markdown table. */
export function benchAgainst(): Promise<void> {
  const options = parseOptions(Object.keys(ROWS));
  return runComparison(
    { ...options, skipsPeers: true },
    Object.keys(SHORT_ROWS),
  );
}
