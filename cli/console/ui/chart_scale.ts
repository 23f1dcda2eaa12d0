/**
 * Chooses the maximum of a chart's y axis. Short spikes are clipped, so that
 * they do not flatten the rest of the chart.
 */

/**
 * Chart data in uPlot's layout: the times in seconds, then the values of each
 * line.
 */
type ChartData = readonly ArrayLike<number | null | undefined>[];

/** The largest fraction of the samples that can count as a spike. */
const SPIKE_FRACTION = 0.05;
/** A spike is clipped if it is at least this many times the typical value. */
const SPIKE_FACTOR = 4;
/**
 * Samples from this many seconds before the latest sample are never clipped.
 */
const RECENT_PERIOD_S = 60;

/** Returns the largest value that the chart should show. */
export function computeAxisMax([times = [], ...lines]: ChartData): number {
  const recentStartS = (times[times.length - 1] ?? 0) - RECENT_PERIOD_S;
  const lineMaxima = lines.map((line) => {
    const values = Array.from(line, (value) => value ?? 0);
    const sorted = values.toSorted((a, b) => a - b);
    const max = sorted.at(-1) ?? 0;
    const typical = sorted[Math.floor(sorted.length * (1 - SPIKE_FRACTION))] ??
      0;
    if (typical === 0 || max < typical * SPIKE_FACTOR) return max;
    const recentValues = values.filter((_, index) =>
      times[index]! >= recentStartS
    );
    return Math.max(typical * 2, ...recentValues);
  });
  return Math.max(0, ...lineMaxima);
}

/**
 * Returns the highest clipped value and its time, or undefined if nothing is
 * clipped.
 */
export function findClippedPeak(
  data: ChartData,
): { readonly time: number; readonly value: number } | undefined {
  const [times = [], ...lines] = data;
  let peak = { time: 0, value: computeAxisMax(data) };
  let isClipped = false;
  for (const line of lines) {
    for (let index = 0; index < line.length; index++) {
      const value = line[index] ?? 0;
      if (value <= peak.value) continue;
      peak = { time: times[index]!, value };
      isClipped = true;
    }
  }
  return isClipped ? peak : undefined;
}
