/** `proglog topics trim`: deletes the oldest records of topics, and erases results of jobs. */
import { isLedgerName } from "../../../core/cluster/logs/ledger_names.ts";
import { NO_RECORDS_REMARK } from "../../../core/cluster/retention/plan.ts";
import type {
  Plan,
  ProglogClient,
  TopicErasureOptions,
  TopicTrimOptions,
  TrimOptions,
} from "../../../net/client/mod.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import {
  commandLineOnly,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  omitRemark,
  type PlanCommand,
  printPlan,
  runPlan,
} from "../../shared/plan.ts";
import { partitionOption } from "../../shared/topic_option.ts";
import { cutoffOption } from "../../shared/time_options.ts";
import { futureTimeError, parseTime } from "../../text/times.ts";
import { type Parsed, parseWholeNumber } from "../../text/units.ts";
import { trimLog, warnOfWithheld } from "./partition_trim.ts";
import { warnIfBackupStalled } from "./backup_warning.ts";
import {
  changeTopics,
  defineChangeCommand,
  findLog,
} from "./topic_selection.ts";
import type { Execution } from "../../shared/execution.ts";

/** Creates the `proglog topics trim` command. */
export function topicTrimCommand(): AnyCommand {
  return defineChangeCommand("trim", {
    summary: "empty topics, or delete their oldest records",
    examples: [
      "proglog topics trim orders payments --before 7d --dry-run",
      "proglog topics trim orders --partition 3 --before 1000000",
      "proglog topics trim mail --before 30d --erase-results",
      "proglog topics trim mail --erase-result-of order-1",
    ],
  }).addOption(beforeOption())
    .addOption(partitionOption("only this partition"))
    .addOption(commandLineOnly(
      new Option(
        "--erase-results",
        "also erase the results and errors of all deleted jobs, which otherwise remain until they expire",
      ),
    ))
    .addOption(commandLineOnly(
      valueOption(
        "--erase-result-of <id>",
        "instead of --before: erase the result and errors of one job that has ended; a job without an ID is PARTITION:OFFSET",
        (value) => ({ ok: true, value }),
      ).conflicts(["before", "partition", "prefix", "eraseResults"]),
    ))
    .action(async (names, values, cmd) => {
      const { before, partition, eraseResults, eraseResultOf } = values;
      if (eraseResultOf !== undefined) {
        if (names.length !== 1) {
          cmd.error("--erase-result-of requires exactly one topic");
        }
        const erase = (
          client: ProglogClient,
          execution: Execution,
        ): Promise<Plan> =>
          requestTopicTrim(client, execution, {
            topic: names[0]!,
            eraseResultOf,
          });
        return await runPlan(cmd, erase, () => true);
      }
      if (before === undefined) {
        return cmd.error("required option '--before <position>' not specified");
      }
      await warnIfBackupStalled(readClientOptions(cmd));
      if (names.some(isLedgerName)) {
        if (
          names.length > 1 || partition !== undefined || eraseResults ||
          "prefix" in values
        ) {
          cmd.error(
            "trim a ledger alone, without --partition or --erase-results",
          );
        }
        await trimLog(cmd, names[0]!, before);
        return;
      }
      const isTime = before === "latest" || before instanceof Date;
      if (!isTime || partition !== undefined) {
        const planErasure = eraseResults
          ? (client: ProglogClient, previews: Execution) =>
            requestErasure(client, names[0]!, previews)
          : undefined;
        const execution = await trimLog(
          cmd,
          await findLog(cmd, partition),
          before,
          planErasure,
        );
        if (eraseResults) await eraseDeletedResults(cmd, names[0]!, execution);
        return;
      }
      const options: TopicTrimOptions = { before, eraseResults };
      await changeTopics(cmd, {
        preview: async (client, topic, previews) => ({
          ...await requestTopicTrim(client, previews, { ...options, topic }),
          isDestructive: eraseResults === true,
        }),
        run: (client, topic, execution) =>
          trimTopic(client, cmd, execution, { ...options, topic }),
      });
    });
}

function beforeOption() {
  return cutoffOption(
    "--before <position>",
    "new start: latest (deletes all records and keeps the settings), a local time such as 7d (ago), 08:30, 2026-01-31 or ISO 8601, or an offset in one partition",
    // Either clock may be the wrong one, and the earlier time deletes less.
    (text, nowMs) => parseBefore(text, Math.min(nowMs, Date.now())),
  );
}

/**
 * Parses --before as an offset, latest or a time. A future time is rejected, because it
 * would delete every record.
 */
export function parseBefore(
  text: string,
  nowMs: number,
): Parsed<TrimOptions["before"]> {
  if (text === "latest") return { ok: true, value: text };
  if (text === "now") return { ok: true, value: new Date(nowMs) };
  if (/^\d+$/.test(text)) {
    return parseWholeNumber(text, { min: 0, max: 2 ** 53 - 1 });
  }
  const time = parseTime(
    text.replace(/^@/, ""),
    nowMs,
    `Invalid offset or time "${text}": use a form such as 1000000, 7d (ago), 08:30, 2026-01-31 or 2026-01-31T08:30:00Z`,
  );
  if (!time.ok) return time;
  return time.value <= nowMs
    ? { ok: true, value: new Date(time.value) }
    : futureTimeError(time.value, { nowMs });
}

/** A trim of all partitions of a topic, or an erasure of its results. */
type TopicTrim<Options> = Omit<Options, "mode"> & { readonly topic: string };

/** Sends a trim of a topic, and returns its plan. */
function requestTopicTrim(
  client: ProglogClient,
  { step }: Execution,
  { topic, ...options }:
    | TopicTrim<TopicTrimOptions>
    | TopicTrim<TopicErasureOptions>,
): Promise<Plan> {
  return step<Plan>(
    `topic ${topic}`,
    (mode) => client.topic(topic).trim({ ...options, mode }),
  );
}

/** Trims all partitions of a topic, unless --dry-run is set, and prints the plan. */
async function trimTopic(
  client: ProglogClient,
  command: PlanCommand,
  execution: Execution,
  options: TopicTrim<TopicTrimOptions>,
): Promise<void> {
  const name = options.topic;
  const plan = await requestTopicTrim(client, execution, options);
  printPlan(plan, {
    json: command.opts().json,
    extraFields: { name },
  });
  if (options.before !== "latest") return;
  const topic = await client.topics.describe(name, { partitions: true });
  warnOfWithheld(name, topic.partitions);
}

/** Erases the results of a topic's deleted jobs, after the trim of one partition. */
async function eraseDeletedResults(
  command: PlanCommand,
  name: string,
  execution: Execution,
): Promise<void> {
  const options = readClientOptions(command);
  const plan = await withClient(
    options,
    (client) => requestErasure(client, name, execution),
  );
  // The JSON output is the one object that the trim has printed.
  if (!options.json) printPlan(plan, options);
}

/** Erases the results of a topic's deleted jobs, and returns a plan that concerns only them. */
async function requestErasure(
  client: ProglogClient,
  name: string,
  execution: Execution,
): Promise<Plan> {
  const plan = await requestTopicTrim(client, execution, {
    topic: name,
    eraseResults: true,
  });
  return omitRemark(plan, NO_RECORDS_REMARK);
}
