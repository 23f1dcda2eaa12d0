/** `proglog topics`: lists, creates, describes, changes, trims and deletes topics. */
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { findIgnoredConfigs } from "../../../core/cluster/logs/ignored_configs.ts";
import { PAUSE_LABEL } from "../../../core/cluster/logs/retention_pause.ts";
import { PARTITION_COUNT_MAX } from "../../../core/limits.ts";
import type {
  AlteredLog,
  ChangedTopic,
  LogInfo,
  Plan,
  ProglogClient,
  TopicInfo,
} from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  addOptions,
  type AnyCommand,
  optionSource,
} from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  listOption,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import {
  ifExistsOption,
  ifNotExistsOption,
  warnOfOtherSettings,
} from "../../options/if_not_exists.ts";
import { partitionOption } from "../../shared/topic_option.ts";
import { formatScheduleIds } from "../../shared/schedule_ids.ts";
import { withClient } from "../../shared/connection.ts";
import { listLogsIfPossible } from "../../shared/partitions.ts";
import { describeIncompleteRestores } from "../../shared/restore_notices.ts";
import {
  toViewPermission,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import {
  addDryRunOption,
  localPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { parseWholeNumber } from "../../text/units.ts";
import { mayCompactMore } from "./compaction_options.ts";
import { describeLog, setLog } from "./partition.ts";
import { releaseCommand } from "./topic_release.ts";
import { renameCommand } from "./topic_rename.ts";
import { warnIfBackupStalled } from "./backup_warning.ts";
import { topicTrimCommand } from "./topic_trim.ts";
import {
  changeTopics,
  defineChangeCommand,
  findLog,
  reportDeadLetterLogs,
} from "./topic_selection.ts";
import {
  definitionToJson,
  formatConfigs,
  formatPartitionCount,
  formatTopicDetails,
  formatTopicTable,
  partitionToJson,
  topicToJson,
} from "./topic_output.ts";
import {
  affectsCompaction,
  changesAgeLimit,
  checkKeysApply,
  isCompacted,
  listLimitKeys,
  readLabels,
  toLogChanges,
  topicSettingOptions,
  toTopicChanges,
} from "./topic_settings.ts";
import {
  readListingTimeMs,
  warnOfWrongCounts,
} from "../../shared/cluster_time.ts";
import type { Execution } from "../../shared/execution.ts";

const GROWTH_EFFECT =
  "existing records do not move, so new records of a key may go to another partition";

/** Creates the `proglog topics` command. */
export function topicsCommand(): AnyCommand {
  return defineCommand("topics", {
    summary: "list, create, change, trim and delete topics",
    examples: [
      "proglog topics",
      "proglog topics create orders --partitions 12",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(createCommand())
    .addCommand(describeCommand())
    .addCommand(setCommand())
    .addCommand(growCommand())
    .addCommand(renameCommand())
    .addCommand(releaseCommand())
    .addCommand(topicTrimCommand())
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary: "list all topics, or those with a prefix",
    examples: ["proglog topics list orders"],
  }).argument("[prefix]", "list only topics whose names start with this", "");
  return addClientOptions(command).action(async (prefix: string, _, cmd) => {
    const options = readClientOptions(cmd);
    const { topics, logs } = await withClient(options, async (client) => ({
      topics: await Array.fromAsync(client.topics.list({ prefix })),
      logs: await listLogsIfPossible(client, prefix),
    }));
    for (const notice of describeIncompleteRestores(logs)) printNotice(notice);
    await warnIfFiltered(options, [toViewPermission("log", prefix)]);
    if (options.json) return printJson({ topics: topics.map(topicToJson) });
    const view = {
      nowMs: await readListingTimeMs(options),
      width: outputWidth(),
      logs,
    };
    formatTopicTable(topics, view).forEach(printEscaped);
  });
}

function createCommand(): AnyCommand {
  const command = defineCommand("create", {
    summary: "create a topic",
    examples: [
      "proglog topics create orders --partitions 12 --retention-age 7d",
      "proglog topics create users -p 6 --compact --if-not-exists",
      "proglog topics create devices/eu/7 --label site=north",
    ],
  }).argument(
    "<name>",
    'letters, digits and ._-; with one partition also "/", which hides the topic from Kafka clients',
  )
    .addOption(partitionsOption("number of partitions").default(1)).addOption(
      ifNotExistsOption("the topic exists"),
    );
  return addDryRunOption(
    addClientOptions(addOptions(command, topicSettingOptions())),
  ).action(async (name, values, cmd) => {
    const { configs } = toTopicChanges(values);
    checkKeysApply(listLimitKeys(values), configs);
    const labels = readLabels(values);
    const settings = { partitionCount: values.partitions, configs };
    const options = readClientOptions(cmd);
    const topic = await withClient(options, async ({ logs, topics }) => {
      // The API of logs sets labels atomically.
      const { partitions, config, compact, dryRun, ifNotExists } = values;
      const needsTopic = partitions > 1 || config || compact || dryRun;
      if (labels && !needsTopic && !ifNotExists) {
        await logs.create(name, toLogChanges(values));
        return await topics.describe(name);
      }
      const method = ifNotExists ? "ensure" : "create";
      const topic = await topics[method](name, settings, readMode(cmd));
      if (labels && "existed" in topic && topic.existed) {
        const actual = (await logs.describe(name)).labels;
        warnOfOtherSettings(`topic ${name}`, { requested: labels, actual });
      } else if (labels && !dryRun) await logs.alter(name, { labels });
      return topic;
    });
    if ("existed" in topic && topic.existed) {
      const hasCount = optionSource(cmd, "partitions") === "cli";
      warnOfOtherSettings(`topic ${name}`, {
        requested: {
          ...configs,
          "--partitions": hasCount ? values.partitions : undefined,
        },
        actual: { ...topic.configs, "--partitions": topic.partitionCount },
      });
      if (options.json) printJson({ ...definitionToJson(topic), done: false });
      else printEscaped(`topic ${name} already exists`);
      return;
    }
    findIgnoredConfigs(Object.keys(configs), topic.configs).forEach(
      printNotice,
    );
    const done = !values.dryRun;
    if (options.json) return printJson({ ...definitionToJson(topic), done });
    const partitions = formatPartitionCount(topic.partitionCount);
    const verb = done ? "created" : "would create";
    printEscaped(`${verb} topic ${name} with ${partitions}`);
    formatConfigs(topic).forEach(printEscaped);
  });
}

function describeCommand(): AnyCommand {
  const command = defineCommand("describe", {
    summary: "show the configuration and the partitions of a topic",
    examples: ["proglog topics describe orders"],
  }).argument("<topic>", "name of the topic")
    .addOption(partitionOption("show this partition's settings and readers"));
  return addClientOptions(command).action(async (name, { partition }, cmd) => {
    if (partition !== undefined) {
      return await describeLog(cmd, await findLog(cmd, partition));
    }
    const options = readClientOptions(cmd);
    await withClient(options, async ({ topics, logs }) => {
      const topic = await topics.describe(name, { partitions: true });
      const { labels, hasHiddenSettings } = await logs.describe(name);
      if (hasHiddenSettings) {
        printNotice(
          `the settings and labels are omitted: they need describe-configs:${name}`,
        );
      }
      const logInfos = await Array.fromAsync(logs.list({ prefix: name }));
      const paused = findPausedPartitions(logInfos, topic);
      if (options.json) {
        return printJson({
          ...topicToJson(topic),
          labels,
          paused_partitions: paused,
          partitions: topic.partitions.map(partitionToJson),
        });
      }
      const view = {
        nowMs: await readListingTimeMs(options),
        width: outputWidth(),
        logs: logInfos,
      };
      formatTopicDetails({ ...topic, labels, paused }, view)
        .forEach(printEscaped);
    });
  });
}

/** Returns the partitions of a topic that `topics release` would release. */
function findPausedPartitions(
  logs: readonly LogInfo[],
  { partitions }: TopicInfo,
): number[] {
  const pausedLogs = new Set<string>();
  for (const log of logs) {
    if (PAUSE_LABEL in log.labels) pausedLogs.add(log.name);
  }
  return partitions.filter(({ log }) => pausedLogs.has(log))
    .map(({ partition }) => partition);
}

function setCommand(): AnyCommand {
  const command = defineChangeCommand("set", {
    summary: "change the configuration and the labels of topics",
    examples: [
      "proglog topics set orders --retention-age 30d --label team=shop",
      "proglog topics set --prefix devices/ --retention-bytes 1GB --dry-run",
      "proglog topics set orders --config max.message.bytes=2000000 --unset retention.ms",
    ],
  }).addOption(
    partitionOption("only this partition").conflicts(["config", "unset"]),
  );
  return addOptions(command, topicSettingOptions()).addOption(
    commandLineOnly(
      listOption(
        "--unset <key>",
        "return a Kafka topic configuration to its default",
        (value) => ({ ok: true, value }),
      ),
    ),
  ).action(async (_, values, cmd) => {
    if (changesAgeLimit(values)) {
      await warnOfWrongCounts(readClientOptions(cmd));
    }
    if (values.partition !== undefined) {
      const log = await findLog(cmd, values.partition);
      return await setLog(cmd, log, toLogChanges(values));
    }
    const changes = toTopicChanges(values, values.unset);
    const keys = [...Object.keys(changes.configs), ...changes.unset];
    const labels = readLabels(values);
    if (keys.length === 0 && !labels && !values.dryRun) {
      cmd.error("specify at least one setting");
    }
    // The labels of a topic are those of its partition 0.
    const set = async (
      client: ProglogClient,
      name: string,
      { step }: Execution,
    ) => {
      const limitKeys = listLimitKeys(values);
      if (limitKeys.length > 0) {
        const { topic } = await client.topics.set(name, changes, "dry_run");
        checkKeysApply(limitKeys, topic.configs);
      }
      const result = await step<ChangedTopic>(
        `topic ${name}`,
        (mode) =>
          client.topics.set(name, changes, keys.length > 0 ? mode : "dry_run"),
      );
      const altered = labels &&
        await step<AlteredLog>(
          `the labels of topic ${name}`,
          (mode) => client.logs.alter(name, { labels }, mode),
        );
      if (keys.length === 0) return { ...result, ...altered };
      const { isUnchanged: _, ...plan } = result.plan;
      return altered && !altered.plan.isUnchanged
        ? { ...result, plan }
        : result;
    };
    await changeTopics(cmd, {
      async preview(client, name, previews) {
        const { topic, plan } = await set(client, name, previews);
        const compactsMore = labels && mayCompactMore({ labels }) ||
          affectsCompaction(keys) && isCompacted(topic.configs);
        const isDestructive = compactsMore &&
          (await client.topics.describe(name)).recordCount > 0;
        return { ...plan, isDestructive };
      },
      async run(client, name, execution) {
        const { topic, plan } = await set(client, name, execution);
        findIgnoredConfigs(Object.keys(changes.configs), topic.configs).forEach(
          printNotice,
        );
        const extraFields = { topic: definitionToJson(topic) };
        printPlan(plan, { json: values.json, extraFields });
        if (!values.json) formatConfigs(topic).forEach(printEscaped);
      },
    });
  });
}

function growCommand(): AnyCommand {
  return defineChangeCommand("grow", {
    summary: "add partitions to topics; they cannot be removed",
    examples: ["proglog topics grow orders --partitions 24"],
  }).addOption(
    partitionsOption("new total number of partitions").makeOptionMandatory(),
  ).action((_, { partitions, dryRun, json }, cmd) =>
    changeTopics(cmd, {
      async preview({ topics }, name) {
        await topics.grow(name, partitions, "dry_run");
        const { partitionCount, recordCount } = await topics.describe(name);
        const change =
          `grow topic ${name} from ${partitionCount} to ${partitions} partitions`;
        const plan = localPlan(change, "dry_run", [GROWTH_EFFECT]);
        return { ...plan, isDestructive: recordCount > 0 };
      },
      async run({ topics }, name) {
        const topic = await topics.grow(name, partitions, readMode(cmd))
          .catch((error) => {
            const mayHaveGrown = !dryRun && isProglogError(error) &&
              outcomeOf(error) === "unknown";
            if (mayHaveGrown) printNotice(describeInterruptedGrowth(name));
            throw error;
          });
        for (const warning of topic.warnings ?? []) {
          printNotice(`warning: ${warning}`);
        }
        const done = !dryRun;
        if (json) return printJson({ ...definitionToJson(topic), done });
        const verb = done ? "grew" : "would grow";
        printEscaped(`${verb} topic ${name} to ${partitions} partitions`);
        printEscaped(GROWTH_EFFECT);
      },
    })
  );
}

/** Returns the warning about a growth whose leader may have failed before it extended the groups. */
function describeInterruptedGrowth(name: string): string {
  return `warning: if topic ${name} has grown, its groups may skip the first records of the new partitions. Stop the consumers of a group that has no offset there, and run \`proglog groups reset GROUP --topic ${name} --partition N --to earliest\``;
}

function deleteCommand(): AnyCommand {
  return defineChangeCommand("delete", {
    summary: "delete topics with the records and readers of all partitions",
    examples: ["proglog topics delete --prefix test- --dry-run"],
  }).addOption(ifExistsOption("topic")).action(
    async (names, { json, ifExists }, cmd) => {
      await warnIfBackupStalled(readClientOptions(cmd));
      await changeTopics(cmd, {
        skipsMissing: ifExists ?? false,
        async preview(client, name, previews) {
          const plan = await deleteTopic(client, name, previews);
          const schedules = await formatScheduleIds(client, name);
          return { ...plan, isDestructive: schedules !== undefined };
        },
        async run(client, name, execution) {
          const plan = await deleteTopic(client, name, execution);
          printPlan(plan, { json, extraFields: { name } });
        },
      });
      // A prefix selects the dead-letter logs too.
      if (names.length === 0) return;
      await withClient(
        readClientOptions(cmd),
        (client) => reportDeadLetterLogs(client, names),
      );
    },
  );
}

/** Deletes a topic, and adds its schedules to the remarks of the plan. */
async function deleteTopic(
  client: ProglogClient,
  name: string,
  { step }: Execution,
): Promise<Plan> {
  const ids = await formatScheduleIds(client, name);
  const plan = await step<Plan>(
    `topic ${name}`,
    (mode) => client.topics.delete(name, mode),
  );
  if (ids === undefined) return plan;
  const remark = `the deletion includes these schedules: ${ids}`;
  return { ...plan, remarks: [...plan.remarks, remark] };
}

function partitionsOption(description: string) {
  return commandLineOnly(
    valueOption(
      "-p, --partitions <count>",
      description,
      (text) => parseWholeNumber(text, { min: 1, max: PARTITION_COUNT_MAX }),
    ),
  );
}
