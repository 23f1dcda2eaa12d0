import assert from "node:assert/strict";
import { runUntilCovered } from "../../world/coverage.ts";
import { Trace } from "../../world/trace.ts";
import { PROTOCOL_EVENTS, simulateProtocol } from "./simulation.ts";

Deno.test("simulateProtocol() finds no violation in the consumer protocol under every kind of fault", async () => {
  await runUntilCovered({
    requiredEvents: PROTOCOL_EVENTS,
    initialSeeds: Array.from({ length: 60 }, (_, index) => 1_000 + index),
    seedsMax: 200,
    run: async (seed) => {
      const { violation, coverage } = await simulateProtocol(seed);
      assert.equal(violation, undefined, `deno task sim:groups --seed ${seed}`);
      return coverage.keys();
    },
  });
});

Deno.test("simulateProtocol() repeats the history of a seed", async () => {
  const traces = [new Trace({ mode: "keep" }), new Trace({ mode: "keep" })];
  for (const trace of traces) await simulateProtocol(7, trace);
  assert.ok(traces[0]!.lines.length > 10);
  assert.deepEqual(traces[0]!.lines, traces[1]!.lines);
});
