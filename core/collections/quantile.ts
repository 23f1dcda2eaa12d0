/** Estimates quantiles from histogram buckets. */

/** The buckets of a histogram. */
export interface BucketCounts {
  /** The upper bound of each bucket, in ascending order. */
  readonly bounds: readonly number[];
  /**
   * The count per bucket. The extra last element counts values above the
   * highest bound.
   */
  readonly counts: readonly number[];
}

/**
 * Estimates a quantile, such as 0.99, by linear interpolation within its
 * bucket. Returns undefined if the histogram is empty.
 */
export function estimateQuantile(
  { bounds, counts }: BucketCounts,
  fraction: number,
): number | undefined {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let remaining = total * fraction;
  for (const [bucket, count] of counts.entries()) {
    if (count > 0 && remaining <= count) {
      const lowerBound = bucket === 0 ? 0 : bounds[bucket - 1] ?? 0;
      return lowerBound +
        ((bounds[bucket] ?? lowerBound * 2) - lowerBound) * (remaining / count);
    }
    remaining -= count;
  }
  return bounds.at(-1);
}
