/** Tests the moves of jobs into and out of a queue's store. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../../core/cluster/queues/queue_commands.ts";
import { QUEUES } from "../../../../../core/cluster/section_tags.ts";
import { Sections } from "../../../../../core/cluster/sections.ts";
import { MOVED_JOBS_MAX } from "../../../../../net/service/queues/store/store_write.ts";
import { DAY_MS, QUEUE, testQueue } from "../queue_fixture.ts";
import {
  addOversizedJob,
  assertStoreIsEmpty,
  countWaiting,
  drain,
  MOVE_MS,
  park,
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
  "the blocked jobs in the store run when the queue no longer orders by key",
  async (f) => {
    const first = await f.join("a", { capacity: 2 });
    await f.add(MOVED_JOBS_MAX + 2, { key: "k" });
    await f.add(2, { key: "other" });
    await f.time.until(() => first.jobs.length === 2);
    await f.settle("a", first.jobs, "retry", { retryAfterMs: DAY_MS });
    await f.time.until(() => countWaiting(f) === MOVED_JOBS_MAX + 4);
    await first.leave("done");
    await setKeyOrder(f, false);
    const worker = await f.join("b", { capacity: 1_000 });
    await f.time.run(MOVE_MS);
    assert.equal((await drain(f, worker)).length, MOVED_JOBS_MAX + 2);
    await skip(f, DAY_MS);
    assert.deepEqual(await drain(f, worker), [0, MOVED_JOBS_MAX + 2]);
    assertStoreIsEmpty(f);
  },
  BY_KEY,
);

testQueue(
  "the count of delayed jobs is exact or marked as partial while they move",
  async (f) => {
    await f.join("a");
    await f.add(5, { delayMs: DAY_MS });
    const writer = f.queues.open(f.state).storeWriter;
    const run = writer.run.bind(writer);
    const seen = [];
    writer.run = (plan) =>
      run(async (draft) => {
        const result = await plan(draft);
        if (draft.write.parked.length > 0) seen.push(f.stats);
        return result;
      });
    await f.time.run(MOVE_MS);
    assert.equal(seen.length, 1);
    assert.ok(seen[0].isDelayedPartial || seen[0].delayed === 5);
    assert.deepEqual([f.stats.delayed, f.stats.isDelayedPartial], [
      5,
      undefined,
    ]);
  },
);

/** Turns the order by key on or off, and opens the queue again. */
async function setKeyOrder(fixture, isByKey) {
  const open = { kind: "open", ...QUEUE, offset: 0, createdBy: "" };
  const bytes = encodeQueueCommand({ ...open, isByKey });
  await fixture.time.settled(fixture.group.execute({ section: QUEUES, bytes }));
  fixture.lead();
}

for (const outcome of ["retry", "postponed"]) {
  testQueue(
    `stored jobs with the outcome ${outcome} block their key once the queue orders by key`,
    async (f) => {
      const first = await f.join("a", { capacity: 3 });
      await f.add(3, { key: "k" });
      await f.time.until(() => first.jobs.length === 3);
      for (const [index, days] of [2, 3, 1].entries()) {
        const retryAfterMs = days * DAY_MS;
        await f.settle("a", [first.jobs[index]], outcome, { retryAfterMs });
      }
      await f.time.until(() => countWaiting(f) === 3);
      await first.leave("done");
      await setKeyOrder(f, true);
      await f.add(1, { key: "k" });
      await f.add(1, { key: "other" });
      const worker = await f.join("b", { capacity: 10 });
      const offsetsByDay = [];
      for (const byMs of [0, DAY_MS, DAY_MS, DAY_MS]) {
        await skip(f, byMs);
        offsetsByDay.push(await drain(f, worker));
      }
      assert.deepEqual(offsetsByDay, [[4], [], [0], [1, 2, 3]]);
      assertStoreIsEmpty(f);
    },
  );
}

testQueue(
  "a failed job blocks its key again after the order by key was off",
  async (f) => {
    const first = await f.join("a");
    await f.add(1, { key: "k" });
    await f.time.until(() => first.jobs.length === 1);
    await f.settle("a", first.jobs, "retry", { retryAfterMs: DAY_MS });
    await f.time.until(() => countWaiting(f) === 1);
    await first.leave("done");
    await setKeyOrder(f, false);
    await (await f.join("b")).leave("done");
    assert.equal(f.state.store.summary.chainCount, 0);
    await setKeyOrder(f, true);
    await f.add(1, { key: "k" });
    const worker = await f.join("c");
    await f.time.run(MOVE_MS);
    assert.deepEqual(worker.jobs, []);
    await skip(f, DAY_MS);
    assert.deepEqual(await drain(f, worker), [0, 1]);
    assertStoreIsEmpty(f);
  },
  BY_KEY,
);

testQueue(
  "the success of a running job counts after a new order by key has blocked it",
  async (f) => {
    const first = await f.join("a", { capacity: 2 });
    await f.add(2, { key: "k" });
    await f.time.until(() => first.jobs.length === 2);
    await f.settle("a", [first.jobs[0]], "retry", { retryAfterMs: DAY_MS });
    await f.time.until(() => countWaiting(f) === 1);
    await setKeyOrder(f, true);
    const other = await f.join("b");
    await f.time.until(() => countWaiting(f) === 2);
    const holding = [{ ...first.jobs[1], outcome: "done" }];
    const again = await f.join("a", { holding });
    assert.deepEqual([again.claims.lost, again.claims.settled], [[], []]);
    assert.deepEqual(await f.settle("a", holding, "done"), []);
    await again.leave("done");
    other.jobs.length = 0;
    await skip(f, DAY_MS);
    assert.deepEqual(await drain(f, other), [0]);
    assertStoreIsEmpty(f);
  },
);
