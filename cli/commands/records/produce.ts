/**
 * `proglog produce`: appends arguments, files or the lines of stdin to a log or a
 * topic. Offsets are printed only after they are acknowledged.
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import { TOMBSTONE_FLAG } from "../../../core/log/record/record.ts";
import {
  getRedirectedFileSize,
  isTerminal,
  standardInput,
} from "../../../net/os/terminal.ts";
import {
  addOptions,
  type AnyCommand,
  Argument,
  Command,
  type CommandWith,
  Option,
  type OptionsOf,
  setOption,
} from "../../options/commander.ts";
import { readBytes } from "../../../net/os/files.ts";
import { onSignal } from "../../../net/os/process.ts";
import type {
  PartitionOffset,
  ProglogClient,
} from "../../../net/client/mod.ts";
import type { OutageReporter } from "../../shared/outages.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  mayBeEmpty,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import {
  checkPartitionOption,
  logOption,
  partitionOption,
  topicOption,
  unlessPartition,
  usePartitionLog,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import {
  type Acknowledgement,
  type JobProducer,
  LINE_BYTES_MAX,
  ProduceJob,
} from "./produce_job.ts";
import { checkDelayApplies } from "./produce_delay.ts";
import { jobIdOptions, produceJobs } from "./produce_ids.ts";
import { produceOnce, type RecordSource } from "./produce_once.ts";
import { idempotencyOptions } from "../../options/idempotency_options.ts";
import { recordOptions, toCommonFields } from "./produce_options.ts";
import { Progress } from "../../terminal/progress.ts";
import { addRegistryOptions } from "../../options/registry_options.ts";
import type { Schemas } from "../../schemas/types.ts";
import { findTopicOfLog, RecordEncoder } from "./record_encoder.ts";
import { withSchemas } from "./registry.ts";
import { checkSchemaOptions, schemaOptions } from "./schema_options.ts";
import { JsonRecordParser } from "./record_json.ts";
import { checkFirstValueIsNoTopic, checkLineOptions } from "./produce_input.ts";
import { warnOfUnusedInput } from "./unused_input.ts";
import { parseWholeNumber } from "../../text/units.ts";
import { ImportProducer } from "./import_producer.ts";
import { formatPosition, type OffsetRange } from "../../text/positions.ts";

const BATCH_COUNT_DEFAULT = 1_000;
const utf8 = new TextEncoder();

/** Creates the `proglog produce` command. */
export function produceCommand(): AnyCommand {
  return declareProduceCommand().action((values: string[], _, cmd) =>
    withSchemas(cmd, (schemas) => produce(values, cmd, schemas))
  );
}

type ProduceValues = OptionsOf<typeof declareProduceCommand>;
type ProduceCommand = CommandWith<ProduceValues>;

function declareProduceCommand() {
  const command = defineCommand("produce", {
    summary: "append records: the arguments, or each line of stdin",
    notes: `
Following a file:
  --follow writes to one partition. It identifies files by their content, and
  finds rotated ones such as app.log.1 or app.log-20260131 beside the file or
  its link target, or in a subdirectory. It reads up to 256 MiB from gzip files;
  for more, or for another compressor, set logrotate's delaycompress. It reads
  late writes to the last 16 rotated files, and keeps up to 256 files open
  during an outage.

  It misses a file that exists only while it is stopped or between two polls,
  which are 250 ms apart, and can miss lines written during a copytruncate. It
  fails if the topic is renamed or deleted or the cluster is restored, and
  resumes when you start it again. It also stops at a line that is too large,
  and if it cannot tell which lines a copied or restored topic already has.`,
    examples: [
      "proglog produce hello world",
      "proglog produce < access.log",
      "proglog produce --file photo.jpg --key photo --header type=image/jpeg",
      "proglog produce --topic users --key anna --tombstone",
      "proglog produce --topic jobs --idempotency-key order-42 ship",
      "proglog produce --topic jobs --job-id-field id < orders.jsonl",
      "proglog produce --follow /var/log/nginx/access.log",
      "proglog produce --topic orders --key-separator : < orders.txt",
      "proglog produce --topic orders --schema-registry http://registry:8081 < orders.jsonl",
      "proglog consume --json | proglog produce --json-input --addr other:8400",
    ],
  }).addArgument(mayBeEmpty(
    new Argument(
      "[value...]",
      "record values; if there are none, each line of stdin is a record",
    ),
  ));
  const producer = addOptions(
    addOptions(addClientOptions(command), recordOptions()),
    addOptions(onceOptions(), followOptions()),
  )
    .addOption(logOption().default("default"))
    .addOption(
      topicOption(
        `topic to append to; a key selects the partition, as in Kafka's Java client (default: "default")`,
      ),
    )
    .addOption(partitionOption("with --topic: partition of all records"))
    .addOption(
      commandLineOnly(
        new Option(
          "--tombstone",
          "append a tombstone, which deletes the key of --key from a compacted topic",
        ).conflicts([
          "file",
          "follow",
          "jsonInput",
          "jsonBase64",
          "keySeparator",
        ]),
      ),
    )
    .addOption(
      valueOption(
        "--batch <count>",
        "maximum lines per request; 1 sends each line separately",
        (text) => parseWholeNumber(text, { min: 1, max: 1_000_000 }),
      ).default(BATCH_COUNT_DEFAULT),
    )
    .option(
      "--json-input",
      "read records as JSON objects, as `consume --json`, `kcat -J` or jq prints them",
      false,
    )
    .option(
      "--json-base64",
      "like --json-input, but decode value and key from base64, as the JSON API does",
      false,
    ).addOption(
      commandLineOnly(
        new Option(
          "--keep-partitions",
          'with --topic and --json-input: append each record to the partition in its field "partition"',
        ).conflicts(["partition", "key", "tombstone"]),
      ),
    );
  return addOptions(addRegistryOptions(producer), schemaOptions());
}

