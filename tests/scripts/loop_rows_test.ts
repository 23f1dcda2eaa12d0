/** Checks that every long-running loop has a row in the table of tests/loops. */
import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildProgram } from "../../cli/main.ts";
import type { AnyCommand } from "../../cli/options/commander.ts";
import { CONDITIONS } from "../loops/conditions.ts";
import { loadLoops } from "../loops/support/rows.ts";
import { FORMS } from "../loops/support/types.ts";

const ROOT = join(import.meta.dirname!, "..", "..");
const LOOPS = await loadLoops();

/** A use of the outage rule, the retry loop or one of its wrappers. */
const LOOP_PATTERN =
  /\b(isOutage|retryDuringOutage|retryUntilStopped|retryAtStartup|retryOutages|new OutagePolicy|backOffDuringOutage)\(/;
/** The files that implement the retry loop, or the queue of the calls that it sends. */
const IMPLEMENTATION = [
  "cli/shared/outages.ts",
  "net/client/call_queue.ts",
  "net/client/outages.ts",
  "net/client/retry.ts",
];
/** The files that classify an error as an outage, but do not wait for its end. */
const CLASSIFIERS = ["cli/commands/backup/disturbances.ts"];
/** The files that wait only for one request, within the timeout of a short command. */
const SHORT_WAITS = ["cli/commands/records/produce_input.ts"];
/** The options that keep a command running. */
const LOOP_OPTIONS = ["--follow", "--exec"];

Deno.test("every file that waits for outages belongs to a row", () => {
  const users = globSync("{cli,net/client}/**/*.ts", { cwd: ROOT })
    .filter((path) =>
      LOOP_PATTERN.test(readFileSync(join(ROOT, path), "utf8"))
    );
  assert.deepEqual(IMPLEMENTATION.filter((path) => !users.includes(path)), []);
  const listed = [
    ...IMPLEMENTATION,
    ...CLASSIFIERS,
    ...SHORT_WAITS,
    ...LOOPS.flatMap(({ files }) => files),
  ];
  assert.deepEqual(users.filter((path) => !listed.includes(path)), []);
  assert.deepEqual(listed.filter((path) => !existsSync(join(ROOT, path))), []);
});

Deno.test("every command with --follow or --exec has a row", async () => {
  const names = (await buildProgram()).commands.flatMap(listLoopCommands);
  assert.ok(names.includes("copy --follow"));
  assert.deepEqual(
    names.filter((name) => !LOOPS.some((loop) => loop.name === name)),
    [],
  );
});

Deno.test("every exemption of a row names a form or a condition", () => {
  const known = [...FORMS, ...CONDITIONS.map(({ name }) => name)];
  const names = LOOPS.flatMap(({ exemptions = {} }) => Object.keys(exemptions));
  assert.deepEqual(names.filter((name) => !known.includes(name)), []);
});

/** Returns the names of the rows that a command and its subcommands need. */
function listLoopCommands(command: AnyCommand): string[] {
  return [
    ...command.options.map(({ long }) => long).filter((long) =>
      LOOP_OPTIONS.includes(long)
    ),
    ...command.commands.flatMap(listLoopCommands),
  ].map((suffix) => `${command.name()} ${suffix}`);
}
