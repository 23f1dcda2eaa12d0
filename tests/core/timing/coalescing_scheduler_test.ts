/** Tests timer coalescing on a virtual clock. */

import assert from "node:assert/strict";
import { CoalescingScheduler } from "../../../core/timing/coalescing_scheduler.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** Creates coalescing timers on a virtual clock that counts wake-ups. */
function newTimers() {
  const time = new VirtualTime();
  const stats = { wakeCount: 0 };
  const timers = new CoalescingScheduler(time, {
    after: (delayMs, callback) =>
      time.after(delayMs, () => {
        stats.wakeCount += 1;
        callback();
      }),
  });
  return { time, timers, stats };
}

Deno.test("after() coalesces the periodic timers of an idle node", () => {
  const { time, timers, stats } = newTimers();
  const runs = [200, 200, 250, 500, 1_000, 1_000, 2_000, 5_000].map(
    (everyMs, n) => {
      const timer = { everyMs, count: 0 };
      const onTimer = () => {
        timer.count += 1;
        timers.after(everyMs, onTimer);
      };
      // Stagger the timers so that they do not align by accident.
      time.after(n * 13, () => timers.after(everyMs, onTimer));
      return timer;
    },
  );
  time.advance(60_000);
  const runCount = runs.reduce((sum, { count }) => sum + count, 0);
  assert.ok(
    stats.wakeCount <= 0.6 * runCount,
    `${stats.wakeCount} of ${runCount}`,
  );
  for (const { everyMs, count } of runs) {
    assert.ok(count >= Math.floor(60_000 / everyMs * 0.9) - 1, `${everyMs}`);
    assert.ok(count <= 60_000 / everyMs, `${everyMs}`);
  }
});

Deno.test("after() never fires early, and at most 10% late", () => {
  const { time, timers } = newTimers();
  for (const delayMs of [0, 20, 99, 100, 170, 900, 10_000]) {
    const setMs = time.monotonicMs();
    let ranMs = 0;
    timers.after(delayMs, () => ranMs = time.monotonicMs());
    time.advance(2 * delayMs + 1);
    const tookMs = ranMs - setMs;
    assert.ok(tookMs >= delayMs && tookMs <= 1.1 * delayMs, `${tookMs}`);
  }
});

Deno.test("a cancelled timer neither fires nor keeps the process alive", () => {
  const { time, timers } = newTimers();
  let ran = "";
  const cancelSecond = { now: () => {} };
  timers.after(500, () => {
    ran += "first ";
    cancelSecond.now();
  });
  cancelSecond.now = timers.after(501, () => ran += "second ");
  const cancelThird = timers.after(9_000, () => ran += "third ");
  time.advance(1_000);
  assert.equal(ran, "first ");
  assert.equal(time.timerCount, 1);
  cancelThird();
  assert.equal(time.timerCount, 0);
});

Deno.test("a timer that throws does not keep others from running", () => {
  const { time, timers } = newTimers();
  let hasRun = false;
  timers.after(500, () => {
    throw new Error("a bug");
  });
  timers.after(500, () => hasRun = true);
  assert.throws(() => time.advance(1_000), /a bug/);
  time.advance(1_000);
  assert.ok(hasRun);
});

Deno.test("catchUp() runs due timers and cancels their wake-up", () => {
  const { time, timers, stats } = newTimers();
  const ran: number[] = [];
  timers.after(1_000, () => ran.push(time.monotonicMs()));
  timers.after(2_000, () => ran.push(time.monotonicMs()));
  for (const atMs of [950, 1_050, 2_150]) {
    time.advance(atMs - time.monotonicMs());
    timers.catchUp();
    time.advance(0);
  }
  assert.deepEqual(ran, [1_050, 2_150]);
  time.advance(10_000);
  assert.equal(
    stats.wakeCount,
    2,
    "one wake-up per call that found a due timer",
  );
});
