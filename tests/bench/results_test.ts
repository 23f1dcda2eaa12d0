/** Tests the comparison of two benchmark runs. */
import assert from "node:assert/strict";
import {
  describeChanges,
  type Measurement,
  median,
  type Results,
} from "./results.ts";

function createResults(
  values: Record<string, [number, Measurement["unit"]]>,
): Results {
  const figures = Object.entries(values).map(([name, [value, unit]]) => ({
    name,
    system: "proglog",
    unit,
    runs: [value * 0.5, value, value * 2],
  }));
  return { date: "2026-12-17", machine: "one", figures };
}

Deno.test("changes() lists slowdowns first, for both rates and times, and omits noise", () => {
  const old = createResults({
    unary: [1_000, "/s"],
    stream: [1_000, "/s"],
    latency: [1, "ms"],
    gone: [1, "/s"],
  });
  const now = createResults({
    unary: [1_500, "/s"],
    stream: [1_050, "/s"],
    latency: [2, "ms"],
    new: [1, "/s"],
  });
  assert.deepEqual(describeChanges(old, now), [
    "SLOWER 0.50 x  latency: 1 ms -> 2 ms",
    "faster 1.50 x  unary: 1,000/s -> 1,500/s",
  ]);
});

Deno.test("median() of an even count does not favor the higher value", () => {
  assert.equal(median([4, 1, 2, 100]), 3);
  assert.equal(median([4, 1, 2]), 2);
});
