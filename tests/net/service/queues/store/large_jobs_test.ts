/** Tests the jobs that are too large for a queue's store, and those that follow them. */
import assert from "node:assert/strict";
import { NodeBudget } from "../../../../../core/node_budget.ts";
import { DAY_MS, testQueue } from "../queue_fixture.ts";
import {
  addOversizedJob,
  countWaiting,
  drain,
  listOffsets,
  MOVE_MS,
  range,
  skip,
} from "./store_fixture.ts";

const BY_KEY = { isByKey: true };

/** Lets the first job of the key "k" fail for a day, and adds a large job behind it. */
async function blockLargeJob(f) {
  const worker = await f.join("a");
  await f.add(1, { key: "k" });
  await f.time.run(100);
  await f.settle("a", worker.jobs.splice(0), "retry", { retryAfterMs: DAY_MS });
  await f.time.until(() => countWaiting(f) === 1);
  await addOversizedJob(f, { key: "k" });
  return worker;
}

/** Completes the next jobs of a worker, and returns their offsets. */
async function complete(f, worker, count) {
  const offsets = [];
  while (offsets.length < count) {
    await f.time.until(() => worker.jobs.length > 0, MOVE_MS);
    offsets.push(...listOffsets(worker));
    await f.settle(worker.name, worker.jobs.splice(0), "done");
  }
  return offsets;
}

testQueue(
  "the followers of a large job hold back neither other keys nor the job that it waits for",
  async (f) => {
    const worker = await blockLargeJob(f);
    await f.add(4_100, { key: "k" });
    await f.add(1, { key: "other" });
    assert.deepEqual(await complete(f, worker, 1), [4_102]);
    await skip(f, DAY_MS);
    assert.deepEqual(await complete(f, worker, 5), range(0, 5));
  },
  BY_KEY,
);

testQueue(
  "the followers of a large job move to the store when it is canceled",
  async (f) => {
    const worker = await blockLargeJob(f);
    await f.add(3, { key: "k" });
    await f.time.run(MOVE_MS);
    await f.time.settled(
      f.queue.applyOperatorResults([{ offset: 1, outcome: "done" }]),
    );
    await f.time.until(() => countWaiting(f) === 4, MOVE_MS);
    await skip(f, DAY_MS);
    assert.deepEqual(await drain(f, worker), [0, 2, 3, 4]);
  },
  BY_KEY,
);

testQueue(
  "the followers of a running large job do not keep other blocked jobs in memory",
  async (f) => {
    // This is memory for about 3,000 jobs.
    f.lead(new NodeBudget(undefined, { jobs: 1_600_000 }));
    const worker = await f.join("a", { capacity: 3 });
    await addOversizedJob(f, { key: "k" });
    await f.add(2_100, { key: "k" });
    await f.add(1_500, { key: "small" });
    await f.time.until(() => countWaiting(f) > 0, MOVE_MS);
    assert.deepEqual(listOffsets(worker), [0, 2_101]);
    worker.jobs.pop();
    assert.deepEqual(await complete(f, worker, 3), [0, 1, 2]);
  },
  BY_KEY,
);
