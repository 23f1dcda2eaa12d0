/**
 * Tests garbage collection triggered by socket traffic, and the release of
 * memory when idle.
 */
import assert from "node:assert/strict";
import {
  COLLECTION_THRESHOLD_BYTES,
  MemoryManager,
  RESIDENT_THRESHOLD_BYTES,
} from "../../../net/agent/memory_manager.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createManager() {
  const time = new VirtualTime();
  const calls: string[] = [];
  const memory = {
    retainedBytes: () => 0,
    residentBytes: () => 0,
    collectIncrementally: () =>
      assert.fail("A small process needs no full collection"),
    collectYoung: () => void calls.push("young"),
    releaseFreePages: () => void calls.push("pages"),
  };
  return { time, calls, manager: new MemoryManager(memory, time) };
}

Deno.test("MemoryManager collects when traffic reaches COLLECTION_THRESHOLD_BYTES", () => {
  const { time, calls, manager } = createManager();
  manager.recordTraffic(COLLECTION_THRESHOLD_BYTES - 1);
  time.advance(60_000);
  assert.deepEqual(calls, []);
  manager.recordTraffic(1);
  assert.deepEqual(calls, ["young"]);
});

Deno.test("MemoryManager releases pages once when the agent becomes idle", () => {
  const { time, calls, manager } = createManager();
  for (let n = 0; n < 5; n++) {
    manager.recordTraffic(COLLECTION_THRESHOLD_BYTES);
    time.advance(1_000);
  }
  assert.deepEqual(
    calls,
    Array(5).fill("young"),
    "no pages are released while the agent is busy",
  );
  time.advance(60_000);
  assert.deepEqual(calls.slice(5), ["young", "pages"]);
});

Deno.test("MemoryManager does not treat light traffic as idle", () => {
  const { time, calls, manager } = createManager();
  manager.recordTraffic(COLLECTION_THRESHOLD_BYTES);
  for (let n = 0; n < 60; n++) {
    time.advance(100);
    manager.recordTraffic(COLLECTION_THRESHOLD_BYTES / 100);
  }
  assert.deepEqual(calls, ["young"]);
  time.advance(60_000);
  assert.deepEqual(calls, ["young", "young", "pages"]);
});

Deno.test("MemoryManager.recordBuffer() triggers a collection, but does not count as activity", () => {
  const { time, calls, manager } = createManager();
  manager.recordBuffer(COLLECTION_THRESHOLD_BYTES);
  assert.deepEqual(calls, ["young"]);
  for (let n = 0; n < 60; n++) {
    time.advance(100);
    manager.recordBuffer(COLLECTION_THRESHOLD_BYTES / 100);
  }
  assert.deepEqual(calls, ["young", "young", "pages"]);
});

Deno.test("MemoryManager.stop() cancels the idle timer", async () => {
  const { time, calls, manager } = createManager();
  manager.recordTraffic(COLLECTION_THRESHOLD_BYTES);
  await manager.stop();
  time.advance(60_000);
  assert.deepEqual(calls, ["young"]);
});

Deno.test("MemoryManager.recordAllocation() monitors growth without a young collection", () => {
  const time = new VirtualTime();
  const calls: string[] = [];
  const manager = new MemoryManager({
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
