import assert from "node:assert/strict";
import { SEED } from "../../support/seed.ts";
import { runQueueSeed, type Sights } from "./queue_sim.ts";

const SEEDS = Number(Deno.env.get("QUEUE_SIM_SEEDS") ?? 15);

Deno.test("a queue: every job ends once, alone of its key, whatever workers and leaders do", async () => {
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