/** Declares the options that follow a file. */
function followOptions() {
  return new Command()
    .addOption(
      commandLineOnly(
        new Option(
          "--follow <file>",
          "follow a log file and append each line exactly once, across rotations and restarts",
        ).conflicts(["file", "jsonInput", "jsonBase64"]),
      ),
    )
    .addOption(
      commandLineOnly(
        new Option(
          "--skip-invalid",
          "with --follow: skip lines that are too large and rotated files that are not text, instead of stopping",
        ),
      ),
    )
    .addOption(
      commandLineOnly(
        new Option(
          "--allow-repeats",
          "with --follow: continue even if the topic may already have some of the lines",
        ),
      ),
    );
}

/** Declares the options that append the input only once, which use transactions. */
function onceOptions() {
  const conflicts = ["follow", "tombstone", "keepPartitions"];
  const jobConflicts = ["partition", "idempotencyKey", "idempotencyTtl"];
  return addOptions(
    idempotencyOptions(conflicts),
    jobIdOptions([...conflicts, ...jobConflicts]),
  );
}

async function produce(
  values: string[],
  command: ProduceCommand,
  schemas: Schemas | undefined,
): Promise<void> {
  const options = command.opts();
  checkPartitionOption(command);
  checkSchemaOptions(command, schemas);
  const isJson = options.jsonInput || options.jsonBase64;
  if (options.keepPartitions && (options.topic === undefined || !isJson)) {
    command.error("--keep-partitions requires --topic and --json-input");
  }
  const addsJobs = options.jobId !== undefined ||
    options.jobIdField !== undefined;
  if (options.replace && !addsJobs) {
    command.error("--replace requires --job-id or --job-id-field");
  }
  checkLineOptions(command);
  warnOfUnusedInput(command, values);
  if (options.delay && !addsJobs) {
    // The header of a record holds a due time, which the leader compares with its clock.
    const { readClusterSkewMs } = await import("../../shared/cluster_time.ts");
    const skewMs = await readClusterSkewMs(readClientOptions(command));
    setOption(command, "delay", {
      value: options.delay + skewMs,
      source: "cli",
    });
  }
  const encoder = await openEncoder(command, schemas);
  if (options.idempotencyKey !== undefined) {
    if (options.partition !== undefined) await usePartitionLog(command);
    return await withTargetClient(
      command,
      (client) =>
        produceOnce(client, toSource(values, options, encoder), options),
    );
  }
  if (addsJobs) {
    // The leader applies the delay, on its own clock.
    const { delay: _delay, due: _due, ...withoutDelay } = options;
    const topic = options.topic ?? options.log;
    return await withClient(
      readClientOptions(command),
      async (client, reportOutage) => {
        await checkFirstValueIsNoTopic(client, command, reportOutage);
        await checkDelayApplies(client, options);
        await produceJobs(client, toSource(values, withoutDelay, encoder), {
          ...options,
          topic,
        });
      },
    );
  }
  if (options.idempotencyTtl !== undefined) {
    command.error("--idempotency-ttl requires --idempotency-key");
  }
  if (options.tombstone) {
    return await produceTombstone(values, command, encoder);
  }
  if (options.follow !== undefined) {
    return await follow(options.follow, values, command, encoder);
  }
  await produceRecords(values, command, encoder);
}

