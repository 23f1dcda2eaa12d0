/** Tests the end of a pause when its task stops. */
import assert from "node:assert/strict";
import { createPause } from "../../../../core/replica/tasks/pacer.ts";

Deno.test("createPause() cancels its timer when the signal aborts", async () => {
  const stopping = new AbortController();
  let [nowMs, timerCount] = [0, 0];
  const pause = createPause({
    clock: { monotonicMs: () => nowMs += 10 },
    scheduler: {
      after: () => {
        timerCount++;
        return () => timerCount--;
      },
    },
    getAppendedBytes: () => nowMs,
    getUrgency: () => 0,
    check: () => stopping.signal.throwIfAborted(),
    signal: stopping.signal,
  });
  const paused = pause();
  assert.equal(timerCount, 1);
  stopping.abort();
  assert.equal(timerCount, 0);
  await assert.rejects(paused, { name: "AbortError" });
});
