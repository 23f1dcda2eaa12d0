/**
 * Defines the run, which is the unit in which records move into and out of
 * packs: consecutive records of one log that were appended together.
 */
import { concatBytes } from "../bytes/bytes.ts";
import type { LogId } from "../ids.ts";
import {
  decodeStoredBatch,
  getDecodedBytes,
  isStoredBatch,
} from "../log/compressed_batch.ts";
import { recordEnd, skipRecords } from "../log/record/record_walk.ts";

/** A range of offsets in one log. */
export interface OffsetRange {
  readonly fromOffset: number;
  /** The offset after the last one in the range. */
  readonly endOffset: number;
}

/** Consecutive records of one log that have the same append time. */
export interface Run {
  readonly logId: LogId;
  /**
   * The start of the gap before the records, or `baseOffset` if there is none.
   * No record has an offset in the gap.
   */
  readonly fromOffset: number;
  /** The offset of the first record. */
  readonly baseOffset: number;
  /** The number of records, at least 1. */
  readonly count: number;
  readonly appendTimeMs: number;
  /**
   * The search time: the timestamp that searches by time and retention use for
   * the records. It equals `appendTimeMs`, unless the leader's clock was
   * evidently behind, in which case it is later.
   */
  readonly searchTimeMs: number;
  /** The size of the entry header and metadata that preceded the records. */
  readonly overheadBytes: number;
  /**
   * The encoded records (core/log/record/record.ts), or one Kafka batch
   * (core/log/compressed_batch.ts). `decodeRun` converts a batch to records.
   */
  readonly records: Uint8Array;
}

/**
 * Waits between two steps of a long task. It returns undefined if the task may
 * continue at once, and throws or rejects if the task must be abandoned.
 */
export type Pause = () => Promise<void> | undefined;

/** A `Pause` for tasks that may block, such as those of offline commands. */
export const NO_PAUSE: Pause = () => undefined;

/** The number of brief steps that a long loop takes between two pauses. */
const STEPS_PER_PAUSE = 128;

/**
 * Returns a `Pause` for a loop whose steps take about a microsecond. It calls
 * `pause` at the first step, and then periodically.
 */
export function pausePeriodically(pause: Pause): Pause {
  let count = 0;
  return () => count++ % STEPS_PER_PAUSE === 0 ? pause() : undefined;
}

/**
 * Returns the source size of a run: the bytes that it occupied in its segment,
 * before compression. Retention by size counts this size, so packing does not
 * change what a log keeps.
 */
export function getSourceBytes(run: Run): number {
  return getRecordBytes(run) + run.overheadBytes;
}

/** Returns the size of a run's records after decoding. */
export function getRecordBytes(run: Run): number {
  return isBatch(run) ? getDecodedBytes(run.records) : run.records.length;
}

/** Reports whether a run holds a Kafka batch as its producer sent it. */
export function isBatch(run: Run): boolean {
  return isStoredBatch(run.records);
}

/** Returns a run with its batch, if any, decoded. Throws `corrupt` if that is malformed. */
export function decodeRun(run: Run): Run {
  return isBatch(run) ? { ...run, records: decodeRunBatch(run) } : run;
}

/** Returns the records of a run that holds a batch. See `DecodeBatchOptions.target`. */
export function decodeRunBatch(
  { records, count, baseOffset, logId }: Run,
  target?: Uint8Array<ArrayBuffer>,
): Uint8Array {
  const name = `the batch at offset ${baseOffset} of log ${logId}`;
  return decodeStoredBatch(records, { count, name, target });
}

/** The choice of the Kafka batches that new packs store unchanged. */
export interface BatchPolicy {
  /** Reports whether a run keeps its batch. By default, all batches are decoded. */
  readonly keepsBatch?: ((run: Run) => boolean) | undefined;
}

/** Returns a run in the form in which a new pack stores it. */
export function toPackedForm(run: Run, { keepsBatch }: BatchPolicy): Run {
  return isBatch(run) && !keepsBatch?.(run) ? decodeRun(run) : run;
}

/**
 * Returns the records of a run that are in a range, or undefined if none is. A batch
 * that loses records is decoded, so the result has none of their bytes.
 */
export function clipRun(run: Run, range: OffsetRange): Run | undefined {
  const runEndOffset = run.baseOffset + run.count;
  if (range.fromOffset <= run.fromOffset && runEndOffset <= range.endOffset) {
    return run;
  }
  const baseOffset = Math.max(run.baseOffset, range.fromOffset);
  const count = Math.min(runEndOffset, range.endOffset) - baseOffset;
  if (count <= 0) return undefined;
  const fromOffset = Math.max(run.fromOffset, range.fromOffset);
  if (count === run.count) return { ...run, fromOffset };
  const { records } = decodeRun(run);
  const start = skipRecords(records, 0, baseOffset - run.baseOffset);
  const end = runEndOffset <= range.endOffset
    ? records.length
    : skipRecords(records, start, count);
  return {
    ...run,
    fromOffset,
    baseOffset,
    count,
    records: records.subarray(start, end),
  };
}

/**
 * Splits a run after the first record that reaches `bytes`. The second part is
 * undefined if no record remains. A batch is never split.
 */
export function splitRun(run: Run, bytes: number): [Run, Run | undefined] {
  const { records } = run;
  if (records.length <= bytes || isBatch(run)) return [run, undefined];
  let [position, count] = [0, 0];
  do {
    position = recordEnd(records, position);
    count += 1;
  } while (position < bytes);
  if (count === run.count) return [run, undefined];
  const baseOffset = run.baseOffset + count;
  return [
    { ...run, count, records: records.subarray(0, position) },
    {
      ...run,
      fromOffset: baseOffset,
      baseOffset,
      count: run.count - count,
      overheadBytes: 0,
      records: records.subarray(position),
    },
  ];
}

/**
 * Returns copies of runs whose records share one new buffer. A buffer for each short
 * run would cost more to allocate and collect than to fill.
 */
export function copyRuns(runs: readonly Run[]): Run[] {
  const bytes = concatBytes(runs.map(({ records }) => records));
  let end = 0;
  return runs.map((run) => {
    const start = end;
    end += run.records.length;
    return { ...run, records: bytes.subarray(start, end) };
  });
}
