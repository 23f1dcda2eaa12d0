/** Tests the stored jobs of a queue whose order by key is turned on or off. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../../core/cluster/queues/queue_commands.ts";
import { QUEUES } from "../../../../../core/cluster/section_tags.ts";
import { countJobs } from "../../../../../net/service/queues/stats/queue_stats.ts";
import { MOVED_JOBS_MAX } from "../../../../../net/service/queues/store/store_write.ts";
import { DAY_MS, QUEUE, testQueue } from "../queue_fixture.ts";
import {
  assertStoreIsEmpty,
  countWaiting,
  drain,
  MOVE_MS,
  skip,
} from "./store_fixture.ts";

const BY_KEY = { isByKey: true };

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
    assert.deepEqual(
      [f.stats.delayed, f.stats.isDelayedPartial],
      [5, undefined],
    );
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

for (const isParked of [false, true]) {
  testQueue(
    `running jobs continue when the queue begins to order by key, ${
      isParked ? "after" : "before"
    } they are parked`,
    async (f) => {
      const first = await f.join("a", { capacity: 4 });
      await f.add(4, { key: "k" });
      await f.time.until(() => first.jobs.length === 4);
      const [stored, ...holding] = first.jobs;
      await f.settle("a", [stored], "retry", { retryAfterMs: DAY_MS });
      await f.time.until(() => countWaiting(f) === 1);
      await setKeyOrder(f, true);
      await f.add(1, { key: "k" });
      if (isParked) {
        const other = await f.join("b");
        await f.time.until(() => countWaiting(f) === 5);
        await other.leave("done");
      }
      const again = await f.join("a", { capacity: 4, holding });
      assert.deepEqual([again.claims.lost, again.jobs], [[], []]);
      assert.deepEqual(await f.settle("a", holding.slice(1), "done"), []);
      await f.settle("a", [holding[0]], "retry", { retryAfterMs: DAY_MS / 2 });
      await f.time.run(MOVE_MS);
      // The failed job keeps its place ahead of the new one under another leader.
      f.lead();
      const last = await f.join("a", { capacity: 4 });
      await skip(f, DAY_MS / 2);
      assert.deepEqual(await drain(f, last), [1]);
      await skip(f, DAY_MS / 2);
      assert.deepEqual(await drain(f, last), [0, 4]);
      assertStoreIsEmpty(f);
    },
  );
}

testQueue(
  "failed jobs count as failed while a new order by key blocks them",
  async (f) => {
    const first = await f.join("a", { capacity: 3 });
    await f.add(3, { key: "k" });
    await f.time.until(() => first.jobs.length === 3);
    await f.settle("a", first.jobs, "retry", { retryAfterMs: DAY_MS });
    await f.time.until(() => countWaiting(f) === 3);
    await setKeyOrder(f, true);
    await f.join("a");
    await f.time.run(MOVE_MS);
    assert.equal(f.state.store.summary.chainCount, 1);
    assert.equal(countJobs({ ...f, state: f.state, nowMs: 0 }).failed, 3);
  },
);

for (const outcome of ["retry", "postponed"]) {
  testQueue(
    `claimed jobs of one key keep the outcome ${outcome} when they are parked again`,
    async (f) => {
      const first = await f.join("a", { capacity: 3 });
      await f.add(3, { key: "k" });
      await f.time.until(() => first.jobs.length === 3);
      const [stored, ...holding] = first.jobs;
      await f.settle("a", [stored], "retry", { retryAfterMs: DAY_MS });
      await f.time.until(() => countWaiting(f) === 1);
      await setKeyOrder(f, true);
      const other = await f.join("b");
      await f.time.until(() => countWaiting(f) === 3);
      await other.leave("done");
      const again = await f.join("a", { capacity: 3, holding });
      const cancellation = { offset: 0, outcome: "done", isCanceled: true };
      await f.time.settled(f.queue.applyOperatorResults([cancellation]));
      await f.time.run(MOVE_MS);
      // The last claim is first in the key. Its follower waits longer.
      await f.settle("a", [holding[0]], outcome, { retryAfterMs: 2 * DAY_MS });
      await f.settle("a", [holding[1]], outcome, { retryAfterMs: DAY_MS });
      await f.time.until(() => countWaiting(f) === 2);
      await skip(f, DAY_MS);
      assert.deepEqual(await drain(f, again), [2]);
      await skip(f, DAY_MS);
      const attempts = again.jobs.map(({ attempt }) => attempt);
      assert.deepEqual(attempts, [outcome === "retry" ? 2 : 1]);
      assert.deepEqual(await drain(f, again), [1]);
      assertStoreIsEmpty(f);
    },
  );
}
