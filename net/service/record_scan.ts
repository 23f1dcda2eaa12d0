/**
 * Reads the records of a log for inspection, without blocking the event loop.
 */
import type { OffsetRuns } from "../../core/cluster/queues/offset_runs.ts";
import { type Cold, isCold } from "../../core/cold_read.ts";
import { offset as toOffset } from "../../core/ids.ts";
import {
  type DecodedRecord,
  decodeRecord,
  RecordCursor,
} from "../../core/log/record/record_walk.ts";
import { readUnlessLost } from "../../core/pack/lost_records.ts";
import type { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { type ReadContext, waitForRead } from "./cold_reads.ts";
import { readSingleRecord, type ServedLog } from "./replica.ts";

/** The size of one read. A larger record is read alone. */
const READ_BYTES = 64 * 1024;

/** A record and its position in its log. */
export interface ScannedRecord {
  readonly offset: number;
  readonly record: DecodedRecord;
  readonly appendTimeMs: number;
  /** The size of the encoded record. */
  readonly sizeBytes: number;
}

/** Throttles and cancels a scan. */
export interface ScanContext extends ReadContext {
  readonly timeSlicer: Pick<TimeSlicer, "yieldIfDue">;
}

/** The offsets that a scan visits: from `from` up to `end`, except those in `skip`. */
export interface ScanRange {
  readonly from: number;
  readonly end: number;
  readonly skip?: OffsetRuns | undefined;
}

/** The offsets that a listing has yet to visit. */
export interface PageRange {
  readonly from: number;
  readonly end: number;
}

/** Returns one record, undefined if it is lost or not in the log, or `Cold`. */
export function readRecord(
  log: Pick<ServedLog, "read">,
  offset: number,
): ScannedRecord | undefined | Cold {
  const batch = readUnlessLost(() => readSingleRecord(log, offset));
  if (batch === undefined || isCold(batch)) return batch;
  if ("endOffset" in batch) return undefined;
  const { buffer, recordsStart, appendTimeMs } = batch;
  const record = decodeRecord(buffer, recordsStart);
  const sizeBytes = buffer.length - recordsStart;
  return { offset, record, appendTimeMs, sizeBytes };
}

/**
 * Yields the records of a range in order, and pauses between reads. Records
 * that are lost, or deleted during the scan, are skipped. Throws like
 * `ServedLog.read`.
 */
export async function* scanRecords(
  log: ServedLog,
  { from, end, skip }: ScanRange,
  { timeSlicer, signal, deadlineMs, recheck }: ScanContext,
): AsyncGenerator<ScannedRecord, void, undefined> {
  for (let offset = from;;) {
    offset = Math.max(offset, log.lowestOffset);
    offset = skip?.nextOpenOffset(offset) ?? offset;
    if (offset >= end) return;
    const batch = readUnlessLost(() =>
      log.read({
        offset: toOffset(offset),
        endOffset: toOffset(end),
        bytesMax: READ_BYTES,
        headroomBytes: 0,
        appendTimes: "all",
      })
    );
    if (isCold(batch)) {
      await waitForRead(batch, signal, deadlineMs);
      recheck?.();
      continue;
    }
    if (batch === undefined) return;
    if ("endOffset" in batch) {
      offset = batch.endOffset;
      continue;
    }
    const { buffer, recordsStart } = batch;
    const range = { from: recordsStart, end: buffer.length };
    const cursor = new RecordCursor(buffer, range);
    const times = new Map(
      batch.laterTimes?.map(({ first, appendTimeMs }) => [first, appendTimeMs]),
    );
    let { appendTimeMs } = batch;
    offset = batch.baseOffset;
    for (let index = 0; cursor.next(); index++, offset++) {
      appendTimeMs = times.get(index) ?? appendTimeMs;
      if (skip?.has(offset)) continue;
      const record = decodeRecord(buffer, cursor.start);
      const sizeBytes = cursor.end - cursor.start;
      yield { offset, record, appendTimeMs, sizeBytes };
    }
    await timeSlicer.yieldIfDue();
    signal.throwIfAborted();
  }
}
