/** Tests that the statistics of a queue find the oldest failed job in its store. */
import assert from "node:assert/strict";
import { whenWarm } from "../../../../../core/cold_read.ts";
import { DAY_MS, testQueue } from "../queue_fixture.ts";
import { countWaiting, MOVE_MS, park, range, skip } from "./store_fixture.ts";

/** Adds jobs, and lets them fail once and move to the store. */
async function parkFailedJobs(f, worker, count) {
  const total = countWaiting(f) + count;
  await f.add(count);
  await f.time.until(() => worker.jobs.length === count);
  await f.settle(worker.name, worker.jobs.splice(0), "retry", {
    retryAfterMs: 9 * DAY_MS,
  });
  await f.time.until(() => countWaiting(f) === total);
  await f.time.run(100);
}

/** Returns the offset, the attempts and the age in days of the oldest job. */
async function describeOldest(f) {
  const { oldest } = await f.time.settled(whenWarm(() => f.stats));
  return [oldest.offset, oldest.attempts, Math.round(oldest.ageMs / DAY_MS)];
}

async function cancel(f, offsets) {
  const results = offsets.map((offset) => ({ offset, outcome: "done" }));
  await f.time.settled(f.queue.applyOperatorResults(results));
  await f.time.run(MOVE_MS);
}

testQueue(
  "the oldest job includes the failed jobs that an earlier leader has stored",
  async (f) => {
    await parkFailedJobs(f, await f.join("a", { capacity: 2 }), 2);
    await cancel(f, [0]);
    await skip(f, 2 * DAY_MS);
    f.lead();
    await parkFailedJobs(f, await f.join("a"), 1);
    assert.deepEqual(await describeOldest(f), [1, 1, 2]);
  },
);

testQueue(
  "the oldest job is found after more old jobs have ended than the leader tracks",
  async (f) => {
    const worker = await f.join("a", { capacity: 600 });
    await parkFailedJobs(f, worker, 600);
    await skip(f, 2 * DAY_MS);
    await cancel(f, range(0, 599));
    await parkFailedJobs(f, worker, 1);
    assert.deepEqual(await describeOldest(f), [599, 1, 2]);
  },
);

testQueue(
  "the oldest job is never a delayed job that was canceled",
  async (f) => {
    await f.join("a");
    await park(f, 2, { delayMs: DAY_MS });
    await park(f, 1, { delayMs: 9 * DAY_MS });
    await cancel(f, [1]);
    await cancel(f, [0]);
    assert.deepEqual(await describeOldest(f), [2, 0, 0]);
  },
);

for (
  const [place, retryAfterMs] of [
    ["in memory", 50_000],
    ["in the store", 9 * DAY_MS],
  ]
) {
  testQueue(
    `the oldest job may wait ${place} behind a postponed job of its key`,
    async (f) => {
      const worker = await f.join("a");
      await f.add(2, { key: "k" });
      await f.time.run(100);
      await f.settle("a", worker.jobs.splice(0), "postponed", { retryAfterMs });
      await f.time.run(20_000);
      for (const leader of ["first", "next"]) {
        const { oldest } = await f.time.settled(whenWarm(() => f.stats));
        assert.deepEqual(
          [oldest.offset, Math.floor(oldest.ageMs / 10_000)],
          [1, 2],
          leader,
        );
        f.lead();
        await f.join("a");
      }
    },
    { isByKey: true },
  );
}

testQueue(
  "measureOverdue() includes the stored jobs of a queue that the leader has not opened",
  async (f) => {
    await parkFailedJobs(f, await f.join("a"), 1);
    await skip(f, 2 * DAY_MS);
    f.lead();
    f.queue.end(undefined);
    const measure = () => f.queues.measureOverdue(f.state, f.log);
    assert.equal(
      Math.round((await f.time.settled(whenWarm(measure))).ageMs / DAY_MS),
      2,
    );
  },
);
