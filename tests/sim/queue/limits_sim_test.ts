// Runs the simulator of queue limits. `QUEUE_SIM_SEEDS` sets the number of seeds.

import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { runLimitsSeed } from "./limits_sim.ts";

const SEEDS = Number(
  Deno.env.get("QUEUE_SIM_SEEDS") ?? scale({ small: 5, full: 15 }),
);

Deno.test("a queue keeps its limits across partitions and finishes every job, despite worker and leader failures", async () => {
  const total = {};
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    for (const [name, count] of Object.entries(await runLimitsSeed(seed))) {
      total[name] = (total[name] ?? 0) + count;
    }
  }
  for (const [name, count] of Object.entries(total)) {
    assert.ok(count > SEEDS / 2, `${name}: ${count}`);
  }
});