/** Returns the encoder of the target's records, or undefined if they need none. */
async function openEncoder(
  command: ProduceCommand,
  schemas: Schemas | undefined,
): Promise<RecordEncoder | undefined> {
  const options = command.opts();
  const { topic, log, keySchema, valueSchema } = options;
  if (!schemas && !keySchema && !valueSchema) return undefined;
  return await withClient(readClientOptions(command), async (client) => {
    const name = topic ?? await findTopicOfLog(client, log);
    return await RecordEncoder.open(client, name, { ...options, schemas });
  });
}

/** Appends the arguments and files, or else the lines of stdin. */
async function produceRecords(
  values: string[],
  command: ProduceCommand,
  encoder: RecordEncoder | undefined,
): Promise<void> {
  const options = command.opts();
  await withProducer(command, async (producer) => {
    const files = options.file ?? [];
    const readsStdin = values.length + files.length === 0;
    const isInteractive = readsStdin && isTerminal("stdin");
    if (isInteractive) {
      printNotice("each line is a record; press Ctrl-D to finish");
    }
    // On a terminal, show progress and a summary instead of thousands of
    // offsets.
    const showsSummary = readsStdin && !isInteractive && isTerminal("stdout") &&
      !options.json;
    const job = new ProduceJob(producer, {
      common: toCommonFields(options),
      keySeparator: options.keySeparator,
      delimiter: options.delimiter,
      batchCountMax: options.batch,
      json: createJsonParser(options, encoder, producer),
      encoder,
      report: showsSummary ? () => undefined : selectReporter(options),
      progress: readsStdin && !isInteractive
        ? createInputProgress()
        : undefined,
    });
    if (readsStdin) {
      await job.appendLines(standardInput());
      if (showsSummary) printLine(job.summary);
      return job.throwIfReportFailed();
    }
    await job.addValues(readValues(values, files));
    await job.finish();
    job.throwIfReportFailed();
  });
}

/** Yields the arguments, and then the contents of the files. */
function* readValues(
  values: readonly string[],
  files: readonly string[],
): Generator<Uint8Array> {
  for (const value of values) yield utf8.encode(value);
  for (const path of files) {
    yield readBytes(path, {
      noun: "file",
      kind: "input",
      sizeRemedy: "split it, because no node accepts a larger record",
    }, LINE_BYTES_MAX);
  }
}

function toSource(
  values: string[],
  options: ProduceValues,
  encoder: RecordEncoder | undefined,
): RecordSource {
  const files = options.file ?? [];
  return {
    values: values.length + files.length === 0
      ? undefined
      : readValues(values, files),
    common: toCommonFields(options),
    keySeparator: options.keySeparator,
    delimiter: options.delimiter,
    json: createJsonParser(options, encoder),
    encoder,
  };
}

async function produceTombstone(
  values: string[],
  command: ProduceCommand,
  encoder: RecordEncoder | undefined,
): Promise<void> {
  const options = command.opts();
  if (!options.key) command.error("--tombstone requires --key");
  if (values.length > 0) {
    command.error("--tombstone cannot be combined with values");
  }
  await withProducer(command, async (producer) => {
    const tombstone = {
      ...toCommonFields(options),
      value: EMPTY_BYTES,
      flags: TOMBSTONE_FLAG,
    };
    const records = await encoder?.encodeForEachKeyVersion(
      tombstone,
      "the tombstone",
    );
    for (const record of records ?? [tombstone]) {
      selectReporter(options)(await producer.send(record));
    }
    await producer.close();
  });
}

/** Runs a task with a producer for the log or the topic that a command names. */
function withProducer(
  command: ProduceCommand,
  run: (producer: JobProducer) => Promise<void>,
): Promise<void> {
  const { log, topic, partition, keepPartitions } = command.opts();
  return withTargetClient(command, async (client) =>
    run(
      topic === undefined
        ? client.producer({ log })
        : keepPartitions
        ? await ImportProducer.open(client, topic)
        : client.topic(topic).producer(
          partition === undefined ? {} : { partition },
        ),
    ));
}

