/** Tests the reuse of released arrays. */
import assert from "node:assert/strict";
import {
  allocateReleasable,
  releaseBytes,
  setPoolCapacity,
  shareBytes,
} from "../../../core/bytes/releasable_bytes.ts";

const LENGTH = 256 * 1024;

/** Defines a test with a pool for two arrays. */
function testPool(name: string, test: () => void): void {
  Deno.test(name, () => {
    setPoolCapacity(2 * LENGTH);
    try {
      test();
    } finally {
      setPoolCapacity(0);
    }
  });
}

testPool(
  "releaseBytes() empties every view before the memory is reused",
  () => {
    const first = allocateReleasable(LENGTH).fill(1);
    const view = first.subarray(0, 10);
    releaseBytes(first);
    const second = allocateReleasable(LENGTH - 5);
    view[0] = 2;
    assert.deepEqual([first.length, view.length], [0, 0]);
    assert.deepEqual([second.length, second[0]], [LENGTH - 5, 1]);
  },
);

testPool("releaseBytes() ignores a second release and a foreign array", () => {
  const first = allocateReleasable(LENGTH).fill(1);
  releaseBytes(first);
  const second = allocateReleasable(LENGTH);
  const foreign = new Uint8Array(LENGTH).fill(1);
  releaseBytes(first);
  releaseBytes(foreign);
  assert.deepEqual([second.length, foreign.length], [LENGTH, LENGTH]);
  assert.equal(allocateReleasable(LENGTH)[0], 0);
});

testPool("setPoolCapacity() bounds the released memory", () => {
  const arrays = [1, 2, 3].map((n) => allocateReleasable(LENGTH).fill(n));
  arrays.forEach(releaseBytes);
  const reused = arrays.map(() => allocateReleasable(LENGTH));
  assert.deepEqual(reused.map((bytes) => bytes[0]), [3, 2, 0]);
  releaseBytes(reused[0]);
  setPoolCapacity(0);
  setPoolCapacity(LENGTH);
  assert.equal(allocateReleasable(LENGTH)[0], 0);
});

testPool(
  "shareBytes() defers the release until the owner and all views have ended",
  () => {
    for (const order of [[0, 0, 1, 2], [1, 2, 0], [2, 0, 1]]) {
      const owned = allocateReleasable(LENGTH);
      const holders = [owned, owned.subarray(0, 10), owned.subarray(10)];
      holders.slice(1).forEach(shareBytes);
      for (const index of order) {
        assert.equal(owned.length, LENGTH);
        releaseBytes(holders[index]!);
      }
      assert.equal(owned.length, 0);
    }
  },
);
