/** The checks of `proglog produce` for input that it does not read. */
import { isLogName } from "../../../core/names.ts";
import {
  getRedirectedFileSize,
  isStdinPipe,
} from "../../../net/os/terminal.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { printNotice } from "../../terminal/output.ts";

/** Warns about stdin that the records do not use. */
export function warnOfUnusedInput(
  command: AnyCommand,
  values: readonly string[],
): void {
  const source = ["follow", "tombstone", "file"].find((key) =>
    command.getOptionValue(key) !== undefined
  );
  if (source === undefined && values.length === 0) return;
  const reason = `the records come from ${
    source === undefined ? "the arguments" : `--${source}`
  }`;
  // `--file /dev/stdin` reads stdin.
  const paths = ["file", "follow"].flatMap((key) =>
    command.getOptionValue(key)
  );
  if (paths.some((path) => /^\/(dev|proc)\//.test(`${path}`))) return;
  // Stdin may belong to an enclosing loop, so only a likely mistake is reported.
  const name = findPossibleTarget(command);
  if (name === undefined || !isStdinRedirected()) return;
  printNotice(`stdin is ignored, because ${reason}. ${formatAdvice(name)}`);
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
