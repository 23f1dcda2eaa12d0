/** Formats the position of written records, for every command that writes. */

/** Consecutive offsets in a log, or in a partition of a topic. */
export interface OffsetRange {
  readonly partition?: number | undefined;
  readonly offset: number;
  /** The number of records. Defaults to 1. */
  readonly count?: number;
}

/** Formats a range as "PARTITION:FIRST..LAST", without the parts that it lacks. */
export function formatPosition(
  { partition, offset, count = 1 }: OffsetRange,
): string {
  const range = count === 1 ? `${offset}` : `${offset}..${offset + count - 1}`;
  return partition === undefined ? range : `${partition}:${range}`;
}
