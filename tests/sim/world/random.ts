/**
 * A deterministic pseudo-random number generator. The algorithm is sfc32,
 * seeded through splitmix32 so that adjacent seeds produce unrelated sequences.
 */
import type { Random } from "../../../core/env.ts";

/**
 * A `Random` that produces the same sequence for the same seed on every
 * machine.
 */
export class SeededRandom implements Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(seed: number) {
    let state = seed >>> 0;
    const next = (): number => {
      state = (state + 0x9e3779b9) >>> 0;
      let mixed = state ^ (state >>> 16);
      mixed = Math.imul(mixed, 0x21f0aaad);
      mixed ^= mixed >>> 15;
      mixed = Math.imul(mixed, 0x735a2d97);
      return (mixed ^ (mixed >>> 15)) >>> 0;
    };
    this.#a = next();
    this.#b = next();
    this.#c = next();
    for (let round = 0; round < 12; round++) this.nextU32();
  }

  /** Returns an unsigned 32-bit integer. */
  nextU32(): number {
    const result = (this.#a + this.#b + this.#counter) >>> 0;
    this.#counter = (this.#counter + 1) >>> 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) >>> 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) >>> 0;
    this.#c = (this.#c + result) >>> 0;
    return result;
  }

  /** Returns an integer from 0 to `limit - 1`. */
  below(limit: number): number {
    return this.nextU32() % limit;
  }

  /** Returns an integer from `range.from` to `range.to`, inclusive. */
  between(range: { from: number; to: number }): number {
    return range.from + this.below(range.to - range.from + 1);
  }

  /** Returns true with the given probability, from 0 to 1. */
  chance(probability: number): boolean {
    return this.nextU32() / 2 ** 32 < probability;
  }

  /** Returns a random element of `choices`, which must not be empty. */
  pick<T>(choices: readonly T[]): T {
    if (choices.length === 0) {
      throw new RangeError("Cannot pick from an empty array");
    }
    return choices[this.below(choices.length)] as T;
  }

  /**
   * Returns an independent generator, so that the draws of one component do not
   * affect those of another.
   */
  fork(): SeededRandom {
    return new SeededRandom(this.nextU32());
  }
}
