/** Refuses the input that `proglog produce` would drop or misread. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { retryDuringOutage } from "../../../net/client/outages.ts";
import { type CommandWith, optionSource } from "../../options/commander.ts";
import type { OutageReporter } from "../../shared/outages.ts";

type ProduceCommand = CommandWith<{
  log: string;
  timeout: number;
  topic?: string | undefined;
  file?: string[] | undefined;
  tombstone?: boolean | undefined;
}>;

/** The options that apply only to lines, by attribute name. */
const LINE_OPTIONS = ["keySeparator", "delimiter"];

/** Exits with a usage error if a flag for lines is set, but no lines are read. */
export function checkLineOptions(command: ProduceCommand): void {
  const { tombstone, file } = command.opts();
  const source = command.args.length > 0
    ? "arguments"
    : tombstone
    ? "--tombstone"
    : file && "--file";
  if (!source) return;
  for (const option of command.options) {
    const key = option.attributeName();
    const isFlag = command.getOptionValueSource(key) === "cli";
    if (!isFlag || !LINE_OPTIONS.includes(key)) continue;
    command.error(
      `${option.long} has no effect with ${source}: it splits the lines of stdin or --follow`,
    );
  }
}

/**
 * Guards against `proglog produce orders hello`, which would append both words to the
 * default topic. Throws `invalid_argument` if nothing selects a topic and the first
 * argument names one.
 */
export async function checkFirstValueIsNoTopic(
  { logs }: Pick<ProglogClient, "logs">,
  command: ProduceCommand,
  onWait: OutageReporter,
): Promise<void> {
  const [name] = command.args;
  const hasTarget = command.opts().topic !== undefined ||
    optionSource(command, "log") !== "default";
  if (hasTarget || name === undefined || !isLogName(name)) return;
  try {
    // The lookup waits for an agent that is starting, as the append would.
    await retryDuringOutage(() => logs.describe(name), {
      signal: new AbortController().signal,
      reconnectTimeoutMs: command.opts().timeout,
      onWait,
    });
  } catch (error) {
    const isNoTarget = isProglogError(error, "not_found") ||
      isProglogError(error, "permission_denied") ||
      isProglogError(error, "invalid_argument");
    if (isNoTarget) return;
    throw error;
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot append "${name}" as a record: it names a topic. To append to that topic, use --topic ${name}; to append the word itself, add --topic default`,
  );
}
