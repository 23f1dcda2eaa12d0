/**
 * Runs a one-minute fault campaign on real agents. It fails if a guarantee is
 * violated or the nodes do not converge after a fault. `deno task campaign`
 * reports how long each fault interrupts writes.
 */
import assert from "node:assert/strict";
import { isolatedNetwork } from "../e2e/support/network.ts";
import { gcc } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { SEED } from "../support/seed.ts";
import { runCampaign } from "./campaign.ts";
import { buildFaultyMachine } from "./faulty_machine.ts";

const SECONDS = 60;
/** One fault of each kind, few enough to fit into a minute. */
const FAULTS = [
  "pause_leader",
  "cut_leader",
  "kill_leader",
  "full_disk_leader",
  "failing_sync_leader",
  "power_loss_all",
  "move_one",
  "loss",
];

const directory = Deno.makeTempDirSync({ prefix: "proglog-campaign-" });
globalThis.addEventListener("unload", () => {
  Deno.removeSync(directory, { recursive: true });
});
const library = buildFaultyMachine(directory);

testWith(
  allOf(isolatedNetwork(), gcc()),
  "a one-minute fault campaign violates no guarantee",
  async () => {
    assert.ok(library !== undefined);
    const { faultResults, counts } = await runCampaign({
      seed: SEED,
      seconds: SECONDS,
      nodes: 3,
      library,
      faults: FAULTS,
      onProgress: () => {},
    });
    assert.ok(faultResults.length > 0, "no fault was injected");
    assert.ok(counts.acknowledged > 0, "nothing was acknowledged");
  },
);
