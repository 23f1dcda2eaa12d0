// Tests exponential backoff and jitter.

import assert from "node:assert/strict";
import { backoffMs } from "../../core/backoff.ts";

const LEAST = { nextU32: () => 0 };
const MOST = { nextU32: () => 2 ** 32 - 1 };

Deno.test("backoffMs() doubles up to its limit", () => {
  const backoff = { firstMs: 20, maxMs: 100, jitterShare: 0 };
  const waits = [0, 1, 2, 3, 2_000].map((n) => backoffMs(n, LEAST, backoff));
  assert.deepEqual(waits, [20, 40, 80, 100, 100]);
});

for (const jitterShare of [0.25, 0.5, 1]) {
  Deno.test(`backoffMs() randomizes ${jitterShare} of the delay`, () => {
    const backoff = { firstMs: 100, maxMs: 100, jitterShare };
    assert.equal(backoffMs(0, LEAST, backoff), 100 * (1 - jitterShare));
    assert.equal(Math.round(backoffMs(0, MOST, backoff)), 100);
  });
}
