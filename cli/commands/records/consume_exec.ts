/**
 * `proglog consume --cursor --exec`: runs a command for each record or batch,
 * with the records on stdin. Exit code 0 marks them as processed.
 */
import { ProglogError } from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import {
  describeExit,
  isStartFailure,
  runShell,
  type ShellOptions,
  type ShellResult,
} from "../../../net/os/shell.ts";
import type { RecordDecoder } from "./record_decoder.ts";
import type { PrintableBatch, Printer } from "./record_printer.ts";
import { recordVariables } from "./record_variables.ts";
import { splitBatch } from "./split_batch.ts";
import type { Shutdown } from "../../shared/shutdown.ts";

/** Describes how to run the --exec command. */
export interface ExecOptions {
  readonly command: string;
  /**
   * Maximum number of records per run. If undefined, each run receives the
   * value of one record.
   */
  readonly batchCountMax: number | undefined;
  readonly printer: Printer;
  readonly shutdown?: Shutdown;
}

/** The result of one run of the command. */
export interface ExecResult {
  /** The offset after the last record of the run. */
  readonly nextOffset: number;
  /** The number of records in the run. */
  readonly count: number;
  /**
   * The error if the command failed, in which case its records must not be
   * acknowledged.
   */
  readonly failure: ProglogError | undefined;
}

/**
 * Runs the command for the records of a batch in order, and yields each result.
 * Stops after the first failure.
 */
export async function* execForBatch(
  batch: PrintableBatch,
  { command, batchCountMax, printer, shutdown }: ExecOptions,
): AsyncGenerator<ExecResult, void, undefined> {
  for (const subBatch of splitBatch(batch, batchCountMax ?? 1)) {
    const { count } = subBatch;
    const nextOffset = offsetAfter(subBatch);
    const result = await runForRecords(command, subBatch, {
      ...(shutdown && { terminate: shutdown.terminate, kill: shutdown.kill }),
      ...(batchCountMax !== undefined &&
        { input: await printer.render([subBatch]) }),
    }, printer.decoder);
    const hasSucceeded = result.code === 0 && !result.wasTerminated;
    const failure = hasSucceeded
      ? undefined
      : commandFailedError(result, { ...subBatch, lastOffset: nextOffset - 1 });
    yield { nextOffset, count, failure };
    if (failure !== undefined) return;
  }
}

/**
 * Runs a command for a batch. By default, its input is the value of the first record, as
 * JSON if `decoder` can decode it.
 */
export async function runForRecords(
  command: string,
  { topic, partition, baseOffset: offset, count, records }: PrintableBatch,
  options: Partial<ShellOptions>,
  decoder?: RecordDecoder,
): Promise<ShellResult> {
  const first = decodeRecord(records, 0);
  const place = { topic, partition, offset };
  const { key, value } = await decoder?.toText(first, place) ?? first;
  const isTombstone = first.tombstone === true;
  // Do not detach the command from the terminal: it may prompt for input, as
  // psql does.
  return await runShell(command, {
    input: value,
    env: recordVariables({ ...place, count, key, isTombstone }),
    ...options,
  });
}

/** Returns the error for a command that failed for a range of records. */
export function commandFailedError(
  result: ShellResult,
  { partition, baseOffset, lastOffset }:
    & Pick<PrintableBatch, "partition" | "baseOffset">
    & { readonly lastOffset: number },
): ProglogError {
  const place = partition === undefined ? "" : ` of partition ${partition}`;
  const offsetRange = lastOffset === baseOffset
    ? `offset ${baseOffset}`
    : `offsets ${baseOffset} to ${lastOffset}`;
  const exitDescription = result.wasTerminated
    ? "was terminated"
    : describeExit(result);
  return new ProglogError(
    "cancelled",
    `The command ${exitDescription} at ${offsetRange}${place}; the cursor stays at offset ${baseOffset}`,
    { details: isStartFailure(result) ? { kind: "exec" } : {} },
  );
}