/** Runs a task with a client, and warns if --log names only a part of a topic. */
function withTargetClient(
  command: ProduceCommand,
  run: (client: ProglogClient, reportOutage: OutageReporter) => Promise<void>,
): Promise<void> {
  const { log, topic, follow } = command.opts();
  const advice = {
    log: topic === undefined ? unlessPartition(command, log) : undefined,
    command: `${follow ? "tail -F FILE | " : ""}proglog produce --topic ${log}`,
  };
  return withClient(
    readClientOptions(command),
    async (client, reportOutage) => {
      await checkFirstValueIsNoTopic(client, command, reportOutage);
      await checkDelayApplies(client, command.opts());
      await withTopicWarning(client, advice, () => run(client, reportOutage));
    },
  );
}

async function follow(
  file: string,
  values: string[],
  command: ProduceCommand,
  encoder: RecordEncoder | undefined,
): Promise<void> {
  const options = command.opts();
  if (values.length > 0) {
    command.error("--follow cannot be combined with values");
  }
  const { followFile } = await import("./follow/produce_follow.ts");
  await usePartitionLog(command);
  const stop = new AbortController();
  const removeSignalHandler = onSignal(
    ["SIGINT", "SIGTERM"],
    () => stop.abort(),
  );
  try {
    await withTargetClient(
      command,
      (client, reportOutage) =>
        followFile(client, {
          file,
          log: options.log,
          common: toCommonFields(options),
          keySeparator: options.keySeparator,
          json: undefined,
          encoder,
          delimiter: options.delimiter,
          batchCountMax: options.batch,
          report: selectReporter(options),
          reportOutage,
          skipInvalid: options.skipInvalid,
          allowRepeats: options.allowRepeats,
          timeoutMs: options.timeout,
          signal: stop.signal,
        }),
    );
  } finally {
    removeSignalHandler();
  }
}

function selectReporter(
  { json, topic }: ProduceValues,
): (acknowledgement: Acknowledgement) => void {
  const print = json ? printRangeJson : printRange;
  return (acknowledgement) => {
    if (!("offset" in acknowledgement)) {
      toRanges(acknowledgement.offsets).forEach(print);
    } else if (topic !== undefined) print(acknowledgement);
    else {
      print({
        offset: acknowledgement.offset,
        count: acknowledgement.count,
      });
    }
  };
}

function createJsonParser(
  options: ProduceValues,
  encoder: RecordEncoder | undefined,
  producer?: JobProducer,
): JsonRecordParser | undefined {
  if (!options.jsonInput && !options.jsonBase64) return undefined;
  let hasReported = false;
  return new JsonRecordParser({
    isBase64: options.jsonBase64,
    hasEncoder: encoder !== undefined,
    warn: printNotice,
    onRecord(record, { partition, isOrigin }): void {
      if (producer instanceof ImportProducer) {
        return producer.place(record, partition);
      }
      // --partition overrides the field explicitly.
      if (partition === undefined || options.partition !== undefined) return;
      if (!isOrigin) {
        throw new ProglogError(
          "invalid_argument",
          'Cannot use the field "partition" without --topic and --keep-partitions',
        );
      }
      if (hasReported) return;
      hasReported = true;
      printNotice(
        "the records get new partitions; to keep theirs, pass --topic and --keep-partitions",
      );
    },
  });
}

/**
 * Creates a progress bar, which estimates the remaining time if stdin is a
 * file.
 */
function createInputProgress(): Progress {
  const inputBytes = getRedirectedFileSize("stdin");
  return new Progress(
    "records",
    inputBytes === undefined ? undefined : { inputBytes },
  );
}

/** Returns the range of each partition. A batch has consecutive offsets in each. */
function toRanges(offsets: readonly PartitionOffset[]): OffsetRange[] {
  const groups = Map.groupBy(offsets, ({ partition }) => partition);
  return [...groups.values()]
    .map((group) => ({ ...group[0]!, count: group.length }))
    .sort((a, b) => a.partition - b.partition);
}

function printRange(range: OffsetRange): void {
  printLine(formatPosition(range));
}

function printRangeJson({ partition, offset, count }: OffsetRange): void {
  printJson({ ...(partition !== undefined && { partition }), offset, count });
}
