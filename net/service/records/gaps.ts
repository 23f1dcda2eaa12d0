/**
 * Adapts reads of a log with gaps, from compaction or aborts, to the API. The
 * responses of a stream cover consecutive ranges of offsets, gaps included, so
 * that a client can still detect a lost response.
 */
import { ProglogError } from "../../../core/errors.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import {
  countBelow,
  offsetAfter,
  recordOffset,
  sliceOffsets,
} from "../../../core/log/record/batch_offsets.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import type { ServedLog } from "../replica.ts";
import type { FetchResponse, RecordBatch } from "../types.ts";
import { batchRecords, emptyBatch } from "./record_batch.ts";

/** Maximum number of offsets in a batch, because an offset delta has 32 bits. */
const BATCH_OFFSETS_MAX = 2 ** 32;

/** A batch and, unless its offsets are consecutive, the range that it covers. */
export type CoveringBatch = Pick<FetchResponse, "batch" | "selection">;

/** Returns the error for a reader that does not accept gaps, and has reached one. */
export function gapError(from: number): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot read offset ${from} with this client: the topic has a gap there, from compaction or an aborted transaction; set accepts_gaps in the request`,
    { details: { kind: "gaps_not_accepted" } },
  );
}

/**
 * Returns the offset at which a read that was meant to stop at `end` must stop.
 * Compaction may have removed a record before `end` in favor of one after it. A
 * reader that stopped between the two would see neither, and lose the key.
 */
export function extendEnd(log: ServedLog, end: Offset): Offset {
  return log.mayHaveGaps ? offset(Math.max(end, log.packedOffset)) : end;
}

/**
 * Shortens a chunk to at most `countMax` records, and to the range of offsets
 * that one response can cover.
 */
export function limitChunk(chunk: RecordBatch, countMax: number): RecordBatch {
  const count = Math.min(
    countMax,
    countBelow(chunk, chunk.baseOffset + BATCH_OFFSETS_MAX),
  );
  if (count === chunk.count) return chunk;
  const { buffer, recordsStart, appendTimeMs, laterTimes = [] } = chunk;
  return {
    ...sliceOffsets(chunk, { start: 0, end: count }),
    appendTimeMs,
    laterTimes: laterTimes.filter(({ first }) => first < count),
    buffer: buffer.subarray(0, skipRecords(buffer, recordsStart, count)),
    recordsStart,
  };
}

/** Reports whether a chunk that was read at `from` skips any offset. */
export function hasGaps(chunk: RecordBatch, from: number): boolean {
  return chunk.baseOffset !== from || chunk.offsetDeltas !== undefined;
}

/**
 * Extends each batch backward over the gap before it, so that the batches cover
 * every offset from `from` on.
 */
export function* coverGaps(
  batches: Iterable<RecordBatch>,
  from: number,
): Generator<CoveringBatch> {
  let baseOffset = from;
  for (const batch of batches) {
    const resumeOffset = offsetAfter(batch);
    if (batch.count > 0 && resumeOffset - baseOffset > BATCH_OFFSETS_MAX) {
      yield coverGap({ from: baseOffset, end: batch.baseOffset });
      baseOffset = batch.baseOffset;
    }
    if (hasGaps(batch, baseOffset)) {
      const offsetDeltas = Array.from(
        { length: batch.count },
        (_, index) => recordOffset(batch, index) - baseOffset,
      );
      const scannedBytes = batchRecords(batch).length;
      yield {
        batch: { ...batch, baseOffset, offsetDeltas },
        selection: { offsetDeltas, resumeOffset, scannedBytes },
      };
    } else yield { batch };
    baseOffset = resumeOffset;
  }
}

/** Returns a batch without records that covers a gap. */
export function coverGap(
  { from, end }: { readonly from: number; readonly end: number },
): CoveringBatch {
  return {
    batch: emptyBatch(from),
    selection: { offsetDeltas: [], resumeOffset: end, scannedBytes: 0 },
  };
}
