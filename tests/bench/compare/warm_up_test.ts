/** Tests the detection of a peer that is warming up. */
import assert from "node:assert/strict";
import type { Metric } from "./metrics.ts";
import { isWarmingUp, warmUp } from "./warm_up.ts";

Deno.test("isWarmingUp() distinguishes an improvement from noise and from a decline", () => {
  const check = (metric: Metric, values: number[]) =>
    isWarmingUp(values.map((value) => ({ [metric]: value })), metric);
  assert.equal(check("records_per_s", [50, 60, 70, 80, 90]), true);
  assert.equal(check("records_per_s", [50, 90, 70, 60, 90]), false);
  assert.equal(check("records_per_s", [9, 7, 5]), false);
  assert.equal(check("mean_ms", [9, 7, 5]), true);
});

Deno.test("isWarmingUp() detects a JVM that compiles at a steady rate of records", () => {
  const report = { records_per_s: 50, compiler_percent: 60 };
  assert.ok(isWarmingUp([report, report, report], "records_per_s"));
});

Deno.test("warmUp() repeats a burst until the compiler is idle", async () => {
  const percents = [90, 60, 2, 1];
  await warmUp(
    () => Promise.resolve({ compiler_percent: percents.shift()! }),
    1,
  );
  assert.deepEqual(percents, [1]);
});
