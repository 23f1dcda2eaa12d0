/** Tests the measurement of the event loop's load. */
import assert from "node:assert/strict";
import { EventLoopLoad } from "../../../net/agent/event_loop_load.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** Starts to measure a thread. `run` keeps it busy, while some consumers are behind. */
async function startLoad() {
  const time = new VirtualTime();
  let busyMs = 0;
  const load = new EventLoopLoad({
    clock: time,
    scheduler: time,
    getBusyMs: () => busyMs,
  });
  await load.start();
  const run = async (
    seconds: number,
    { utilization, behind = [] as object[] },
  ) => {
    for (let n = 0; n < seconds; n++) {
      busyMs += 1_000 * utilization;
      for (const consumer of behind) load.recordBehind(consumer);
      await time.run(1_000);
    }
  };
  return { time, load, run };
}

Deno.test("EventLoopLoad reports each second's utilization, and the mean of the last minute", async () => {
  const { time, load, run } = await startLoad();
  await run(100, { utilization: 0.75 });
  await run(28, { utilization: 0.25 });
  const samples: number[] = [];
  const unsubscribe = load.onSample((sample) => samples.push(sample));
  await run(2, { utilization: 0.25 });
  assert.deepEqual(load.status, { utilization: 0.5, isSaturated: false });
  unsubscribe();
  await run(2, { utilization: 0.25 });
  assert.deepEqual(samples, [0.25, 0.25]);
  await load.stop();
  assert.equal(time.timerCount, 0);
});

Deno.test("EventLoopLoad reports saturation while the thread is nearly always busy", async () => {
  const { load, run } = await startLoad();
  await run(60, { utilization: 0.85 });
  await run(25, { utilization: 0.95 });
  assert.ok(!load.status.isSaturated, "a burst");
  await run(5, { utilization: 0.95 });
  assert.ok(load.status.isSaturated);
  await run(35, { utilization: 0.5 });
  assert.ok(!load.status.isSaturated, "a lower load");
});

Deno.test("EventLoopLoad takes one consumer that is behind for a replay, and many for overload", async () => {
  const { load, run } = await startLoad();
  const consumer = {};
  await run(60, { utilization: 1, behind: [consumer, consumer, consumer] });
  assert.deepEqual(load.status, { utilization: 1, isSaturated: false });
  await run(30, { utilization: 1, behind: [{}, {}, {}, {}] });
  assert.ok(load.status.isSaturated);
});
