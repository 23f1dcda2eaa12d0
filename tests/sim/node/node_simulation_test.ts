/**
 * Tests that the node simulator is deterministic, and that a batch of seeds
 * covers every common event without violating an invariant. Rare events are
 * required only of large batches (see main.ts).
 */
import assert from "node:assert/strict";
import { seeAll } from "../world/see_all.ts";
import { Trace } from "../world/trace.ts";
import { simulateNodes } from "./node_simulation.ts";
import { COMMON_SIGHTS } from "./sights.ts";

Deno.test("simulateNodes() produces the same trace for the same seed", async () => {
  const first = await traceOf(5);
  assert.ok(first.length > 100, "the trace is too short");
  assert.equal((await traceOf(5)).join("\n"), first.join("\n"));
});

Deno.test("simulateNodes() covers all common events without a violation", () =>
  seeAll({
    wanted: COMMON_SIGHTS,
    chosen: [6, 21, 39],
    seedsMax: 30,
    run: async (seed) => {
      const { violation, sights } = await simulateNodes(seed);
      assert.equal(violation?.message, undefined, replayHint(seed));
      return sights.keys();
    },
  }));

async function traceOf(seed: number): Promise<readonly string[]> {
  const trace = new Trace({ mode: "keep" });
  await simulateNodes(seed, trace);
  return trace.lines;
}

function replayHint(seed: number): string {
  return `replay: deno task sim:node --seed ${seed}`;
}
