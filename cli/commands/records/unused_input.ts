/** The checks of `proglog produce` for input that it does not read. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import type { ProglogClient } from "../../../net/client/client.ts";
import { getProgramArguments } from "../../../net/os/process.ts";
import { inspectStdin, walkAncestors } from "../../../net/os/process_table.ts";
import {
  getRedirectedFileSize,
  isStdinPipe,
} from "../../../net/os/terminal.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { isLauncher, isShell } from "../../shared/interactive_command.ts";
import { printNotice } from "../../terminal/output.ts";

/** The options that apply only to lines, by attribute name. */
const LINE_OPTIONS = ["keySeparator", "delimiter"];

/** Warns about headers, options for lines and stdin that the records do not use. */
export function warnOfUnusedInput(
  command: AnyCommand,
  values: readonly string[],
): void {
  const isFlag = (key: string): boolean =>
    command.getOptionValueSource(key) === "cli";
  const isJson = ["jsonInput", "jsonBase64"].some((key) =>
    command.getOptionValue(key)
  );
  if (isJson && isFlag("header")) {
    printNotice("--header replaces all headers of the JSON records");
  }
  const source = ["follow", "tombstone", "file"].find((key) =>
    command.getOptionValue(key) !== undefined
  );
  if (source === undefined && values.length === 0) return;
  const reason = `the records come from ${
    source === undefined ? "the arguments" : `--${source}`
  }`;
  for (const option of source === "follow" ? [] : command.options) {
    const key = option.attributeName();
    if (LINE_OPTIONS.includes(key) && isFlag(key)) {
      printNotice(`${option.long} has no effect, because ${reason}`);
    }
  }
  // `--file /dev/stdin` reads stdin.
  const paths = ["file", "follow"].flatMap((key) =>
    command.getOptionValue(key)
  );
  if (paths.some((path) => /^\/(dev|proc)\//.test(`${path}`))) return;
  const name = findPossibleTarget(command);
  if (!(isStdinForThisCommand() ?? name !== undefined)) return;
  const advice = name === undefined ? "" : `. ${formatAdvice(name)}`;
  printNotice(`stdin is ignored, because ${reason}${advice}`);
}

/**
 * Guards against `cat FILE | proglog produce NAME`, which would store the name of an
 * existing log instead of the file. Throws `invalid_argument` if stdin is certainly meant
 * for this command. Only warns if it may belong to an enclosing loop or function.
 */
export async function checkValueIsNoTarget(
  { logs }: Pick<ProglogClient, "logs">,
  command: AnyCommand,
): Promise<void> {
  const name = findPossibleTarget(command);
  if (name === undefined || !isStdinRedirected()) return;
  try {
    await logs.describe(name);
  } catch (error) {
    // The append reports any failure that also concerns it.
    if (isProglogError(error)) return;
    throw error;
  }
  const isForThisCommand = isStdinForThisCommand();
  if (isForThisCommand) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot append "${name}" as a record while stdin is unread: it names a topic. To append the name itself, name its target with --topic`,
    );
  }
  if (isForThisCommand === undefined) return;
  printNotice(`"${name}" is stored as a record. ${formatAdvice(name)}`);
}

/** Returns the only argument if it could be a log's name, and no flag names a target or a file. */
function findPossibleTarget(command: AnyCommand): string | undefined {
  const [name = "", ...others] = command.args;
  // `--file` may read stdin.
  const isExplicit = ["log", "topic", "file"].some((key) =>
    command.getOptionValueSource(key) === "cli"
  );
  const isName = others.length === 0 && name !== "-" && isLogName(name);
  return isName && !isExplicit ? name : undefined;
}

function formatAdvice(name: string): string {
  return `To append stdin to ${name}, use \`proglog produce --topic ${name}\``;
}

function isStdinRedirected(): boolean {
  return isStdinPipe() || Boolean(getRedirectedFileSize("stdin"));
}

/**
 * Reports whether stdin was redirected for this command, and not for an enclosing
 * `while read` loop. It never reads stdin. Returns undefined if stdin is redirected
 * and the system does not show for which command.
 */
function isStdinForThisCommand(): boolean | undefined {
  if (!isStdinRedirected()) return false;
  const stdin = inspectStdin("self");
  if (stdin === undefined) return undefined;
  // A loop has read the first line of its file.
  if (!isStdinPipe()) return stdin.position === 0;
  // A loop shares its pipe with the command. Programs other than shells create pipes
  // by default, even if they have no input.
  const ancestry = walkAncestors();
  let child = ancestry.next().value;
  for (const parent of ancestry) {
    if (inspectStdin(parent.pid)?.target !== stdin.target) {
      return isShell(parent);
    }
    if (!child || !isLauncher(parent, child, getProgramArguments())) break;
    child = parent;
  }
  return false;
}
