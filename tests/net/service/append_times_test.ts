/** Tests the estimates of append times in packs with records from a clock jump. */
import assert from "node:assert/strict";
import { estimateAppendTimeMs } from "../../../core/pack/pack_search.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import { readOldestAppendTimeMs } from "../../../net/agent/node_status.ts";
import { estimateOffsetAtTime } from "../../../net/service/append_times.ts";

const NOW_MS = 1_000 * DAY_MS;
const JUMP = { timeMinMs: NOW_MS - HOUR_MS, timeMaxMs: NOW_MS + 45 * DAY_MS };
const RECENT = { timeMinMs: NOW_MS - 1_000, timeMaxMs: NOW_MS };

/** Returns a log with archived extents of 100 records each, followed by unpacked records. */
function createLog(extents: typeof JUMP[], unpackedTimesMs: number[] = []) {
  const packedOffset = extents.length * 100;
  return {
    lowestOffset: 10,
    packedOffset,
    stableOffset: packedOffset + unpackedTimesMs.length,
    getPackedTimeMaxMs: (offset) =>
      extents[Math.floor(offset / 100)]?.timeMaxMs,
    isInLocalPack: () => false,
    offsetAtTime: () => assert.fail("the search would read the archive"),
    read: ({ offset }) => ({
      count: 1,
      appendTimeMs: unpackedTimesMs[offset - packedOffset],
    }),
    estimatePackedTimeMs(offset: number, nowMs?: number) {
      if (offset >= packedOffset) return undefined;
      const fromOffset = offset - offset % 100;
      const range = { fromOffset, endOffset: fromOffset + 100 };
      const extent = { ...extents[fromOffset / 100], ...range };
      return estimateAppendTimeMs(extent, offset, nowMs);
    },
  };
}

Deno.test("estimateOffsetAtTime() does not take the records of a clock jump for recent ones", () => {
  const estimate = (log) =>
    estimateOffsetAtTime(log, { timeMs: NOW_MS - 60_000, nowMs: NOW_MS });
  const future = { ...JUMP, timeMinMs: JUMP.timeMaxMs };
  assert.equal(estimate(createLog([JUMP, future, RECENT])), 200);
  assert.equal(estimate(createLog([JUMP])), 100);
  const timesMs = [JUMP.timeMaxMs, NOW_MS - HOUR_MS, NOW_MS, NOW_MS];
  assert.equal(estimate(createLog([JUMP], timesMs)), 102);
});

Deno.test("readOldestAppendTimeMs() does not interpolate toward a time in the future", async () => {
  assert.equal(
    await readOldestAppendTimeMs(createLog([JUMP]), undefined, NOW_MS),
    JUMP.timeMinMs,
  );
});
