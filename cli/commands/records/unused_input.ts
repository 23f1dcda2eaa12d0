/** The warnings of `proglog produce` about input that it does not read. */
import { isLogName } from "../../../core/names.ts";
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
  const [name = ""] = values;
  const mayBeTarget = values.length === 1 && name !== "-" && isLogName(name) &&
    !isFlag("log") && !isFlag("topic");
  if (!(isStdinForThisCommand() ?? mayBeTarget)) return;
  const advice = mayBeTarget
    ? `. To append stdin to ${name}, use \`proglog produce --topic ${name}\``
    : "";
  printNotice(`stdin is ignored, because ${reason}${advice}`);
}

/**
 * Reports whether stdin was redirected for this command, and not for an enclosing
 * `while read` loop. It never reads stdin. Returns undefined if stdin is redirected
 * and the system does not show for which command.
 */
function isStdinForThisCommand(): boolean | undefined {
  const isPipe = isStdinPipe();
  if (!isPipe && !getRedirectedFileSize("stdin")) return false;
  const stdin = inspectStdin("self");
  if (stdin === undefined) return undefined;
  // A loop has read the first line of its file.
  if (!isPipe) return stdin.position === 0;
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
