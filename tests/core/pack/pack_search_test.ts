/** Tests the estimates of append times in packs. */
import assert from "node:assert/strict";
import { estimateAppendTimeMs } from "../../../core/pack/pack_search.ts";
import { DAY_MS, MINUTE_MS } from "../../../core/timing/time.ts";

Deno.test("estimateAppendTimeMs() does not interpolate toward a time in the future", () => {
  const nowMs = 11 * MINUTE_MS;
  const estimate = (timeMaxMs: number) => {
    const extent = { fromOffset: 0, endOffset: 3, timeMinMs: 0, timeMaxMs };
    return estimateAppendTimeMs(extent, 1, nowMs);
  };
  assert.equal(estimate(10 * MINUTE_MS), 5 * MINUTE_MS);
  assert.equal(estimate(12 * MINUTE_MS), 6 * MINUTE_MS);
  assert.equal(estimate(45 * DAY_MS), 0);
});
