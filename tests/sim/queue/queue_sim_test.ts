// Runs the work queue simulator. `QUEUE_SIM_SEEDS` sets the number of seeds.

import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { runQueueSeed } from "./queue_sim.ts";

const SEEDS = Number(
  Deno.env.get("QUEUE_SIM_SEEDS") ?? scale({ small: 5, full: 15 }),
);

Deno.test("a queue runs every job on time and in the order of its key, despite worker, leader and write failures", async () => {
  const total = {};
  for (let seed = SEED; seed < SEED + SEEDS; seed++) {
    for (const [name, count] of Object.entries(await runQueueSeed(seed))) {
      total[name] = (total[name] ?? 0) + count;
    }
  }
  for (const [name, count] of Object.entries(total)) {
    assert.ok(count > SEEDS / 2, `${name}: ${count}`);
  }
});

Deno.test("the seeds that have found faults beside a reader pass", async () => {
  const seeds = {
    "a due job that follows a stored one": 30,
    "a failed job that the leader has not read": 46,
    "a failed job that has returned, before the queue is loaded": 90,
    "a guard that has ended and has no record": 107,
    "a claimed job that fails, and has returned after its guard": 920006,
    "a postponed job that its chain has released": 931035,
  };
  for (const [name, seed] of Object.entries(seeds)) {
    assert.ok((await runQueueSeed(seed)).lookups > 0, name);
  }
});

Deno.test("the seeds that have found faults pass", async () => {
  const seeds = {
    "a new job whose key has a stored job that is due": 109,
    "a replaced job while the store is being loaded": 667,
    "a failed job behind a delayed one of its key, after an election": 1015,
    "a write that commits during a later plan": 1402,
    "a key that is parked after a claim": 5111,
    "a replacement that commits after its queue has ended": 5295,
    "a long wait that a canceled follower had kept in memory": 830067,
    "a release of a stored job that is already due": 910166,
  };
  let replacementCount = 0;
  for (const seed of Object.values(seeds)) {
    const { replacements } = await runQueueSeed(seed, { hasReader: false });
    replacementCount += replacements;
  }
  assert.ok(replacementCount > 0);
});
