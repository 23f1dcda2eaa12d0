/**
 * `proglog produce`: appends arguments, files or the lines of stdin to a log.
 * Offsets are printed only after they are acknowledged.
 */
import {
  getRedirectedFileSize,
  isTerminal,
  standardInput,
} from "../../../net/os/terminal.ts";
import {
  addOptions,
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import { readBytes } from "../../../net/os/files.ts";
import { onSignal } from "../../../net/os/process.ts";
import type { Accepted } from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import { followFile } from "./follow/produce_follow.ts";
import { LINE_BYTES_MAX, ProduceJob } from "./produce_job.ts";
import { recordOptions, toCommonFields } from "./produce_options.ts";
import { Progress } from "../../terminal/progress.ts";
import { JsonRecordParser } from "./record_json.ts";
import { parseWholeNumber } from "../../text/units.ts";

const BATCH_COUNT_DEFAULT = 1_000;
const utf8 = new TextEncoder();

/** Creates the `proglog produce` command. */
export function produceCommand(): AnyCommand {
  return declareProduceCommand().action((values: string[], _, cmd) =>
    produce(values, cmd)
  );
}

type ProduceValues = OptionsOf<typeof declareProduceCommand>;
type ProduceCommand = CommandWith<ProduceValues>;

function declareProduceCommand() {
  const command = defineCommand("produce", {
    summary: "append records: the arguments, or each line of stdin",
    examples: [
      "proglog produce hello world",
      "proglog produce < access.log",
      "proglog produce --file photo.jpg --key photo --header type=image/jpeg",
      "proglog produce --log users --key anna --tombstone",
      "proglog produce --follow /var/log/nginx/access.log",
      "proglog produce --key-separator : < users.txt",
      "proglog consume --json | proglog produce --json-input --addr other:8400",
    ],
  }).argument(
    "[value...]",
    "record values; if there are none, each line of stdin is a record",
  );
  return addOptions(addClientOptions(command), recordOptions())
    .option("--log <name>", "log to append to", "default")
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
          "--tombstone",
          "append a tombstone, which deletes the key of --key from a compacted log",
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
      "read records as JSON objects, as `consume --json` or jq prints them",
      false,
    )
    .option(
      "--json-base64",
      "like --json-input, for the older output without append_time_ms, in which value and key are base64",
      false,
    );
}

async function produce(
  values: string[],
  command: ProduceCommand,
): Promise<void> {
  const options = command.opts();
  if (options.tombstone) return await produceTombstone(values, command);
  if (options.follow !== undefined) {
    return await follow(options.follow, values, command);
  }
  await withClient(readClientOptions(command), async (client) => {
    const producer = client.producer({ log: options.log });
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
      json: createJsonParser(options),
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
    await job.addValues(function* () {
      for (const value of values) yield utf8.encode(value);
      for (const path of files) {
        yield readBytes(path, { noun: "file", kind: "input" }, LINE_BYTES_MAX);
      }
    }());
    await job.finish();
    job.throwIfReportFailed();
  });
}

async function produceTombstone(
  values: string[],
  command: ProduceCommand,
): Promise<void> {
  const options = command.opts();
  if (!options.key) command.error("--tombstone requires --key");
  if (values.length > 0) {
    command.error("--tombstone cannot be combined with values");
  }
  await withClient(readClientOptions(command), async (client) => {
    await using producer = client.producer({ log: options.log });
    const record = { ...toCommonFields(options), tombstone: true } as const;
    selectReporter(options)(await producer.send(record));
  });
}

async function follow(
  file: string,
  values: string[],
  command: ProduceCommand,
): Promise<void> {
  const options = command.opts();
  if (values.length > 0) {
    command.error("--follow cannot be combined with values");
  }
  const stop = new AbortController();
  const removeSignalHandler = onSignal(
    ["SIGINT", "SIGTERM"],
    () => stop.abort(),
  );
  try {
    await withClient(
      readClientOptions(command),
      (client) =>
        followFile(client, {
          file,
          log: options.log,
          common: toCommonFields(options),
          keySeparator: options.keySeparator,
          json: undefined,
          delimiter: options.delimiter,
          batchCountMax: options.batch,
          report: selectReporter(options),
          timeoutMs: options.timeout,
          signal: stop.signal,
        }),
    );
  } finally {
    removeSignalHandler();
  }
}

function selectReporter({ json }: ProduceValues) {
  return json ? printAcceptedJson : printOffsets;
}

function createJsonParser(
  options: ProduceValues,
): JsonRecordParser | undefined {
  const { jsonInput, jsonBase64 } = options;
  return jsonInput || jsonBase64
    ? new JsonRecordParser({ isBase64: jsonBase64, warn: printNotice })
    : undefined;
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

function printOffsets({ offset, count }: Accepted): void {
  printLine(count === 1 ? `${offset}` : `${offset}..${offset + count - 1}`);
}

function printAcceptedJson({ offset, count }: Accepted): void {
  printJson({ offset, count });
}
