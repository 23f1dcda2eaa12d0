/**
 * The --topic option, which makes a command cover all partitions of a topic, and
 * the warning of a command that was given a topic's name as the name of a log.
 */
import { isProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { printNotice } from "../terminal/output.ts";
import { Option } from "./commander.ts";
import { commandLineOnly } from "./options.ts";

/** How long a finished command waits for a lookup that is still in flight. */
const LOOKUP_GRACE_MS = 500;

/**
 * Creates the option `--topic <name>`. It conflicts with --log on the command line,
 * and takes precedence over a log from the environment or the config file. A
 * command without --log passes the options that name its log in `conflicts`.
 */
export function topicOption(
  description: string,
  conflicts: string[] = ["log"],
): Option<"-t, --topic <name>"> {
  return commandLineOnly(
    new Option("-t, --topic <name>", description).conflicts(conflicts),
  );
}

/** The log that a command names, and the command that covers its whole topic. */
export interface TopicAdvice {
  /** The name of the log. Undefined or empty if the command names none. */
  readonly log: string | undefined;
  /** A command such as "proglog consume --topic orders". */
  readonly command: string;
  /** The purpose of `command`, if it is not "to cover all of them". */
  readonly purpose?: string;
}

/**
 * Runs a command on a log, and warns on stderr if that log is only partition 0 of a
 * topic. The lookup runs concurrently with `run`, and its failure is ignored.
 */
export async function withTopicWarning<T>(
  client: Pick<ProglogClient, "topics">,
  advice: TopicAdvice,
  run: () => Promise<T>,
): Promise<T> {
  const lookup = warnIfTopic(client, advice);
  try {
    return await run();
  } finally {
    const grace = Promise.withResolvers<void>();
    const timer = setTimeout(grace.resolve, LOOKUP_GRACE_MS);
    await Promise.race([lookup, grace.promise]);
    clearTimeout(timer);
  }
}

async function warnIfTopic(
  { topics }: Pick<ProglogClient, "topics">,
  { log, command, purpose = "to cover all of them" }: TopicAdvice,
): Promise<void> {
  // The default log cannot have partitions.
  if (!log || log === "default") return;
  try {
    const { partitionCount } = await topics.describe(log);
    if (partitionCount === 1) return;
    printNotice(
      `log ${log} is only partition 0 of a topic with ${partitionCount} partitions; ${purpose}, use \`${command}\``,
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
}
