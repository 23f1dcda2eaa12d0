/** The checks of `proglog produce` for input that it does not read. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import type { ProglogClient } from "../../../net/client/client.ts";
import {
  getRedirectedFileSize,
  isStdinPipe,
} from "../../../net/os/terminal.ts";
import type { AnyCommand } from "../../options/commander.ts";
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
  // Stdin may belong to an enclosing loop, so only a likely mistake is reported.
  const name = findPossibleTarget(command);
  if (name === undefined || !isStdinRedirected()) return;
  printNotice(`stdin is ignored, because ${reason}. ${formatAdvice(name)}`);
}

/**
 * Throws `invalid_argument` for `proglog produce NAME` if NAME is a topic, because the
 * name was probably meant as the target, and not as a record.
 */
export async function checkValueIsNoTarget(
  { logs }: Pick<ProglogClient, "logs">,
  command: AnyCommand,
): Promise<void> {
  const name = findPossibleTarget(command);
  if (name === undefined) return;
  try {
    await logs.describe(name);
  } catch (error) {
    // The append reports any failure that also concerns it.
    if (isProglogError(error)) return;
    throw error;
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot append "${name}" as a record: it names a topic. ${
      formatAdvice(name)
    }. To append the name itself, name its target with --topic`,
  );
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
