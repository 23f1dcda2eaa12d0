// Exact latency percentiles for benchmarks. Every sample is kept, at 8 bytes
// each, and sorted once at the end.

/** The number of samples and their percentiles, in milliseconds. */
export interface LatencySummary {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

/** A growable collection of latency samples. */
export class Latencies {
  #values = new Float64Array(4096);
  #count = 0;

  /** Records one sample. */
  add(ms: number): void {
    if (this.#count === this.#values.length) {
      const larger = new Float64Array(this.#count * 2);
      larger.set(this.#values);
      this.#values = larger;
    }
    this.#values[this.#count++] = ms;
  }

  /** Returns the percentiles of all samples; all are 0 if there are none. */
  summary(): LatencySummary {
    const sorted = this.#values.slice(0, this.#count).sort();
    return {
      count: this.#count,
      p50Ms: percentile(sorted, 0.5),
      p99Ms: percentile(sorted, 0.99),
      p999Ms: percentile(sorted, 0.999),
      maxMs: sorted.at(-1) ?? 0,
    };
  }
}

/**
 * Returns the nearest-rank percentile: the smallest value such that at least
 * `fraction` of the samples are at or below it.
 */
function percentile(sorted: Float64Array, fraction: number): number {
  const rank = Math.max(1, Math.ceil(sorted.length * fraction));
  return sorted[rank - 1] ?? 0;
}
