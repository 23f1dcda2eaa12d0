/** Tests the computation of cluster-wide rates and latencies. */
import assert from "node:assert/strict";
import { estimateQuantile } from "../../../core/collections/quantile.ts";
import type {
  NodeStatus,
  RateSample,
} from "../../../cli/console/ui/messages.ts";
import { computeSample, mergeSamples } from "../../../cli/console/ui/rates.ts";

/**
 * Returns the status of a node that has proposed `records` records, each with a
 * latency of 1 to 2 ms.
 */
function node(nodeId: string, records: number, isLeader = true): NodeStatus {
  const times = { boundsMs: [1, 2], counts: ["0", `${records}`, "0"] };
  const measures = {
    proposedRecords: `${records}`,
    writtenBytes: `${records * 100}`,
    readBytes: "0",
    commits: times,
    syncs: times,
  };
  return { nodeId, logs: [{ measures, raft: { isLeader } }] } as never;
}

Deno.test("computeSample() computes rates between two snapshots, also across a restart", () => {
  const before = { atMs: 0, nodes: [node("a", 1_000), node("b", 70, false)] };
  const now = { atMs: 2_000, nodes: [node("a", 1_500), node("b", 20, false)] };
  const sample = computeSample(before, now);
  assert.equal(sample.recordsPerS, 260);
  assert.equal(sample.writtenBytesPerS, 25_000);
  assert.equal(sample.commitP50Ms, 1.5);
  assert.equal(
    computeSample(now, { ...now, atMs: 4_000 }).commitP50Ms,
    undefined,
  );
});

Deno.test("quantile() stays within the histogram's bounds", () => {
  const histogram = { bounds: [1, 2], counts: [1, 0, 1] };
  assert.equal(estimateQuantile(histogram, 0.5), 1);
  assert.equal(estimateQuantile(histogram, 0.99)! <= 4, true);
});

Deno.test("mergeSamples() sums the samples that nodes took at the same time", () => {
  const sample = (timeMs: number, records: number, syncP99Ms: number) => ({
    timeMs: `${timeMs}`,
    intervalMs: 10_000,
    proposedRecords: `${records}`,
    writtenBytes: `${records * 100}`,
    readBytes: "50",
    commitP50Ms: records / 100,
    commitP99Ms: records / 100,
    syncP50Ms: 1,
    syncP99Ms,
  } satisfies RateSample);
  const leader = [sample(10_004, 1_000, 2), sample(20_003, 0, 0)];
  const follower = [sample(19_998, 0, 7)];
  const [first, second, ...more] = mergeSamples([leader, follower], 20_000);
  assert.deepEqual(more, []);
  assert.deepEqual([first?.atMs, second?.atMs], [10_000, 20_000]);
  assert.deepEqual(
    [first?.recordsPerS, first?.writtenBytesPerS],
    [100, 10_000],
  );
  assert.equal(first?.commitP99Ms, 10);
  assert.equal(second?.readBytesPerS, 10);
  assert.equal(second?.syncP99Ms, 7);
  assert.equal(second?.commitP99Ms, undefined);
});

Deno.test("the append rate is unknown without the leader's counters", () => {
  const before = { atMs: 0, nodes: [node("b", 0, false)] };
  const live = computeSample(before, { ...before, atMs: 2_000 });
  assert.equal(live.recordsPerS, undefined);
  assert.equal(live.writtenBytesPerS, undefined);

  const follower = { intervalMs: 10_000, proposedRecords: "0", commitP50Ms: 0 };
  const [replicating, idle] = mergeSamples([[
    { ...follower, timeMs: "10000", writtenBytes: "900" },
    { ...follower, timeMs: "20000", writtenBytes: "0" },
  ]], 20_000);
  assert.equal(replicating.recordsPerS, undefined);
  assert.equal(idle.recordsPerS, 0);
});

Deno.test("mergeSamples() omits the samples of a clock that is far ahead", () => {
  const samples = [{ timeMs: "10000" }, { timeMs: "86400000" }];
  assert.deepEqual(mergeSamples([samples], 0).map(({ atMs }) => atMs), [
    10_000,
  ]);
});
