/** The system's implementation of `Random`. */

import type { Random } from "../../core/env.ts";

/**
 * Number of values generated at a time, to amortize the cost of
 * `getRandomValues`.
 */
const BLOCK_NUMBERS = 256;

/** Returns a source of cryptographically secure random numbers. */
export function createRandom(): Random {
  const block = new Uint32Array(BLOCK_NUMBERS);
  let used = BLOCK_NUMBERS;
  return {
    nextU32() {
      if (used === BLOCK_NUMBERS) {
        crypto.getRandomValues(block);
        used = 0;
      }
      return block[used++] ?? 0;
    },
  };
}
