/** Tests the moves of jobs into and out of a queue's store. */
import assert from "node:assert/strict";
import { Sections } from "../../../../../core/cluster/sections.ts";
import { NodeBudget } from "../../../../../core/node_budget.ts";
import { DAY_MS, QUEUE, testQueue } from "../queue_fixture.ts";
import {
  addOversizedJob,
  assertStoreIsEmpty,
  countWaiting,
  drain,
  listOffsets,
  MOVE_MS,
  park,
  range,
  skip,
} from "./store_fixture.ts";

const BY_KEY = { isByKey: true };

testQueue(
  "StoreSection restores timers, chains and returned jobs",
  async (f) => {
    const worker = await f.join("a", { capacity: 3 });
    await park(f, 2, { delayMs: DAY_MS });
    await park(f, 1, { delayMs: 9 * DAY_MS });
    await f.add(3, { key: "k" });
    await f.time.run(100);
    const wait = { retryAfterMs: 5 * DAY_MS };
    await f.settle("a", worker.jobs.splice(0), "retry", wait);
    await skip(f, 2 * DAY_MS);
    await f.settle("a", worker.jobs.slice(0, 1), "done");
    f.queues.close();
    const copy = new Sections({});
    copy.reset(f.log.sections.encode());
    const { store } = copy.queues.get(QUEUE);
    assert.deepEqual(store, f.state.store);
    const { delayed, retrying, blocked, chainCount } = store.summary;
    assert.deepEqual([delayed, retrying, blocked, chainCount], [1, 1, 2, 1]);
  },
  BY_KEY,
);

testQueue("StoreSection restores the rows of ended jobs", async (f) => {
  const worker = await f.join("a", { capacity: 2 });
  await park(f, 2, { delayMs: DAY_MS });
  await skip(f, DAY_MS);
  await f.settle("a", worker.jobs.slice(0, 1), "done");
  const copy = new Sections({});
  copy.reset(f.log.sections.encode());
  const { store } = copy.queues.get(QUEUE);
  assert.deepEqual(store, f.state.store);
  assert.deepEqual([store.returned.size, store.endedCount], [2, 1]);
});

testQueue(
  "a delayed job that is too large to park waits on the main line",
  async (f) => {
    const worker = await f.join("a");
    await addOversizedJob(f, { key: "", delayMs: DAY_MS });
    await park(f, 2, { delayMs: 2 * DAY_MS });
    await f.time.run(MOVE_MS);
    assert.deepEqual([f.state.finished.floor, worker.jobs], [0, []]);
    await skip(f, 2 * DAY_MS);
    assert.deepEqual(await drain(f, worker), [0, 1, 2]);
    assertStoreIsEmpty(f);
  },
);

testQueue(
  "a blocked job that is too large to park keeps its place, and delays no other key",
  async (f) => {
    const worker = await f.join("a");
    await f.add(2, { key: "k" });
    await f.time.run(100);
    await f.settle("a", worker.jobs.splice(0), "retry", {
      retryAfterMs: DAY_MS,
    });
    await f.time.until(() => countWaiting(f) === 2);
    await addOversizedJob(f, { key: "k" });
    await f.add(2, { key: "k" });
    await f.add(1, { key: "other" });
    await f.time.run(MOVE_MS);
    assert.deepEqual(await drain(f, worker), [5]);
    await skip(f, DAY_MS);
    assert.deepEqual(await drain(f, worker), [0, 1, 2, 3, 4]);
  },
  BY_KEY,
);

testQueue(
  "the oldest job counts from its first due time while its retries wait in the store",
  async (f) => {
    const worker = await f.join("a", { capacity: 2 });
    await f.add(2);
    await f.time.run(100);
    for (const attempts of [1, 2]) {
      await f.settle("a", worker.jobs.splice(0), "retry", {
        retryAfterMs: DAY_MS,
      });
      await f.time.until(() => countWaiting(f) === 2);
      const { oldest } = f.stats;
      assert.deepEqual([oldest.offset, oldest.attempts], [0, attempts]);
      await skip(f, DAY_MS);
      assert.equal(Math.round(f.stats.oldest.ageMs / DAY_MS), attempts);
    }
    await f.settle("a", worker.jobs.splice(0, 1), "done");
    await f.time.run(MOVE_MS);
    assert.equal(f.stats.oldest.offset, 1);
  },
);

for (const place of ["waits in the store", "has returned"]) {
  testQueue(
    `a delayed job that ${place} follows an earlier job of its key after an election`,
    async (f) => {
      const first = await f.join("a");
      await f.add(1, { key: "k" });
      await park(f, 1, { key: "k", delayMs: DAY_MS });
      if (place === "has returned") await skip(f, DAY_MS);
      await first.leave("done");
      f.time.stepWallClock(DAY_MS);
      // The new leader can read the store before the main line.
      const cold = new Promise((resolve) => f.time.after(500, resolve));
      const endMs = f.time.monotonicMs() + 500;
      const read = f.log.read.bind(f.log);
      f.log.read = (request) =>
        f.time.monotonicMs() < endMs ? { cold } : read(request);
      f.lead();
      const second = await f.join("b");
      await f.time.run(MOVE_MS);
      assert.deepEqual(await drain(f, second), [0, 1]);
    },
    BY_KEY,
  );
}

