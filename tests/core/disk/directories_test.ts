/** Tests that directories survive a crash that discards everything unsynced. */
import assert from "node:assert/strict";
import { makeDirectoryDurably } from "../../../core/disk/directories.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";

/** Makes `crash()` discard every unsynced change. */
const LOSE_UNSYNCED = { nextU32: () => 0 };

Deno.test("makeDirectory() without a sync loses the directory and its content in a crash", async () => {
  const disk = new MemoryDisk();
  disk.makeDirectory("/data/logs");
  const file = disk.open("/data/logs/a", "create");
  await file.sync();
  await disk.syncDirectory("/data/logs");
  disk.crash(LOSE_UNSYNCED);
  assert.equal(disk.exists("/data/logs/a"), false);
  assert.equal(disk.exists("/data"), false);
});

Deno.test("makeDirectoryDurably() makes every parent directory durable", async () => {
  const disk = new MemoryDisk();
  await makeDirectoryDurably(disk, "/var/data/logs/default");
  disk.crash(LOSE_UNSYNCED);
  assert.equal(disk.exists("/var/data/logs/default"), true);
});

Deno.test("makeDirectoryDurably() completes an earlier call whose sync failed", async () => {
  for (let nth = 1;; nth++) {
    const disk = new MemoryDisk();
    disk.countedKinds = ["sync"];
    disk.failOperation = nth;
    const failed = await makeDirectoryDurably(disk, "/a/b/c").then(
      () => false,
      () => true,
    );
    if (!failed) return assert.ok(nth > 3, `only ${nth} syncs`);
    disk.failOperation = Infinity;
    await makeDirectoryDurably(disk, "/a/b/c");
    disk.crash(LOSE_UNSYNCED);
    assert.equal(disk.exists("/a/b/c"), true, `sync ${nth}`);
  }
});
