/**
 * Tests that the replica simulator is deterministic, and that a batch of seeds
 * covers every required event without violating an invariant.
 */
import assert from "node:assert/strict";
import { runUntilCovered } from "../world/coverage.ts";
import { Trace } from "../world/trace.ts";
import { ARCHIVE_EVENTS, PACK_EVENTS } from "./coverage.ts";
import { simulateReplicas } from "./replica_simulation.ts";

/** The events that the batch must cover. */
const REQUIRED_EVENTS = [
  "all_disks_full",
  "blackout",
  "change_done",
  "change_unknown",
  "cold_read",
  "command_done",
  "command_not_done",
  "command_refused",
  "command_unknown",
  "configuration_changed",
  "clock_turned",
  "bit_rot_index",
  "bit_rot_refused",
  "bit_rot_segment",
  "bit_rot_state",
  "crash",
  "cut",
  "disk_failed",
  "duplication",
  "ended",
  "full_disk",
  "kill",
  "log_created",
  "log_produced",
  "log_trimmed",
  "loss",
  "lost_name",
  "lost_write",
  "missing_records",
  "packing_deferred",
  "partition_both",
  "partition_one",
  "older_copy",
  "pause",
  "pipelined",
  "portable_read",
  "power_loss",
  "read_leader",
  "read_linearizable",
  "refused_disk_full",
  "refused_not_leader",
  "refused_unavailable",
  "refusal",
  "reordering",
  "reset",
  "restart",
  "role_changed",
  "slow_disk",
  "stepped_down",
  "stepped_down_removed",
  "sync_on_loop",
  "sync_on_pool",
  "tail_flip",
  "tail_zeros",
  "torn_tail_cut",
  "torn_write",
  "transfer",
  "trim",
  "truncated",
  "replacement",
];

Deno.test("simulateReplicas() produces the same trace for the same seed", async () => {
  for (const seed of [3, 46]) {
    const first = await recordTrace(seed);
    assert.ok(first.length > 100, `the trace of seed ${seed} is too short`);
    assert.equal((await recordTrace(seed)).join("\n"), first.join("\n"));
  }
});

Deno.test("simulateReplicas() covers all required events without a violation", () =>
  runUntilCovered({
    requiredEvents: [...REQUIRED_EVENTS, ...PACK_EVENTS, ...ARCHIVE_EVENTS],
    initialSeeds: [
      21,
      54,
      55,
      62,
      63,
      75,
      84,
      87,
      95,
      97,
      99,
      123,
      126,
      269,
      541,
      622,
      147,
      232,
      329,
      368,
    ],
    seedsMax: 60,
    run: async (seed) => {
      const { violation, coverage } = await simulateReplicas(seed);
      assert.equal(violation?.message, undefined, replayHint(seed));
      return coverage.keys();
    },
  }));

async function recordTrace(seed: number): Promise<readonly string[]> {
  const trace = new Trace({ mode: "keep" });
  await simulateReplicas(seed, { trace });
  return trace.lines;
}

function replayHint(seed: number): string {
  return `replay: deno task sim:replica --seed ${seed}`;
}
