/**
 * `proglog logs`: lists, creates, describes, changes, renames and deletes logs.
 */
import { validateLabels } from "../../../core/cluster/logs/setting_rules.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import {
  addOptions,
  type AnyCommand,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import type {
  AlteredLog,
  LogChanges,
  LogInfo,
  Logs,
  Plan,
} from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  ifNotExistsOption,
  warnOfOtherSettings,
} from "../../options/if_not_exists.ts";
import { describeOrigin, isOriginLabel } from "../../shared/restored_topics.ts";
import { withClient } from "../../shared/connection.ts";
import {
  toViewPermission,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import {
  compactionOptions,
  compactionToJson,
  formatCompaction,
  isCompactionLabel,
  mayCompactMore,
  toCompactionChanges,
} from "./compaction_options.ts";
import {
  cursorToJson,
  formatCursorTable,
  formatReaderTable,
} from "./cursors.ts";
import { releaseCommand } from "./release.ts";
import { logRetentionOptions } from "../../options/limit_options.ts";
import {
  addClientOptions,
  type ClientCommand,
  commandLineOnly,
  defineCommand,
  listOption,
  readClientOptions,
} from "../../options/options.ts";
import {
  unlessPartition,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import {
  addPlanOptions,
  confirmPlan,
  type PlanCommand,
  printPlan,
  readMode,
  runPlan,
} from "../../shared/plan.ts";
import { formatScheduleIds } from "../../shared/schedule_ids.ts";
import { formatTable } from "../../text/table.ts";
import { formatAge, formatLocalSeconds } from "../../text/times.ts";
import { parseKeyValue } from "../../text/units.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { isProglogError } from "../../../core/errors.ts";
import { deadLetterLogName } from "../../../core/cluster/queues/dead_letter_log.ts";
import { isReplaced } from "../../options/former_commands.ts";
import { toPartition } from "../../shared/partitions.ts";
import { checkAges, readListingTimeMs } from "../../shared/cluster_time.ts";
import { getLagAge } from "../../shared/cursor_lag.ts";
import { boundCursorAge } from "../../shared/skewed_ages.ts";
import type { Execution } from "../../shared/execution.ts";

/** Creates the `proglog logs` command. */
export function logsCommand(): AnyCommand {
  return defineCommand("logs", {
    summary: "list, create and change logs: one per subject, device or session",
    examples: ["proglog logs", "proglog logs create orders/eu"],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(createCommand())
    .addCommand(describeCommand())
    .addCommand(setCommand())
    .addCommand(renameCommand())
    .addCommand(releaseCommand())
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary: "list all logs, or those with a prefix",
    examples: ["proglog logs list orders/"],
  }).argument("[prefix]", "list only logs whose names start with this", "");
  return addClientOptions(command)
    .action(async (prefix: string, _, cmd) => {
      const options = readClientOptions(cmd);
      const logs = await withClient(
        options,
        (client) => Array.fromAsync(client.logs.list({ prefix })),
      );
      await warnIfFiltered(options, [toViewPermission("log", prefix)]);
      if (options.json) return printJson({ logs: logs.map(logToJson) });
      const nowMs = await readListingTimeMs(options);
      formatLogTable(logs, nowMs, outputWidth()).forEach(printEscaped);
    });
}

function createCommand(): AnyCommand {
  return defineSettingsCommand("create", {
    summary: "create a log",
    examples: ["proglog logs create sensors/7 --retention-age 7d"],
  }).addOption(ifNotExistsOption("the log exists")).action(
    async (name, values, cmd) => {
      const changes = toLogChanges(values);
      const options = readClientOptions(cmd);
      const log = await withClient(
        options,
        ({ logs }) =>
          values.ifNotExists
            ? logs.ensure(name, changes)
            : logs.create(name, changes),
      );
      if (values.ifNotExists) {
        const { labels = {}, ...requested } = changes;
        warnOfOtherSettings(`log ${name}`, { requested, actual: log });
        warnOfOtherSettings(`log ${name}`, {
          requested: labels,
          actual: log.labels,
        });
      }
      validateLabels(values.label).warnings.forEach(printNotice);
      if (options.json) printJson(logToJson(log));
      else for (const line of formatLogDetails(log, cmd)) printEscaped(line);
    },
  );
}

function setCommand(): AnyCommand {
  const command = defineSettingsCommand("set", {
    summary: "change the retention, compaction and labels of a log",
    examples: ["proglog logs set orders/eu --retention-bytes 10GB --dry-run"],
  });
  return addPlanOptions(command).action((name, values, cmd) =>
    setLog(cmd, name, toLogChanges(values))
  );
}

/** Confirms a change to the settings of one log, applies it, and prints the log. */
export async function setLog(
  cmd: PlanCommand,
  name: string,
  changes: LogChanges,
): Promise<void> {
  const alter = ({ logs }: ProglogClient, { step }: Execution) =>
    step<AlteredLog>(
      `partition ${name}`,
      (mode) => logs.alter(name, changes, mode),
    );
  const execution = await confirmPlan(cmd, async (client, previews) => {
    const { log, plan } = await alter(client, previews);
    const hasRecords = log.nextOffset > log.lowestOffset;
    return { ...plan, isDestructive: hasRecords && mayCompactMore(changes) };
  });
  const options = readClientOptions(cmd);
  const advice = {
    log: unlessPartition(cmd, name),
    command: formatCommand("topics set", [name]),
  };
  const { log, plan } = await withClient(
    options,
    (client) =>
      withTopicWarning(
        client,
        advice,
        () =>
          isEmpty(changes) && readMode(cmd) === "dry_run"
            ? previewRetention(client.logs, name)
            : alter(client, execution),
      ),
  );
  const { json } = options;
  if (!json && plan.done) formatLogDetails(log, cmd).forEach(printEscaped);
  printPlan(plan, {
    json,
    usesStoredNames: isReplaced(cmd),
    extraFields: { log: logToJson(log) },
  });
}

function isEmpty(
  { labels = {}, ...settings }: LogChanges,
): boolean {
  return Object.keys({ ...labels, ...settings }).length === 0;
}

/**
 * Returns a plan of what the current retention limits would delete. The request
 * restates the log's current limits, so that it also works against agents of
 * earlier versions.
 */
async function previewRetention(logs: Logs, name: string): Promise<AlteredLog> {
  const { retentionBytes, retentionMs } = await logs.describe(name);
  const { log, plan } = await logs.alter(
    name,
    { retentionBytes, retentionMs },
    "dry_run",
  );
  const change = `apply the retention limits of log ${log.name}`;
  return { log, plan: { ...plan, change } };
}

/** Declares a subcommand that takes a log name and its settings. */
function defineSettingsCommand(
  name: string,
  help: Parameters<typeof defineCommand>[1],
) {
  const command = defineCommand(name, help).argument(
    "<log>",
    "name of the log",
  );
  const withRetention = addOptions(command, logRetentionOptions());
  return addClientOptions(addOptions(withRetention, compactionOptions()))
    .addOption(labelOption());
}

/** Creates the option --label. */
export function labelOption() {
  return listOption(
    "--label <key=value>",
    "set a label; an empty value removes it",
    parseKeyValue,
  );
}

/** Returns the settings that the options change. */
export function toLogChanges(
  values: OptionsOf<typeof defineSettingsCommand>,
): LogChanges {
  const { retentionBytes, retentionAge: retentionMs, label } = values;
  return {
    ...(retentionBytes !== undefined && { retentionBytes }),
    ...(retentionMs !== undefined && { retentionMs }),
    ...toCompactionChanges(values),
    labels: Object.fromEntries(label ?? []),
  };
}

function describeCommand(): AnyCommand {
  const command = defineCommand("describe", {
    summary: "show a log and its cursors",
    examples: ["proglog logs describe orders/eu"],
  }).argument("<log>", "name of the log");
  return addClientOptions(command).action((log, _, cmd) =>
    describeLog(cmd, log)
  );
}

/** Prints one log and its cursors. */
export async function describeLog(
  cmd: ClientCommand,
  log: string,
): Promise<void> {
  const options = readClientOptions(cmd);
  await withClient(options, async (client) => {
    const advice = {
      log: unlessPartition(cmd, log),
      command: formatCommand("topics describe", [log]),
    };
    const info = await withTopicWarning(
      client,
      advice,
      () => client.logs.describe(log),
    );
    const reported = await Array.fromAsync(client.cursors.list({ log }));
    const skewMs = await checkAges(options, reported.map(getLagAge));
    const cursors = reported.map((it) => boundCursorAge(it, skewMs));
    if (options.json) {
      return printJson({
        ...logToJson(info),
        cursors: cursors.map(cursorToJson),
      });
    }
    const width = outputWidth();
    const lines = [
      ...formatLogDetails(info, cmd),
      ...isReplaced(cmd)
        ? formatCursorTable(cursors, width)
        : formatReaderTable(cursors, { topic: toPartition(info).topic, width }),
    ];
    for (const line of lines) printEscaped(line);
  });
}

/** Creates the subcommand `rename` of `proglog topics` and `proglog logs`. */
export function renameCommand(): AnyCommand {
  const command = defineCommand("rename", {
    summary:
      "rename a topic that has one partition, keeping its records and readers",
    examples: ["proglog topics rename orders/eu orders/europe"],
  }).argument("<topic>", "name of the topic").argument(
    "<new-name>",
    "new name",
  );
  return addClientOptions(command)
    .action(async (log: string, newName: string, _, cmd) => {
      const options = readClientOptions(cmd);
      const info = await withClient(options, async (client) => {
        const renamed = await client.logs.rename(log, newName);
        await reportDeadLetters(client, { log, newName });
        await reportSchedules(client, newName);
        return renamed;
      });
      if (options.json) printJson(logToJson(info));
      else printEscaped(`renamed ${log} to ${info.name}`);
    });
}

/** Says whether the dead letters of a renamed log with a queue were renamed with it. */
async function reportDeadLetters(
  { logs, queues }: ProglogClient,
  { log, newName }: { readonly log: string; readonly newName: string },
): Promise<void> {
  const [left, wanted] = [deadLetterLogName(log), deadLetterLogName(newName)];
  try {
    if ((await Array.fromAsync(queues.list({ log: newName }))).length === 0) {
      return;
    }
    // The name of a dead-letter log that was renamed too may still resolve.
    if (await findName(logs, left) === left) {
      printNotice(
        `${left} was not renamed, so the queues of ${newName} do not find their dead jobs. To keep them, delete or rename any ${wanted}, and rename ${left} to it`,
      );
    } else if (await findName(logs, wanted) === wanted) {
      printNotice(
        `its dead jobs are in ${wanted}, with any that a deleted topic ${log} had left. If you restore that topic, it lists its dead jobs too, so retry each in only one place`,
      );
    }
  } catch (error) {
    // The rename has succeeded, and the caller may not be allowed to look.
    if (!isProglogError(error)) throw error;
  }
}

/** Names the schedules that have moved with a renamed topic. */
async function reportSchedules(
  client: ProglogClient,
  topic: string,
): Promise<void> {
  const ids = await formatScheduleIds(client, topic);
  if (ids === undefined) return;
  printNotice(
    `these schedules now add their jobs to ${topic}: ${ids}. To stop one, run \`${
      formatCommand("queues schedule", [topic])
    } ID --delete\``,
  );
}

/** Resolves to the current name of a log, or to undefined if there is no such log. */
async function findName(
  logs: ProglogClient["logs"],
  name: string,
): Promise<string | undefined> {
  try {
    return (await logs.describe(name)).name;
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}

function deleteCommand(): AnyCommand {
  const command = defineCommand("delete", {
    summary: "delete a log with its records and cursors",
    examples: ["proglog logs delete orders/eu --dry-run"],
  }).argument("<log>", "name of the log")
    .addOption(
      commandLineOnly(
        new Option(
          "-t, --topic",
          "delete all partitions of the Kafka topic with this name",
        ),
      ),
    );
  return addPlanOptions(addClientOptions(command))
    .action(async (log: string, { topic }, cmd) => {
      const method = topic ? "deleteTopic" : "delete";
      await runPlan(
        cmd,
        ({ logs }, { step }) =>
          step<Plan>(`topic ${log}`, (mode) => logs[method](log, mode)),
      );
    });
}

/** The fields of a log that {@link formatLogTable} shows. */
export type LogRow = Pick<
  LogInfo,
  | "name"
  | "lowestOffset"
  | "nextOffset"
  | "sizeBytes"
  | "appendedMs"
  | "compact"
>;

/** Formats logs as a table that fits in `width` columns. */
export function formatLogTable(
  logs: readonly LogRow[],
  nowMs: number,
  width: number,
): string[] {
  const headings = ["LOG", "OFFSETS", "RECORDS", "SIZE", "LAST RECORD"];
  const showsCompaction = logs.some(({ compact }) => compact !== undefined);
  return formatTable([
    showsCompaction ? [...headings, "COMPACTION"] : headings,
    ...logs.map((log) => [
      log.name,
      formatOffsets(log),
      formatRecordRange(log),
      formatSize(log.sizeBytes),
      formatAge(log.appendedMs, nowMs),
      ...(showsCompaction ? [formatCompactionMode(log)] : []),
    ]),
  ], { width, optional: ["OFFSETS", "LAST RECORD", "SIZE"] });
}

/** Formats the number of records. It is an upper bound if offsets may have gaps. */
function formatRecordRange(log: LogRow): string {
  const count = log.nextOffset - log.lowestOffset;
  return log.compact === undefined || count === 0 ? `${count}` : `<= ${count}`;
}

function formatCompactionMode({ compact }: LogRow): string {
  if (compact === undefined) return "-";
  return compact ? "on" : "off";
}

function formatOffsets({ lowestOffset, nextOffset }: LogRow): string {
  return nextOffset === lowestOffset
    ? `next ${nextOffset}`
    : `${lowestOffset} .. ${nextOffset - 1}`;
}

/** Formats the state and the settings of a log. Only a replaced command shows its stored name. */
function formatLogDetails(log: LogInfo, command: ClientCommand): string[] {
  const { topic, partition } = toPartition(log);
  const nameRows = isReplaced(command)
    ? [["log", `${log.name} (number ${log.id})`]]
    : [["topic", topic], ["partition", `${partition}`]];
  const labels = Object.entries(log.labels)
    .filter((label) => !isOriginLabel(label))
    .filter(([key]) => log.compact === undefined || !isCompactionLabel(key))
    .map(([key, value]) => `${key}=${value}`).join(" ");
  const creatorNote = log.createdBy === "" ? "" : ` by ${log.createdBy}`;
  const created = log.createdMs === undefined
    ? "with the cluster"
    : `${formatLocalSeconds(log.createdMs)}${creatorNote}`;
  return formatTable([
    ...nameRows,
    ["offsets", `${formatOffsets(log)}, ${formatSize(log.sizeBytes)}`],
    ...(log.stableOffset === undefined ? [] : [[
      "stable offset",
      `${log.stableOffset} (reads stop here until a transaction ends)`,
    ]]),
    ["keeps", formatRetention(log)],
    ...(log.compact === undefined || log.hasHiddenSettings
      ? []
      : [["compaction", formatCompaction(log)]]),
    ["created", created],
    ...describeOrigin(log.labels, 1),
    ...(labels === "" ? [] : [["labels", labels]]),
  ]);
}

function formatRetention(log: LogInfo): string {
  if (log.hasHiddenSettings) {
    return "unknown without the permission describe-configs";
  }
  const resolve = (limit: number | "default") =>
    log.compact && limit === "default" ? Infinity : limit;
  const [bytes, ms] = [resolve(log.retentionBytes), resolve(log.retentionMs)];
  if (log.compact && bytes === Infinity && ms === Infinity) {
    return "the newest record of each key";
  }
  if (bytes === "default" && ms === "default") {
    return "everything, unless the agents set --retention-bytes or --retention-age";
  }
  const size = bytes === "default"
    ? "any size unless the agents set --retention-bytes"
    : bytes === Infinity
    ? "any size"
    : formatSize(bytes);
  const age = ms === "default"
    ? "records of any age unless the agents set --retention-age"
    : ms === Infinity
    ? "records of any age"
    : `records of the last ${formatDuration(ms)}`;
  return `${size}, ${age}`;
}

function logToJson(log: LogInfo) {
  const toJsonLimit = (value: number | "default") =>
    value === Infinity ? 0 : value;
  return {
    name: log.name,
    id: log.id,
    lowest_offset: log.lowestOffset,
    next_offset: log.nextOffset,
    ...(log.stableOffset !== undefined && { stable_offset: log.stableOffset }),
    size_bytes: log.sizeBytes,
    appended_ms: log.appendedMs ?? null,
    created_ms: log.createdMs ?? null,
    created_by: log.createdBy,
    retention_bytes: toJsonLimit(log.retentionBytes),
    retention_ms: toJsonLimit(log.retentionMs),
    labels: log.labels,
    ...(log.hasHiddenSettings && { has_hidden_settings: true }),
    ...compactionToJson(log),
  };
}
