import assert from "node:assert/strict";
import { SEED } from "../../support/seed.ts";
import { runQueueSeed, type Sights } from "./queue_sim.ts";

const SEEDS = Number(Deno.env.get("QUEUE_SIM_SEEDS") ?? 15);

Deno.test("a queue: every job ends once, alone of its key, whatever workers and leaders do", async () => {
  const seen: Sights = { leaders: 0, deaths: 0, hangs: 0, letters: 0 };
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    const sights = await runQueueSeed(seed);
    seen.leaders += sights.leaders;
    seen.deaths += sights.deaths;
    seen.hangs += sights.hangs;
    seen.letters += sights.letters;
  }
  assert.ok(Object.values(seen).every((count) => count > SEEDS / 2));
});
