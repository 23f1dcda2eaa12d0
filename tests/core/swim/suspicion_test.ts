/** Tests the suspicion timeouts against the formula in the Lifeguard paper. */
import assert from "node:assert/strict";
import { TIMINGS_LAN } from "../../../core/swim/swim_timings.ts";
import {
  confirmSuspicion,
  startSuspicion,
  suspicionMinMs,
  suspicionTimeoutMs,
} from "../../../core/swim/suspicion.ts";

Deno.test("suspicionMinMs() grows with the logarithm of the cluster size", () => {
  assert.equal(suspicionMinMs(TIMINGS_LAN, 1), 4000);
  assert.equal(suspicionMinMs(TIMINGS_LAN, 10), 4000);
  assert.equal(suspicionMinMs(TIMINGS_LAN, 100), 8000);
  assert.equal(suspicionMinMs(TIMINGS_LAN, 1000), 12_000);
});

Deno.test("suspicionTimeoutMs() falls from the maximum to the minimum as confirmations arrive", () => {
  const bounds = { expectedConfirmations: 3, minMs: 2000, maxMs: 30_000 };
  // The expected values come from memberlist's own tests.
  const expected = [30_000, 16_000, 7810, 2000, 2000];
  for (const [confirmations, timeoutMs] of expected.entries()) {
    assert.equal(suspicionTimeoutMs(bounds, confirmations), timeoutMs);
  }
});

Deno.test("startSuspicion() expects no confirmations in a cluster of three", () => {
  const suspicion = startSuspicion(TIMINGS_LAN, {
    from: "a",
    memberCount: 3,
    nowMs: 100,
  });
  assert.equal(suspicion.deadlineMs, 4100);
  assert.equal(confirmSuspicion(suspicion, "b"), false);
});

Deno.test("confirmSuspicion() counts each accuser once", () => {
  const suspicion = startSuspicion(TIMINGS_LAN, {
    from: "a",
    memberCount: 10,
    nowMs: 0,
  });
  assert.equal(suspicion.deadlineMs, 24_000);
  assert.equal(confirmSuspicion(suspicion, "a"), false);
  assert.equal(confirmSuspicion(suspicion, "b"), true);
  assert.equal(confirmSuspicion(suspicion, "b"), false);
  assert.ok(suspicion.deadlineMs < 24_000);
  assert.equal(confirmSuspicion(suspicion, "c"), true);
  assert.equal(suspicion.deadlineMs, 4000);
  assert.equal(confirmSuspicion(suspicion, "d"), false);
});
