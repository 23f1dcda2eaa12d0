/**
 * Tests the choice between syncing on the event loop and on the thread pool.
 */
import assert from "node:assert/strict";
import { createDisk, SyncPace } from "../../../net/os/disk.ts";

/**
 * Simulates `count` syncs, and returns how many of them ran on the event loop.
 */
function syncs(
  pace: SyncPace,
  { count, takesMs }: { readonly count: number; readonly takesMs: number },
): number {
  let onLoop = 0;
  for (let n = 0; n < count; n++) {
    const { place } = pace;
    if (place === "loop") onLoop += 1;
    pace.took(place, takesMs);
  }
  return onLoop;
}

Deno.test("SyncPolicy syncs a fast device on the event loop", () => {
  const pace = new SyncPace();
  assert.equal(syncs(pace, { count: 100, takesMs: 0.2 }), 100);
  assert.deepEqual(pace.facts, { onLoop: 100, onPool: 0 });
});

Deno.test("SyncPolicy retries the event loop periodically for a slow device, but not for a stalled one", () => {
  const slow = new SyncPace();
  assert.equal(syncs(slow, { count: 170, takesMs: 8 }), 10);
  const stalled = new SyncPace();
  assert.equal(syncs(stalled, { count: 170, takesMs: 50 }), 1);
  assert.deepEqual(stalled.facts, { onLoop: 1, onPool: 169 });
});

Deno.test("SyncPolicy returns to the event loop when the device recovers", () => {
  const pace = new SyncPace();
  syncs(pace, { count: 50, takesMs: 50 });
  assert.equal(syncs(pace, { count: 16, takesMs: 0.2 }), 0);
  assert.equal(syncs(pace, { count: 50, takesMs: 0.2 }), 50);
});

Deno.test("DiskFile.sync() uses the thread pool after a large write", async () => {
  const path = await Deno.makeTempFile({ prefix: "proglog-pace-" });
  const disk = createDisk();
  const file = disk.open(path, "existing");
  file.writeAt(new Uint8Array(200_000), 0);
  await file.sync();
  assert.deepEqual(disk.syncFacts, { onLoop: 0, onPool: 1 });
  file.close();
  await Deno.remove(path);
});
