/** Tests `sleep` on a virtual clock. */
import assert from "node:assert/strict";
import { sleep } from "../../../core/timing/time.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

Deno.test("sleep() resolves after the delay", async () => {
  const time = new VirtualTime();
  let isDone = false;
  const slept = sleep(time, 100).then(() => isDone = true);
  time.advance(99);
  await Promise.resolve();
  assert.equal(isDone, false);
  time.advance(1);
  await slept;
});

Deno.test("sleep() resolves and cancels its timer when the signal is aborted", async () => {
  const time = new VirtualTime();
  const controller = new AbortController();
  const slept = sleep(time, 100, controller.signal);
  controller.abort();
  await slept;
  assert.equal(time.timerCount, 0);
});

Deno.test("sleep() sets no timer if the signal is already aborted", async () => {
  const time = new VirtualTime();
  await sleep(time, 100, AbortSignal.abort());
  assert.equal(time.timerCount, 0);
});
