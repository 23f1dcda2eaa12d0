/** `proglog queues schedule`: lists, sets, runs and deletes schedules. */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import type { NewRecord } from "../../../core/log/record/record.ts";
import { escapeInvisible } from "../../../core/names.ts";
import { isProglogError } from "../../../core/errors.ts";
import { isRetriable } from "../../../core/outcomes.ts";
import type {
  ProglogClient,
  Queues,
  ScheduleChange,
  ScheduleInfo,
} from "../../../net/client/mod.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  type CommandWith,
  Option,
} from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientOptions,
  type ClientValues,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { warnOfIncompleteRestores } from "../../shared/incomplete_restores.ts";
import {
  printEscaped,
  printJson,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { formatPastTime } from "../../text/times.ts";
import { formatInterval, parseDurationMs } from "../../text/units.ts";
import { formatTimeAndDistance, formatValueCell } from "./queue_jobs.ts";
import { readClusterTimeMs } from "../../shared/cluster_time.ts";
import {
  addRegistryOptions,
  type RegistryValues,
} from "../../options/registry_options.ts";
import type { Schemas } from "../../schemas/types.ts";
import { encodeRecordField } from "../../text/record_to_json.ts";
import {
  type DecodedFields,
  RecordDecoder,
  toDisplayBytes,
} from "../records/record_decoder.ts";
import { RecordEncoder } from "../records/record_encoder.ts";
import { withSchemas } from "../records/registry.ts";
import {
  checkSchemaOptions,
  schemaOptions,
  type SchemaValues,
} from "../records/schema_options.ts";

function declareScheduleCommand() {
  const command = defineCommand("schedule", {
    summary: "list, set, run or delete the schedules that add jobs to a topic",
    examples: [
      "proglog queues schedule mail",
      "proglog queues schedule mail digest '{}' --cron '0 8 * * *' --time-zone Europe/Paris",
      "proglog queues schedule mail digest --run",
      "proglog queues schedule mail digest --delete",
    ],
  })
    .argument("<topic>", "the topic that receives the jobs")
    .argument(
      "[id]",
      "the schedule to set, run or delete; without it, list all",
    )
    .argument("[value]", "the value of each job (default: empty)");
  const own = scheduleOptions();
  own.options.forEach(commandLineOnly);
  const declared = addRegistryOptions(
    addOptions(addClientOptions(command), own),
  );
  return addOptions(declared, schemaOptions());
}

/** Creates the `queues schedule` command. */
export function scheduleCommand(): AnyCommand {
  return declareScheduleCommand().action(
    async (topic, id, value, values, cmd) => {
      const { cron, timeZone, every: everyMs, missed, key } = values;
      const { skipOverlap, delete: isDelete, run: isRun } = values;
      const settings = [
        value,
        cron,
        timeZone,
        everyMs,
        missed,
        key,
        skipOverlap,
        values.keySchema,
        values.valueSchema,
      ];
      const hasSettings = settings.some((setting) => setting !== undefined);
      const hasRule = (cron ?? everyMs) !== undefined;
      const hasAction = isDelete || isRun;
      const lists = id === undefined && !hasSettings && !hasAction;
      const acts = id !== undefined && !hasSettings && hasAction;
      const sets = id !== undefined && hasRule && !hasAction;
      if (!lists && !acts && !sets) {
        cmd.error(
          "specify an ID, and --cron, --every or only --delete or --run",
        );
      }
      const options = readClientOptions(cmd);
      await withClient(options, async (client) => {
        const { queues } = client;
        if (id === undefined) {
          const schedules = await queues.schedules(topic);
          await warnOfIncompleteRestores(client, { name: topic });
          return await withSchemas(
            cmd,
            async (schemas) =>
              printSchedules(
                await decodeSchedules(schedules, { schemas, topic }),
                options,
              ),
          );
        }
        if (isRun) {
          const jobId = await queues.runSchedule(topic, id);
          return options.json
            ? printJson(toPlainJson({ topic, id, jobId }))
            : printEscaped(
              `schedule ${id} of topic ${topic}: added job ${jobId}`,
            );
        }
        const overlap = !skipOverlap;
        const schedule = { cron, timeZone, everyMs, missed, overlap };
        const former = sets ? await findSchedule(queues, topic, id) : undefined;
        const dropped = [
          value === undefined && former?.value?.length && "value",
          key === undefined && former?.key && "--key",
          cron && !timeZone && (former?.timeZone ?? "UTC") !== "UTC" &&
          "time zone",
          !missed && (former?.missed ?? "once") !== "once" && "--missed",
          overlap && former?.overlap === false && "--skip-overlap",
        ].filter(Boolean);
        const change = isDelete
          ? { changed: await queues.deleteSchedule(topic, id) }
          : await queues.putSchedule(topic, id, {
            ...schedule,
            ...await encodeJob(cmd, client, { topic, key, value: value ?? "" }),
          });
        if (dropped.length > 0) {
          printNotice(
            `a declaration replaces the whole schedule, which no longer has its ${
              dropped.join(", ")
            }`,
          );
        }
        if (options.json) {
          return printJson(toPlainJson({ topic, id, ...change }));
        }
        const nowMs = await readClusterTimeMs(options);
        printEscaped(
          `schedule ${id} of topic ${topic}: ${formatChange(change, nowMs)}`,
        );
      });
    },
  );
}

/** A schedule with the results of decoding the key and the value of its jobs. */
type DecodedSchedule = ScheduleInfo & DecodedFields;

/** Returns the key and the value of a schedule's jobs, encoded if the topic has schemas. */
function encodeJob(
  command: CommandWith<RegistryValues & SchemaValues & ClientValues>,
  client: ProglogClient,
  { topic, key, value }: {
    readonly topic: string;
    readonly key: string | undefined;
    readonly value: string;
  },
): Promise<NewRecord> {
  return withSchemas(command, async (schemas) => {
    checkSchemaOptions(command, schemas);
    const encoder = await RecordEncoder.open(client, topic, {
      ...command.opts(),
      schemas,
    });
    const utf8 = new TextEncoder();
    const job = {
      value: utf8.encode(value),
      ...(key !== undefined && { key: utf8.encode(key) }),
    };
    return await encoder.encode(job, "the schedule");
  });
}

async function decodeSchedules(
  schedules: readonly ScheduleInfo[],
  { schemas, topic }: {
    readonly schemas: Schemas | undefined;
    readonly topic: string;
  },
): Promise<readonly DecodedSchedule[]> {
  if (schemas === undefined) return schedules;
  const decoder = new RecordDecoder(schemas, topic);
  return await Array.fromAsync(schedules, async (schedule) => {
    const { key = EMPTY_BYTES, value = EMPTY_BYTES, headers = [] } = schedule;
    return {
      ...schedule,
      ...await decoder.decodePreview({ key, value, headers }),
    };
  });
}

/** Returns a schedule, unless it is missing or the caller cannot list it. */
async function findSchedule(
  queues: Queues,
  topic: string,
  id: string,
): Promise<ScheduleInfo | undefined> {
  try {
    return (await queues.schedules(topic)).find((it) => it.id === id);
  } catch (error) {
    // Declaring needs another permission, and reports any other failure itself.
    if (!isProglogError(error) || isRetriable(error, "client")) throw error;
    return undefined;
  }
}

/** Describes the result of a request. That of a deletion has no next run. */
function formatChange(
  change: ScheduleChange | { changed: boolean },
  nowMs: number,
): string {
  if (!("nextMs" in change)) {
    return change.changed ? "deleted" : "does not exist";
  }
  const outcome = change.changed ? "set" : "unchanged";
  return `${outcome}; next run: ${formatRun(change.nextMs, nowMs)}`;
}

function scheduleOptions() {
  const every = valueOption(
    "--every <duration>",
    "time between runs, at least 1s",
    parseDurationMs,
  );
  const missed = new Option(
    "--missed <policy>",
    "runs to make up after an outage: the latest (default), none, or up to 100",
  );
  const run = new Option("--run", "add one job now; the next run stays");
  return new Command()
    .option("--cron <expression>", "five fields, or six with seconds first")
    .option("--time-zone <name>", "IANA time zone of --cron (default: UTC)")
    .addOption(every.conflicts(["cron", "timeZone"]))
    .addOption(missed.choices(["once", "skip", "all"] as const))
    .option("--skip-overlap", "skip a run while the previous job is open")
    .option("-k, --key <text>", "key of each job")
    .addOption(run.conflicts("delete"))
    .option("--delete", "delete the schedule; its jobs stay");
}

async function printSchedules(
  schedules: readonly DecodedSchedule[],
  options: ClientOptions,
): Promise<void> {
  if (options.json) {
    const items = schedules.map((
      { value, key, headers: _headers, decodedKey, decodedValue, ...info },
    ) => ({
      ...info,
      ...value
        ? encodeRecordField("value", value, decodedValue)
        : { value: null },
      ...key && encodeRecordField("key", key, decodedKey),
    }));
    return printJson(toPlainJson({ schedules: items }));
  }
  if (schedules.length === 0) return printEscaped("no schedules");
  const headings = [
    "SCHEDULE",
    "RULE",
    "LAST RUN",
    "NEXT RUN",
    "AUTHOR",
    "DATA",
  ];
  const nowMs = await readClusterTimeMs(options);
  const rows = schedules.map((info) => toRow(info, nowMs));
  formatTable([headings, ...rows]).forEach(printEscaped);
}

function toRow(info: DecodedSchedule, nowMs: number): string[] {
  const { id, cron, timeZone = "UTC", everyMs = 0, error } = info;
  return [
    id,
    cron ? `${cron} (${timeZone})` : `every ${formatInterval(everyMs)}`,
    info.lastMs ? formatPastTime(info.lastMs, nowMs) : "never",
    `${formatRun(info.nextMs, nowMs)}${error ? `: ${error}` : ""}`,
    info.author ?? "-",
  ].map(escapeInvisible).concat(
    formatValueCell(
      info.value && toDisplayBytes(info.value, info.decodedValue),
    ) || "-",
  );
}

function formatRun(timeMs: number | undefined, nowMs: number): string {
  return timeMs ? formatTimeAndDistance(timeMs, nowMs) : "never";
}
