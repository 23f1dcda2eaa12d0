/**
 * Computes the offsets of the records in a batch. They are consecutive unless
 * the log is compacted or the batch was filtered by key.
 */

/** The fields of a batch that determine the offsets of its records. */
export interface BatchOffsets {
  /** The first offset that the batch covers. */
  readonly baseOffset: number;
  /** The number of records. */
  readonly count: number;
  /** The offset of each record minus `baseOffset`. Absent if they are consecutive. */
  readonly offsetDeltas?: readonly number[] | undefined;
  /** The offset after the range that the batch covers, which may end in a gap. */
  readonly resumeOffset?: number | undefined;
}

/** Records with consecutive offsets, and the gap that precedes them. */
export interface OffsetRun {
  /** The number of offsets without a record before the run. */
  readonly skipCount: number;
  /** The number of records. */
  readonly count: number;
}

/** Returns the offset of the record at a zero-based index of a batch. */
export function recordOffset(batch: BatchOffsets, index: number): number {
  return batch.baseOffset + (batch.offsetDeltas?.[index] ?? index);
}

/** Returns the offset at which a read continues after a batch. */
export function offsetAfter(batch: BatchOffsets): number {
  if (batch.resumeOffset !== undefined) return batch.resumeOffset;
  if (batch.count === 0) return batch.baseOffset;
  return recordOffset(batch, batch.count - 1) + 1;
}

/**
 * Returns the offsets of the records of a batch from index `start` up to but
 * excluding `end`. The result begins and ends at a record.
 */
export function sliceOffsets(
  batch: BatchOffsets,
  { start, end }: { readonly start: number; readonly end: number },
): {
  readonly baseOffset: number;
  readonly count: number;
  readonly offsetDeltas?: readonly number[];
} {
  const baseOffset = recordOffset(batch, start);
  const count = end - start;
  const isConsecutive = recordOffset(batch, end - 1) - baseOffset === count - 1;
  if (batch.offsetDeltas === undefined || isConsecutive) {
    return { baseOffset, count };
  }
  const shift = baseOffset - batch.baseOffset;
  const offsetDeltas = batch.offsetDeltas.slice(start, end)
    .map((delta) => delta - shift);
  return { baseOffset, count, offsetDeltas };
}

/** Returns the number of records of a batch whose offsets are below `offset`. */
export function countBelow(batch: BatchOffsets, offset: number): number {
  const limit = offset - batch.baseOffset;
  if (batch.offsetDeltas === undefined) {
    return Math.min(Math.max(limit, 0), batch.count);
  }
  const index = batch.offsetDeltas.findIndex((delta) => delta >= limit);
  return index < 0 ? batch.count : index;
}

/**
 * Splits ascending offset deltas into runs of consecutive offsets. The gap
 * before the first run starts at the delta `from`.
 */
export function toRuns(
  offsetDeltas: readonly number[],
  from: number = 0,
): OffsetRun[] {
  const runs: { skipCount: number; count: number }[] = [];
  let next = from;
  for (const delta of offsetDeltas) {
    const last = runs.at(-1);
    if (last !== undefined && delta === next) last.count += 1;
    else runs.push({ skipCount: delta - next, count: 1 });
    next = delta + 1;
  }
  return runs;
}
