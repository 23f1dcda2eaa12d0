/**
 * `proglog consume --cursor --exec --to`: runs a command for each record or batch,
 * and commits its output together with the cursor.
 */
import { ATOMIC_WRITE_PARTS_MAX } from "../../../core/limits.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import type {
  LogRecord,
  TransactionAppend,
  TransformHandler,
  TransformOptions,
} from "../../../net/client/mod.ts";
import { runShell, type ShellResult } from "../../../net/os/shell.ts";
import { commandFailedError, type ExecOptions } from "./consume_exec.ts";
import {
  CAPTURE_OUTPUT,
  CommandOutput,
  type OutputTarget,
} from "./exec_output.ts";
import type { PrintableBatch } from "./record_printer.ts";
import { recordVariables } from "./record_variables.ts";

type InputRecord = LogRecord & { readonly partition?: number };

/** A function that runs a transform of a log or a topic. */
type Transform = (
  options: Pick<TransformOptions, "recordsMax" | "signal" | "onCommit">,
  handler: TransformHandler<InputRecord>,
) => Promise<void>;

/** The command of a transform, its target, and when to stop. */
export interface TransformTask extends ExecOptions {
  readonly target: OutputTarget;
  readonly countMax: number;
  readonly stop: AbortSignal;
}

/** Transforms records until it is stopped, `countMax` is reached or a command fails. */
export async function transformUntilStopped(
  transform: Transform,
  task: TransformTask,
): Promise<void> {
  const { batchCountMax = 1, stop } = task;
  for (let remaining = task.countMax; remaining > 0 && !stop.aborted;) {
    const recordsMax = Math.min(
      batchCountMax,
      remaining,
      ATOMIC_WRITE_PARTS_MAX,
    );
    // A batch is committed as a whole, so the last records need smaller batches.
    const nearEnd = new AbortController();
    const onCommit = (count: number): void => {
      remaining -= count;
      if (remaining < recordsMax) nearEnd.abort();
    };
    const signal = AbortSignal.any([stop, nearEnd.signal]);
    await transform(
      { recordsMax, signal, onCommit },
      (records) => processBatch(records, task),
    );
  }
}

/** Returns the output of a batch. As without --to, each run gets one partition's records. */
async function processBatch(
  records: readonly InputRecord[],
  task: TransformTask,
): Promise<TransactionAppend[]> {
  const output = new CommandOutput(task.target);
  const runs = Map.groupBy(records, ({ partition }) => partition);
  for (const run of runs.values()) {
    const source = task.batchCountMax === undefined ? run[0] : undefined;
    await output.add(await runCommand(run, task), source);
  }
  return output.appends;
}

async function runCommand(
  records: readonly InputRecord[],
  { command, batchCountMax, printer, shutdown }: TransformTask,
): Promise<ShellResult> {
  const first = records[0]!;
  const { partition, offset, tombstone } = first;
  const { key, value } =
    await printer.decoder?.toText(first, { partition, offset }) ?? first;
  const isBatch = batchCountMax !== undefined;
  const result = await runShell(command, {
    ...CAPTURE_OUTPUT,
    ...(shutdown && { terminate: shutdown.terminate, kill: shutdown.kill }),
    input: isBatch ? await printer.render(records.map(toBatch)) : value,
    env: recordVariables({
      partition,
      offset,
      count: records.length,
      key,
      isTombstone: tombstone === true,
    }),
  });
  const hasFailed = result.code !== 0 || result.wasTerminated;
  // A command that prints too much fails because its stdout is closed.
  if (hasFailed && result.output !== "too_large") {
    throw commandFailedError(result, {
      partition,
      baseOffset: offset,
      lastOffset: records.at(-1)!.offset,
    });
  }
  return result;
}

function toBatch(record: InputRecord): PrintableBatch {
  const { partition, offset: baseOffset, appendTimeMs } = record;
  return {
    partition,
    baseOffset,
    appendTimeMs,
    count: 1,
    records: encodeRecords([record]),
  };
}
