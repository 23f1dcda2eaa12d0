/**
 * Tests garbage collection triggered by garbage buffers, and the release of
 * memory when idle.
 */
import assert from "node:assert/strict";
import {
  BUSY_THRESHOLD_BYTES,
  COLLECTION_THRESHOLD_BYTES,
  MEASUREMENT_INTERVAL_BYTES,
  MemoryManager,
  RESIDENT_THRESHOLD_BYTES,
} from "../../../net/agent/memory_manager.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createManager() {
  const time = new VirtualTime();
  const calls: string[] = [];
  const buffers = { liveBytes: 50e6, garbageBytes: 0 };
  const memory = {
    retainedBytes: () => 0,
    residentBytes: () => 0,
    bufferBytes: () => buffers.liveBytes + buffers.garbageBytes,
    collectIncrementally: () =>
      assert.fail("A small process needs no full collection"),
    collectYoung: () => void calls.push("young"),
    releaseFreePages: () => void calls.push("pages"),
  };
  return { time, calls, buffers, manager: new MemoryManager(memory, time) };
}

Deno.test("MemoryManager collects when buffers grow by COLLECTION_THRESHOLD_BYTES", () => {
  const { calls, buffers, manager } = createManager();
  const countAfter = (garbageBytes: number) => {
    buffers.garbageBytes = garbageBytes;
    manager.recordTraffic(MEASUREMENT_INTERVAL_BYTES);
    return calls.length;
  };
  const bytes = COLLECTION_THRESHOLD_BYTES;
  // The garbage is freed some time after its collection.
  const sizes = [0, bytes - 1, bytes, bytes + 1, 0, bytes - 1, bytes];
  assert.deepEqual(sizes.map(countAfter), [0, 0, 1, 1, 1, 1, 2]);
});

Deno.test("MemoryManager collects nothing for traffic that leaves no garbage, until it is idle", () => {
  const { time, calls, manager } = createManager();
  for (let n = 0; n < 5; n++) {
    manager.recordTraffic(10 * BUSY_THRESHOLD_BYTES);
    time.advance(1_000);
  }
  assert.deepEqual(calls, []);
  time.advance(60_000);
  assert.deepEqual(calls, ["young", "pages"]);
  manager.recordTraffic(BUSY_THRESHOLD_BYTES - 1);
  time.advance(60_000);
  assert.deepEqual(calls, ["young", "pages"]);
});

Deno.test("MemoryManager does not treat light traffic as idle", () => {
  const { time, calls, manager } = createManager();
  manager.recordTraffic(BUSY_THRESHOLD_BYTES);
  for (let n = 0; n < 60; n++) {
    time.advance(100);
    manager.recordTraffic(BUSY_THRESHOLD_BYTES / 100);
  }
  assert.deepEqual(calls, []);
  time.advance(60_000);
  assert.deepEqual(calls, ["young", "pages"]);
});

Deno.test("MemoryManager.recordBuffer() does not count as activity", () => {
  const { time, calls, manager } = createManager();
  manager.recordBuffer(BUSY_THRESHOLD_BYTES);
  for (let n = 0; n < 60; n++) {
    time.advance(100);
    manager.recordBuffer(BUSY_THRESHOLD_BYTES / 100);
  }
  assert.deepEqual(calls, ["young", "pages"]);
});

Deno.test("MemoryManager.stop() cancels the idle timer, and later traffic starts none", async () => {
  for (const bytes of [0, BUSY_THRESHOLD_BYTES]) {
    const { time, calls, manager } = createManager();
    manager.recordTraffic(bytes);
    await manager.stop();
    manager.recordTraffic(BUSY_THRESHOLD_BYTES);
    time.advance(60_000);
    assert.deepEqual(calls, []);
  }
});

Deno.test("MemoryManager.recordAllocation() monitors growth without a young collection", () => {
  const time = new VirtualTime();
  const calls: string[] = [];
  const manager = new MemoryManager({
    bufferBytes: () => 0,
    retainedBytes: () => 0,
    residentBytes: () => RESIDENT_THRESHOLD_BYTES,
    collectIncrementally: () => void calls.push("full"),
    collectYoung: () => void calls.push("young"),
    releaseFreePages: () => void calls.push("pages"),
  }, time);
  manager.recordAllocation(COLLECTION_THRESHOLD_BYTES);
  time.advance(60_000);
  assert.deepEqual(calls, ["full"]);
});
