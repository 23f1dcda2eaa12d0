// Tests garbage collection triggered by growth in resident memory.

import assert from "node:assert/strict";
import {
  COLLECT_MS,
  GROWTH_BYTES,
  GrowthWatch,
  LARGE_BYTES,
} from "../../../net/agent/memory_keeper.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function newWatch() {
  const time = new VirtualTime();
  const process = { bytes: LARGE_BYTES - 1, collections: 0 };
  const watch = new GrowthWatch({
    residentBytes: () => process.bytes,
    collectInSteps: () => void (process.collections += 1),
  }, time);
  /**
   * Sets the resident size and returns the number of collections that it
   * triggers.
   */
  const look = (bytes: number) => {
    const before = process.collections;
    process.bytes = bytes;
    watch.wake();
    time.advance(COLLECT_MS);
    return process.collections - before;
  };
  return { time, watch, look };
}

Deno.test("GrowthWatch collects once per growth step above the size threshold", () => {
  const { look } = newWatch();
  assert.equal(look(LARGE_BYTES - 1), 0);
  assert.equal(look(LARGE_BYTES), 1);
  assert.equal(
    look(LARGE_BYTES + GROWTH_BYTES - 1),
    0,
    "the growth is below one step",
  );
  assert.equal(look(LARGE_BYTES + GROWTH_BYTES), 1);
  assert.equal(look(LARGE_BYTES + GROWTH_BYTES), 0);
});

Deno.test("GrowthWatch lowers its baseline when memory is released", () => {
  const { look } = newWatch();
  look(2 * LARGE_BYTES);
  assert.equal(look(LARGE_BYTES), 0);
  assert.equal(look(LARGE_BYTES + GROWTH_BYTES), 1);
});

Deno.test("GrowthWatch leaves no timer when idle or stopped", () => {
  const { time, watch } = newWatch();
  watch.wake();
  time.advance(60_000);
  assert.equal(time.timerCount, 0);
  watch.wake();
  watch.stop();
  assert.equal(time.timerCount, 0);
});
