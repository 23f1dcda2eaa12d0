/**
 * Production replicas under the simulator: one seed is one history, a batch of
 * seeds breaks no promise and has seen every kind of event.
 */
import assert from "node:assert/strict";
import { seeAll } from "../world/see_all.ts";
import { Trace } from "../world/trace.ts";
import { simulateReplicas } from "./replica_simulation.ts";

/** A batch that lacks one of these proves less than it seems to. */
const SIGHTS = [
  "all_disks_full",
  "blackout",
  "carried_forward",
  "change_done",
  "change_unknown",
  "command_done",
  "command_not_done",
  "command_refused",
  "command_unknown",
  "configuration_changed",
  "clock_turned",
  "decay_index",
  "decay_refused",
  "decay_segment",
  "decay_state",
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
  "partition_both",
  "partition_one",
  "older_copy",
  "pause",
  "pipelined",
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
  "torn_tail_cut",
  "torn_write",
  "transfer",
  "trim",
  "truncated",
  "replacement",
];

Deno.test("simulateReplicas() gives byte-identical traces for one seed twice", async () => {
  for (const seed of [3, 46]) {
    const first = await traceOf(seed);
    assert.ok(first.length > 100, `seed ${seed} does almost nothing`);
    assert.equal((await traceOf(seed)).join("\n"), first.join("\n"));
  }
});

Deno.test("simulateReplicas() finds nothing until it has seen everything", () =>
  seeAll({
    wanted: SIGHTS,
    chosen: [5, 13, 26, 38, 40, 42, 47, 54, 58],
    seedsMax: 60,
    run: async (seed) => {
      const { violation, sights } = await simulateReplicas(seed);
      assert.equal(violation?.message, undefined, replayHint(seed));
      return sights.keys();
    },
  }));

async function traceOf(seed: number): Promise<readonly string[]> {
  const trace = new Trace({ mode: "keep" });
  await simulateReplicas(seed, { trace });
  return trace.lines;
}

function replayHint(seed: number): string {
  return `replay: deno task sim:replica --seed ${seed}`;
}
