/** Runs fixed seeds of the rolling upgrade. One in ten fresh seeds has an upgrade too. */
import assert from "node:assert/strict";
import { simulateNodes } from "./node_simulation.ts";

/** The events that show that an upgrade has happened under load. */
const COMMON_EVENTS = ["upgrade_step", "upgrade_raised", "crash"];

const SEEDS = [
  { seed: 20_007, events: [] },
  { seed: 20_017, events: [] },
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