testQueue(
  "a job that is postponed after its return blocks its key after an election",
  async (f) => {
    const first = await f.join("a");
    await park(f, 1, { key: "k", delayMs: DAY_MS });
    await skip(f, DAY_MS);
    await f.add(1, { key: "k" });
    const wait = { retryAfterMs: 30_000 };
    await f.settle("a", first.jobs, "postponed", wait);
    await first.leave("done");
    f.lead();
    const second = await f.join("b");
    await f.time.run(MOVE_MS);
    assert.deepEqual(second.jobs, []);
    await skip(f, 30_000);
    assert.deepEqual(await drain(f, second), [0, 1]);
  },
  BY_KEY,
);

testQueue(
  "a queue that is opened again waits for the outcomes of its previous instance",
  async (f) => {
    const first = await f.join("a");
    await f.add(1);
    await f.time.run(100);
    const { execute } = f.group;
    f.group.execute = async (command) => {
      f.group.execute = execute;
      await new Promise((resolve) => f.time.after(500, resolve));
      return execute(command);
    };
    f.queue.settle("a", [{ ...first.jobs[0], outcome: "done" }]);
    await f.time.run(10);
    f.queues.restart(QUEUE);
    f.queue = f.queues.open(f.state);
    const second = await f.join("a");
    await f.time.run(MOVE_MS);
    assert.deepEqual([second.jobs, f.state.finished.floor], [[], 1]);
  },
);

testQueue("a snapshot does not grow with 50,000 waiting jobs", async (f) => {
  await f.join("a");
  await park(f, 1, { delayMs: DAY_MS });
  const sizeBytes = f.log.sections.encode().length;
  await park(f, 50_000, { delayMs: DAY_MS });
  const growthBytes = f.log.sections.encode().length - sizeBytes;
  assert.ok(growthBytes < 1_000, `it has grown by ${growthBytes} bytes`);
  assert.equal(f.log.sections.cursors.get(QUEUE).offset, 50_001);
});

testQueue(
  "a new job follows the last jobs of a chain while their return is not published",
  async (f) => {
    const worker = await f.join("a");
    await f.add(2, { key: "k" });
    await f.time.run(100);
    await f.settle("a", worker.jobs.splice(0), "retry", {
      retryAfterMs: DAY_MS,
    });
    await f.time.until(() => countWaiting(f) === 2);
    await skip(f, DAY_MS);
    const { atomicWriter } = f.log;
    atomicWriter.publish = () => false;
    await f.settle("a", worker.jobs.splice(0), "done");
    await f.time.until(() => f.state.store.summary.chainCount === 0);
    await f.add(1, { key: "k" });
    await f.time.run(100);
    delete atomicWriter.publish;
    atomicWriter.publish(f.queue.store.id);
    await f.time.run(MOVE_MS);
    assert.deepEqual(await drain(f, worker), [1, 2]);
  },
  BY_KEY,
);

testQueue(
  "a claim does not admit a delayed job ahead of an earlier one that the leader has not read",
  async (f) => {
    const first = await f.join("a", { capacity: 3 });
    await f.add(200, { key: "filler" });
    await f.add(1, { key: "k" });
    await park(f, 1, { key: "k", delayMs: DAY_MS });
    await f.add(1, { key: "other" });
    await skip(f, DAY_MS);
    assert.deepEqual(listOffsets(first), [0, 200, 202]);
    // The new leader has no memory to read as far as the claimed job.
    f.lead(new NodeBudget(undefined, { jobs: 8_000 }));
    const holding = first.jobs.slice(2);
    const second = await f.join("a", { capacity: 3, holding });
    const offsets = await drain(f, second);
    assert.deepEqual(offsets.filter((offset) => offset >= 200), [200, 201]);
  },
  BY_KEY,
);

testQueue(
  "a postponed job keeps its place if it becomes due during an election",
  async (f) => {
    const first = await f.join("a");
    await park(f, 2, { key: "k", delayMs: DAY_MS });
    // This timer precedes the end of the postponement.
    await park(f, 1, { key: "other", delayMs: DAY_MS + 20_000 });
    await skip(f, DAY_MS);
    await f.settle("a", first.jobs, "postponed", { retryAfterMs: 30_000 });
    await first.leave("done");
    f.queues.close();
    f.time.stepWallClock(30_000);
    f.lead();
    const offsets = await drain(f, await f.join("b"));
    assert.deepEqual(offsets.filter((offset) => offset < 2), [0, 1]);
  },
  BY_KEY,
);

for (const event of ["an election", "a backlog of due jobs"]) {
  testQueue(
    `a stored job that is due precedes the later jobs of its key after ${event}`,
    async (f) => {
      const first = await f.join("a");
      const earlierCount = event === "an election" ? 0 : 200;
      await park(f, earlierCount, { delayMs: DAY_MS });
      await park(f, 1, { key: "k", delayMs: DAY_MS });
      await first.leave("done");
      if (event === "an election") f.lead();
      await skip(f, DAY_MS);
      await f.add(2, { key: "k" });
      await f.time.settled(f.queue.waitForScan());
      const offsets = await drain(f, await f.join("b", { capacity: 300 }));
      assert.deepEqual(
        offsets.filter((offset) => offset >= earlierCount),
        range(earlierCount, earlierCount + 3),
      );
    },
    BY_KEY,
  );
}

testQueue(
  "a stored job that is due precedes a later job that is read together with an older one",
  async (f) => {
    const first = await f.join("a");
    await park(f, 1, { key: "k", delayMs: DAY_MS });
    await first.leave("done");
    f.lead();
    await f.add(1, { key: "other" });
    f.time.stepWallClock(DAY_MS);
    await f.add(1, { key: "k" });
    const offsets = await drain(f, await f.join("b", { capacity: 3 }));
    assert.deepEqual(offsets.filter((offset) => offset !== 1), [0, 2]);
  },
  BY_KEY,
);
