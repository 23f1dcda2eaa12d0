/** Tests the detection of saturated cores. */
import assert from "node:assert/strict";
import { isSaturated } from "./saturation.ts";

const toReports = (...percents: number[]) =>
  percents.map((percent) => ({ cores_busy_percent: percent }));

Deno.test("isSaturated() judges three nodes on two cores by the median burst", () => {
  const machine = { nodes: 3, cores: 2 };
  assert.equal(isSaturated(toReports(97, 60, 92), machine), true);
  assert.equal(isSaturated(toReports(97, 60, 70), machine), false);
});

Deno.test("isSaturated() accepts busy cores if each node and the client have one", () => {
  const busy = toReports(99, 99, 99);
  assert.equal(isSaturated(busy, { nodes: 1, cores: 2 }), false);
  assert.equal(isSaturated(busy, { nodes: 3, cores: 4 }), false);
  assert.equal(isSaturated(busy, { nodes: 1, cores: 1 }), true);
});
