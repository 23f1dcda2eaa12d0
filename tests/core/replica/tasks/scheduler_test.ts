/** Tests the guarantees of the scheduler of background tasks. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import {
  type RetryPolicy,
  type TaskDefinition,
  TaskScheduler,
} from "../../../../core/replica/tasks/scheduler.ts";
import { MINUTE_MS, sleep } from "../../../../core/timing/time.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const OUTAGE = new ProglogError("unavailable", "The store is down");
const RETRY: RetryPolicy = {
  onError: () => {},
  getWarning: () => "cannot work",
  getDelayMaxMs: () => Infinity,
};

/** Returns a task with an interval of 1 s, and the times at which its runs start. */
function createTask(
  define: (time: VirtualTime) => Partial<TaskDefinition> = () => ({}),
) {
  const time = new VirtualTime();
  const starts: number[] = [];
  const warnings: string[] = [];
  const failures: unknown[] = [];
  const scheduler = new TaskScheduler({
    options: {
      clock: time,
      scheduler: time,
      random: new SeededRandom(1),
      raft: { electionTimeoutMs: 400 },
      watcher: {
        event: () => {},
        failed: () => {},
        warn: (text) => warnings.push(text),
      },
    },
    intervalMs: 1_000,
    onFailure: (cause) => failures.push(cause),
  });
  const definition = define(time);
  const task = scheduler.add({
    name: "work",
    ...definition,
    run: () => {
      starts.push(time.monotonicMs());
      return definition.run?.();
    },
  });
  return { time, scheduler, task, starts, warnings, failures };
}

Deno.test("Task runs after each interval if nothing wakes it", async () => {
  const { time, starts } = createTask();
  await time.run(3_500);
  assert.deepEqual(starts, [1_000, 2_000, 3_000]);
});

Deno.test("Task finds work that became due without an event", async () => {
  let isDue = false;
  const { time, starts } = createTask(() => ({ isDue: () => isDue }));
  await time.run(2_500);
  isDue = true;
  await time.run(1_000);
  assert.deepEqual(starts, [3_000]);
});

Deno.test("Task.wake() brings the next run forward, and never postpones it", async () => {
  const { time, task, starts } = createTask();
  task.wake(300);
  await time.run(200);
  task.wake(250);
  await time.run(1_000);
  task.wake(500);
  await time.run(200);
  assert.deepEqual(starts, [300, 1_300]);
});

Deno.test("Task.wake() during a run causes one more run after it", async () => {
  const { time, task, starts } = createTask((time) => ({
    run: () => sleep(time, 100),
  }));
  await time.run(1_050);
  task.wake();
  task.wake();
  await time.run(1_000);
  assert.deepEqual(starts, [1_000, 1_100]);
});

Deno.test("Task.run() joins the run in progress, and starts none synchronously", async () => {
  const { time, task, starts } = createTask((time) => ({
    run: () => sleep(time, 100),
  }));
  task.run();
  assert.deepEqual(starts, []);
  await time.run(50);
  await time.settled(task.run());
  assert.deepEqual([starts, time.monotonicMs()], [[0], 100]);
});

Deno.test("Task.wakeNow() ends a pause, and Task.wake() does not", async () => {
  const { time, task, starts } = createTask(() => ({ run: () => 5_000 }));
  await time.run(1_500);
  task.wake();
  await time.run(5_000);
  task.wakeNow();
  await time.run(100);
  assert.deepEqual(starts, [1_000, 6_000, 6_500]);
});

Deno.test("Task.wakeNow() during a run that fails skips the backoff", async () => {
  const { time, task, starts } = createTask((time) => ({
    run: () => sleep(time, 50).then(() => Promise.reject(OUTAGE)),
    retry: RETRY,
  }));
  await time.run(1_010);
  task.wakeNow();
  await time.run(100);
  assert.deepEqual(starts, [1_000, 1_050]);
});

Deno.test("Task retries with a limited backoff, warns once, and recovers", async () => {
  let isDown = true;
  const { time, task, starts, warnings } = createTask(() => ({
    run: () => isDown ? Promise.reject(OUTAGE) : undefined,
    retry: { ...RETRY, getDelayMaxMs: () => 500 },
  }));
  await time.run(2_800);
  assert.deepEqual(starts, [1_000, 1_100, 1_300, 1_700, 2_200, 2_700]);
  assert.deepEqual(warnings, ["cannot work"]);
  assert.deepEqual(task.failure, {
    count: 6,
    error: OUTAGE,
    isPersistent: true,
    sinceMs: 1_000,
    lastAttemptMs: 2_700,
  });
  isDown = false;
  await time.run(500);
  assert.equal(task.error, undefined);
});

Deno.test("Task keeps its failure while its runs are skipped", async () => {
  const { time, task, starts } = createTask((time) => ({
    isDue: () => time.monotonicMs() <= 1_000,
    run: () => Promise.reject(OUTAGE),
    retry: RETRY,
  }));
  await time.run(5_000);
  assert.deepEqual([starts, task.error], [[1_000], OUTAGE]);
});

for (
  const [name, error, policy] of [
    ["a bug", new TypeError("A bug"), { retry: RETRY }],
    ["an error that it may not retry", OUTAGE, {}],
  ] as const
) {
  Deno.test(`Task stops and fails the replica after ${name}`, async () => {
    const { time, starts, failures } = createTask(() => ({
      run: () => Promise.reject(error),
      ...policy,
    }));
    await time.run(5_000);
    assert.deepEqual(
      [starts, failures, time.timerCount],
      [[1_000], [error], 0],
    );
  });
}

Deno.test("Task reports a stalled run once, and neither repeats it nor delays other tasks", async () => {
  const response = Promise.withResolvers<void>();
  const { time, scheduler, task, starts, warnings } = createTask(() => ({
    run: () => response.promise,
  }));
  let otherCount = 0;
  scheduler.add({
    name: "other",
    run: () => void (otherCount += 1),
    getIntervalMs: () => MINUTE_MS,
  });
  await time.run(20 * MINUTE_MS);
  assert.deepEqual([starts, otherCount], [[1_000], 20]);
  assert.deepEqual(warnings, ["a background task makes no progress"]);
  assert.match(task.error!.message, /"work" has made no progress for 5 min/);
  response.resolve();
  await time.run(0);
  assert.equal(task.error, undefined);
});

Deno.test("Task does not report a long run that makes progress", async () => {
  const { time, task, warnings } = createTask((time) => ({
    run: () => sleep(time, 60 * MINUTE_MS),
    getProgress: () => Math.floor(time.monotonicMs() / (4 * MINUTE_MS)),
  }));
  await time.run(50 * MINUTE_MS);
  assert.deepEqual([warnings, task.error], [[], undefined]);
});

Deno.test("TaskScheduler.stop() waits for the run in progress, and leaves no timer", async () => {
  const { time, scheduler, task, starts } = createTask((time) => ({
    run: () => sleep(time, 100),
  }));
  await time.run(1_050);
  await time.settled(scheduler.stop());
  assert.equal(time.monotonicMs(), 1_100);
  task.wakeNow();
  await task.run();
  assert.deepEqual([starts, time.timerCount], [[1_000], 0]);
});
