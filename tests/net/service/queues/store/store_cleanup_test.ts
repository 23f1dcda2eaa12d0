/** Tests that trims and resets cover the jobs in a queue's store. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../../core/cluster/cursors/cursor_commands.ts";
import { CURSORS } from "../../../../../core/cluster/section_tags.ts";
import { TimeSlicer } from "../../../../../core/timing/time_slicer.ts";
import { StoreSweeper } from "../../../../../net/service/queues/store_sweeper.ts";
import { trimWithJobs } from "../../../../../net/service/trim_jobs.ts";
import { DAY_MS, QUEUE, testQueue } from "../queue_fixture.ts";
import {
  assertStoreIsEmpty,
  countWaiting,
  drain,
  listOffsets,
  MOVE_MS,
  park,
  skip,
} from "./store_fixture.ts";

/** Returns the parts of a Raft group that trims and sweeps use. */
function toRaftGroup({ group, queues, time }) {
  const timers = { clock: time, scheduler: time };
  return {
    ...timers,
    replica: group,
    consumers: { queues },
    timeSlicer: new TimeSlicer(timers),
    leaderTerm: { confirmed: new AbortController().signal },
  };
}

const trim = (f, bound) =>
  f.time.settled(trimWithJobs(toRaftGroup(f), f.log, bound));

/** Parks three jobs and, a day later, three more. Retention then deletes their records. */
async function parkAndAgeOut(f) {
  const worker = await f.join("a");
  await park(f, 3, { delayMs: 9 * DAY_MS });
  await skip(f, DAY_MS);
  const betweenMs = f.time.wallMs() - 1;
  await park(f, 3, { delayMs: 9 * DAY_MS });
  await f.time.settled(f.log.trim(6));
  await f.time.run(MOVE_MS);
  assert.deepEqual([countWaiting(f), f.state.deletedCount], [6, 0]);
  return { worker, betweenMs };
}

testQueue(
  "a trim by offset deletes the stored jobs whose records have aged out",
  async (f) => {
    const { worker } = await parkAndAgeOut(f);
    await trim(f, { startOffset: 2 });
    assert.deepEqual([countWaiting(f), f.state.deletedCount], [4, 2]);
    await skip(f, 9 * DAY_MS);
    assert.deepEqual(await drain(f, worker), [2, 3, 4, 5]);
    assertStoreIsEmpty(f);
  },
);

testQueue(
  "a trim by time keeps the younger stored jobs whose records have aged out",
  async (f) => {
    const { worker, betweenMs } = await parkAndAgeOut(f);
    await trim(f, { startOffset: 6, beforeTimeMs: betweenMs });
    assert.deepEqual([countWaiting(f), f.state.deletedCount], [3, 3]);
    await skip(f, 9 * DAY_MS);
    assert.deepEqual(await drain(f, worker), [3, 4, 5]);
    assertStoreIsEmpty(f);
  },
);

testQueue(
  "a trim of a failed job releases the jobs that its key has blocked",
  async (f) => {
    const worker = await f.join("a");
    await f.add(4, { key: "k" });
    await f.time.run(100);
    await f.settle("a", worker.jobs.splice(0), "retry", {
      retryAfterMs: DAY_MS,
    });
    await f.time.until(() => countWaiting(f) === 4);
    await trim(f, { startOffset: 2 });
    await f.time.run(MOVE_MS);
    assert.deepEqual(await drain(f, worker), [2, 3]);
    assert.equal(f.state.deletedCount, 2);
    await skip(f, DAY_MS);
    assertStoreIsEmpty(f);
  },
  { isByKey: true },
);

testQueue("a trim takes a returned job from its worker", async (f) => {
  const worker = await f.join("a");
  await park(f, 3, { delayMs: DAY_MS });
  await skip(f, DAY_MS);
  await trim(f, { startOffset: 2 });
  await f.time.run(MOVE_MS);
  assert.deepEqual([worker.revoked, listOffsets(worker)], [[0], [0, 2]]);
  assert.equal(f.state.deletedCount, 2);
});

testQueue(
  "StoreSweeper deletes a store only when its queue is gone",
  async (f) => {
    await f.join("a");
    await park(f, 3, { delayMs: DAY_MS });
    const { store } = f.queue;
    const sweeper = new StoreSweeper(toRaftGroup(f), assert.ifError);
    await f.time.run(20_000);
    assert.notEqual(store.id, undefined);
    const bytes = encodeCursorCommand({ kind: "delete", ...QUEUE });
    const result = await f.time.settled(
      f.log.execute({ section: CURSORS, bytes }),
    );
    assert.ok(result.ok, result.message);
    f.queues.cursorChanged(QUEUE);
    await f.time.until(() => store.id === undefined, 20_000);
    sweeper.stop();
  },
);
