/**
 * Finds the newest record of a key by scanning a log from its end. The scan
 * holds one batch in memory at a time, and yields to other work between batches
 * and during disk I/O. The log may be appended to, trimmed and compacted at each
 * of those points.
 */
import { type Cold, isCold, waitForRead } from "../cold_read.ts";
import { ProglogError } from "../errors.ts";
import { type Offset, offset } from "../ids.ts";
import { hasKey } from "../log/key_filter.ts";
import type { CommittedReadRequest } from "../log/record_run.ts";
import { RecordCursor } from "../log/record_walk.ts";
import type { TimeSlicer } from "../time_slicer.ts";

/** Consecutive records, encoded in `buffer` from `recordsStart` to its end. */
export interface ScannedBatch {
  readonly baseOffset: number;
  readonly count: number;
  /** The append time of the first record. */
  readonly appendTimeMs: number;
  readonly buffer: Uint8Array<ArrayBuffer>;
  readonly recordsStart: number;
}

/** The log that a lookup reads. Its offsets are always current. */
export interface ScannedLog {
  readonly lowestOffset: Offset;
  readonly nextOffset: Offset;
  read(request: CommittedReadRequest): ScannedBatch | undefined | Cold;
}

/** The arguments of `findLatestByKey`. */
export interface KeyLookup {
  readonly log: ScannedLog;
  readonly key: Uint8Array;
  readonly signal: AbortSignal;
  readonly slicer: Pick<TimeSlicer, "yieldIfDue">;
}

/** A range of offsets. `end` is exclusive. */
interface OffsetRange {
  readonly from: number;
  readonly end: number;
}

const BATCH_BYTES = 256 * 1024;
/** The number of offsets in the first window. Each later one is twice as large. */
const FIRST_WINDOW_OFFSETS = 64;
/** Maximum number of passes over the records that arrive during a lookup. */
const PASSES_MAX = 64;

/**
 * Returns the newest record of a key as a batch of one, or undefined if the log
 * has none. The record may be a tombstone. Rejects with the reason of `signal`
 * if it aborts, and otherwise like a read of the log.
 */
export async function findLatestByKey(
  lookup: KeyLookup,
): Promise<ScannedBatch | undefined> {
  const { log, signal } = lookup;
  let scannedEnd = 0;
  let latest: number | undefined;
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const range = { from: scannedEnd, end: log.nextOffset };
    latest = await scanBackward(lookup, range) ?? latest;
    scannedEnd = range.end;
    // A record that arrived during the scan may have superseded one that
    // compaction removed before the scan reached it.
    if (log.nextOffset > scannedEnd) continue;
    if (latest === undefined) return undefined;
    let batch = readRange(log, { from: latest, end: latest + 1 });
    while (isCold(batch)) {
      await waitForRead(batch, signal);
      batch = readRange(log, { from: latest, end: latest + 1 });
    }
    if (batch?.count === 1) return batch;
    // The record was deleted during the scan, and so were all older records of
    // its key.
    latest = undefined;
  }
  throw new ProglogError(
    "overloaded",
    "Cannot look up the key: the log grows faster than this node can search it",
  );
}

/** Returns the offset of the key's last record in a range, searching from its end. */
async function scanBackward(
  lookup: KeyLookup,
  range: OffsetRange,
): Promise<number | undefined> {
  let { end } = range;
  for (let size = FIRST_WINDOW_OFFSETS;; size *= 2) {
    const from = Math.max(range.from, lookup.log.lowestOffset, end - size);
    if (from >= end) return undefined;
    const found = await scanForward(lookup, { from, end });
    if (found !== undefined) return found;
    end = from;
  }
}

/** Returns the offset of the key's last record in a range, reading all of it. */
async function scanForward(
  { log, key, signal, slicer }: KeyLookup,
  { from, end }: OffsetRange,
): Promise<number | undefined> {
  let found: number | undefined;
  for (let next = from; next < end;) {
    signal.throwIfAborted();
    const batch = readRange(log, { from: next, end });
    if (batch === undefined) break;
    if (isCold(batch)) {
      await waitForRead(batch, signal);
      continue;
    }
    found = findLastInBatch(batch, key) ?? found;
    next = batch.baseOffset + batch.count;
    if (next < end) await slicer.yieldIfDue();
  }
  return found;
}

/** Reads the first live records of a range. Returns undefined if all were trimmed. */
function readRange(
  log: ScannedLog,
  { from, end }: OffsetRange,
): ScannedBatch | undefined | Cold {
  const start = Math.max(from, log.lowestOffset);
  if (start >= end) return undefined;
  return log.read({
    offset: offset(start),
    endOffset: offset(end),
    bytesMax: end - start === 1 ? 1 : BATCH_BYTES,
    headroomBytes: 0,
  });
}

function findLastInBatch(
  { buffer, recordsStart, baseOffset }: ScannedBatch,
  key: Uint8Array,
): number | undefined {
  const range = { from: recordsStart, end: buffer.length };
  const cursor = new RecordCursor(buffer, range);
  let found: number | undefined;
  for (let index = 0; cursor.next(); index++) {
    if (hasKey(cursor, key)) found = baseOffset + index;
  }
  return found;
}
