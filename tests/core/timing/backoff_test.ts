/** Tests exponential backoff and jitter. */

import assert from "node:assert/strict";
import { backoffMs } from "../../../core/timing/backoff.ts";

const RANDOM_MIN = { nextU32: () => 0 };
const RANDOM_MAX = { nextU32: () => 2 ** 32 - 1 };

Deno.test("backoffMs() doubles up to its limit", () => {
  const backoff = { initialMs: 20, maxMs: 100, jitterFraction: 0 };
  const waits = [0, 1, 2, 3, 2_000].map((n) =>
    backoffMs(n, RANDOM_MIN, backoff)
  );
  assert.deepEqual(waits, [20, 40, 80, 100, 100]);
});

for (const jitterFraction of [0.25, 0.5, 1]) {
  Deno.test(`backoffMs() randomizes ${jitterFraction} of the delay`, () => {
    const backoff = { initialMs: 100, maxMs: 100, jitterFraction };
    assert.equal(backoffMs(0, RANDOM_MIN, backoff), 100 * (1 - jitterFraction));
    assert.equal(Math.round(backoffMs(0, RANDOM_MAX, backoff)), 100);
  });
}
