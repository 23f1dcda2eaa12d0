/**
 * A histogram with exponential buckets whose upper bounds are 1, 2, 4, ...
 * times a unit. Recording a value is cheap enough to do for every request or
 * entry.
 */

/** Buckets from 0.1 ms to 6.6 s, for durations in seconds. */
const SECONDS_LAYOUT = { unit: 0.0001, bucketCount: 17 } as const;
/** Buckets from 1 to 65,536, for counts. */
const COUNTS_LAYOUT = { unit: 1, bucketCount: 17 } as const;

/** Counts observed values by bucket. */
export class Histogram {
  readonly #unit: number;
  /** The highest bound, in units. */
  readonly #unitsMax: number;
  readonly #bucketCount: number;
  /**
   * The count per bucket. The extra last element counts values above the
   * highest bound.
   */
  readonly counts: number[];
  #sum = 0;

  constructor(layout: { readonly unit: number; readonly bucketCount: number }) {
    this.#unit = layout.unit;
    this.#bucketCount = layout.bucketCount;
    this.#unitsMax = 2 ** (layout.bucketCount - 1);
    this.counts = new Array<number>(layout.bucketCount + 1).fill(0);
  }

  /** Creates a histogram for durations in seconds. */
  static ofSeconds(): Histogram {
    return new Histogram(SECONDS_LAYOUT);
  }

  /** Creates a histogram for counts. */
  static ofCounts(): Histogram {
    return new Histogram(COUNTS_LAYOUT);
  }

  /** The sum of all observed values. */
  get sum(): number {
    return this.#sum;
  }

  /** The inclusive upper bound of each bucket. */
  get bounds(): number[] {
    // Round away the floating-point error in 0.0001 * 2^n.
    return Array.from(
      { length: this.#bucketCount },
      (_, n) => Number((this.#unit * 2 ** n).toPrecision(12)),
    );
  }

  /** Records a non-negative value. */
  observe(value: number): void {
    const units = Math.ceil(value / this.#unit);
    const bucket = units <= 1
      ? 0
      : units > this.#unitsMax
      ? this.#bucketCount
      : 32 - Math.clz32(units - 1);
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1;
    this.#sum += value;
  }
}
