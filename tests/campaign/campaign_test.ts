/**
 * A minute of faults on real agents: no promise may break, writes go on while a
 * majority is connected, and all nodes are one again soon after each fault.
 */
import assert from "node:assert/strict";
import { networkObstacle, tellSkipped } from "../e2e/support/network.ts";
import { runCampaign } from "./campaign.ts";
import { buildFaultyMachine } from "./faulty_machine.ts";

const FILE = "tests/campaign/campaign_test.ts";
const SECONDS = 60;
/** A minute has time for these, each of another kind. */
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
const GAP_MAX_MS = 2_000;
/**
 * TCP may need several tries for one packet, and waits twice as long before each:
 * 2.3 s was the longest of 32 such faults.
 */
const LOSS_GAP_MAX_MS = 3_000;
const CONVERGED_MAX_MS = 20_000;

const directory = Deno.makeTempDirSync({ prefix: "proglog-campaign-" });
globalThis.addEventListener("unload", () => {
  Deno.removeSync(directory, { recursive: true });
});
const library = buildFaultyMachine(directory);
if (library === undefined) tellSkipped(`${FILE}: no gcc`);
const obstacle = networkObstacle(FILE) ??
  (library === undefined ? "no gcc" : undefined);

Deno.test({
  name: "campaign: a minute of faults breaks no promise",
  ignore: obstacle !== undefined,
  fn: async () => {
    assert.ok(library !== undefined);
    const { struck, counts } = await runCampaign({
      seed: 7,
      seconds: SECONDS,
      nodes: 3,
      library,
      faults: FAULTS,
      tell: () => {},
    });
    assert.ok(struck.length >= 5, `${struck.length} faults only`);
    assert.ok(counts.acknowledged > 1_000, "hardly anything was acknowledged");
    for (const { fault, keepsMajority, gapMs, convergedMs } of struck) {
      const gapMaxMs = fault === "loss" ? LOSS_GAP_MAX_MS : GAP_MAX_MS;
      if (keepsMajority) assert.ok(gapMs < gapMaxMs, `${fault}: ${gapMs} ms`);
      assert.ok(convergedMs < CONVERGED_MAX_MS, `${fault}: ${convergedMs} ms`);
    }
  },
});
