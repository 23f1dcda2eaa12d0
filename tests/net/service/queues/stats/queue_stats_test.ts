/** Tests the oldest job of a queue whose jobs the leader has not scanned. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../../core/errors.ts";
import { computeQueueStats } from "../../../../../net/service/queues/stats/queue_stats.ts";
import { DAY_MS, type Fixture, LEASE_MS, testQueue } from "../queue_fixture.ts";

/** Returns the oldest job as seen by a leader that has not opened the queue. */
function findOldest(
  { group, state, log, time }: Fixture,
  overrides = {},
  input = {},
) {
  return computeQueueStats({
    replica: group,
    state,
    log: new Proxy(log, {
      get: (target, name) => {
        const value = overrides[name] ?? target[name];
        return typeof value === "function" ? value.bind(target) : value;
      },
    }),
    queue: undefined,
    nowMs: time.wallMs() + 60_000,
    ...input,
  }).oldest;
}

testQueue(
  "computeQueueStats() skips the delayed jobs of a queue without a worker",
  async (f) => {
    await f.add(4, { delayMs: DAY_MS });
    await f.add(2);
    const { offset, ageMs, mayBeDelayed } = findOldest(f);
    assert.deepEqual([offset, mayBeDelayed], [4, undefined]);
    assert.ok(ageMs >= 60_000);
    assert.equal(f.stats.oldest.offset, 4);
  },
);

testQueue(
  "computeQueueStats() reads a bounded number of delayed jobs",
  async (f) => {
    await f.add(1_000, { delayMs: DAY_MS });
    await f.add(1);
    let readCount = 0;
    const { offset, ageMs, mayBeDelayed } = findOldest(f, {
      read: (options) => {
        readCount += 1;
        return f.log.read(options);
      },
    });
    assert.deepEqual([offset, ageMs, mayBeDelayed], [0, 0, true]);
    assert.ok(readCount < 100);
  },
);

for (const place of ["the archive", "an unreadable local pack"]) {
  testQueue(
    `computeQueueStats() does not claim that a job in ${place} is due`,
    async (f) => {
      await f.add(4, { delayMs: DAY_MS });
      const isLocal = place !== "the archive";
      const { offset, mayBeDelayed } = findOldest(f, {
        packedOffset: 4,
        isInLocalPack: () => isLocal,
        estimatePackedTimeMs: () => f.time.wallMs(),
        getPackedTimeMaxMs: () => f.time.wallMs(),
        read: () => {
          assert.ok(isLocal);
          throw new ProglogError("corrupt", "Cannot read the pack");
        },
      });
      assert.deepEqual([offset, mayBeDelayed], [0, true]);
    },
  );
}

testQueue(
  "computeQueueStats() skips a job that became ready while the clock was ahead",
  async (f) => {
    await f.add(1, { delayMs: DAY_MS });
    await f.add(1);
    const dueMs = f.time.wallMs() + DAY_MS;
    const job = { offset: 0, attempts: 0, dueMs, state: "ready" };
    const queue = {
      firstReady: job,
      mover: { oldestWaiters: { find: () => undefined } },
      pump: {},
      listRunningJobs: () => [],
      listDue: () => [job],
      describe: (offset) => offset === 0 ? job : undefined,
      estimateDueMs: (offset) => offset === 0 ? dueMs : 0,
    };
    assert.equal(findOldest(f, {}, { queue }).offset, 1);
    const archived = {
      packedOffset: 2,
      estimatePackedTimeMs: () => f.time.wallMs(),
      getPackedTimeMaxMs: () => dueMs,
    };
    assert.equal(findOldest(f, archived, { queue }).mayBeDelayed, true);
  },
);

testQueue(
  "computeQueueStats() reports a due job from the future with an unknown age",
  async (f) => {
    await f.add(1);
    const oldest = findOldest(f, {}, { nowMs: f.time.wallMs() - DAY_MS });
    assert.deepEqual([oldest.mayBeDelayed, oldest.ageMinMs], [undefined, 0]);
  },
);

testQueue(
  "computeQueueStats() bounds the age of an archived job by the end of its extent",
  async (f) => {
    await f.add(1);
    const nowMs = f.time.wallMs();
    for (const [endMs, expected] of [[-5_000, 5_000], [DAY_MS, 0]]) {
      const { ageMs, ageMinMs } = findOldest(
        f,
        {
          packedOffset: 1,
          estimatePackedTimeMs: () => nowMs - 9_000,
          getPackedTimeMaxMs: () => nowMs + endMs,
        },
        { nowMs },
      );
      assert.deepEqual([ageMs, ageMinMs], [9_000, expected]);
    }
  },
);

for (const outcome of ["reconnects", "loses its lease"]) {
  testQueue(
    `computeQueueStats() reports a worker of an earlier leader as absent until it ${outcome}`,
    async (f) => {
      await f.add(1);
      await f.join("a");
      await f.time.run(100);
      assert.deepEqual(
        [f.stats.running, f.stats.hasAbsentWorkers],
        [1, undefined],
      );
      f.lead();
      for (const queue of [f.queue, undefined]) {
        const { workers, running, hasAbsentWorkers } = computeQueueStats({
          ...{ replica: f.group, state: f.state, log: f.log, queue },
          nowMs: f.time.wallMs(),
        });
        assert.deepEqual([workers, running, hasAbsentWorkers], [0, 0, true]);
      }
      if (outcome === "reconnects") await f.join("a");
      else await f.time.run(2 * LEASE_MS);
      assert.equal(f.stats.hasAbsentWorkers, undefined);
    },
  );
}
