/**
 * Tests how the reserve file grows and shrinks on a disk of limited capacity.
 */

import assert from "node:assert/strict";
import { Reserve } from "../../../core/disk/reserve.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";

function setUp(capacityBytes: number) {
  const disk = new MemoryDisk();
  disk.capacityBytes = capacityBytes;
  const reserve = new Reserve({ disk, path: "/reserve", bytesMax: 1_000 });
  const resize = (bytes: number) => reserve.resize(bytes, disk.freeBytes("/"));
  return { disk, reserve, resize };
}

Deno.test("Reserve.resize() follows the target size, up to the maximum", () => {
  const { disk, resize } = setUp(10_000);
  for (const [wanted, size] of [[400, 400], [5_000, 1_000], [300, 300]]) {
    resize(wanted);
    assert.equal(disk.contentOf("/reserve").length, size);
  }
});

Deno.test("Reserve.resize() leaves half of a nearly full disk free", () => {
  const { disk, reserve, resize } = setUp(600);
  while (resize(1_000));
  assert.deepEqual([reserve.sizeBytes, disk.freeBytes("/")], [300, 300]);
});

Deno.test("Reserve.release() keeps at least keptBytes", () => {
  const { disk, reserve, resize } = setUp(10_000);
  resize(1_000);
  disk.setFreeBytes(0);
  assert.equal(reserve.release(900, { keptBytes: 400 }), true);
  assert.equal(reserve.release(1, { keptBytes: 400 }), false);
  assert.deepEqual([reserve.releasedBytes, disk.freeBytes("/")], [600, 600]);
});

Deno.test("Reserve.resize() reclaims released space even if that fills the disk", () => {
  const { disk, reserve, resize } = setUp(10_000);
  resize(1_000);
  reserve.release(600);
  disk.setFreeBytes(250);
  resize(1_000);
  assert.deepEqual([reserve.releasedBytes, disk.freeBytes("/")], [350, 0]);
});

Deno.test("Reserve.release() removes the file if a full disk cannot truncate it", () => {
  const { disk, reserve, resize } = setUp(10_000);
  resize(1_000);
  disk.copiesOnWrite = true;
  disk.setFreeBytes(0);
  assert.equal(reserve.release(100), true);
  assert.equal(disk.freeBytes("/"), 1_000);
  reserve.reclaim();
  assert.deepEqual([reserve.sizeBytes, reserve.releasedBytes], [1_000, 0]);
});

Deno.test("Reserve.reclaim() restores a removed file that is larger than one step", () => {
  const bytesMax = 20 * 1024 * 1024;
  const disk = new MemoryDisk();
  disk.capacityBytes = 4 * bytesMax;
  const reserve = new Reserve({ disk, path: "/reserve", bytesMax });
  while (reserve.resize(bytesMax, disk.freeBytes("/")));
  disk.copiesOnWrite = true;
  disk.setFreeBytes(0);
  reserve.release(100);
  reserve.reclaim();
  assert.deepEqual([reserve.releasedBytes, disk.freeBytes("/")], [0, 0]);
});

Deno.test("Reserve.resize() recreates a file that was removed", () => {
  const { disk, resize } = setUp(10_000);
  resize(1_000);
  disk.remove("/reserve");
  resize(1_000);
  assert.equal(disk.contentOf("/reserve").length, 1_000);
});
