/** Tests the alignment of periodic work to whole seconds. */
import assert from "node:assert/strict";
import { alignDelayToSecond } from "../../../core/timing/whole_second.ts";

Deno.test("alignDelayToSecond() aligns periodic timers that started at different times", () => {
  const momentsFrom = (startMs: number): number[] => {
    const moments: number[] = [];
    let nowMs = startMs;
    for (let n = 0; n < 4; n++) {
      nowMs += alignDelayToSecond(nowMs, 1_000);
      moments.push(nowMs);
      nowMs += 3; // Timers fire slightly late.
    }
    return moments;
  };
  assert.deepEqual(momentsFrom(10_040), [11_000, 12_000, 13_000, 14_000]);
  assert.deepEqual(momentsFrom(10_360), [11_000, 12_000, 13_000, 14_000]);
});
