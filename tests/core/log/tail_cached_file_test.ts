/** Tests the cache of recently written bytes in the active segment's file. */
import assert from "node:assert/strict";
import type { DiskFile } from "../../../core/env.ts";
import { TailCachedFile } from "../../../core/log/segment/segment.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { fc } from "../../support/property.ts";

const KIB = 1024;

function newFile(): { file: TailCachedFile; reads: () => number } {
  const disk = new MemoryDisk().open("/segment", "create");
  let reads = 0;
  const counted: DiskFile = {
    readAt: (into, position) => {
      reads += 1;
      return disk.readAt(into, position);
    },
    writeAt: (bytes, position) => disk.writeAt(bytes, position),
    truncate: (size) => disk.truncate(size),
    size: () => disk.size(),
    sync: () => disk.sync(),
    close: () => disk.close(),
  };
  return { file: new TailCachedFile(counted), reads: () => reads };
}

function read(file: DiskFile, from: number, end: number): Uint8Array {
  const into = new Uint8Array(end - from);
  return into.subarray(0, file.readAt(into, from));
}

Deno.test("TailCachedFile matches the underlying file after any writes and truncations", async () => {
  const step = fc.record({
    cutBytes: fc.constantFrom(0, 0, 0, 1, 40 * KIB, 200 * KIB),
    writeBytes: fc.integer({ min: 0, max: 100 * KIB }),
    readBytes: fc.integer({ min: 0, max: 150 * KIB }),
    readBack: fc.integer({ min: 0, max: 150 * KIB }),
  });
  await fc.assert(fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    const { file } = newFile();
    let size = 0;
    for (
      const [n, { cutBytes, writeBytes, readBytes, readBack }] of steps
        .entries()
    ) {
      if (cutBytes > 0) {
        size = Math.max(0, size - cutBytes);
        file.truncate(size);
      }
      file.writeAt(new Uint8Array(writeBytes).fill(n + 1), size);
      size += writeBytes;
      const from = Math.max(0, size - readBack);
      assert.deepEqual(
        read(file, from, from + readBytes),
        read(file.uncached, from, from + readBytes),
      );
    }
  }));
});

Deno.test("TailCachedFile serves recent writes from memory", () => {
  const { file, reads } = newFile();
  for (let n = 0; n < 1_000; n++) {
    file.writeAt(new Uint8Array(300).fill(n), n * 300);
    assert.deepEqual(read(file, n * 300, (n + 1) * 300)[7], n % 256);
  }
  assert.equal(reads(), 0);
  read(file, 0, 300);
  assert.equal(reads(), 1);
});
