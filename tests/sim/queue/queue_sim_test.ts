// Runs the work queue simulator. `QUEUE_SIM_SEEDS` sets the number of seeds.

import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { type Coverage, runQueueSeed } from "./queue_sim.ts";

const SEEDS = Number(
  Deno.env.get("QUEUE_SIM_SEEDS") ?? scale({ small: 5, full: 15 }),
);

Deno.test("a queue finishes every job and runs one job per key at a time, despite worker and leader failures", async () => {
  const total: Coverage = {
    leaders: 0,
    crashes: 0,
    hangs: 0,
    lostResponses: 0,
    letters: 0,
    coldReads: 0,
    pauses: 0,
  };
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    const coverage = await runQueueSeed(seed);
    for (const name in total) total[name] += coverage[name];
  }
  assert.ok(Object.values(total).every((count) => count > SEEDS / 2));
});
