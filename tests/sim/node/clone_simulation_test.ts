/** Runs the node simulator with cloned disks. identity_test.ts has scripted cases. */
import assert from "node:assert/strict";
import { simulateNodes } from "./node_simulation.ts";
import { drawCloneOptions } from "./options.ts";

/** The number of seeds to run. Set `NODE_SIM_SEEDS=100` to run more. */
const CLONE_SEEDS = Number(Deno.env.get("NODE_SIM_SEEDS") ?? 1);

Deno.test(`simulateNodes() fences cloned nodes without a violation in ${CLONE_SEEDS} seeds`, async () => {
  for (let seed = 4; seed < 4 + CLONE_SEEDS; seed++) {
    const run = await simulateNodes(seed, undefined, drawCloneOptions(seed));
    const { violation, coverage } = run;
    assert.equal(
      violation?.message,
      undefined,
      `seed ${seed} of drawCloneOptions()`,
    );
    const count = (eventName: string) => coverage.get(eventName) ?? 0;
    assert.ok(count("copy_fenced") > 0);
    assert.ok(count("clone") + count("clone_of_name") >= count("copy_fenced"));
  }
});
