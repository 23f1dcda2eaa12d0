/** Runs fixed seeds of the rolling upgrade. One in ten fresh seeds has an upgrade too. */
import assert from "node:assert/strict";
import { simulateNodes } from "./node_simulation.ts";

/** The events that show that an upgrade has happened under load. */
const COMMON_EVENTS = [
  "upgrade_step",
  "upgrade_raised",
  "crash",
  "kafka_joined",
];

/** One seed for each set of workloads, and the events that it must cover. */
const SEEDS = [
  { seed: 20_047, events: ["job_found_done", "upgrade_leader_below_level"] },
  { seed: 20_037, events: ["job_done", "upgrade_rollback"] },
  { seed: 20_057, events: ["schedule_ran"] },
  { seed: 20_067, events: ["transaction_commit"] },
];

for (const { seed, events } of SEEDS) {
  Deno.test(`simulateNodes() upgrades a cluster node by node (seed ${seed})`, async () => {
    const { violation, coverage } = await simulateNodes(seed);
    assert.equal(
      violation?.message,
      undefined,
      `${violation}; replay: deno task sim:node --seed ${seed}`,
    );
    assert.deepEqual(
      [...COMMON_EVENTS, ...events].filter((name) => !coverage.has(name)),
      [],
    );
  });
}
