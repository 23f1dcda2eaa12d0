/** Tests when DiskHealth reports a problem and when it clears it. */
import assert from "node:assert/strict";
import {
  DiskHealth,
  type DiskProblem,
} from "../../../core/membership/disk_health.ts";

const MIB = 2 ** 20;

/**
 * Feeds one sample per second, with ten syncs each by default, and returns the
 * results.
 */
function runSamples(
  rows: readonly { freeMiB?: number; syncMs?: number; syncs?: number }[],
): (DiskProblem | undefined)[] {
  const health = new DiskHealth();
  let syncCount = 0;
  return rows.map(({ freeMiB = 1_000, syncMs = 1, syncs = 10 }, second) => {
    syncCount += syncs;
    return health.update({
      nowMs: second * 1_000,
      freeBytes: freeMiB * MIB,
      freeBytesMin: 100 * MIB,
      syncCount,
      lastSyncDurationMs: syncMs,
    });
  });
}

const seconds = (count: number, row: { syncMs?: number; syncs?: number }) =>
  Array.from({ length: count }, () => row);

Deno.test("DiskHealth reports low space below the threshold and recovers at 10% above the threshold", () => {
  const free = [101, 99, 101, 109, 111, 101].map((freeMiB) => ({ freeMiB }));
  assert.deepEqual(
    runSamples(free),
    [undefined, "low", "low", "low", undefined, undefined],
  );
});

Deno.test("DiskHealth reports a slow disk after ten seconds of slow syncs and recovers after ten seconds of fast syncs", () => {
  const slow = seconds(12, { syncMs: 300 });
  const found = runSamples([...slow, ...seconds(12, {})]);
  assert.deepEqual(
    [found.indexOf("slow"), found.lastIndexOf("slow"), found.length],
    [10, 21, 24],
  );
});

Deno.test("DiskHealth ignores a single slow sync, and slow syncs interrupted by fast ones", () => {
  const once = [{ syncMs: 900, syncs: 1 }, ...seconds(20, { syncs: 0 })];
  assert.ok(runSamples(once).every((problem) => problem === undefined));
  const mixed = Array.from({ length: 40 }, (_, n) => ({
    syncMs: n % 9 === 0 ? 1 : 300,
  }));
  assert.ok(runSamples(mixed).every((problem) => problem === undefined));
});
