/**
 * Tests the choice between syncing on the event loop and on the thread pool.
 */
import assert from "node:assert/strict";
import { createDisk, SyncPolicy } from "../../../net/os/disk.ts";

/**
 * Simulates `count` syncs, and returns how many of them ran on the event loop.
 */
function simulateSyncs(
  policy: SyncPolicy,
  { count, takesMs }: { readonly count: number; readonly takesMs: number },
): number {
  let onLoop = 0;
  for (let n = 0; n < count; n++) {
    const { mode } = policy;
    if (mode === "loop") onLoop += 1;
    policy.record(mode, takesMs);
  }
  return onLoop;
}

Deno.test("SyncPolicy syncs a fast device on the event loop", () => {
  const policy = new SyncPolicy();
  assert.equal(simulateSyncs(policy, { count: 100, takesMs: 0.2 }), 100);
  assert.deepEqual(policy.stats, { onLoop: 100, onPool: 0 });
});

Deno.test("SyncPolicy retries the event loop periodically for a slow device, but not for a stalled one", () => {
  const slow = new SyncPolicy();
  assert.equal(simulateSyncs(slow, { count: 170, takesMs: 8 }), 10);
  const stalled = new SyncPolicy();
  assert.equal(simulateSyncs(stalled, { count: 170, takesMs: 50 }), 1);
  assert.deepEqual(stalled.stats, { onLoop: 1, onPool: 169 });
});

Deno.test("SyncPolicy returns to the event loop when the device recovers", () => {
  const policy = new SyncPolicy();
  simulateSyncs(policy, { count: 50, takesMs: 50 });
  assert.equal(simulateSyncs(policy, { count: 16, takesMs: 0.2 }), 0);
  assert.equal(simulateSyncs(policy, { count: 50, takesMs: 0.2 }), 50);
});

Deno.test("DiskFile.sync() uses the thread pool after a large write", async () => {
  const path = await Deno.makeTempFile({ prefix: "proglog-pace-" });
  const disk = createDisk();
  const file = disk.open(path, "existing");
  file.writeAt(new Uint8Array(200_000), 0);
  await file.sync();
  assert.deepEqual(disk.syncStats, { onLoop: 0, onPool: 1 });
  file.close();
  await Deno.remove(path);
});

Deno.test("DiskFile.sync() uses the thread pool while a file is being removed", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog-pace-" });
  const disk = createDisk();
  const file = disk.open(`${directory}/kept`, "create");
  disk.open(`${directory}/removed`, "create").close();
  await Promise.all([disk.removeAsync!(`${directory}/removed`), file.sync()]);
  assert.deepEqual(disk.syncStats, { onLoop: 0, onPool: 1 });
  file.close();
  await Deno.remove(directory, { recursive: true });
});

Deno.test("DiskFile.sync() uses the thread pool during the large sync of another file", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog-pace-" });
  const disk = createDisk();
  const small = disk.open(`${directory}/small`, "create");
  const large = disk.open(`${directory}/large`, "create");
  large.writeAt(new Uint8Array(200_000), 0);
  await Promise.all([large.sync(), small.sync()]);
  assert.deepEqual(disk.syncStats, { onLoop: 0, onPool: 2 });
  small.close();
  large.close();
  await Deno.remove(directory, { recursive: true });
});

Deno.test("SyncPolicy returns to the event loop when all bulk work has ended or failed", async () => {
  const policy = new SyncPolicy();
  const pending = Promise.withResolvers<void>();
  const tracked = policy.trackBulkWork(pending.promise);
  await assert.rejects(policy.trackBulkWork(Promise.reject(new Error("EIO"))));
  assert.equal(policy.mode, "pool");
  pending.resolve();
  await tracked;
  assert.equal(policy.mode, "loop");
});
