/** The rows of `consume --group` and `consume --translate`. */
import type { Loop } from "../support/types.ts";

/** The rows. */
export const LOOPS: readonly Loop[] = [{
  name: "consume --group",
  files: [],
  input: "source",
  output: "stdout",
  lease: "group",
  run: (cell) => cell.command(`consume --${cell.form} in --group c`),
}, {
  name: "consume --follow --translate",
  files: [],
  input: "source",
  output: "stdout",
  run: (cell) =>
    cell.command(
      `consume --${cell.form} in --follow --translate cat`,
      "SIGINT",
    ),
}];
