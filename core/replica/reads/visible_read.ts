/**
 * Reads a range of a log without its aborted records, which appear as gaps. Segments
 * still hold those records, so each run between two aborted ranges is read separately.
 */
import { concatBytes } from "../../bytes/bytes.ts";
import type { Range } from "../../cluster/transactions/types.ts";
import { type Cold, isCold } from "../../cold_read.ts";
import { isProglogError } from "../../errors.ts";
import { offset } from "../../ids.ts";
import { offsetAfter, recordOffset } from "../../log/record/batch_offsets.ts";
import type {
  AppendTimeChange,
  CommittedReadRequest,
} from "../../log/read/record_run.ts";
import { BatchBuilder, type PackedBatch } from "../../pack/batch_builder.ts";

/** Maximum number of runs in one result, which bounds the work of a read. */
const RUNS_MAX = 32;
/** Maximum number of offsets in one result, because an offset delta has 32 bits. */
const OFFSETS_MAX = 2 ** 32;

/** The stored records of one log, and the ranges that were not aborted. */
export interface StoredLog {
  /** See `Transactions.findVisible`. */
  findVisible(from: number): Range;
  /** Reads records whatever their outcome. An empty result starts after a gap. */
  read(request: CommittedReadRequest): PackedBatch | undefined | Cold;
}

/** Reads the records of a range that were not aborted. The range must be within the log. */
export function readVisible(
  log: StoredLog,
  request: CommittedReadRequest,
): PackedBatch | undefined | Cold {
  const first = readRun(log, request);
  if (first === undefined || isCold(first)) return first;
  // A Kafka fetch combines reads itself, without copying compressed batches.
  if (request.gaps !== "span" || request.keepsBatch) return first;
  const endOffset = offset(
    Math.min(request.endOffset, request.offset + OFFSETS_MAX),
  );
  const runs = [first];
  let bytesMax = request.bytesMax - getRecords(first).length;
  while (runs.length < RUNS_MAX && bytesMax > 0) {
    const end = offsetAfter(runs.at(-1)!);
    const { from } = log.findVisible(end);
    if (from === end || from >= endOffset) break;
    const rest = { offset: offset(from), endOffset, bytesMax };
    const run = tryReadRun(log, { ...request, ...rest });
    if (run === undefined) break;
    runs.push(run);
    bytesMax -= getRecords(run).length;
  }
  return runs.length === 1 ? first : joinRuns(runs, request);
}

/** Reads from the first visible record up to the next aborted range. */
function readRun(
  log: StoredLog,
  request: CommittedReadRequest,
): PackedBatch | undefined | Cold {
  const { endOffset } = request;
  for (let from = request.offset;;) {
    const visible = log.findVisible(from);
    if (visible.from >= endOffset) return new BatchBuilder(request).finish();
    const batch = log.read({
      ...request,
      offset: offset(visible.from),
      endOffset: offset(Math.min(visible.end, endOffset)),
    });
    if (batch === undefined || isCold(batch) || batch.count > 0) return batch;
    from = batch.baseOffset;
  }
}

/** Reads a further run. Returns undefined unless it has records that fit and are warm. */
function tryReadRun(
  log: StoredLog,
  request: CommittedReadRequest,
): PackedBatch | undefined {
  try {
    const run = readRun(log, request);
    if (run === undefined || isCold(run)) return undefined;
    if (run.count > 0 && getRecords(run).length <= request.bytesMax) return run;
    request.buffers?.giveBack(run.buffer.buffer);
  } catch (error) {
    // The earlier runs are valid. The next read starts here and reports the error.
    if (!isProglogError(error)) throw error;
  }
  return undefined;
}

/** Copies runs into one batch, and returns their buffers to the pool. */
function joinRuns(
  runs: readonly PackedBatch[],
  { headroomBytes, appendTimes, buffers }: CommittedReadRequest,
): PackedBatch {
  const { baseOffset, appendTimeMs } = runs[0]!;
  const offsetDeltas: number[] = [];
  const laterTimes: AppendTimeChange[] = [];
  for (const run of runs) {
    const first = offsetDeltas.length;
    const previousMs = laterTimes.at(-1)?.appendTimeMs ?? appendTimeMs;
    if (appendTimes === "all" && run.appendTimeMs !== previousMs) {
      laterTimes.push({ first, appendTimeMs: run.appendTimeMs });
    }
    for (const change of run.laterTimes) {
      laterTimes.push({ ...change, first: first + change.first });
    }
    for (let index = 0; index < run.count; index++) {
      offsetDeltas.push(recordOffset(run, index) - baseOffset);
    }
  }
  const headroom = new Uint8Array(headroomBytes);
  const buffer = concatBytes([headroom, ...runs.map(getRecords)]);
  for (const run of runs) buffers?.giveBack(run.buffer.buffer);
  return {
    baseOffset,
    count: offsetDeltas.length,
    appendTimeMs,
    laterTimes,
    offsetDeltas,
    buffer,
    recordsStart: headroomBytes,
  };
}

function getRecords({ buffer, recordsStart }: PackedBatch): Uint8Array {
  return buffer.subarray(recordsStart);
}
