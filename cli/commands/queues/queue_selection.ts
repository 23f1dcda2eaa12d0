/** The arguments and options that select the queues of a `proglog queues` subcommand. */
import { DEAD_LETTER_LOG_SUFFIX } from "../../../core/cluster/queues/dead_letter_log.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { CommandWith, OptionsOf } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
} from "../../options/options.ts";
import {
  checkPartitionOption,
  findPartitionLog,
  logOption,
  partitionOption,
  topicOption,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import {
  qualifyIfFiltered,
  toReaderPermissions,
} from "../../shared/filtered_listing.ts";
import { describeMissingPartitions } from "../../shared/missing_partitions.ts";
import { printNotice } from "../../terminal/output.ts";
import { parseWholeNumber } from "../../text/units.ts";
import {
  getPlace,
  type NamedQueue,
  nameQueues,
  toQueueArgument,
} from "../../shared/queue_names.ts";
import { isRunningPartial } from "../../shared/queue_table.ts";
import { toCursorName } from "../../../net/group_cursor_names.ts";

/** Declares a subcommand that works on one queue of a log or a topic. */
export function defineJobCommand(
  name: string,
  help: Parameters<typeof defineCommand>[1],
) {
  const command = defineCommand(name, help).argument(
    "[queue-topic]",
    "the topic of the queue, if it has one partition or --partition selects one; or use --topic",
  );
  return addClientOptions(command)
    .addOption(commandLineOnly(logOption()))
    .addOption(topicOption("the topic of the queue: all partitions"))
    .addOption(partitionOption())
    .option(
      "--queue <name>",
      "the name of the queue, or the ID of a share group (default: the topic's only queue)",
    );
}

/** A command that `defineJobCommand` has declared. */
export type JobCommand = CommandWith<OptionsOf<typeof defineJobCommand>>;

/** The queue and the jobs that a command line names. */
export interface QueueSelection {
  readonly kind: "log" | "topic";
  readonly name: string;
  readonly partition?: number | undefined;
  readonly queue?: string | undefined;
  readonly offsets: readonly number[];
  /** The IDs of the jobs, instead of offsets. They are unique in a topic. */
  readonly ids: readonly string[];
}

/**
 * Returns the selection of a parsed command, or exits with a usage error. The first
 * argument is the log unless an option names it, and the others are offsets. With
 * --partition or IDs, it is a topic.
 */
export function readSelection(
  command: JobCommand,
  ids: readonly string[] = [],
): QueueSelection {
  const { log, topic, partition, queue } = command.opts();
  if (log !== undefined) checkPartitionOption(command);
  const words = [...command.args];
  const name = topic ?? log ?? words.shift();
  const takesOffsets = command.registeredArguments.length > 1;
  if (name === undefined || (words.length > 0 && !takesOffsets)) {
    return command.error(
      "specify exactly one topic, as an argument or with --topic",
    );
  }
  if (ids.length > 0 && words.length > 0) {
    return command.error("specify either offsets or --id");
  }
  const offsets = words.map((word) => {
    const range = { min: 0, max: Number.MAX_SAFE_INTEGER };
    const parsed = parseWholeNumber(word.replace(/^#/, ""), range);
    return parsed.ok
      ? parsed.value
      : command.error(`'${word}' is not a valid offset. ${parsed.message}`);
  });
  const isTopic = topic !== undefined || partition !== undefined ||
    ids.length > 0;
  return {
    kind: isTopic ? "topic" : "log",
    name,
    partition,
    queue,
    offsets,
    ids,
  };
}

/**
 * Returns the selected queue of a log, or of each partition that has it. Without a
 * name, it is the only queue. Throws if there is no such queue, or if the choice is
 * ambiguous. Warns if a log is only a part of the topic with its name.
 */
export async function resolveQueues(
  client: ProglogClient,
  selection: QueueSelection,
): Promise<NamedQueue[]> {
  const { kind, name, queue } = selection;
  const queues = kind === "topic"
    ? await listTopicQueues(client, selection)
    : await listLogQueues(client, name);
  const names = [...new Set(queues.map((info) => info.queue))];
  const choices = names.map((it) => toQueueArgument(it, names)).join(", ");
  const subject = `Topic "${name}"`;
  if (queue === undefined && names.length > 1) {
    throw new ProglogError(
      "invalid_argument",
      `${subject} has several queues: choose one of ${choices} with --queue`,
    );
  }
  const isGroupId = queue !== undefined && !names.includes(queue);
  const stored = isGroupId ? toCursorName(queue) : queue ?? names[0];
  const chosen = queues.filter((info) => info.queue === stored);
  if (chosen.length > 0) return chosen;
  // This throws if the log does not exist.
  await client.logs.describe(name);
  if (queues.length > 0) {
    throw new ProglogError(
      "not_found",
      `There is no queue "${queue}" on topic "${name}": it has ${choices}`,
    );
  }
  const permissions = toReaderPermissions(["queue"], name);
  const qualifier = await qualifyIfFiltered(client, permissions);
  const advice = name.endsWith(DEAD_LETTER_LOG_SUFFIX)
    ? `. To select the dead jobs that it holds, name their own topic, without "${DEAD_LETTER_LOG_SUFFIX}"`
    : "";
  throw new ProglogError(
    "not_found",
    `${subject} has no queue${qualifier}${advice}`,
  );
}

/**
 * Prints a note for each queue that some partitions of its topic lack, because its counts
 * omit their records. `queues` must be those of a whole topic.
 */
export function warnOfMissingPartitions(queues: readonly NamedQueue[]): void {
  for (const [queue, found] of Map.groupBy(queues, (it) => it.queue)) {
    const { topic, partitionCount = 1 } = getPlace(found[0]!);
    const extent = { topic, queue, queueCount: found.length, partitionCount };
    const notice = describeMissingPartitions(extent);
    if (notice !== undefined) printNotice(notice);
  }
}

/** Like `resolveQueues`, but also warns if the queue covers only a part of a selected topic. */
export async function selectQueues(
  client: ProglogClient,
  selection: QueueSelection,
): Promise<NamedQueue[]> {
  const { kind, partition } = selection;
  const queues = await resolveQueues(client, selection);
  if (kind === "topic" && partition === undefined) {
    warnOfMissingPartitions(queues);
  }
  return queues;
}

/** Prints a note if the states of open jobs may be wrong, because workers are absent. */
export function warnOfAbsentWorkers(queues: readonly NamedQueue[]): void {
  if (!queues.some(isRunningPartial)) return;
  printNotice(
    "some workers have not reconnected to the leader, so a job that seems to wait may be running",
  );
}

/** Returns the queues of a log, or of all logs if it is undefined. */
export function listLogQueues(
  client: ProglogClient,
  log: string | undefined,
): Promise<NamedQueue[]> {
  const advice = {
    log,
    command: `proglog queues --topic ${log}`,
    purpose:
      "each has its own queue and offsets, so put --topic before the name to cover the jobs of all; to list them",
  };
  return withTopicWarning(client, advice, async () => {
    const queues = client.queues.list(log === undefined ? {} : { log });
    return await nameQueues(client, await Array.fromAsync(queues), log);
  });
}

/**
 * Returns the queues of a topic or of one partition, ordered by partition. Throws if
 * `offsets` could refer to more than one partition.
 */
export async function listTopicQueues(
  { topics, queues }: ProglogClient,
  { name, partition, offsets = [] }:
    & Pick<QueueSelection, "name">
    & Partial<QueueSelection>,
): Promise<NamedQueue[]> {
  const selected = partition !== undefined || offsets.length > 0
    ? [{ log: await findPartitionLog({ topics }, name, partition) }]
    : (await topics.describe(name, { partitions: true })).partitions;
  const byLog = Map.groupBy(
    await Array.fromAsync(queues.list()),
    ({ log }) => log,
  );
  const found = selected.flatMap(({ log }) => byLog.get(log) ?? []);
  return await nameQueues({ topics }, found, name);
}
