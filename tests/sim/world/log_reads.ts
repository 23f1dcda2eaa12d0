/**
 * The reads with which checkers observe a log. They fail on a gap or a false
 * end, and never block: a read from a pack waits in virtual time.
 */
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { offset } from "../../../core/ids.ts";
import { TOMBSTONE_FLAG } from "../../../core/log/record/record.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import type { ScannedBatch } from "../../../core/replica/reads/keys/unpacked_keys.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { withWarmDisk } from "./cold_reads.ts";
import { fail } from "./fail.ts";

const READ_BYTES = 400;
/** The number of consecutive cold reads at one offset that indicate a livelock. */
const COLD_READS_MAX = 200;

const text = new TextDecoder();

/** A record as a checker sees it. */
export interface SimRecord {
  readonly offset: number;
  readonly value: string;
  /** The key, or "" if there is none. */
  readonly key: string;
  readonly timestampMs: number;
  readonly isTombstone: boolean;
}

/** One log on one node. */
export interface LogSource {
  readonly disk: MemoryDisk;
  readonly log: Pick<Replica, "lowestOffset" | "stableOffset" | "read">;
  /** Whether the test has enabled compaction for the log. */
  readonly mayHaveGaps?: boolean;
  /** Whether the last offsets of the log may belong to aborted transactions. */
  readonly mayEndInGap?: boolean;
}

/** Returns the records of a batch. */
export function decodeBatch(batch: ScannedBatch): SimRecord[] {
  const records = decodeRecords(batch.buffer.subarray(batch.recordsStart));
  if (records.length !== batch.count) {
    fail(`Reads: a batch of ${batch.count} records holds ${records.length}`);
  }
  return records.map(({ value, key, timestampMs, flags }, n) => ({
    offset: batch.baseOffset + n,
    value: text.decode(value),
    key: key === undefined ? "" : text.decode(key),
    timestampMs: timestampMs ?? 0,
    isTombstone: ((flags ?? 0) & TOMBSTONE_FLAG) !== 0,
  }));
}

/**
 * Returns at least one record, starting at `from`, which must be before the end
 * of the log. It returns none only for a gap that may end the log.
 * Segments are read as if they were in the page cache.
 */
export function readBatch(
  { disk, log, mayHaveGaps = false, mayEndInGap = false }: LogSource,
  from: number,
): SimRecord[] | Cold {
  const batch = withWarmDisk(disk, () =>
    log.read({
      offset: offset(from),
      bytesMax: READ_BYTES,
      endOffset: offset(Number.MAX_SAFE_INTEGER),
      headroomBytes: 0,
    }));
  if (isCold(batch)) return batch;
  const isFinalGap = batch?.count === 0 && batch.baseOffset >= log.stableOffset;
  if (isFinalGap && mayEndInGap) return [];
  if (batch === undefined || batch.count === 0) {
    return fail(
      `No gaps: a read at offset ${from} returned nothing before the end of the log`,
    );
  }
  if (mayHaveGaps ? batch.baseOffset < from : batch.baseOffset !== from) {
    fail(`No gaps: a read at offset ${from} started at ${batch.baseOffset}`);
  }
  return decodeBatch(batch);
}

/** Yields the records from `from` to the end of the log or the first cold read. */
export function* readWarmRecords(
  source: LogSource,
  from: number,
): Generator<SimRecord> {
  for (let next = from; next < source.log.stableOffset;) {
    const records = readBatch(source, next);
    if (isCold(records) || records.length === 0) return;
    yield* records;
    next = records.at(-1)!.offset + 1;
  }
}

/**
 * Passes every record of a log to `onRecord`, except those that are trimmed
 * during the scan. It ends early if `isAbandoned` returns true after a wait, and
 * never settles if the node crashes.
 */
export async function scanLog(
  source: LogSource,
  { onRecord, isAbandoned = () => false }: {
    readonly onRecord: (record: SimRecord) => void;
    readonly isAbandoned?: () => boolean;
  },
): Promise<void> {
  const { log } = source;
  let [next, coldCount] = [0, 0];
  while (!isAbandoned()) {
    next = Math.max(next, log.lowestOffset);
    if (next >= log.stableOffset) return;
    const records = readBatch(source, next);
    if (!isCold(records)) {
      if (records.length === 0) return;
      for (const record of records) onRecord(record);
      [next, coldCount] = [records.at(-1)!.offset + 1, 0];
    } else if (++coldCount > COLD_READS_MAX) {
      fail(`Livelock: a read at offset ${next} remains cold`);
    } else await records.cold;
  }
}
