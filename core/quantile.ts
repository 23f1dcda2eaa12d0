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
export function quantile(
  { bounds, counts }: BucketCounts,
  fraction: number,
): number | undefined {
  const total = counts.reduce((sum, value) => sum + value, 0);
  if (total === 0) return undefined;
  let remaining = total * fraction;
  for (const [at, value] of counts.entries()) {
    if (value > 0 && remaining <= value) {
      const low = at === 0 ? 0 : bounds[at - 1] ?? 0;
      return low + ((bounds[at] ?? low * 2) - low) * (remaining / value);
    }
    remaining -= value;
  }
  return bounds.at(-1);
}
