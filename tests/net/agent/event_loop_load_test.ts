/** Tests the measurement of the event loop's load. */
import assert from "node:assert/strict";
import { SLICE_MS } from "../../../core/timing/time_slicer.ts";
import { EventLoopLoad } from "../../../net/agent/event_loop_load.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** Starts to measure a thread. `run` keeps it busy in turns of a given length. */
async function startLoad() {
  const time = new VirtualTime();
  const thread = { busyMs: 0, utilization: 0, turnMs: 0 };
  let readAtMs = time.monotonicMs();
  const load = new EventLoopLoad({
    clock: time,
    scheduler: {
      after: (delayMs, callback) =>
        time.after(delayMs || thread.turnMs, callback),
    },
    getBusyMs: () => {
      thread.busyMs += (time.monotonicMs() - readAtMs) * thread.utilization;
      readAtMs = time.monotonicMs();
      return thread.busyMs;
    },
  });
  await load.start();
  const run = (seconds: number, work: Partial<typeof thread>) => {
    Object.assign(thread, work);
    return time.run(seconds * 1_000);
  };
  return { time, load, run };
}

Deno.test("EventLoopLoad reports each second's utilization, and the mean of the last minute", async () => {
  const { time, load, run } = await startLoad();
  await run(100, { utilization: 0.75 });
  await run(28, { utilization: 0.25 });
  const samples: number[] = [];
  const unsubscribe = load.onSample((sample) => samples.push(sample));
  await run(2, {});
  assert.deepEqual(load.status, { utilization: 0.5, isSaturated: false });
  unsubscribe();
  await run(2, {});
  assert.deepEqual(samples, [0.25, 0.25]);
  await load.stop();
  assert.equal(time.timerCount, 0);
});

Deno.test("EventLoopLoad reports saturation while a busy thread makes work queue", async () => {
  const { load, run } = await startLoad();
  await run(15, { utilization: 0.9, turnMs: 20 });
  assert.ok(!load.status.isSaturated, "a burst");
  await run(10, {});
  assert.ok(load.status.isSaturated);
  await run(45, { utilization: 0.5 });
  assert.ok(!load.status.isSaturated, "a lower load");
});

Deno.test("EventLoopLoad does not take bulk work that yields for saturation", async () => {
  const { load, run } = await startLoad();
  await run(120, { utilization: 1, turnMs: SLICE_MS + 1 });
  assert.deepEqual(load.status, { utilization: 1, isSaturated: false });
});
