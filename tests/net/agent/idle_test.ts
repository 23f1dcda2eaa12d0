/** Tests how often periodic work wakes an idle agent. */
import assert from "node:assert/strict";
import { CoalescingScheduler } from "../../../core/timing/coalescing_scheduler.ts";
import { createSecondAlignedScheduler } from "../../../core/timing/whole_second.ts";
import { StallMonitor } from "../../../net/agent/stall_monitor.ts";
import { watchFiles } from "../../../net/auth/file_watch.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const SECONDS = 60;

Deno.test("the periodic checks of an idle agent share one wake-up per second", async () => {
  const time = new VirtualTime();
  let wakeCount = 0;
  const scheduler = new CoalescingScheduler(time, {
    after: (delayMs, callback) =>
      time.after(delayMs, () => {
        wakeCount += 1;
        callback();
      }),
  });
  const logger = createLogger({ level: "silent", format: "text" });
  const host = { clock: time, scheduler, logger };
  const stalls = new StallMonitor(host, () => []);
  await stalls.start();
  // Start the watchers at different times.
  const watches = [];
  for (let n = 0; n < 3; n++) {
    time.advance(130);
    watches.push(watchFiles({
      paths: [],
      scheduler: createSecondAlignedScheduler(host),
      onSettled: () => Promise.resolve("done"),
    }));
  }
  wakeCount = 0;
  await time.run(SECONDS * 1_000);
  for (const watch of watches) watch.stop();
  await stalls.stop();
  assert.ok(wakeCount <= SECONDS + 1, `${wakeCount} times`);
  assert.equal(time.timerCount, 0);
});
