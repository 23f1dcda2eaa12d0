/**
 * `proglog consume`: prints the records of a log or of topics as lines, raw bytes,
 * JSON, a table or a custom format.
 */
import { onSignal } from "../../../net/os/process.ts";
import { onStdoutClosed } from "../../../net/os/stdout_watch.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import type {
  ConsumeRange,
  ProglogClient,
  TopicClient,
} from "../../../net/client/mod.ts";
import { toCursorName } from "../../../net/group_cursor_names.ts";
import { withClient } from "../../shared/connection.ts";
import { printWithheldNotice } from "../../shared/withheld.ts";
import { consumeFromCursor, parseAckEvery } from "./consume_cursor.ts";
import { printTranslated, type TranslateOptions } from "./consume_translate.ts";
import {
  addClientOptions,
  type ClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  readReconnectTimeoutMs,
  repeatableOption,
  valueOption,
} from "../../options/options.ts";
import {
  getRedirectedFileSize,
  isTerminal,
  terminalSize,
} from "../../../net/os/terminal.ts";
import { printNotice } from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import {
  checkPartitionOption,
  logOption,
  parsePartition,
  topicOption,
  usePartitionLog,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import {
  followLogUntil,
  followTopicUntil,
  type WaitOptions,
} from "./consume_until.ts";
import {
  parseTopicSelection,
  readTopics,
  selectsSeveral,
  type TopicSelection,
} from "./consume_topics.ts";
import { checkOutputSchemas, outputOption } from "./exec_output.ts";
import { KeyFilter } from "./key_filter.ts";
import { RecordDecoder } from "./record_decoder.ts";
import { RegistryHint, withSchemas } from "./registry.ts";
import { schemaOptions } from "./schema_options.ts";
import { addRegistryOptions } from "../../options/registry_options.ts";
import type { Schemas } from "../../schemas/types.ts";
import { measureClusterSkewMs } from "../../shared/cluster_time.ts";
import { parseFormat } from "./record_format.ts";
import {
  findTimeLimit,
  NO_TIME_LIMIT,
  takeUntil,
  type TimeLimit,
} from "./time_limit.ts";
import { RecordTable, SAFE_LINES } from "./record_table.ts";
import {
  type HeaderFilter,
  type PrintableBatch,
  Printer,
  type PrintOptions,
} from "./record_printer.ts";
import { futureTimeError, parseTime } from "../../text/times.ts";
import { type Parsed, parseText, parseWholeNumber } from "../../text/units.ts";
import { timeOption } from "../../shared/time_options.ts";

type StartPosition = Required<Pick<ConsumeRange, "start" | "offset">>;

/** Creates the `proglog consume` command. */
export function consumeCommand(): AnyCommand {
  return declareConsumeCommand().action((_, cmd) =>
    withSchemas(cmd, (schemas) => consume(cmd, schemas))
  );
}

type ConsumeValues = OptionsOf<typeof declareConsumeCommand>;
type ConsumeCommand = CommandWith<ConsumeValues>;

function declareConsumeCommand() {
  const command = defineCommand("consume", {
    summary: "print the records of a topic",
    examples: [
      "proglog consume --offset 3",
      "proglog consume --offset -10 --follow --table",
      "proglog consume --since 1h --json | jq .value",
      "proglog consume --topic orders --offset -10 --table",
      "proglog consume --topic 'orders-*,refunds' --follow --json",
      "proglog consume --topic orders --schema-registry http://registry:8081",
      "proglog consume --key anna --header trace=4f2a --follow",
      "proglog consume --since 08:00 --until 08:30 --format '%o %t %k %v\\n'",
      "proglog consume --translate 'protoc --decode=Order order.proto'",
      "proglog consume --topic orders --group billing",
      "proglog consume --cursor billing --exec ./bill.sh",
      "proglog consume --cursor billing --exec ./bill.sh --to bills",
      "proglog consume --cursor load --exec-batch 1000 --json --exec ./load.sh",
    ],
  });
  const reader = addClientOptions(command)
    .addOption(logOption().default("default"))
    .addOption(
      topicOption(
        'topic to read: all partitions, in the order of their append times; or several topics, as in a,b or orders-* (default: "default")',
      ),
    )
    .addOption(
      commandLineOnly(
        repeatableOption(
          "-p, --partition <n>",
          "with --topic: read only this partition",
          parsePartition,
        ),
      ),
    )
    .addOption(
      timeOption(
        "-o, --offset <position>",
        "where to start: an offset, earliest, latest, -N for the last N records, or @TIME as in --since",
        parseStartPosition,
      ).default({ start: "earliest", offset: 0 }, "earliest"),
    )
    .addOption(missedDeletionsOption())
    .addOption(
      timeOption(
        "--since <time>",
        "start at the first record appended at or after this local time: 1h (ago), 08:30, 2026-01-31, or ISO 8601",
        parseSince,
      ).conflicts(["offset", "cursor"]),
    )
    .addOption(
      timeOption(
        "--until <time>",
        "stop after the last record appended at or before this time",
        parseTime,
      ).conflicts("cursor"),
    )
    .addOption(
      new Option(
        "--consistency <level>",
        "local (the node at --addr, may lag), linearizable (every acknowledged record, up to an open transaction), or leader (the same, from the leader)",
      ).choices(["local", "leader", "linearizable"]).default("linearizable"),
    )
    .addOption(
      commandLineOnly(
        new Option(
          "-k, --key <text>",
          "print only the records with exactly this key",
        ).conflicts("cursor"),
      ),
    )
    .addOption(
      commandLineOnly(
        repeatableOption(
          "--header <name[=value]>",
          "print only the records that have this header, with any value or exactly this one; all must match",
          parseHeaderFilter,
        ).conflicts(["cursor", "group"]),
      ),
    )
    .option(
      "-f, --follow",
      "wait for new records at the end of the topic",
      false,
    )
    .addOption(
      valueOption(
        "-n, --count <n>",
        "stop after this many records",
        (text) => parseWholeNumber(text, { min: 1, max: 2 ** 53 - 1 }),
      ),
    );
  const printer = addOptions(
    addOptions(reader, formatOptions()),
    cursorOptions(),
  );
  return addOptions(addRegistryOptions(printer), schemaOptions("with --to: "));
}

function missedDeletionsOption() {
  return new Option(
    "--allow-missed-deletions",
    "start at --offset even if compaction has removed later tombstones",
  ).default(false).conflicts(["cursor", "group", "since"]);
}

/** Declares the options that determine how a record is printed. */
function formatOptions() {
  return new Command()
    .addOption(
      new Option("--raw", "print the stored values without separators")
        .default(false).conflicts("json"),
    )
    .addOption(
      valueOption(
        "--format <text>",
        "format of a record: %n topic, %o offset, %p partition, %t time, %k key, %v value, %h headers, %S size, \\n newline",
        parseFormat,
      ).conflicts(["json", "raw"]),
    )
    .addOption(
      new Option("--table", "print offset, time, key and value in columns")
        .default(false).conflicts(["json", "raw", "format"]),
    ).addOption(
      commandLineOnly(
        valueOption(
          "--translate <command>",
          "command that converts each stored value for printing, from stdin to stdout",
          parseText,
        ).conflicts("exec"),
      ),
    );
}

/** Declares --cursor and the options that require it. */
function cursorOptions() {
  return new Command()
    .option(
      "--cursor <name>",
      "resume from this cursor, follow the topic and commit the position; one consumer at a time (to stop early, use --count, not head)",
    )
    .addOption(
      commandLineOnly(
        valueOption(
          "-g, --group <name>",
          "resume from the offsets of this consumer group, which must have no Kafka members, and wait for new records, as --cursor does",
          parseText,
        ).conflicts(["cursor", "partition", "since", "until", "key"]),
      ),
    )
    .addOption(
      valueOption(
        "--ack-every <n-or-duration>",
        "with --cursor: commit the position after this many records or this much time (default: after each write)",
        parseAckEvery,
      ),
    )
    .option(
      "--exec <command>",
      "with --cursor: command to run for each record, with the value on stdin and PROGLOG_RECORD_KEY, _OFFSET, _COUNT and, for a topic, _PARTITION set; exit code 0 commits the record",
    )
    .addOption(
      valueOption(
        "--exec-batch <n>",
        "with --exec: pass up to n records per run, in the output format",
        (text) => parseWholeNumber(text, { min: 1, max: 1_000_000 }),
      ),
    )
    .addOption(outputOption().conflicts("ackEvery"));
}

/** Creates the printer that the output options select. */
function createPrinter(
  command: ConsumeCommand,
  schemas: Schemas | undefined,
  limit: TimeLimit = NO_TIME_LIMIT,
): Printer {
  const { count, key, header, to, topic, log, exec } = command.opts();
  const { json, cursor, group } = command.opts();
  return new Printer({
    format: selectFormat(command.opts()),
    // A transform counts its commits, because it may render a record twice.
    countMax: to === undefined ? count ?? Infinity : Infinity,
    key: key === undefined ? undefined : new KeyFilter(key, schemas),
    topic: topic ?? log,
    decoder: schemas && new RecordDecoder(schemas, topic ?? log),
    // JSON marks such a record, but a cursor would move past it.
    showsMissingSchemas: json && (cursor ?? group) === undefined,
    hint: exec === undefined ? new RegistryHint(command) : undefined,
    headers: header,
    ...limit,
  });
}

function selectFormat(options: ConsumeValues): PrintOptions["format"] {
  const { json, raw, format, table, exec } = options;
  const isOnTerminal = isTerminal("stdout") && exec === undefined;
  if (format !== undefined) return isOnTerminal ? format.toSafe() : format;
  if (table) {
    return new RecordTable(isOnTerminal ? terminalSize().columns : Infinity, {
      showsTopic: selectsSeveral(options.topic),
    });
  }
  if (json) return isOnTerminal ? "safe_json" : "json";
  if (raw) return "raw";
  return isOnTerminal ? SAFE_LINES : "lines";
}

/** Returns the topics of --topic, if it is a list or a prefix and the other options allow it. */
function readTopicSelection(
  command: ConsumeCommand,
): TopicSelection | undefined {
  const { topic, partition, cursor, group } = command.opts();
  if (!selectsSeveral(topic)) return undefined;
  for (const [name, value] of Object.entries({ partition, cursor, group })) {
    if (value === undefined) continue;
    command.error(
      `--${name} requires one topic, but --topic is a list or a prefix`,
    );
  }
  const parsed = parseTopicSelection(topic);
  return parsed.ok ? parsed.value : command.error(parsed.message);
}

async function consume(
  command: ConsumeCommand,
  schemas: Schemas | undefined,
): Promise<void> {
  const options = command.opts();
  checkPartitionOption(command);
  if (options.to !== undefined && options.exec === undefined) {
    command.error("--to requires --exec; to copy records, use `proglog copy`");
  }
  checkOutputSchemas(command, schemas);
  const selection = readTopicSelection(command);
  const { group, translate } = options;
  const cursor = group === undefined ? options.cursor : toCursorName(group);
  if (cursor !== undefined) {
    // A cursor from the environment would commit the records that are filtered out.
    if (options.header) command.error("--header cannot be used with a cursor");
    if (options.partition) await usePartitionLog(command);
    return await consumeFromCursor(readClientOptions(command), {
      log: options.log,
      topic: options.topic,
      isPartition: options.partition !== undefined,
      cursor,
      group,
      translate,
      from: options.offset,
      count: options.count,
      exec: options.exec,
      execBatch: options.execBatch,
      to: options.to,
      encoding: { ...options, schemas },
      ackEvery: options.ackEvery,
      reconnectTimeoutMs: readReconnectTimeoutMs(command),
    }, createPrinter(command, schemas));
  }
  if (options.exec !== undefined) {
    command.error(
      "--exec requires --cursor, which tracks the processed records",
    );
  }
  await consumeRange(command, { schemas, selection });
}

/** Prints the records that the options select, without a cursor. */
async function consumeRange(
  command: ConsumeCommand,
  { schemas, selection }: {
    readonly schemas: Schemas | undefined;
    readonly selection: TopicSelection | undefined;
  },
): Promise<void> {
  const options = command.opts();
  const stop = new AbortController();
  const removeSignalHandler = onSignal(["SIGINT"], () => stop.abort());
  const stopWatchingStdout = options.follow
    ? onStdoutClosed(() => stop.abort())
    : () => undefined;
  const sinceMs = options.since;
  const from: StartPosition = sinceMs === undefined
    ? options.offset
    : { start: "time", offset: sinceMs };
  if (
    from.start === "time" && (options.until ?? Infinity) < Number(from.offset)
  ) {
    printNotice(
      "--until is before the start; a duration such as 2h means that long ago",
    );
  }
  const progress = options.follow ? undefined : createProgress(options);
  try {
    const { log, topic, follow, consistency, translate } = options;
    const reconnectTimeoutMs = readReconnectTimeoutMs(command);
    const range = {
      ...from,
      allowMissedDeletions: options.allowMissedDeletions,
      follow,
      consistency,
      reconnectTimeoutMs,
      signal: stop.signal,
      onWithheld: (count: number) => printWithheldNotice(topic ?? log, count),
    };
    const shutdown = { stop: stop.signal, terminate: stop.signal };
    const connection = {
      ...readClientOptions(command),
      readsFromAddrs: consistency === "local",
    };
    await withClient(connection, async (client, onWarning) => {
      const times = {
        sinceMs: from.start === "time" ? Number(from.offset) : undefined,
        untilMs: options.until,
        connection,
      };
      // Each of several topics has its own limit.
      const limit = selection === undefined
        ? await findTimeLimit(client, topic ?? log, times)
        : { ...NO_TIME_LIMIT, sinceMs: times.sinceMs };
      const printer = createPrinter(command, schemas, limit);
      const translation = translate === undefined
        ? undefined
        : { command: translate, printer, shutdown };
      const task = {
        options,
        limit,
        range: { ...range, onWarning },
        printer,
        translation,
        progress,
        decodesKeys: schemas !== undefined,
      };
      if (selection !== undefined) {
        return printTopics(client, { ...task, selection, connection });
      }
      return topic !== undefined
        ? printPages(readPages(client.topic(topic), task), task)
        : withTopicWarning(
          client,
          { log, command: `proglog consume --topic ${log}` },
          () => printLog(client, task),
        );
    });
    progress?.stop();
    if (progress !== undefined) printNotice(progress.summary);
  } finally {
    progress?.stop();
    stopWatchingStdout();
    removeSignalHandler();
  }
}

/** The records to read without a cursor, and where to print them. */
interface PrintTask {
  readonly options: ConsumeValues;
  readonly limit: TimeLimit;
  readonly range: Omit<ConsumeRange, "onStart"> & WaitOptions;
  readonly printer: Printer;
  readonly translation: TranslateOptions | undefined;
  readonly progress: Progress | undefined;
  readonly decodesKeys: boolean;
}

async function printLog(
  client: ProglogClient,
  {
    options: { log, key, until },
    limit,
    range,
    printer,
    translation,
    progress,
    decodesKeys,
  }: PrintTask,
): Promise<void> {
  const logRange = {
    ...range,
    log,
    appendTimes: printer.appendTimes,
    // With --until, filter by key on the client: the first later record
    // ends the read, whatever its key. An agent cannot compare decoded keys.
    ...(key !== undefined && until === undefined && !decodesKeys && { key }),
  };
  const batches = range.follow && until !== undefined
    ? followLogUntil(client, logRange, until - limit.skewMs)
    : client.consume(logRange);
  for await (const batch of batches) {
    const printedBefore = printer.printedCount;
    const isFinished = translation
      ? await printTranslated([batch], translation)
      : await printer.print(batch);
    progress?.add(printer.printedCount - printedBefore);
    if (isFinished) return;
  }
}

/** Prints the records of several topics. */
async function printTopics(
  client: ProglogClient,
  task: PrintTask & {
    readonly selection: TopicSelection;
    readonly connection: ClientOptions;
  },
): Promise<void> {
  const { range, selection, connection, limit: { sinceMs } } = task;
  const { until: untilMs } = task.options;
  const skewMs = untilMs === undefined
    ? 0
    : await measureClusterSkewMs(connection);
  const times = { sinceMs, untilMs, skewMs, connection };
  const pages = readTopics({
    ...range,
    client,
    connection,
    selection,
    followUntilMs: range.follow ? (untilMs ?? Infinity) - skewMs : undefined,
    async *read(topic, { isNew, signal }) {
      const limit = await findTimeLimit(client, topic, times);
      const topicRange = {
        ...range,
        ...(isNew && { start: "earliest", offset: 0 } as const),
        signal,
        onWithheld: (count: number) => printWithheldNotice(topic, count),
      };
      const { timestampMaxMs } = limit;
      const topicTask = { ...task, limit, range: topicRange };
      for await (const page of readPages(client.topic(topic), topicTask)) {
        yield page.map((batch) => ({ ...batch, topic, timestampMaxMs }));
      }
    },
  });
  await printPages(pages, task);
}

/** Returns the pages of a topic within the time limit. */
function readPages(
  topic: TopicClient,
  { options, limit, range }: PrintTask,
): AsyncIterable<readonly PrintableBatch[]> {
  const { partition: partitions, until } = options;
  const topicRange = { ...range, ...(partitions && { partitions }) };
  const allPages = range.follow && until !== undefined
    ? followTopicUntil(topic, topicRange, until - limit.skewMs)
    : topic.pages(topicRange);
  return limit.untilMs === Infinity
    ? allPages
    : takeUntil(allPages, { topic, range: topicRange, limit });
}

async function printPages(
  pages: AsyncIterable<readonly PrintableBatch[]>,
  { printer, translation, progress }: PrintTask,
): Promise<void> {
  for await (const page of pages) {
    const printedBefore = printer.printedCount;
    const isFinished = translation
      ? await printTranslated(page, translation)
      : await printer.printAll(page);
    progress?.add(printer.printedCount - printedBefore);
    if (isFinished) return;
  }
}

/**
 * Returns a progress bar if the output is redirected to a file and stderr is a
 * terminal.
 */
function createProgress(
  { count }: ConsumeValues,
): Progress | undefined {
  const showsProgress = isTerminal("stderr") &&
    getRedirectedFileSize("stdout") !== undefined;
  if (!showsProgress) return undefined;
  return new Progress("records", count);
}

function parseHeaderFilter(text: string): Parsed<HeaderFilter> {
  const [name = "", ...rest] = text.split("=");
  if (name === "") {
    const message = `Invalid header "${text}": use name or name=value`;
    return { ok: false, message };
  }
  const value = new TextEncoder().encode(rest.join("="));
  return { ok: true, value: { name, ...rest.length > 0 && { value } } };
}

/**
 * How far in the future a start time may be, to allow for clock skew between
 * machines.
 */
const CLOCK_SKEW_MAX_MS = 60_000;

/** Parses a start time, and rejects one in the future. */
export function parseSince(
  text: string,
  nowMs = Date.now(),
  invalidFormatMessage?: string,
): Parsed<number> {
  const time = parseTime(text, nowMs, invalidFormatMessage);
  const isFuture = time.ok && time.value > nowMs + CLOCK_SKEW_MAX_MS;
  return isFuture ? futureTimeError(time.value, { nowMs }) : time;
}

/**
 * Parses a start position: an offset, "earliest", "latest", "-N" or "@TIME".
 */
export function parseStartPosition(
  text: string,
  nowMs = Date.now(),
): Parsed<StartPosition> {
  if (text === "earliest" || text === "latest") {
    return { ok: true, value: { start: text, offset: 0 } };
  }
  if (/^-?\d{1,15}$/.test(text)) {
    const start = text.startsWith("-") ? "tail" : "offset";
    return { ok: true, value: { start, offset: Math.abs(Number(text)) } };
  }
  const message =
    `Invalid offset "${text}": use a number, earliest, latest, -10, or a time such as @1h or @2026-01-31T08:00`;
  if (!/^@|^\d{4}-/.test(text)) return { ok: false, message };
  const time = parseSince(text.replace(/^@/, ""), nowMs, message);
  return time.ok
    ? { ok: true, value: { start: "time", offset: time.value } }
    : time;
}
