/**
 * Tests that the node simulator is deterministic, and that a batch of seeds
 * covers every common event without violating an invariant. Rare events are
 * required only of large batches (see main.ts).
 */
import assert from "node:assert/strict";
import { runUntilCovered } from "../world/coverage.ts";
import { Trace } from "../world/trace.ts";
import { simulateNodes } from "./node_simulation.ts";
import {
  drawOptions,
  TRANSACTION_WORKLOADS,
  type WorkloadName,
  WORKLOADS,
} from "./options.ts";
import { COMMON_EVENTS } from "./coverage.ts";

Deno.test("simulateNodes() produces the same trace for the same seed", async () => {
  const first = await recordTrace(5);
  assert.ok(first.length > 100, "the trace is too short");
  assert.equal((await recordTrace(5)).join("\n"), first.join("\n"));
});

Deno.test("simulateNodes() covers all common events without a violation", () =>
  runUntilCovered({
    requiredEvents: COMMON_EVENTS,
    initialSeeds: [],
    seedsMax: 60,
    run: async (seed) => {
      const { violation, coverage } = await simulateNodes(seed);
      assert.equal(violation?.message, undefined, replayHint(seed));
      return coverage.keys();
    },
  }));

Deno.test("simulateNodes() keeps its invariants while workers exit and appends are throttled", () =>
  runUntilCovered({
    requiredEvents: ["appends_throttled", "worker_exit"],
    initialSeeds: [9],
    seedsMax: 30,
    run: async (seed) => {
      const options = drawOptions(seed, "archive");
      const throttle = {
        spanBytesMin: 0,
        bytesPerSecondMin: 4_000,
        stallTimeoutMs: 1_000,
      };
      const worker = { delayMaxMs: 20, exitRate: 0.005, throttle };
      const storage = {
        ...options.storage,
        archiveAtMs: 0,
        localBytes: 1_000,
        worker,
      };
      const { violation, coverage } = await simulateNodes(seed, undefined, {
        ...options,
        storage,
      });
      assert.equal(violation?.message, undefined, `seed ${seed}: ${violation}`);
      return coverage.keys();
    },
  }));

Deno.test("simulateNodes() keeps its invariants while a busy leader offloads Kafka consumers", () =>
  runUntilCovered({
    requiredEvents: ["kafka_offloaded_fetch"],
    initialSeeds: [],
    seedsMax: 30,
    run: async (seed) => {
      const { violation, coverage } = await simulateNodes(seed, undefined, {
        ...drawOptions(seed),
        workloads: ["recreated_topic"],
        hasBusyNodes: true,
        // An offload starts after 11 s, and leaves out subjects with a quota.
        safetyMs: 40_000,
        limits: [],
      });
      assert.equal(violation?.message, undefined, `seed ${seed}: ${violation}`);
      return coverage.keys();
    },
  }));

async function recordTrace(seed: number): Promise<readonly string[]> {
  const trace = new Trace({ mode: "keep" });
  const workloads = [
    ...WORKLOADS,
    "access" as const,
    ...Object.keys(TRANSACTION_WORKLOADS) as WorkloadName[],
  ];
  const options = { ...drawOptions(seed, "archive"), workloads };
  await simulateNodes(seed, trace, options);
  return trace.lines;
}

function replayHint(seed: number): string {
  return `replay: deno task sim:node --seed ${seed}`;
}
