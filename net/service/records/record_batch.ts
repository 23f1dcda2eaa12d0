/** Splits the result of one read into smaller batches, one per response. */
import {
  recordOffset,
  sliceOffsets,
} from "../../../core/log/record/batch_offsets.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type { RecordBatch } from "../types.ts";

/**
 * The space before the records of a batch, in which a protocol can write its framing
 * without copying them. gRPC needs 42 bytes for the other fields of the message, 5 for
 * its prefix and 9 for an HTTP/2 frame header.
 */
export const HEADROOM_BYTES = 56;

/** Returns the encoded records of a batch, without a copy. */
export function batchRecords(
  { buffer, recordsStart }: RecordBatch,
): Uint8Array {
  return buffer.subarray(recordsStart);
}

/** Returns a batch without records that starts at an offset. */
export function emptyBatch(baseOffset: number): RecordBatch {
  const buffer = new Uint8Array(HEADROOM_BYTES);
  const recordsStart = HEADROOM_BYTES;
  return { baseOffset, count: 0, appendTimeMs: 0, buffer, recordsStart };
}

/**
 * Splits a batch wherever a part would exceed `bytesMax` or the append time
 * changes. Yields the batch itself if it needs no split, and copies otherwise.
 */
export function* splitBatch(
  batch: RecordBatch,
  bytesMax: number,
): Generator<RecordBatch> {
  const { buffer, recordsStart, laterTimes = [] } = batch;
  const fitsInOneBatch = buffer.length - recordsStart <= bytesMax ||
    batch.count === 1;
  if (fitsInOneBatch && laterTimes.length === 0) return yield batch;
  const cursor = new RecordCursor(buffer, {
    from: recordsStart,
    end: buffer.length,
  });
  let { appendTimeMs } = batch;
  let firstIndex = 0;
  let start = recordsStart;
  let end = recordsStart;
  let count = 0;
  let timeIndex = 0;
  const copyPart = (): RecordBatch => {
    const copy = new Uint8Array(HEADROOM_BYTES + end - start);
    copy.set(buffer.subarray(start, end), HEADROOM_BYTES);
    const recordsStart = HEADROOM_BYTES;
    if (batch.offsetDeltas === undefined) {
      const baseOffset = batch.baseOffset + firstIndex;
      return { baseOffset, count, appendTimeMs, buffer: copy, recordsStart };
    }
    const range = { start: firstIndex, end: firstIndex + count };
    const offsets = sliceOffsets(batch, range);
    return { ...offsets, appendTimeMs, buffer: copy, recordsStart };
  };
  for (let index = 0; cursor.next(); index++) {
    const timeChange = laterTimes[timeIndex];
    const hasNewTime = timeChange?.first === index;
    if (count > 0 && (hasNewTime || cursor.end - start > bytesMax)) {
      yield copyPart();
      firstIndex = index;
      start = end;
      count = 0;
    }
    if (hasNewTime) {
      appendTimeMs = timeChange.appendTimeMs;
      timeIndex += 1;
    }
    end = cursor.end;
    count += 1;
  }
  yield copyPart();
}

/** Yields one batch per record. These are views of shared buffers, without headroom. */
export function* splitRecords(batch: RecordBatch): Generator<RecordBatch> {
  for (const part of splitBatch(batch, Infinity)) {
    const { buffer, appendTimeMs } = part;
    let start = part.recordsStart;
    const cursor = new RecordCursor(buffer, {
      from: start,
      end: buffer.length,
    });
    for (let index = 0; cursor.next(); index++, start = cursor.end) {
      const record = buffer.subarray(start, cursor.end);
      yield {
        baseOffset: recordOffset(part, index),
        count: 1,
        appendTimeMs,
        buffer: record,
        recordsStart: 0,
      };
    }
  }
}
