/** `proglog topics`: lists, creates, describes, changes, grows and deletes topics. */
import { findIgnoredConfigs } from "../../../core/cluster/logs/ignored_configs.ts";
import { PARTITION_COUNT_MAX } from "../../../core/limits.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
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
  ifNotExistsOption,
  warnOfOtherSettings,
} from "../../options/if_not_exists.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addDryRunOption,
  addPlanOptions,
  confirmChange,
  confirmPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { parseWholeNumber } from "../../text/units.ts";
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
  isCompacted,
  topicSettingOptions,
  toTopicChanges,
} from "./topic_settings.ts";

const GROWTH_EFFECT =
  "existing records do not move, so new records of a key may go to another partition";

/** Creates the `proglog topics` command. */
export function topicsCommand(): AnyCommand {
  return defineCommand("topics", {
    summary: "list, create and change topics: logs with several partitions",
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
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary: "list all topics, or those with a prefix",
    examples: ["proglog topics list orders"],
  }).argument("[prefix]", "list only topics whose names start with this", "");
  return addClientOptions(command).action(async (prefix: string, _, cmd) => {
    const options = readClientOptions(cmd);
    const topics = await withClient(
      options,
      (client) => Array.fromAsync(client.topics.list({ prefix })),
    );
    if (options.json) return printJson({ topics: topics.map(topicToJson) });
    const view = { nowMs: Date.now(), width: outputWidth() };
    formatTopicTable(topics, view).forEach(printEscaped);
  });
}

function createCommand(): AnyCommand {
  const command = defineCommand("create", {
    summary: "create a topic",
    examples: [
      "proglog topics create orders --partitions 12 --retention-age 7d",
      "proglog topics create users -p 6 --compact --if-not-exists",
    ],
  }).argument("<name>", "name of the topic")
    .addOption(partitionsOption("number of partitions").default(1)).addOption(
      ifNotExistsOption("the topic exists"),
    );
  return addDryRunOption(
    addClientOptions(addOptions(command, topicSettingOptions())),
  ).action(async (name, values, cmd) => {
    const { configs } = toTopicChanges(values);
    const settings = { partitionCount: values.partitions, configs };
    const options = readClientOptions(cmd);
    const topic = await withClient(
      options,
      ({ topics }) =>
        topics[values.ifNotExists ? "ensure" : "create"](
          name,
          settings,
          readMode(cmd),
        ),
    );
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
  }).argument("<topic>", "name of the topic");
  return addClientOptions(command).action(async (name: string, _, cmd) => {
    const options = readClientOptions(cmd);
    const topic = await withClient(
      options,
      ({ topics }) => topics.describe(name, { partitions: true }),
    );
    if (options.json) {
      const partitions = topic.partitions.map(partitionToJson);
      return printJson({ ...topicToJson(topic), partitions });
    }
    const view = { nowMs: Date.now(), width: outputWidth() };
    formatTopicDetails(topic, view).forEach(printEscaped);
  });
}

function setCommand(): AnyCommand {
  const command = defineCommand("set", {
    summary: "change the configuration of a topic in all its partitions",
    examples: [
      "proglog topics set orders --retention-age 30d",
      "proglog topics set orders --retention-bytes 1GB --dry-run",
      "proglog topics set orders --config max.message.bytes=2000000 --unset retention.ms",
    ],
  }).argument("<topic>", "name of the topic");
  const withSettings = addOptions(command, topicSettingOptions()).addOption(
    commandLineOnly(
      listOption(
        "--unset <key>",
        "return a Kafka topic configuration to its default",
        (value) => ({ ok: true, value }),
      ),
    ),
  );
  return addPlanOptions(addClientOptions(withSettings))
    .action(async (name, values, cmd) => {
      const changes = toTopicChanges(values, values.unset);
      const keys = [...Object.keys(changes.configs), ...changes.unset];
      if (keys.length === 0) cmd.error("specify at least one setting");
      await confirmPlan(cmd, async ({ topics }) => {
        const { topic, plan } = await topics.set(name, changes, "dry_run");
        const isDestructive = affectsCompaction(keys) &&
          isCompacted(topic.configs) &&
          (await topics.describe(name)).recordCount > 0;
        return { ...plan, isDestructive };
      });
      const options = readClientOptions(cmd);
      const { json } = options;
      const { topic, plan } = await withClient(
        options,
        ({ topics }) => topics.set(name, changes, readMode(cmd)),
      );
      findIgnoredConfigs(Object.keys(changes.configs), topic.configs).forEach(
        printNotice,
      );
      const extraFields = { topic: definitionToJson(topic) };
      printPlan(plan, { json, extraFields });
      if (!json) formatConfigs(topic).forEach(printEscaped);
    });
}

function growCommand(): AnyCommand {
  const command = defineCommand("grow", {
    summary: "add partitions to a topic; they cannot be removed",
    examples: ["proglog topics grow orders --partitions 24"],
  }).argument("<topic>", "name of the topic").addOption(
    partitionsOption("new total number of partitions").makeOptionMandatory(),
  );
  return addPlanOptions(addClientOptions(command))
    .action(async (name, { partitions, dryRun }, cmd) => {
      await confirmChange(cmd, (client) => askToGrow(client, name, partitions));
      const options = readClientOptions(cmd);
      const topic = await withClient(
        options,
        ({ topics }) => topics.grow(name, partitions, readMode(cmd)),
      );
      const done = !dryRun;
      if (options.json) return printJson({ ...definitionToJson(topic), done });
      const verb = done ? "grew" : "would grow";
      printEscaped(`${verb} topic ${name} to ${partitions} partitions`);
      printEscaped(GROWTH_EFFECT);
    });
}

/** Returns the prompt for growing a topic. An empty topic needs none. */
async function askToGrow(
  { topics }: ProglogClient,
  name: string,
  count: number,
): Promise<string[]> {
  await topics.grow(name, count, "dry_run");
  const { partitionCount, recordCount } = await topics.describe(name);
  return recordCount === 0 ? [] : [
    GROWTH_EFFECT,
    `Grow topic ${name} from ${partitionCount} to ${count} partitions?`,
  ];
}

function deleteCommand(): AnyCommand {
  const command = defineCommand("delete", {
    summary: "delete a topic with the records and cursors of all partitions",
    examples: ["proglog topics delete orders --dry-run"],
  }).argument("<topic>", "name of the topic");
  return addPlanOptions(addClientOptions(command))
    .action(async (name: string, _, cmd) => {
      await confirmPlan(cmd, ({ topics }) => topics.delete(name, "dry_run"));
      const options = readClientOptions(cmd);
      const plan = await withClient(
        options,
        ({ topics }) => topics.delete(name, readMode(cmd)),
      );
      printPlan(plan, options);
    });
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
