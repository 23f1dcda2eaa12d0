/**
 * Defines the run, which is the unit in which records move into and out of
 * packs: consecutive records of one log that were appended together.
 */
import type { LogId } from "../ids.ts";
import { skipRecords } from "../log/record_walk.ts";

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
  /** The encoded records (core/log/record.ts). */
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
  return run.records.length + run.overheadBytes;
}

/** Returns the records of a run that are in a range, or undefined if none is. */
export function clipRun(run: Run, range: OffsetRange): Run | undefined {
  const runEndOffset = run.baseOffset + run.count;
  if (range.fromOffset <= run.fromOffset && runEndOffset <= range.endOffset) {
    return run;
  }
  const baseOffset = Math.max(run.baseOffset, range.fromOffset);
  const count = Math.min(runEndOffset, range.endOffset) - baseOffset;
  if (count <= 0) return undefined;
  const start = skipRecords(run.records, 0, baseOffset - run.baseOffset);
  const end = runEndOffset <= range.endOffset
    ? run.records.length
    : skipRecords(run.records, start, count);
  return {
    ...run,
    fromOffset: Math.max(run.fromOffset, range.fromOffset),
    baseOffset,
    count,
    records: run.records.subarray(start, end),
  };
}
