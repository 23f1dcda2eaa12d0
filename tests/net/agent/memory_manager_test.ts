/**
 * Tests garbage collection triggered by socket traffic, and the release of
 * memory when idle.
 */
import assert from "node:assert/strict";
import {
  COLLECTION_THRESHOLD_BYTES,
  MemoryManager,
} from "../../../net/agent/memory_manager.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createManager() {
  const time = new VirtualTime();
  const calls: string[] = [];
  const memory = {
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

Deno.test("MemoryManager.stop() cancels the idle timer", async () => {
  const { time, calls, manager } = createManager();
  manager.recordTraffic(COLLECTION_THRESHOLD_BYTES);
  await manager.stop();
  time.advance(60_000);
  assert.deepEqual(calls, ["young"]);
});
