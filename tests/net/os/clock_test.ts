/** Tests the system clock, scheduler and random number source. */

import assert from "node:assert/strict";
import {
  createClock,
  createScheduler,
  timeoutSignal,
} from "../../../net/os/clock.ts";
import { createRandom } from "../../../net/os/random.ts";

Deno.test("Clock.monotonicMs() never decreases, and wallMs() is a recent time", () => {
  const clock = createClock();
  const first = clock.monotonicMs();
  assert.ok(clock.monotonicMs() >= first);
  assert.ok(clock.wallMs() > Date.UTC(2020));
});

Deno.test("Scheduler.after() runs a callback asynchronously, unless it is cancelled", async () => {
  const scheduler = createScheduler();
  const ran: string[] = [];
  const cancel = scheduler.after(0, () => ran.push("cancelled"));
  cancel();
  const done = new Promise<void>((resolve) => {
    scheduler.after(0, () => {
      ran.push("kept");
      resolve();
    });
  });
  assert.deepEqual(ran, []);
  await done;
  assert.deepEqual(ran, ["kept"]);
});

const DAY_MS = 24 * 60 * 60 * 1000;

Deno.test("Scheduler.after() splits a delay that exceeds the runtime's maximum", async () => {
  const scheduler = createScheduler();
  const { setTimeout } = globalThis;
  const waited: number[] = [];
  const done = Promise.withResolvers<void>();
  // Record each delay, and fire the timer immediately.
  Object.assign(globalThis, {
    setTimeout: (callback: () => void, delayMs: number) => {
      waited.push(delayMs);
      return setTimeout(callback, 0);
    },
  });
  try {
    scheduler.after(60 * DAY_MS, done.resolve);
    await done.promise;
  } finally {
    Object.assign(globalThis, { setTimeout });
  }
  assert.equal(waited.length, 3);
  assert.ok(Math.max(...waited) < 2 ** 31);
  assert.equal(waited.reduce((sum, ms) => sum + ms), 60 * DAY_MS);
});

Deno.test("Scheduler.after() can be cancelled during a long delay", async () => {
  const scheduler = createScheduler();
  const ran: string[] = [];
  const cancel = scheduler.after(30 * DAY_MS, () => ran.push("long"));
  await new Promise<void>((resolve) => {
    scheduler.after(5, resolve);
  });
  cancel();
  assert.deepEqual(ran, []);
});

Deno.test("timeoutSignal() with a 30-day delay does not abort immediately", async () => {
  const signal = timeoutSignal(30 * DAY_MS);
  await new Promise<void>((resolve) => {
    createScheduler().after(5, resolve);
  });
  assert.equal(signal.aborted, false);
});

Deno.test("Random.nextU32() uses all 32 bits and rarely repeats a value", () => {
  const random = createRandom();
  const drawn = Array.from({ length: 1_000 }, () => random.nextU32());
  assert.ok(drawn.every((n) => Number.isInteger(n) && n >= 0 && n < 2 ** 32));
  assert.ok(new Set(drawn).size > 990);
  assert.ok(drawn.some((n) => n >= 2 ** 31));
});
