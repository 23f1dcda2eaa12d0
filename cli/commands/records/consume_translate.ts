/**
 * `proglog consume --translate`: passes each value through a command, and prints the
 * record with the command's output as its value. The command gets the stored bytes, also
 * with a schema registry, because it takes the place of the decoder.
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import {
  decodeRecord,
  RecordCursor,
} from "../../../core/log/record/record_walk.ts";
import { formatMiB } from "../../../core/text/units.ts";
import { describeExit, type ShellResult } from "../../../net/os/shell.ts";
import type { Shutdown } from "../../shared/shutdown.ts";
import { type ExecResult, runForRecords } from "./consume_exec.ts";
import {
  isEmptyTombstone,
  type PrintableBatch,
  type Printer,
} from "./record_printer.ts";
import { splitBatch } from "./split_batch.ts";

/** Maximum size of a translated value. */
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;
const NEWLINE = 10;

/** Describes how to run the --translate command. */
export interface TranslateOptions {
  readonly command: string;
  readonly printer: Printer;
  readonly shutdown: Omit<Shutdown, "kill"> & Partial<Shutdown>;
}

/**
 * Translates and prints the records that the printer selects, and yields a result
 * for each. Stops after the first failure, whose record is not printed.
 */
export async function* translateBatch(
  batch: PrintableBatch,
  options: TranslateOptions,
): AsyncGenerator<ExecResult, void, undefined> {
  const { printer } = options;
  for (const single of splitBatch(batch, 1)) {
    if (!await printer.selectsFirst(single)) continue;
    const translated = await translateRecord(single, options);
    const processed = { nextOffset: offsetAfter(single), count: 1 };
    if (translated instanceof ProglogError) {
      return yield { ...processed, failure: translated };
    }
    await printer.print(translated);
    yield { ...processed, failure: undefined };
  }
}

/**
 * Translates and prints batches that are read without a cursor. Returns true once a
 * limit of the printer is reached or the shutdown has begun. Throws if a command fails.
 */
export async function printTranslated(
  batches: readonly PrintableBatch[],
  options: TranslateOptions,
): Promise<boolean> {
  for (const batch of batches) {
    for await (const { failure } of translateBatch(batch, options)) {
      if (options.shutdown.stop.aborted) return true;
      if (failure !== undefined) throw failure;
    }
    if (options.printer.isFinishedAt(batch)) return true;
  }
  return false;
}

/** Returns a batch of one record with its value translated, or the command's failure. */
async function translateRecord(
  single: PrintableBatch,
  { command, printer, shutdown }: TranslateOptions,
): Promise<PrintableBatch | ProglogError> {
  const cursor = new RecordCursor(single.records);
  cursor.next();
  if (isEmptyTombstone(cursor)) return single;
  const result = await runForRecords(command, single, {
    ...shutdown,
    outputBytesMax: OUTPUT_BYTES_MAX,
  });
  const { code, wasTerminated, output = EMPTY_BYTES } = result;
  if (code !== 0 || wasTerminated || output === "too_large") {
    return translationError(result, single);
  }
  // Every format except --raw has its own separator.
  const value = output.at(-1) === NEWLINE && !printer.isRaw
    ? output.subarray(0, -1)
    : output;
  const record = {
    ...decodeRecord(single.records, 0),
    flags: cursor.flags,
    value,
  };
  return { ...single, records: encodeRecords([record]), isTranslated: true };
}

function translationError(
  result: ShellResult,
  { topic, partition, baseOffset }: PrintableBatch,
): ProglogError {
  const place = (partition === undefined ? "" : ` of partition ${partition}`) +
    (topic === undefined ? "" : ` of topic ${topic}`);
  const reason = result.output === "too_large"
    ? `printed more than ${formatMiB(OUTPUT_BYTES_MAX)}`
    : describeExit(result);
  return new ProglogError(
    "cancelled",
    `Cannot translate the record at offset ${baseOffset}${place}: the command ${reason}`,
    { details: { kind: "translate" } },
  );
}
