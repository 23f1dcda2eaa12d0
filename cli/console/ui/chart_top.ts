/**
 * Where the scale of a chart ends: a short peak runs out of it, so that one spike
 * does not flatten the rest of the hour. Pure.
 */

/** Times in seconds, then the values of each line. */
type Data = readonly ArrayLike<number | null | undefined>[];

/** The share of the time that a peak takes at most. */
const PEAK_SHARE = 0.05;
/** A peak is cut where it is this many times higher than the rest. */
const PEAK_FACTOR = 4;
/** What happens now is never cut. */
const NOW_S = 60;

/** The largest value that the chart shows. */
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

/** The highest value where the chart cuts it. */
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
