/**
 * Helpers for the copy of a compacted log, whose records keep their offsets.
 * Such a copy needs no checkpoint headers, because the end of the target is
 * also its position in the source.
 */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { APPEND_RUNS_MAX } from "../../../core/limits.ts";
import {
  countBelow,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import {
  type ConsumeBatch,
  decodeRecords,
  type EncodedRecords,
  type LogInfo,
  type LogRecord,
} from "../../../net/client/mod.ts";
import type { DescribedSide } from "./copy_side.ts";

/** Records with the offset of each. */
export interface OffsetRecords extends EncodedRecords {
  readonly offsets: readonly number[];
}

/** Reports whether a log is or was compacted. */
export function allowsGaps({ compact }: LogInfo): boolean {
  return compact !== undefined;
}

/** Returns the offsets of all records of the batches. */
export function listOffsets(batches: readonly ConsumeBatch[]): number[] {
  return batches.flatMap((batch) =>
    Array.from({ length: batch.count }, (_, n) => recordOffset(batch, n))
  );
}

/**
 * Returns the first records at or after the offset `from` that fit in one
 * append, or undefined if there are none.
 */
export function takeAppend(
  { records, offsets }: OffsetRecords,
  from: number,
): OffsetRecords | undefined {
  const start = offsets.findIndex((offset) => offset >= from);
  if (start < 0) return undefined;
  let end = start + 1;
  for (let runCount = 1; end < offsets.length; end++) {
    const startsRun = offsets[end] !== offsets[end - 1]! + 1;
    if (startsRun && ++runCount > APPEND_RUNS_MAX) break;
  }
  const count = end - start;
  const position = skipRecords(records, 0, start);
  return {
    records: records.subarray(position, skipRecords(records, position, count)),
    count,
    offsets: offsets.slice(start, end),
  };
}

/** Returns the record at an offset, or undefined if it was deleted or compacted. */
export async function readRecord(
  { client, log, info }: DescribedSide,
  offset: number,
): Promise<LogRecord | undefined> {
  if (offset < info.lowestOffset || offset >= info.nextOffset) return undefined;
  const batches = client.consume({
    log,
    offset,
    batchBytesMax: 1,
    allowMissedDeletions: true,
    consistency: "linearizable",
  });
  for await (const batch of batches) return findRecord(batch, offset);
  return undefined;
}

/** Returns the record of a batch that has the given offset, if there is one. */
export function findRecord(
  batch: ConsumeBatch,
  offset: number,
): LogRecord | undefined {
  const index = countBelow(batch, offset);
  if (index === batch.count || recordOffset(batch, index) !== offset) {
    return undefined;
  }
  const record = decodeRecords(batch.records)[index];
  return record && { ...record, offset, appendTimeMs: batch.appendTimeMs };
}

/** Reports whether a record is the result of copying `original`. */
export function isCopyOf(copy: LogRecord, original: LogRecord): boolean {
  // A record near the size limit is copied without adding a timestamp.
  const hasSameTime = copy.timestampMs === original.timestampMs ||
    copy.timestampMs === (original.timestampMs || original.appendTimeMs);
  return hasSameTime && equalBytes(copy.key, original.key) &&
    equalBytes(copy.value, original.value);
}
