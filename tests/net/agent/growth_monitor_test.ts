/** Tests garbage collection triggered by growth in resident memory. */
import assert from "node:assert/strict";
import {
  COLLECTION_DURATION_MS,
  GROWTH_THRESHOLD_BYTES,
  GrowthMonitor,
  RESIDENT_THRESHOLD_BYTES,
} from "../../../net/agent/memory_manager.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createMonitor() {
  const time = new VirtualTime();
  const process = { bytes: RESIDENT_THRESHOLD_BYTES - 1, collections: 0 };
  const monitor = new GrowthMonitor({
    residentBytes: () => process.bytes,
    collectIncrementally: () => void (process.collections += 1),
  }, time);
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

Deno.test("GrowthMonitor lowers its baseline when memory is released", () => {
  const { collectionsAt } = createMonitor();
  collectionsAt(2 * RESIDENT_THRESHOLD_BYTES);
  assert.equal(collectionsAt(RESIDENT_THRESHOLD_BYTES), 0);
  assert.equal(
    collectionsAt(RESIDENT_THRESHOLD_BYTES + GROWTH_THRESHOLD_BYTES),
    1,
  );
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
