/** The system's implementation of `Random`. */

import type { Random } from "../../core/env.ts";

/**
 * Number of values generated at a time, to amortize the cost of
 * `getRandomValues`.
 */
const BLOCK_LENGTH = 256;

/** Returns a source of cryptographically secure random numbers. */
export function createRandom(): Random {
  const block = new Uint32Array(BLOCK_LENGTH);
  let nextIndex = BLOCK_LENGTH;
  return {
    nextU32() {
      if (nextIndex === BLOCK_LENGTH) {
        crypto.getRandomValues(block);
        nextIndex = 0;
      }
      return block[nextIndex++] ?? 0;
    },
  };
}
