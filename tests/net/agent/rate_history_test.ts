/** Tests the periodic sampling of throughput and latency. */
import assert from "node:assert/strict";
import { Histogram } from "../../../core/collections/histogram.ts";
import { CoalescingScheduler } from "../../../core/timing/coalescing_scheduler.ts";
import {
  RateHistory,
  SAMPLE_INTERVAL_MS,
  SAMPLES_MAX,
} from "../../../net/agent/rate_history.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function newHistory(time: VirtualTime, getAheadMs = () => 0) {
  const measures = {
    batchRecords: Histogram.ofCounts(),
    commitSeconds: Histogram.ofSeconds(),
    syncSeconds: Histogram.ofSeconds(),
    writtenBytes: 0,
    readBytes: 0,
  };
  const history = new RateHistory({
    clock: {
      wallMs: () => time.wallMs() + getAheadMs(),
      monotonicMs: () => time.monotonicMs(),
    },
    scheduler: time,
    measures: () => measures,
  });
  return { history, measures };
}

Deno.test("RateHistory samples every ten seconds and keeps one hour", async () => {
  const time = new VirtualTime();
  const { history, measures } = newHistory(time);
  await history.start();
  time.advance(SAMPLE_INTERVAL_MS);
  measures.batchRecords.observe(500);
  measures.writtenBytes += 64_000;
  measures.commitSeconds.observe(0.003);
  time.advance(2 * SAMPLE_INTERVAL_MS);
  const [busy, idle] = history.samples;
  assert.equal(busy?.proposedRecords, 500);
  assert.equal(busy?.writtenBytes, 64_000);
  assert.equal(busy?.intervalMs, SAMPLE_INTERVAL_MS);
  assert.ok(busy.commitP99Ms > 1.6 && busy.commitP99Ms <= 3.2);
  assert.equal(busy.syncP99Ms, 0);
  assert.equal(idle?.proposedRecords, 0);
  assert.equal(idle?.commitP99Ms, 0);
  time.advance(2 * SAMPLES_MAX * SAMPLE_INTERVAL_MS);
  assert.equal(history.samples.length, SAMPLES_MAX);
  await history.stop();
  assert.equal(time.timerCount, 0);
});

Deno.test("RateHistory adds no wake-ups to an idle node", async () => {
  const countWakeups = async (isSampled: boolean) => {
    const time = new VirtualTime();
    let wakes = 0;
    const timers = new CoalescingScheduler(time, {
      after: (delayMs, callback) =>
        time.after(delayMs, () => {
          wakes += 1;
          callback();
        }),
    });
    // Simulate the other periodic checks, which run on whole seconds.
    const tick = () => void timers.after(1_000 - time.wallMs() % 1_000, tick);
    tick();
    if (isSampled) {
      const { measures } = newHistory(time);
      const options = { clock: time, scheduler: timers };
      await new RateHistory({ ...options, measures: () => measures }).start();
    }
    time.advance(60_000);
    return wakes;
  };
  assert.equal(await countWakeups(true), await countWakeups(false));
});

Deno.test("RateHistory keeps its intervals and its order when the clock is corrected", async () => {
  const time = new VirtualTime();
  let aheadMs = 0;
  const { history } = newHistory(time, () => aheadMs);
  await history.start();
  for (aheadMs of [0, 1e9, 0]) time.advance(2 * SAMPLE_INTERVAL_MS);
  await history.stop();
  assert.equal(history.samples.length, 3);
  for (const { intervalMs, timeMs } of history.samples) {
    assert.equal(intervalMs, SAMPLE_INTERVAL_MS);
    assert.ok(timeMs <= time.wallMs());
  }
});
