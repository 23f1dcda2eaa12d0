/**
 * Defines the form in which entries travel to the pack worker, and converts them
 * to runs there. entry_scan.ts reads the entries on the replica's thread.
 */
import { assert } from "../../assert.ts";
import type { LogId } from "../../ids.ts";
import { decodeEntryRecords } from "../../log/compressed_batch.ts";
import { decodeEntries, type Entry } from "../../log/entry.ts";
import { decodeGapMarker } from "../../log/record/gap_marker.ts";
import { getVisibleTimeMs } from "../../log/record/import_marker.ts";
import { replaceAborted } from "../../pack/abort_marker.ts";
import {
  clipRun,
  getRecordBytes,
  type OffsetRange,
  type Run,
} from "../../pack/run.ts";

/** Entries that have live records. */
export interface EntryChunk {
  /** The encoded entries, in a buffer of their own. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly logIds: ReadonlySet<LogId>;
  /** The first live offset of the log of each entry. */
  readonly startOffsets: readonly number[];
  /** The `Run.searchTimeMs` of the records of each entry. */
  readonly searchTimesMs: readonly number[];
  /** The live ranges that were aborted, by the position of their entry in the chunk. */
  readonly aborted: ReadonlyMap<number, readonly OffsetRange[]>;
}

/** The decoded size of the records after which `decodeRuns` yields them. */
const STEP_BYTES = 512 * 1024;

/** Yields the live records of a chunk, with markers in place of the aborted ones. */
export function* decodeRuns(chunk: EntryChunk): Generator<Run[]> {
  const decoded = decodeEntries(chunk.bytes);
  assert(decoded.ok, "The log returned entries that it did not validate");
  let [runs, sizeBytes]: [Run[], number] = [[], 0];
  for (const [n, entry] of decoded.entries.entries()) {
    const run = toRun(entry, chunk.searchTimesMs[n]!);
    const range = { fromOffset: chunk.startOffsets[n]!, endOffset: Infinity };
    const [live, aborted] = [clipRun(run, range)!, chunk.aborted.get(n)];
    if (aborted === undefined) runs.push(live);
    else for (const part of replaceAborted(live, aborted)) runs.push(part);
    sizeBytes += getRecordBytes(run);
    if (sizeBytes < STEP_BYTES) continue;
    yield runs;
    [runs, sizeBytes] = [[], 0];
  }
  if (runs.length > 0) yield runs;
}

/** Converts a data entry to a run. A Kafka batch stays encoded. */
export function toRun(entry: Entry, searchTimeMs: number): Run {
  const { logId, baseOffset, recordCount: count, records } = entry;
  return {
    logId,
    fromOffset: baseOffset - decodeGapMarker(entry.meta),
    baseOffset,
    count,
    appendTimeMs: getVisibleTimeMs(entry),
    searchTimeMs,
    overheadBytes: entry.lengthBytes - records.length,
    records: entry.codec === "kafka" ? records : decodeEntryRecords(entry),
  };
}
