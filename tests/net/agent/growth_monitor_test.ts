/** Tests garbage collection triggered by growth in resident memory. */
import assert from "node:assert/strict";
import {
  COLLECTION_DURATION_MS,
  GARBAGE_BYTES_MIN,
  GARBAGE_RESIDENT_THRESHOLD_BYTES,
  GROWTH_THRESHOLD_BYTES,
  GrowthMonitor,
  RESIDENT_THRESHOLD_BYTES,
} from "../../../net/agent/memory_manager.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createMonitor(budgetBytes?: number) {
  const time = new VirtualTime();
  const process = { bytes: RESIDENT_THRESHOLD_BYTES - 1, collections: 0 };
  const monitor = new GrowthMonitor(
    {
      residentBytes: () => process.bytes,
      retainedBytes: () => 0,
      collectIncrementally: () => void (process.collections += 1),
    },
    time,
    budgetBytes,
  );
  /**
   * Sets the resident size and returns the number of collections that it
   * triggers.
   */
  const collectionsAt = (bytes: number) => {
    const before = process.collections;
    process.bytes = bytes;
    monitor.wake();
    time.advance(COLLECTION_DURATION_MS);
    return process.collections - before;
  };
  return { time, monitor, collectionsAt };
}

Deno.test("GrowthMonitor collects once per growth step above the size threshold", () => {
  const { collectionsAt } = createMonitor();
  assert.equal(collectionsAt(RESIDENT_THRESHOLD_BYTES - 1), 0);
  assert.equal(collectionsAt(RESIDENT_THRESHOLD_BYTES), 1);
  assert.equal(
    collectionsAt(RESIDENT_THRESHOLD_BYTES + GROWTH_THRESHOLD_BYTES - 1),
    0,
    "the growth is below one step",
  );
  assert.equal(
    collectionsAt(RESIDENT_THRESHOLD_BYTES + GROWTH_THRESHOLD_BYTES),
    1,
  );
  assert.equal(
    collectionsAt(RESIDENT_THRESHOLD_BYTES + GROWTH_THRESHOLD_BYTES),
    0,
  );
});

Deno.test("GrowthMonitor lowers its baseline when an idle agent has released memory", () => {
  const { time, collectionsAt } = createMonitor();
  collectionsAt(2 * RESIDENT_THRESHOLD_BYTES);
  time.advance(5_000);
  assert.equal(collectionsAt(RESIDENT_THRESHOLD_BYTES), 0);
  assert.equal(
    collectionsAt(RESIDENT_THRESHOLD_BYTES + GROWTH_THRESHOLD_BYTES),
    1,
  );
});

Deno.test("GrowthMonitor ignores a return to a recent peak, but not to an old one", () => {
  const { collectionsAt } = createMonitor();
  assert.deepEqual([350e6, 280e6, 350e6, 280e6, 350e6].map(collectionsAt), [
    1,
    0,
    0,
    0,
    0,
  ]);
  for (let n = 0; n < 100; n++) collectionsAt(280e6);
  assert.equal(collectionsAt(350e6), 1);
});

Deno.test("GrowthMonitor collects at each peak near the memory budget", () => {
  const { collectionsAt } = createMonitor(400e6);
  assert.deepEqual([350e6, 280e6, 350e6].map(collectionsAt), [1, 0, 1]);
});

Deno.test("GrowthMonitor leaves no timer when idle or stopped", () => {
  const { time, monitor } = createMonitor();
  monitor.wake();
  time.advance(60_000);
  assert.equal(time.timerCount, 0);
  monitor.wake();
  monitor.stop();
  assert.equal(time.timerCount, 0);
});

/**
 * Runs one check for each sample of retained bytes, in a process of constant
 * resident size. Returns the samples that trigger a collection.
 */
function findTriggers(residentBytes: number, samples: number[]): number[] {
  const time = new VirtualTime();
  const triggers: number[] = [];
  // The first check always collects, because it sets the resident baseline.
  let index = -2;
  new GrowthMonitor({
    residentBytes: () => residentBytes,
    retainedBytes: () => samples[++index] ?? 0,
    collectIncrementally: () => {
      if (index >= 0) triggers.push(samples[index]!);
    },
  }, time).wake();
  time.advance(60_000);
  return triggers;
}

const LARGE = GARBAGE_RESIDENT_THRESHOLD_BYTES;
const LIVE = 20e6;
const FULL = LIVE + GARBAGE_BYTES_MIN;

for (
  const [name, residentBytes, samples, expected] of [
    [
      "collects garbage that does not raise the resident size",
      LARGE,
      [LIVE, FULL - 1, FULL, FULL + 1, FULL + 2, LIVE, FULL, FULL + 3],
      [FULL + 1, FULL + 3],
    ],
    ["ignores garbage in a smaller process", LARGE - 1, [LIVE, FULL, FULL], []],
    ["ignores short-lived buffers", LARGE, [LIVE, FULL, LIVE, FULL], []],
    [
      "allows garbage of half the size of the live data",
      LARGE,
      [100e6, 149e6, 149e6, 150e6, 151e6],
      [151e6],
    ],
  ] as const
) {
  Deno.test(`GrowthMonitor ${name}`, () => {
    assert.deepEqual(findTriggers(residentBytes, [...samples]), expected);
  });
}
