/**
 * Applies a change to the topics that a command selects by name or by prefix. Several
 * are first checked with a dry run, so that one rejection leaves all unchanged. They
 * then change one by one, until the first failure.
 */
import { DEAD_LETTER_LOG_SUFFIX } from "../../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { CommandWith, OptionsOf } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientCommand,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { findPartitionLog, prefixOption } from "../../shared/topic_option.ts";
import {
  toViewPermission,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addPlanOptions,
  type ConfirmablePlan,
  confirmPlan,
  confirmPlans,
  throwIfRefused,
} from "../../shared/plan.ts";
import { printNotice } from "../../terminal/output.ts";
import { formatCommand } from "../../text/command_line.ts";
import { executeDirectly, type Execution } from "../../shared/execution.ts";

/** Declares a subcommand that changes the topics in its arguments or in --prefix. */
export function defineChangeCommand(...args: Parameters<typeof defineCommand>) {
  return addPlanOptions(addClientOptions(defineCommand(...args)))
    .argument("[topic...]", "names of the topics").addOption(prefixOption());
}

/** A change to one topic. */
interface TopicChange {
  /** Whether a named topic that does not exist is skipped, instead of failing the command. */
  readonly skipsMissing?: boolean;
  /** Returns the plan of a dry run. */
  preview(
    client: ProglogClient,
    name: string,
    previews: Execution,
  ): Promise<ConfirmablePlan>;
  /** Applies the change, unless --dry-run is set, and prints the result. */
  run(client: ProglogClient, name: string, execution: Execution): Promise<void>;
}

/** Confirms and runs a command that `defineChangeCommand` has declared. */
export async function changeTopics(
  command: CommandWith<OptionsOf<typeof defineChangeCommand>>,
  { preview, run, skipsMissing = false }: TopicChange,
): Promise<void> {
  const { args } = command;
  const { prefix } = command.opts();
  if ((prefix === undefined) === (args.length === 0)) {
    command.error("specify either the names of topics or --prefix");
  }
  const options = readClientOptions(command);
  if (prefix !== undefined) {
    await warnIfFiltered(
      options,
      [toViewPermission("log", prefix)],
      "selection",
    );
  }
  await withClient(options, async (client) => {
    const named = skipsMissing ? await omitMissing(client, args) : args;
    if (named.length === 1) {
      const execution = await confirmPlan(
        command,
        (_, previews) => preview(client, named[0]!, previews),
      );
      return await run(client, named[0]!, execution);
    }
    const names = prefix === undefined
      ? [...new Set(named)]
      : await selectByPrefix(client, prefix, command.name());
    const plans: ConfirmablePlan[] = [];
    let doneCount = 0;
    const previewAll = async (previews: Execution) => {
      for (const name of names) {
        const plan = await preview(client, name, previews);
        throwIfRefused(plan);
        plans.push(plan);
      }
      return plans;
    };
    try {
      const execution = await confirmPlans(
        command,
        (_, previews) => previewAll(previews),
      );
      // Even without a confirmation, one topic's rejection leaves the others unchanged.
      if (plans.length === 0) await previewAll(executeDirectly("dry_run"));
      for (const name of names) {
        await run(client, name, execution);
        doneCount += 1;
      }
    } catch (cause) {
      if (!isProglogError(cause) || cause.code === "cancelled") throw cause;
      const name = names[plans.length] ?? names[doneCount];
      const note = "possible_change" in cause.details
        ? ", which may have changed"
        : "";
      const message =
        `Stopped at ${name}${note}, after changing ${doneCount} of ${names.length} topics: ${cause.message}`;
      throw new ProglogError(cause.code, message, { details: cause.details });
    }
  });
}

/** Returns the names of the topics that exist, and prints a notice for each other name. */
async function omitMissing(
  { topics }: ProglogClient,
  names: readonly string[],
): Promise<string[]> {
  const existing: string[] = [];
  for (const name of names) {
    try {
      await topics.describe(name);
      existing.push(name);
    } catch (error) {
      if (!isProglogError(error, "not_found")) throw error;
      printNotice(`topic ${name} does not exist`);
    }
  }
  return existing;
}

/** Returns the topics with a prefix, except the default topic and, unless `verb` is "delete", dead letters. */
async function selectByPrefix(
  { topics }: ProglogClient,
  prefix: string,
  verb: string,
): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of topics.list({ prefix })) {
    const isDead = name.endsWith(DEAD_LETTER_LOG_SUFFIX) && verb !== "delete";
    if (name !== DEFAULT_LOG && !isDead) names.push(name);
    else printNotice(`--prefix skips ${name}; to ${verb} it, pass its name`);
  }
  if (names.length === 0) printNotice(`--prefix ${prefix} selects no topic`);
  return names;
}

/**
 * Prints a notice if deleting `names` leaves dead-letter logs of those topics. The
 * deletion has succeeded, so a failure of the search is only reported.
 */
export async function reportDeadLetterLogs(
  { logs }: ProglogClient,
  names: readonly string[],
): Promise<void> {
  const remaining = new Set<string>();
  try {
    for (const topic of names) {
      for await (const { name } of logs.list({ prefix: topic })) {
        const isOfTopic = /^(\/\d+)?\.dead$/.test(name.slice(topic.length));
        if (isOfTopic && !names.includes(name)) remaining.add(name);
      }
    }
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return printNotice(`cannot look for dead jobs: ${error.message}`);
  }
  if (remaining.size === 0) return;
  const command = formatCommand("topics delete", [...remaining]);
  printNotice(`dead jobs are kept; to delete them, run \`${command}\``);
}

/** Returns the log of a partition of the only topic that a command names. */
export function findLog(
  cmd: ClientCommand,
  partition?: number,
): Promise<string> {
  if (cmd.args.length !== 1 || "prefix" in cmd.opts()) {
    cmd.error("--partition and an offset require exactly one topic");
  }
  const find = (client: ProglogClient) =>
    findPartitionLog(client, cmd.args[0]!, partition);
  return withClient(readClientOptions(cmd), find);
}
