/**
 * Measures failover time after the leader is partitioned away, over many seeded
 * runs with the network and disk latencies of a busy machine.
 */
import assert from "node:assert/strict";
import { TimedCluster } from "./support/timed_cluster.ts";

const RUNS = 200;
/**
 * The limit for the 99th percentile. A second election round would take 1,400
 * to 1,600 ms.
 */
const P99_MAX_MS = 1_300;

/**
 * Partitions the leader away, and returns the time until a new one is elected.
 */
function replaceLeader(ids: readonly string[], seed: number): number {
  const cluster = new TimedCluster(ids, { seed });
  const { events } = cluster;
  const warmUpMs = cluster.random.between({ from: 2_000, to: 2_200 });
  while (cluster.leader === undefined || events.nowMs < warmUpMs) {
    events.step(Infinity);
  }
  cluster.isolated = cluster.leader.id;
  const fromMs = events.nowMs;
  while (cluster.leader === undefined) events.step(Infinity);
  return events.nowMs - fromMs;
}

for (const ids of [["a", "b", "c"], ["a", "b", "c", "d", "e"]]) {
  Deno.test(`${ids.length} nodes replace a partitioned leader within ${P99_MAX_MS} ms in 99% of runs`, () => {
    const tookMs = Array.from(
      { length: RUNS },
      (_, seed) => replaceLeader(ids, seed + 1),
    ).sort((a, b) => a - b);
    const p99Ms = tookMs[Math.floor(0.99 * (RUNS - 1))] ?? Infinity;
    assert.ok(p99Ms < P99_MAX_MS, `${p99Ms} ms`);
  });
}
