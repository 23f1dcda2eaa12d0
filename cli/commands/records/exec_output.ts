/**
 * The option --to of `work --exec` and `consume --exec`, which stores the output of a
 * command in the transaction that acknowledges its input.
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { ATOMIC_WRITE_BYTES_MAX } from "../../../core/limits.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import { formatMiB } from "../../../core/text/units.ts";
import type {
  ProglogClient,
  RecordFields,
  TransactionAppend,
} from "../../../net/client/mod.ts";
import type { ShellResult } from "../../../net/os/shell.ts";
import { REQUEST_RECORDS_MAX } from "../../../net/rpc/log_messages.ts";
import { commandLineOnly, valueOption } from "../../options/options.ts";
import { printNotice } from "../../terminal/output.ts";
import { parseText } from "../../text/units.ts";
import type { CommandWith } from "../../options/commander.ts";
import type { Schemas } from "../../schemas/types.ts";
import type { StoredRecord } from "./record_decoder.ts";
import { type EncodingOptions, RecordEncoder } from "./record_encoder.ts";
import { isBlank } from "./record_json.ts";
import { checkSchemaOptions, type SchemaValues } from "./schema_options.ts";
import type { Line } from "./line_splitter.ts";
import { detectLayout } from "./text_input.ts";

/** The log or the topic that receives the output of commands. */
export interface OutputTarget extends OutputSource {
  /** The topic whose subjects apply, if the target is one of its partitions. */
  readonly owner?: string;
  /** The topic or the log of the input, for records that do not name their topic. */
  readonly sourceName: string;
  /** The encoder of the output, if there is a schema registry. */
  readonly encoder?: RecordEncoder | undefined;
}

/** A log or a topic. */
type OutputSource = Pick<TransactionAppend, "log" | "topic">;

/** The options of `runShell` that capture as much output as a transaction can hold. */
export const CAPTURE_OUTPUT = { outputBytesMax: ATOMIC_WRITE_BYTES_MAX };

/** Creates the option `--to <topic>`. */
export function outputOption() {
  return commandLineOnly(valueOption(
    "--to <topic>",
    "with --exec: append each line that a successful command prints to this topic, exactly once",
    parseText,
  ));
}

/**
 * Returns the target with this name. Throws `not_found`, so that no command runs
 * whose output has no destination. Warns if the target overlaps `source`.
 */
export async function findOutputTarget(
  client: ProglogClient,
  name: string,
  source: OutputSource,
): Promise<OutputTarget> {
  const { topic = name } = await client.logs.describe(name);
  // A log can be a partition of the topic on the other side.
  const feedsItself = source.log === undefined
    ? source.topic === topic
    : source.log === name ||
      (source.log.startsWith(`${name}/`) &&
        (await client.logs.describe(source.log)).topic === name);
  if (feedsItself) {
    printNotice(
      `--to ${name} appends to the input of this command, so its output is processed again, possibly without end`,
    );
  }
  const sourceName = source.topic ?? source.log ?? DEFAULT_LOG;
  try {
    await client.topics.describe(name);
    return { topic: name, sourceName };
  } catch (error) {
    // A log that is not a topic is a partition of one.
    if (isProglogError(error, "not_found")) {
      return { log: name, owner: topic, sourceName };
    }
    throw error;
  }
}

/**
 * Adds the encoder of its topic to a target, if there is a registry. Throws if no value may
 * be written, so that no command runs in vain.
 */
export async function withEncoder(
  client: ProglogClient,
  target: OutputTarget,
  options: EncodingOptions,
): Promise<OutputTarget> {
  if (options.schemas === undefined) return target;
  const topic = target.topic ?? target.owner!;
  const encoder = await RecordEncoder.open(client, topic, options);
  encoder.throwIfValuesAreRefused();
  return { ...target, encoder };
}

/** Exits with a usage error if a command selects a schema for output that it lacks. */
export function checkOutputSchemas(
  command: CommandWith<SchemaValues & { to?: string | undefined }>,
  schemas: Schemas | undefined,
): void {
  const { to, keySchema, valueSchema } = command.opts();
  if (to === undefined && (keySchema ?? valueSchema) !== undefined) {
    command.error(
      "--key-schema and --value-schema require --to: a record that is read names its own schema",
    );
  }
  checkSchemaOptions(command, schemas);
}

/** The output of the commands of one transaction. */
export class CommandOutput {
  readonly #target: OutputTarget;
  readonly #records: RecordFields[] = [];
  #sizeBytes = 0;

  constructor(target: OutputTarget) {
    this.#target = target;
  }

  /** The appends that store the output in the target. */
  get appends(): TransactionAppend[] {
    const records = this.#records;
    const { owner: _owner, encoder: _encoder, sourceName: _source, ...target } =
      this.#target;
    return records.length === 0 ? [] : [{ ...target, records }];
  }

  /**
   * Adds a record for each line that a command printed, splitting lines like
   * `proglog produce`. The records get the key of `source`. Throws `too_large` or
   * `invalid_argument`, or the error of the registry.
   */
  async add(
    { output = EMPTY_BYTES }: ShellResult,
    source?: StoredRecord & { readonly topic?: string },
  ): Promise<void> {
    if (output === "too_large") throw outputTooLargeError();
    const { encoder, sourceName } = this.#target;
    const keyed =
      source && await encoder?.inheritKey(source, source.topic ?? sourceName) ||
      { key: source?.key ?? EMPTY_BYTES };
    let number = 0;
    for (const { bytes, start, end } of splitLines(output)) {
      const value = bytes.subarray(start, end);
      number += 1;
      if (encoder?.encodesValues && isBlank(value)) continue;
      const plain = { ...keyed, value };
      const subject = `line ${number} of the command's output`;
      const record = await encoder?.encode(plain, subject) ?? plain;
      this.#sizeBytes += (record.key?.length ?? 0) + record.value.length;
      const count = this.#records.push(record);
      if (
        this.#sizeBytes > ATOMIC_WRITE_BYTES_MAX || count > REQUEST_RECORDS_MAX
      ) throw outputTooLargeError();
    }
  }
}

function* splitLines(output: Uint8Array): Generator<Line> {
  const { bomBytes, newSplitter } = detectLayout(output, undefined);
  const splitter = newSplitter();
  yield* splitter.split(output.subarray(bomBytes));
  yield* splitter.end();
}

function outputTooLargeError(): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot store the output of the command: it exceeds ${
      formatMiB(ATOMIC_WRITE_BYTES_MAX)
    } or ${REQUEST_RECORDS_MAX} lines`,
    { details: { kind: "exec_output" } },
  );
}
