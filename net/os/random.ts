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

/**
 * Seeds the random number generator of the runtime's TLS library on another thread.
 * The first handshake would otherwise block the event loop for about 25 ms to do so.
 */
export async function seedTlsRandom(): Promise<void> {
  // Web Crypto generates these keys with the same library.
  const algorithm = { name: "ECDSA", namedCurve: "P-256" };
  await crypto.subtle.generateKey(algorithm, false, ["sign"]);
}
