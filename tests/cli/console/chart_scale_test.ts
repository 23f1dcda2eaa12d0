/** Tests the clipping of spikes in the console's charts. */
import assert from "node:assert/strict";
import {
  computeAxisMax,
  findClippedPeak,
} from "../../../cli/console/ui/chart_scale.ts";

/** Returns chart data for one hour, with a sample every ten seconds. */
function hour(valueAt: (n: number) => number | null) {
  const times = Array.from({ length: 360 }, (_, n) => n * 10);
  return [times, times.map((_, n) => valueAt(n))];
}

Deno.test("computeAxisMax() clips a short spike, and findClippedPeak() reports it", () => {
  const data = hour((n) => n === 100 ? 50_000 : 100 + n % 10);
  assert.ok(computeAxisMax(data) < 300);
  assert.deepEqual(findClippedPeak(data), { time: 1_000, value: 50_000 });
});

Deno.test("computeAxisMax() does not clip sustained load, recent values or the only activity", () => {
  const growth = hour((n) => n > 300 ? 5_000 : 100);
  assert.equal(computeAxisMax(growth), 5_000);
  const now = hour((n) => n > 355 ? 5_000 : 100);
  assert.equal(computeAxisMax(now), 5_000);
  const alone = hour((n) => n === 100 ? 5_000 : n === 101 ? null : 0);
  assert.equal(computeAxisMax(alone), 5_000);
  assert.equal(findClippedPeak(alone), undefined);
  assert.equal(computeAxisMax([[], []]), 0);
});
