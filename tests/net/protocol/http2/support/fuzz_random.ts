/**
 * A small, fast pseudorandom number generator that makes fuzz runs reproducible
 * from a seed.
 */

/** A seeded mulberry32 generator. */
export class FuzzRandom {
  #state: number;

  constructor(seed: number) {
    this.#state = Math.imul(seed ^ 0x9e3779b9, 0x85ebca6b) >>> 0;
  }

  /** Returns an integer from 0 to 2^32 - 1. */
  nextU32(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let mixed = this.#state;
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return (mixed ^ (mixed >>> 14)) >>> 0;
  }

  /** Returns an integer from 0 to `limit` - 1. */
  below(limit: number): number {
    return this.nextU32() % limit;
  }

  /** Returns true with a probability of 1 in `count`. */
  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  /** Returns a random element. */
  pick<T>(values: readonly T[]): T {
    return values[this.below(values.length)]!;
  }
}
