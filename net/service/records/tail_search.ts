/**
 * Finds the start of the last N records of a log with gaps. Offsets do not give
 * the number of records there, so the records are counted, in ranges of
 * doubling length from the end of the log.
 */
import { type Offset, offset } from "../../../core/ids.ts";
import {
  offsetAfter,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { type ReadContext, readWhenWarm } from "../cold_reads.ts";
import type { ServedLog } from "../replica.ts";
import type { RecordBatch } from "../types.ts";

/** The target size of one read. */
const READ_BYTES = 256 * 1024;

/** The log to search, and the means to pause and cancel the search. */
export interface TailSearch extends ReadContext {
  readonly log: ServedLog;
  readonly timeSlicer: Pick<TimeSlicer, "yieldIfDue">;
}

interface OffsetRange {
  readonly from: number;
  readonly end: number;
}

/**
 * Returns the offset of the first of the last `count` records, or the lowest
 * offset if the log has fewer. Throws like `ServedLog.read`.
 */
export async function findTailOffset(
  search: TailSearch,
  count: number,
): Promise<Offset> {
  const { log } = search;
  let end: number = log.stableOffset;
  let remaining = count;
  if (remaining === 0) return offset(end);
  for (let length = count; end - log.lowestOffset > remaining; length *= 2) {
    const range = { from: Math.max(end - length, log.lowestOffset), end };
    let found = 0;
    for await (const batch of readRange(search, range)) found += batch.count;
    if (found >= remaining) return await skip(search, range, found - remaining);
    remaining -= found;
    end = range.from;
  }
  return log.lowestOffset;
}

/** Returns the offset of the record that follows the first `count` of a range. */
async function skip(
  search: TailSearch,
  range: OffsetRange,
  count: number,
): Promise<Offset> {
  let remaining = count;
  for await (const batch of readRange(search, range)) {
    if (remaining < batch.count) return offset(recordOffset(batch, remaining));
    remaining -= batch.count;
  }
  // The records were compacted or deleted after they were counted.
  return offset(Math.max(range.end, search.log.lowestOffset));
}

/** Yields the records of a range, except those that are deleted meanwhile. */
async function* readRange(
  search: TailSearch,
  range: OffsetRange,
): AsyncGenerator<RecordBatch> {
  const { log, timeSlicer, signal } = search;
  for (let from = range.from; from < range.end;) {
    await timeSlicer.yieldIfDue();
    signal.throwIfAborted();
    const batch = await readWhenWarm(search, () =>
      log.read({
        offset: offset(Math.max(from, log.lowestOffset)),
        endOffset: offset(range.end),
        bytesMax: READ_BYTES,
        headroomBytes: 0,
        gaps: "span",
      }));
    if (batch === undefined) return;
    yield batch;
    from = offsetAfter(batch);
  }
}
