// Tests the task queue that limits how fast the listener closes connections.

import assert from "node:assert/strict";
import { RateLimitedQueue } from "../../../net/transport/listener.ts";
import { ManualScheduler } from "../../support/manual_scheduler.ts";

Deno.test("RateLimitedQueue runs a limited number of tasks per interval, in order, and then goes idle", async () => {
  const scheduler = new ManualScheduler();
  const queue = new RateLimitedQueue({
    scheduler,
    intervalMs: 50,
    tasksPerInterval: 3,
  });
  const done: number[] = [];
  for (let n = 0; n < 7; n++) queue.add(() => done.push(n));
  assert.deepEqual(done, [0, 1, 2]);
  await scheduler.fire();
  assert.deepEqual(done, [0, 1, 2, 3, 4, 5]);
  await scheduler.fire();
  assert.deepEqual(done, [0, 1, 2, 3, 4, 5, 6]);
  await scheduler.fire();
  assert.equal(scheduler.pendingCount, 0);
});

Deno.test("RateLimitedQueue discards queued tasks when it stops", async () => {
  const scheduler = new ManualScheduler();
  const queue = new RateLimitedQueue({
    scheduler,
    intervalMs: 50,
    tasksPerInterval: 1,
  });
  const done: number[] = [];
  for (let n = 0; n < 3; n++) queue.add(() => done.push(n));
  queue.stop();
  await scheduler.fire();
  assert.deepEqual(done, [0]);
});
