/** Tests the mark of a write that a kill has interrupted. */
import assert from "node:assert/strict";
import { byteWindow } from "../../../../core/bytes/bytes.ts";
import { ENTRY_MAGIC } from "../../../../core/log/entry.ts";
import {
  isUnfinishedWrite,
  writeEntries,
} from "../../../../core/log/segment/unfinished_write.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";

const PAGE_BYTES = 4096;

function createEntryBytes(length: number): Uint8Array {
  const { bytes, view } = byteWindow(new Uint8Array(length).fill(7));
  view.setUint32(0, ENTRY_MAGIC);
  return bytes;
}

Deno.test("writeEntries() leaves a mark after every page but the last that it writes", () => {
  for (const position of [0, 120, 4091, 4092, 4093, 4094, 4095]) {
    const disk = new MemoryDisk();
    const file = disk.open("/segment", "create");
    const marks: boolean[] = [];
    const writeByPage = (bytes: Uint8Array, from: number): void => {
      for (let at = 0; at < bytes.length;) {
        const end = at + PAGE_BYTES - (from + at) % PAGE_BYTES;
        file.writeAt(bytes.subarray(at, end), from + at);
        marks.push(isUnfinishedWrite(file, position));
        at = end;
      }
    };
    const bytes = createEntryBytes(6_000);
    writeEntries({ ...file, writeAt: writeByPage }, bytes, position);
    assert.equal(marks.indexOf(false), marks.length - 1, `at ${position}`);
    assert.deepEqual(bytes, createEntryBytes(6_000));
    assert.deepEqual(disk.contentOf("/segment").subarray(position), bytes);
  }
});

Deno.test("writeEntries() needs one write within a page", () => {
  const disk = new MemoryDisk();
  writeEntries(disk.open("/segment", "create"), createEntryBytes(96), 4000);
  assert.equal(disk.writeCount, 1);
});

Deno.test("writeEntries() restores its input after a failed write", () => {
  const disk = new MemoryDisk();
  const file = disk.open("/segment", "create");
  const bytes = createEntryBytes(6_000);
  disk.setFreeBytes(5_000);
  assert.throws(() => writeEntries(file, bytes, 0), { code: "disk_full" });
  assert.deepEqual(bytes, createEntryBytes(6_000));
});

Deno.test("isUnfinishedWrite() is false for lost data and for padding", () => {
  for (const fill of [0, 0xa5, 0xff]) {
    const disk = new MemoryDisk();
    disk.put("/segment", new Uint8Array(2 * PAGE_BYTES).fill(fill));
    const file = disk.open("/segment", "existing");
    for (const position of [120, 4095, 9000]) {
      assert.equal(isUnfinishedWrite(file, position), false);
    }
  }
});
