/**
 * Tests that a log in a newer format is rejected with its version and left
 * unmodified.
 */
import assert from "node:assert/strict";
import { byteWindow } from "../../../core/bytes/bytes.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import { stampLocation } from "../../../core/log/entry.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/segment/segment_header.ts";
import { verifyLogFiles } from "../../../core/log/recovery/verify.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import {
  appendNumberedEntries,
  DIRECTORY,
  newLog,
  openLog,
} from "./support/log_fixture.ts";

/** Creates a log whose process was killed before its last entry was synced. */
async function killedLog(): Promise<{ disk: MemoryDisk; path: string }> {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 1);
  await log.sync();
  appendNumberedEntries(log, 1);
  disk.kill();
  const path =
    disk.paths().find((candidate) => candidate.endsWith(".segment")) ?? "";
  return { disk, path };
}

async function assertRejectedUnchanged(
  disk: MemoryDisk,
  pattern: RegExp,
): Promise<void> {
  const before = disk.paths().map((path) => disk.contentOf(path));
  await assert.rejects(openLog(disk), { code: "corrupt", message: pattern });
  assert.deepEqual(disk.paths().map((path) => disk.contentOf(path)), before);
}

Deno.test("Log.open() rejects a segment in a newer format, even with a longer header", async () => {
  for (const headerBytes of [SEGMENT_HEADER_BYTES, 200]) {
    const { disk, path } = await killedLog();
    const { bytes, view } = byteWindow(disk.contentOf(path));
    bytes[3] = 6;
    view.setUint32(8, headerBytes);
    view.setUint32(4, crc32(bytes.subarray(8, headerBytes)));
    disk.put(path, bytes);
    const pattern = /newer .*\(format 6\).* format 5/;
    await assertRejectedUnchanged(disk, pattern);
    assert.throws(() => verifyLogFiles(disk, DIRECTORY), { message: pattern });
  }
});

Deno.test("Log.open() rejects a last entry in a newer format instead of truncating it", async () => {
  const { disk, path } = await killedLog();
  const window = byteWindow(disk.contentOf(path));
  const entryBytes = (window.bytes.length - SEGMENT_HEADER_BYTES) / 2;
  const position = SEGMENT_HEADER_BYTES + entryBytes;
  window.bytes[position + 3] = 4;
  const salt = window.view.getUint32(12);
  stampLocation(window, position, { salt, position, unsyncedEntries: 0 });
  disk.put(path, window.bytes);
  await assertRejectedUnchanged(disk, /a newer proglog wrote it \(format 4\)/);
});

Deno.test("Log.open() truncates a last entry whose version byte is corrupt", async () => {
  const { disk, path } = await killedLog();
  const bytes = disk.contentOf(path);
  const entryBytes = (bytes.length - SEGMENT_HEADER_BYTES) / 2;
  bytes[SEGMENT_HEADER_BYTES + entryBytes + 3] = 2;
  disk.put(path, bytes);
  const { log, recovery } = await openLog(disk);
  assert.equal(log.lastIndex, 1);
  assert.equal(recovery.cutBytes, entryBytes);
});
