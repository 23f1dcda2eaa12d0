/** Splits the result of a read at its compressed batches, or at any record. */
import { binarySearch } from "../../../../core/collections/binary_search.ts";
import { sliceOffsets } from "../../../../core/log/record/batch_offsets.ts";
import { BATCH_PREFIX_BYTES } from "../../../../core/log/entry.ts";
import { skipRecords } from "../../../../core/log/record/record_walk.ts";
import type { RecordBatch } from "../../types.ts";
import { getVisibleTimeMs } from "../../../../core/log/record/import_marker.ts";

/** A Kafka batch as core/log/compressed_batch.ts stores it, with its entry's fields. */
export interface CompressedBatch {
  readonly bytes: Uint8Array;
  readonly baseOffset: number;
  readonly count: number;
  readonly appendTimeMs: number;
}

/** A record of a read: its zero-based number, and its position among the records. */
interface Boundary {
  readonly number: number;
  readonly position: number;
}

/** Splits a read into stored records and lists of compressed batches, in order. */
export function splitKeptBatches(
  read: RecordBatch,
): (RecordBatch | CompressedBatch[])[] {
  if (read.keptBatches === undefined) return [read];
  const records = read.buffer.subarray(read.recordsStart);
  const parts: (RecordBatch | CompressedBatch[])[] = [];
  let from: Boundary = { number: 0, position: 0 };
  for (const { header, first, start, end } of read.keptBatches) {
    if (first > from.number) {
      parts.push(
        sliceRecords(read, { from, to: { number: first, position: start } }),
      );
    }
    const { baseOffset, recordCount: count } = header;
    const appendTimeMs = getVisibleTimeMs(header);
    const bytes = records.subarray(start + BATCH_PREFIX_BYTES, end);
    const batch = { bytes, baseOffset, count, appendTimeMs };
    const last = parts.at(-1);
    if (Array.isArray(last)) last.push(batch);
    else parts.push([batch]);
    from = { number: first + count, position: end };
  }
  const to = { number: read.count, position: records.length };
  if (to.number > from.number) parts.push(sliceRecords(read, { from, to }));
  return parts;
}

/** Returns stored records without the first `number`, or undefined if none remains. */
export function dropRecords(
  read: RecordBatch,
  number: number,
): RecordBatch | undefined {
  if (number === read.count) return undefined;
  const records = read.buffer.subarray(read.recordsStart);
  const from = { number, position: skipRecords(records, 0, number) };
  const to = { number: read.count, position: records.length };
  return sliceRecords(read, { from, to });
}

function sliceRecords(
  read: RecordBatch,
  { from, to }: { readonly from: Boundary; readonly to: Boundary },
): RecordBatch {
  const { buffer, recordsStart, laterTimes = [] } = read;
  const low = binarySearch(laterTimes, ({ first }) => first > from.number);
  const high = binarySearch(laterTimes, ({ first }) => first >= to.number);
  return {
    ...sliceOffsets(read, { start: from.number, end: to.number }),
    appendTimeMs: (laterTimes[low - 1] ?? read).appendTimeMs,
    laterTimes: laterTimes.slice(low, high)
      .map(({ first, appendTimeMs }) => ({
        first: first - from.number,
        appendTimeMs,
      })),
    buffer: buffer.subarray(0, recordsStart + to.position),
    recordsStart: recordsStart + from.position,
  };
}
