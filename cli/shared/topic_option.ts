/**
 * The options that select a topic, one partition or a log, and the warning of a
 * command that was given a topic's name as the name of a log.
 */
import { partitionLogName } from "../../core/cluster/topics/topic_rules.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { PARTITION_COUNT_MAX } from "../../core/limits.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { printNotice } from "../terminal/output.ts";
import { type Parsed, parseText, parseWholeNumber } from "../text/units.ts";
import { withClient } from "./connection.ts";
import {
  type AnyCommand,
  type CommandWith,
  Option,
  setOption,
} from "../options/commander.ts";
import {
  type ClientValues,
  commandLineOnly,
  listOption,
  readClientOptions,
  valueOption,
} from "../options/options.ts";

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

/** Creates the hidden option `--log <name>`, which selects a log by its own name. */
export function logOption(): Option<"--log <name>"> {
  return new Option("--log <name>", "name of the log").hideHelp();
}

/** Creates the hidden option --log of a command whose --topic is repeatable. */
export function logListOption<T>(
  parse: (text: string) => Parsed<T>,
  flags: "--log <name>" | "--log <name[=new-name]>" = "--log <name>",
) {
  const option = listOption(flags, "same as --topic", parse);
  return commandLineOnly(option).conflicts("topic").hideHelp();
}

/** Creates the option `--partition <n>`. */
export function partitionOption(help = "with --topic: only this partition") {
  const option = valueOption("-p, --partition <n>", help, parsePartition);
  return commandLineOnly(option);
}

/** Creates the option `--prefix <text>`, which must not be empty. */
export function prefixOption() {
  const help = "select the topics whose names start with this";
  return commandLineOnly(valueOption("--prefix <text>", help, parseText));
}

/** Parses the number of a partition. */
export function parsePartition(text: string): Parsed<number> {
  return parseWholeNumber(text, { min: 0, max: PARTITION_COUNT_MAX - 1 });
}

/** Ends a command that has --partition without --topic. */
export function checkPartitionOption(command: CommandWith<LogValues>): void {
  const { topic, partition } = command.opts();
  if (partition === undefined || topic !== undefined) return;
  command.error("--partition requires --topic");
}

/**
 * Returns the log of a partition, which may be omitted if the topic has only one.
 * Throws `not_found`, or `invalid_argument` if a partition must be chosen.
 */
export async function findPartitionLog(
  { topics }: Pick<ProglogClient, "topics">,
  topic: string,
  partition: number | undefined,
): Promise<string> {
  const { partitionCount } = await topics.describe(topic);
  if (partition === undefined && partitionCount > 1) {
    throw new ProglogError(
      "invalid_argument",
      `Each partition of topic "${topic}" has its own offsets: choose one with --partition`,
    );
  }
  if ((partition ?? 0) < partitionCount) {
    return partitionLogName(topic, partition ?? 0);
  }
  throw new ProglogError(
    "not_found",
    `Topic "${topic}" has no partition ${partition}: the last is ${
      partitionCount - 1
    }`,
  );
}

/** The options that select one log. */
type LogValues = {
  log?: string | undefined;
  topic?: string | undefined;
  partition?: number | number[];
};

/** Replaces --topic and --partition with their log, for a task that covers only one log. */
export async function usePartitionLog(
  command: CommandWith<ClientValues & LogValues>,
): Promise<void> {
  checkPartitionOption(command);
  const { topic, partition = [] } = command.opts();
  const [first, ...others] = [partition].flat();
  if (others.length > 0) command.error("specify only one --partition");
  if (topic === undefined) return;
  const options = readClientOptions(command);
  const value = await withClient(
    options,
    (client) => findPartitionLog(client, topic, first),
  );
  setOption(command, "log", { value });
  setOption(command, "topic", { value: undefined });
}

/** Returns the log to warn about, or undefined if the user has chosen a partition. */
export function unlessPartition(
  command: AnyCommand,
  log: string | undefined,
): string | undefined {
  return "partition" in command.opts() ? undefined : log;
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
      `here, ${log} is only partition 0 of a topic with ${partitionCount} partitions; ${purpose}, use \`${command}\``,
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
  }
}
