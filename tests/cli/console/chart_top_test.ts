import assert from "node:assert/strict";
import { peakAbove, topOf } from "../../../cli/console/ui/chart_top.ts";

/** An hour with a value for each ten seconds. */
function hour(valueAt: (n: number) => number | null) {
  const times = Array.from({ length: 360 }, (_, n) => n * 10);
  return [times, times.map((_, n) => valueAt(n))];
}

Deno.test("topOf() cuts a short peak, which peakAbove() names", () => {
  const data = hour((n) => n === 100 ? 50_000 : 100 + n % 10);
  assert.ok(topOf(data) < 300);
  assert.deepEqual(peakAbove(data), { time: 1_000, value: 50_000 });
});

Deno.test("topOf() shows all of what lasts, what happens now, and what came alone", () => {
  const growth = hour((n) => n > 300 ? 5_000 : 100);
  assert.equal(topOf(growth), 5_000);
  const now = hour((n) => n > 355 ? 5_000 : 100);
  assert.equal(topOf(now), 5_000);
  const alone = hour((n) => n === 100 ? 5_000 : n === 101 ? null : 0);
  assert.equal(topOf(alone), 5_000);
  assert.equal(peakAbove(alone), undefined);
  assert.equal(topOf([[], []]), 0);
});
