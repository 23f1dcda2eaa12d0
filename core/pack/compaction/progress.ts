/**
 * Defines the progress of a log's compaction, which the manifest stores. Records
 * that have not been compacted yet are called new. A compaction pass collects the
 * keys of new records, and then removes every older record with one of those keys
 * from the entire log. A pass over a large log takes several pack jobs.
 *
 * The layout is permanent, and all fields are varints:
 *
 *   clean offset | next time | pass offset | pass end offset | erasure index |
 *   erasure offset | expired offset | count x { offset | length | time }
 *
 * Invariants:
 * 1. No two records before `cleanOffset` have the same key.
 * 2. Every tombstone before `cleanOffset` is in one of the `tombstones` ranges.
 */
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import type { OffsetRange } from "../run.ts";

/** Maximum number of tombstone ranges per log. */
const TOMBSTONE_RANGES_MAX = 16;

/** A range of offsets whose tombstones expire together. */
export interface TombstoneRange extends OffsetRange {
  /**
   * An upper bound on the time at which the tombstones were first compacted.
   * The tombstone age is measured from it.
   */
  readonly compactedAtMs: number;
}

/** The state of a log's compaction. */
export interface CompactionProgress {
  /** The offset of the first record that has not been compacted. */
  readonly cleanOffset: number;
  /**
   * The timestamp (`Run.searchTimeMs`) of the record at `cleanOffset`, or 0 if
   * it is unknown. It lets the planner tell whether the compaction lag has
   * passed without reading the record. For a record that is stamped in the
   * future, it is an upper bound on the true time.
   */
  readonly nextTimeMs: number;
  /**
   * The offsets that the current pass has yet to rewrite, or undefined if no
   * pass is in progress. The pass uses the keys of the records from
   * `cleanOffset` to `pass.endOffset`.
   */
  readonly pass: OffsetRange | undefined;
  /** The log index of the last "erase" command that compaction has processed. */
  readonly erasureIndex: number;
  /**
   * The offset up to which the log must be compacted to satisfy that command.
   * Every record that was appended before the command has a lower offset.
   */
  readonly erasureOffset: number;
  /** The offset below which expired tombstones may have been removed. */
  readonly expiredOffset: number;
  /** The ranges that hold compacted tombstones, in order. */
  readonly tombstones: readonly TombstoneRange[];
}

/** The progress of a log that has never been compacted. */
export const NO_PROGRESS: CompactionProgress = {
  cleanOffset: 0,
  nextTimeMs: 0,
  pass: undefined,
  erasureIndex: 0,
  erasureOffset: 0,
  expiredOffset: 0,
  tombstones: [],
};

/**
 * Returns a fingerprint of the progress, which changes whenever compaction
 * removes records from the log.
 */
export function summarizeProgress(
  { cleanOffset, pass, expiredOffset, tombstones }: CompactionProgress =
    NO_PROGRESS,
): string {
  return `${cleanOffset} ${pass?.fromOffset} ${expiredOffset} ${
    tombstones[0]?.fromOffset
  }`;
}

/**
 * Returns all ranges up to the last one that was compacted at or before
 * `timeMs`. Ranges are created in order, so the earlier ones have expired too,
 * even if a clock that was ahead gave them a later timestamp.
 *
 * It omits the ranges that `cursorOffset` has not passed. They are kept whole, so that
 * a slow cursor does not cause a job for each of its steps.
 */
export function findExpiredRanges(
  ranges: readonly TombstoneRange[],
  timeMs: number,
  cursorOffset: number,
): readonly TombstoneRange[] {
  const last = ranges.findLastIndex((range) => range.compactedAtMs <= timeMs);
  return ranges.slice(0, last + 1)
    .filter(({ endOffset }) => endOffset <= cursorOffset);
}

/** Returns the parts of the ranges that are at or after an offset. */
export function trimRanges(
  ranges: readonly TombstoneRange[],
  offset: number,
): TombstoneRange[] {
  return ranges.filter(({ endOffset }) => endOffset > offset).map((range) => ({
    ...range,
    fromOffset: Math.max(range.fromOffset, offset),
  }));
}

/**
 * Appends a range. If there are too many, it merges the two neighbors that are
 * closest in time, which delays the expiry of the earlier one. The first range is
 * never merged, so it does expire.
 */
export function appendRange(
  previous: readonly TombstoneRange[],
  range: TombstoneRange,
): TombstoneRange[] {
  const ranges = [...previous, range];
  if (ranges.length <= TOMBSTONE_RANGES_MAX) return ranges;
  const getDelayMs = (n: number): number =>
    ranges[n + 1]!.compactedAtMs - ranges[n]!.compactedAtMs;
  let closest = 1;
  for (let n = 2; n < ranges.length - 1; n++) {
    if (getDelayMs(n) < getDelayMs(closest)) closest = n;
  }
  const [earlier, later] = [ranges[closest]!, ranges[closest + 1]!];
  return ranges.toSpliced(closest, 2, {
    fromOffset: earlier.fromOffset,
    endOffset: later.endOffset,
    compactedAtMs: Math.max(earlier.compactedAtMs, later.compactedAtMs),
  });
}

/** Encodes the progress of a log. */
export function writeProgress(
  writer: ByteWriter,
  progress: CompactionProgress,
): void {
  writer.varint(progress.cleanOffset);
  writer.varint(progress.nextTimeMs);
  writer.varint(progress.pass?.fromOffset ?? 0);
  writer.varint(progress.pass?.endOffset ?? 0);
  writer.varint(progress.erasureIndex);
  writer.varint(progress.erasureOffset);
  writer.varint(progress.expiredOffset);
  writer.varint(progress.tombstones.length);
  for (const { fromOffset, endOffset, compactedAtMs } of progress.tombstones) {
    writer.varint(fromOffset);
    writer.varint(endOffset - fromOffset);
    writer.varint(compactedAtMs);
  }
}

/** Decodes the output of `writeProgress`. */
export function readProgress(reader: ByteReader): CompactionProgress {
  const cleanOffset = reader.varint();
  const nextTimeMs = reader.varint();
  const pass = { fromOffset: reader.varint(), endOffset: reader.varint() };
  const erasureIndex = reader.varint();
  const erasureOffset = reader.varint();
  const expiredOffset = reader.varint();
  const tombstones: TombstoneRange[] = [];
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const fromOffset = reader.varint();
    const endOffset = fromOffset + reader.varint();
    tombstones.push({ fromOffset, endOffset, compactedAtMs: reader.varint() });
  }
  return {
    cleanOffset,
    nextTimeMs,
    pass: pass.endOffset === 0 ? undefined : pass,
    erasureIndex,
    erasureOffset,
    expiredOffset,
    tombstones,
  };
}
