/** Tests the directory of local packs. */
import assert from "node:assert/strict";
import { makeDirectoryDurably } from "../../../../core/disk/directories.ts";
import { PackFiles } from "../../../../core/replica/pack_store/pack_files.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";

Deno.test("remove() is durable if a concurrent call deleted the pack", async () => {
  const disk = new MemoryDisk();
  await makeDirectoryDurably(disk, "/data/packs");
  disk.put("/data/packs/000000000003-000000d5-734362ba.pack", Uint8Array.of(1));
  await disk.syncDirectory("/data/packs");
  const files = new PackFiles({ disk, directory: "/data" });
  assert.equal(files.list().size, 1);
  // The first call deletes the file and then pauses forever.
  const names = files.list();
  const paused = Promise.withResolvers<void>();
  files.remove(names, () => new Promise(() => paused.resolve()));
  await paused.promise;
  await files.remove(names, () => Promise.resolve());
  disk.crash({ nextU32: () => 0 });
  assert.equal(files.list().size, 0);
});
