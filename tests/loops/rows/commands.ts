/** The rows of the long-running commands. */
import type { Cell } from "../support/cell.ts";
import type { Loop } from "../support/types.ts";

function consume(cell: Cell, options: string): Promise<void> {
  return cell.command(`consume --${cell.form} in ${options}`);
}

function work(cell: Cell, options: string): Promise<void> {
  const source = cell.form === "log" ? "in" : "--topic in";
  return cell.command(`work ${source} --queue c --workers 2 ${options}`);
}

/** The rows. */
export const LOOPS: readonly Loop[] = [{
  name: "produce --follow",
  files: ["cli/commands/records/follow/produce_follow.ts"],
  input: "file",
  output: "target",
  exemptions: { topic: "--follow conflicts with --topic" },
  run: (cell) => cell.command(`produce --log out --follow ${cell.file}`),
}, {
  name: "consume --follow",
  files: [],
  input: "source",
  output: "stdout",
  // It has nothing to store, so SIGTERM keeps its default action.
  run: (cell) => cell.command(`consume --${cell.form} in --follow`, "SIGINT"),
}, {
  name: "consume --cursor",
  files: [],
  input: "source",
  output: "stdout",
  lease: "cursor",
  run: (cell) => consume(cell, "--cursor c"),
}, {
  name: "consume --exec",
  files: [],
  input: "source",
  output: "handler",
  lease: "cursor",
  run: (cell) => consume(cell, "--cursor c --exec cat"),
}, {
  name: "consume --exec --to",
  files: [],
  input: "source",
  output: "target",
  lease: "cursor",
  run: (cell) =>
    consume(cell, "--cursor c --exec cat --exec-batch 100 --to out"),
}, {
  name: "copy --follow",
  files: ["cli/commands/copy/outages.ts"],
  input: "source",
  output: "target",
  run: (cell) =>
    cell.command(
      `copy ${cell.form === "log" ? "--from" : "--topic"} in --to out --follow`,
    ),
}, {
  name: "copy --follow with a pattern",
  files: [],
  input: "source",
  output: "target",
  exemptions: { topic: "--topic accepts no pattern" },
  run: (cell) => cell.command("copy --from in* --to out* --follow"),
}, {
  name: "work --exec",
  files: [],
  input: "source",
  output: "handler",
  lease: "queue",
  run: (cell) => work(cell, "--exec cat"),
}, {
  name: "work --exec --to",
  files: [],
  input: "source",
  output: "target",
  lease: "queue",
  run: (cell) => work(cell, "--exec cat --to out"),
}];
