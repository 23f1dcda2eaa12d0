// Runs the work queue simulator. `QUEUE_SIM_SEEDS` sets the number of seeds.

import assert from "node:assert/strict";
import { SEED } from "../../support/seed.ts";
import { runQueueSeed, type Sights } from "./queue_sim.ts";

const SEEDS = Number(Deno.env.get("QUEUE_SIM_SEEDS") ?? 15);

Deno.test("a queue finishes every job and runs one job per key at a time, despite worker and leader failures", async () => {
  const seen: Sights = {
    leaders: 0,
    deaths: 0,
    hangs: 0,
    lostResponses: 0,
    letters: 0,
  };
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    const sights = await runQueueSeed(seed);
    for (const name in seen) seen[name] += sights[name];
  }
  assert.ok(Object.values(seen).every((count) => count > SEEDS / 2));
});
