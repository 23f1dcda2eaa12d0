/** Tests `Timers` against a sorted array, with a map in place of the store's log. */
import assert from "node:assert/strict";
import { EMPTY_SUMMARY } from "../../../../../core/cluster/queues/store_state.ts";
import { Timers } from "../../../../../net/service/queues/store/timers.ts";
import { SeededRandom } from "../../../../sim/world/random.ts";
import { SEED } from "../../../../support/seed.ts";

/** The committed pages and summary of a store. */
class TimerStore {
  summary = EMPTY_SUMMARY;
  pages = new Map();
  cache = new Map();

  /** Plans a write that takes due timers and adds others. `commit` applies it. */
  async plan({ added = [], nowMs = 0, countMax = 0, endOffset = Infinity }) {
    const changes = new Map();
    const write = {
      summary: { ...this.summary },
      timers: [...added],
      store: { queue: { name: "jobs" }, find: (key) => this.pages.get(key) },
      put: (key, _layout, page) => changes.set(key, page),
      delete: (key) => changes.set(key, undefined),
    };
    const timers = new Timers(write, this.cache);
    const taken = [];
    while (taken.length < countMax) {
      const timer = await timers.takeDue({ nowMs, endOffset });
      if (timer === undefined) break;
      taken.push(timer);
    }
    await timers.finish();
    const commit = () => {
      this.summary = write.summary;
      for (const [key, page] of changes) {
        if (page === undefined) this.pages.delete(key);
        else this.pages.set(key, page);
      }
    };
    return { taken, commit };
  }
}

const byTime = (a, b) => a.dueMs - b.dueMs || a.offset - b.offset;

Deno.test("Timers takes timers in order, despite merges, failed writes and lost caches", async () => {
  const random = new SeededRandom(SEED);
  const store = new TimerStore();
  let [expected, nowMs, nextOffset, partialMergeCount] = [[], 0, 0, 0];
  for (let round = 0; round < 200; round++) {
    nowMs += random.below(20);
    const added = Array.from(
      { length: random.pick([0, 1, 7, 256, 300, 300]) },
      // Some times are equal, and some precede timers that have been taken.
      () => ({ dueMs: nowMs + random.below(9_000) - 50, offset: nextOffset++ }),
    );
    const countMax = random.pick([0, 1, 256, 600]);
    const { taken, commit } = await store.plan({ added, nowMs, countMax });
    const due = expected.slice(0, countMax).filter((it) => it.dueMs <= nowMs);
    assert.deepEqual(taken, due, `TEST_SEED=${SEED}, round ${round}`);
    if (random.chance(0.1)) store.cache.clear();
    if (random.chance(0.15)) continue;
    commit();
    expected = [...expected.slice(due.length), ...added].sort(byTime);
    const { runs } = store.summary;
    if (runs.some(({ targetId }) => targetId !== 0)) partialMergeCount += 1;
  }
  assert.ok(partialMergeCount > 0, "no write has interrupted a merge");
  const last = await store.plan({ nowMs: Infinity, countMax: Infinity });
  last.commit();
  assert.deepEqual(last.taken, expected);
  assert.deepEqual([store.summary.runs, store.pages.size], [[], 0]);
  assert.equal(store.cache.size, 0);
});

for (const [writeCount, size] of [[3_000, 1], [80, 600]]) {
  Deno.test(`Timers keeps a logarithmic number of runs over ${writeCount} writes of ${size}`, async () => {
    const random = new SeededRandom(SEED);
    const store = new TimerStore();
    for (let count = 0; count < writeCount * size;) {
      const added = Array.from(
        { length: size },
        () => ({ dueMs: random.below(1e9), offset: count++ }),
      );
      (await store.plan({ added })).commit();
      // Each tier has the 8 inputs of a merge, and up to 8 runs that wait for the next.
      const tierCount = 1 + Math.floor(Math.log2(count / size) / 3);
      const runCount = store.summary.runs.length;
      assert.ok(runCount <= 16 * tierCount, `${runCount} runs of ${count}`);
    }
  });
}

Deno.test("Timers.takeDue() stops at the first timer whose job is not below the end", async () => {
  const store = new TimerStore();
  const added = [3, 9, 4].map((offset, dueMs) => ({ dueMs, offset }));
  (await store.plan({ added })).commit();
  const { taken } = await store.plan({ nowMs: 5, countMax: 3, endOffset: 9 });
  assert.deepEqual(taken, [added[0]]);
});
