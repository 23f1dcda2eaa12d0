import assert from "node:assert/strict";
import { NodeBudget } from "../../../core/node_budget.ts";
import { HeapGuard } from "../../../net/agent/heap_guard.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createGuard() {
  const nodeBudget = new NodeBudget({ bytes: 1e9, source: "option" });
  const time = new VirtualTime();
  const heap = { live: 100e6, garbage: 700e6, collections: 0 };
  const { isExhausted } = new HeapGuard({
    host: { clock: time, scheduler: time, nodeBudget },
    signal: new AbortController().signal,
    memory: {
      retainedBytes: () => heap.live + heap.garbage,
      collectIncrementally: () => {
        heap.collections += 1;
        time.after(300, () => heap.garbage = 0);
      },
    },
  });
  return { time, heap, nodeBudget, isExhausted };
}

Deno.test("HeapGuard reports live data but not garbage, and recovers when data is deleted", async () => {
  const { time, heap, isExhausted } = createGuard();
  /** Returns the distinct results of 15 seconds, in order. */
  const observe = async () => {
    const results = new Set<boolean>();
    for (let n = 0; n < 150; n++) {
      results.add(isExhausted());
      await time.run(100);
    }
    return [...results];
  };
  assert.deepEqual(await observe(), [false]);
  heap.live = 800e6;
  assert.deepEqual(await observe(), [false, true]);
  Object.assign(heap, { live: 100e6, garbage: 700e6 });
  assert.deepEqual(await observe(), [true, false]);
  assert.equal(heap.collections, 4);
});

Deno.test("HeapGuard does not take the garbage of two scrapes for live data", async () => {
  const { time, heap, isExhausted } = createGuard();
  const scrape = async () => {
    heap.garbage = 700e6;
    const result = isExhausted();
    await time.run(15_000);
    return result;
  };
  assert.deepEqual([await scrape(), await scrape()], [false, false]);
  heap.live = 800e6;
  assert.deepEqual([await scrape(), await scrape()], [false, true]);
});

Deno.test("HeapGuard ignores a full cache, which has its own limit", async () => {
  const { time, heap, nodeBudget, isExhausted } = createGuard();
  nodeBudget.track("pack_cache", () => 500e6);
  heap.live += 500e6;
  isExhausted();
  await time.run(15_000);
  assert.equal(isExhausted(), false);
});
