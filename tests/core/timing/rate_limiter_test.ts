/** Tests the delays that the rate limiter imposes. */
import assert from "node:assert/strict";
import { RateLimiter } from "../../../core/timing/rate_limiter.ts";

Deno.test("take() allows a burst of one second, then delays requests in order", () => {
  const limiter = new RateLimiter(10);
  const waits = Array.from({ length: 13 }, () => limiter.take(1, 5_000));
  assert.deepEqual(waits.slice(0, 11), Array(11).fill(0));
  assert.deepEqual(waits.slice(11), [100, 200]);
  assert.equal(limiter.waitMs(5_150), 150);
  assert.equal(limiter.take(1, 5_300), 0);
});

Deno.test("take() admits an oversized request and delays the next one", () => {
  const limiter = new RateLimiter(100);
  assert.equal(limiter.take(1_000, 0), 0);
  assert.equal(limiter.waitMs(0), 9_000);
  assert.equal(limiter.take(1, 8_000), 1_000);
});

Deno.test("take() never delays if the rate is unlimited", () => {
  const limiter = new RateLimiter(Infinity);
  for (let n = 0; n < 5; n++) assert.equal(limiter.take(1e12, 0), 0);
});
