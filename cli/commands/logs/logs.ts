/**
 * `proglog logs`: lists, creates, describes, changes, renames and deletes logs.
 */
import {
  addOptions,
  type AnyCommand,
  type OptionsOf,
} from "../../options/commander.ts";
import type {
  AlteredLog,
  LogChanges,
  LogInfo,
  LogRetention,
  Logs,
} from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { withClient } from "../../shared/connection.ts";
import { cursorJson, cursorTable } from "./cursors.ts";
import { logRetentionOptions } from "../../options/limit_options.ts";
import {
  addClientOptions,
  clientOptionsOf,
  listOption,
  verb,
} from "../../options/options.ts";
import { printJson, printNames } from "../../terminal/output.ts";
import {
  addPlanOptions,
  askFirst,
  modeOf,
  printPlan,
} from "../../shared/plan.ts";
import { table } from "../../text/table.ts";
import { localSecond } from "../../text/times.ts";
import { duration, type Parsed, sizeText } from "../../text/units.ts";

/** Creates the `proglog logs` command. */
export function logsCommand(): AnyCommand {
  return verb("logs", {
    summary: "list, create and change logs: one per topic, device or session",
    examples: ["proglog logs", "proglog logs create orders/eu"],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(createCommand())
    .addCommand(describeCommand())
    .addCommand(setCommand())
    .addCommand(renameCommand())
    .addCommand(deleteCommand());
}

function listCommand(): AnyCommand {
  const command = verb("list", {
    summary: "list all logs, or those with a prefix",
    examples: ["proglog logs list orders/"],
  }).argument("[prefix]", "list only logs whose names start with this", "");
  return addClientOptions(command)
    .action(async (prefix: string, _, own) => {
      const options = clientOptionsOf(own);
      const logs = await withClient(
        options,
        (client) => Array.fromAsync(client.logs.list({ prefix })),
      );
      if (options.json) printJson({ logs: logs.map(logJson) });
      else {for (const line of logTable(logs, Date.now(), outputWidth())) {
          printNames(line);
        }}
    });
}

function createCommand(): AnyCommand {
  return settingsVerb("create", {
    summary: "create a log",
    examples: [
      "proglog logs create orders/eu",
      "proglog logs create sensors/7 --retention-age 7d --label site=north",
    ],
  }).action(async (name, values, own) => {
    const changes = changesOf(values);
    const options = clientOptionsOf(own);
    const log = await withClient(
      options,
      ({ logs }) => logs.create(name, changes),
    );
    if (options.json) printJson(logJson(log));
    else for (const line of logLines(log)) printNames(line);
  });
}

function setCommand(): AnyCommand {
  const command = settingsVerb("set", {
    summary: "change the retention and the labels of a log",
    examples: [
      "proglog logs set orders/eu --retention-bytes 10GB --dry-run",
      "proglog logs set orders/eu --dry-run",
      "proglog logs set orders/eu --retention-bytes default --label site=",
    ],
  });
  return addPlanOptions(command).action(async (name, values, own) => {
    const changes = changesOf(values);
    await askFirst(
      own,
      async ({ logs }) => (await logs.alter(name, changes, "dry_run")).plan,
    );
    const options = clientOptionsOf(own);
    const { log, plan } = await withClient(
      options,
      ({ logs }) =>
        isEmpty(changes) && modeOf(own) === "dry_run"
          ? previewRetention(logs, name)
          : logs.alter(name, changes, modeOf(own)),
    );
    const { json } = options;
    if (!json && plan.done) {
      for (const line of logLines(log)) printNames(line);
    }
    printPlan(plan, { json, more: { log: logJson(log) } });
  });
}

function isEmpty(
  { retentionBytes, retentionMs, labels = {} }: LogChanges,
): boolean {
  return retentionBytes === undefined && retentionMs === undefined &&
    Object.keys(labels).length === 0;
}

/**
 * Returns a plan of what the current retention limits would delete. The request
 * repeats the log's limits, so that it also works on agents of earlier
 * versions, before an upgrade.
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

/** Declares a subcommand that takes a log name, retention limits and labels. */
function settingsVerb(name: string, about: Parameters<typeof verb>[1]) {
  const command = verb(name, about).argument("<log>", "name of the log");
  return addClientOptions(addOptions(command, logRetentionOptions()))
    .addOption(
      listOption(
        "--label <key=value>",
        "set a label; an empty value removes it",
        parseLabel,
      ),
    );
}

function changesOf(values: OptionsOf<typeof settingsVerb>): LogChanges {
  const { retentionBytes, retentionAge: retentionMs, label } = values;
  return {
    ...(retentionBytes !== undefined && { retentionBytes }),
    ...(retentionMs !== undefined && { retentionMs }),
    labels: Object.fromEntries(label ?? []),
  };
}

function describeCommand(): AnyCommand {
  const command = verb("describe", {
    summary: "show a log and its cursors",
    examples: ["proglog logs describe orders/eu"],
  }).argument("<log>", "name of the log");
  return addClientOptions(command)
    .action(async (log: string, _, own) => {
      const options = clientOptionsOf(own);
      await withClient(options, async (client) => {
        const info = await client.logs.describe(log);
        const cursors = await Array.fromAsync(client.cursors.list({ log }));
        if (options.json) {
          return printJson({
            ...logJson(info),
            cursors: cursors.map(cursorJson),
          });
        }
        const lines = [
          ...logLines(info),
          ...cursorTable(cursors, outputWidth()),
        ];
        for (const line of lines) printNames(line);
      });
    });
}

function renameCommand(): AnyCommand {
  const command = verb("rename", {
    summary: "rename a log, keeping its records and cursors",
    examples: ["proglog logs rename orders/eu orders/europe"],
  }).argument("<log>", "name of the log").argument("<new-name>", "new name");
  return addClientOptions(command)
    .action(async (log: string, newName: string, _, own) => {
      const options = clientOptionsOf(own);
      const info = await withClient(
        options,
        (client) => client.logs.rename(log, newName),
      );
      if (options.json) printJson(logJson(info));
      else printNames(`renamed ${log} to ${info.name}`);
    });
}

function deleteCommand(): AnyCommand {
  const command = verb("delete", {
    summary: "delete a log with its records and cursors",
    examples: ["proglog logs delete orders/eu --dry-run"],
  }).argument("<log>", "name of the log");
  return addPlanOptions(addClientOptions(command))
    .action(async (log: string, _, own) => {
      const options = clientOptionsOf(own);
      await askFirst(own, ({ logs }) => logs.delete(log, "dry_run"));
      const plan = await withClient(
        options,
        (client) => client.logs.delete(log, modeOf(own)),
      );
      printPlan(plan, options);
    });
}

/** The fields of a log that {@link logTable} shows. */
export type LogRow = Pick<
  LogInfo,
  "name" | "lowestOffset" | "nextOffset" | "sizeBytes" | "appendedMs"
>;

/** Formats logs as a table that fits in `width` columns. */
export function logTable(
  logs: readonly LogRow[],
  nowMs: number,
  width: number,
): string[] {
  const heads = ["LOG", "OFFSETS", "RECORDS", "SIZE", "LAST RECORD"];
  return table([
    heads,
    ...logs.map((log) => [
      log.name,
      offsetsOf(log),
      String(log.nextOffset - log.lowestOffset),
      sizeText(log.sizeBytes),
      log.appendedMs === undefined
        ? "-"
        : `${duration(Math.max(0, nowMs - log.appendedMs))} ago`,
    ]),
  ], { width, spare: ["OFFSETS", "LAST RECORD", "SIZE"] });
}

function offsetsOf({ lowestOffset, nextOffset }: LogRow): string {
  return nextOffset === lowestOffset
    ? `next ${nextOffset}`
    : `${lowestOffset} .. ${nextOffset - 1}`;
}

function logLines(log: LogInfo): string[] {
  const labels = Object.entries(log.labels)
    .map(([key, value]) => `${key}=${value}`).join(" ");
  const by = log.createdBy === "" ? "" : ` by ${log.createdBy}`;
  const made = log.createdMs === undefined
    ? "with the cluster"
    : `${localSecond(log.createdMs)}${by}`;
  return table([
    ["log", `${log.name} (number ${log.id})`],
    ["offsets", `${offsetsOf(log)}, ${sizeText(log.sizeBytes)}`],
    ["keeps", retentionInWords(log)],
    ["made", made],
    ...(labels === "" ? [] : [["labels", labels]]),
  ]);
}

function retentionInWords(log: Required<LogRetention>): string {
  const { retentionBytes: bytes, retentionMs: ms } = log;
  if (bytes === "default" && ms === "default") {
    return "the agents' --retention-bytes and --retention-age";
  }
  const size = bytes === "default"
    ? "the agents' --retention-bytes"
    : bytes === Infinity
    ? "any size"
    : sizeText(bytes);
  const age = ms === "default"
    ? "the agents' --retention-age"
    : ms === Infinity
    ? "records of any age"
    : `records of the last ${duration(ms)}`;
  return `${size}, ${age}`;
}

function logJson(log: LogInfo) {
  const limit = (value: number | "default") => value === Infinity ? 0 : value;
  return {
    name: log.name,
    id: log.id,
    lowest_offset: log.lowestOffset,
    next_offset: log.nextOffset,
    size_bytes: log.sizeBytes,
    appended_ms: log.appendedMs ?? null,
    created_ms: log.createdMs ?? null,
    created_by: log.createdBy,
    retention_bytes: limit(log.retentionBytes),
    retention_ms: limit(log.retentionMs),
    labels: log.labels,
  };
}

function parseLabel(text: string): Parsed<[string, string]> {
  const [key = "", ...rest] = text.split("=");
  if (key !== "" && rest.length > 0) {
    return { ok: true, value: [key, rest.join("=")] };
  }
  return { ok: false, message: `Invalid label "${text}": use key=value` };
}
