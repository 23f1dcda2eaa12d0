/**
 * Chooses the maximum of a chart's y axis. Short spikes are clipped, so that
 * they do not flatten the rest of the chart.
 */

/**
 * Chart data in uPlot's layout: the times in seconds, then the values of each
 * line.
 */
type Data = readonly ArrayLike<number | null | undefined>[];

/** The largest fraction of the samples that can count as a spike. */
const PEAK_SHARE = 0.05;
/** A spike is clipped if it is at least this many times the typical value. */
const PEAK_FACTOR = 4;
/** Samples from the last this many seconds are never clipped. */
const NOW_S = 60;

/** Returns the largest value that the chart should show. */
export function topOf([times = [], ...lines]: Data): number {
  const nowS = (times[times.length - 1] ?? 0) - NOW_S;
  const tops = lines.map((line) => {
    const values = Array.from(line, (value) => value ?? 0);
    const sorted = values.toSorted((a, b) => a - b);
    const max = sorted.at(-1) ?? 0;
    const usual = sorted[Math.floor(sorted.length * (1 - PEAK_SHARE))] ?? 0;
    if (usual === 0 || max < usual * PEAK_FACTOR) return max;
    const latest = values.filter((_, at) => times[at]! >= nowS);
    return Math.max(usual * 2, ...latest);
  });
  return Math.max(0, ...tops);
}

/**
 * Returns the highest clipped value and its time, or undefined if nothing is
 * clipped.
 */
export function peakAbove(
  data: Data,
): { readonly time: number; readonly value: number } | undefined {
  const [times = [], ...lines] = data;
  let peak = { time: 0, value: topOf(data) };
  let isCut = false;
  for (const line of lines) {
    for (let at = 0; at < line.length; at++) {
      const value = line[at] ?? 0;
      if (value <= peak.value) continue;
      peak = { time: times[at]!, value };
      isCut = true;
    }
  }
  return isCut ? peak : undefined;
}
