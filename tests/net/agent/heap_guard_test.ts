import assert from "node:assert/strict";
import { NodeBudget } from "../../../core/node_budget.ts";
import { HeapGuard } from "../../../net/agent/heap_guard.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

Deno.test("HeapGuard reports live data but not garbage, and recovers when data is deleted", async () => {
  const time = new VirtualTime();
  const heap = { live: 100e6, garbage: 700e6, collections: 0 };
  const { isExhausted } = new HeapGuard({
    host: {
      clock: time,
      nodeBudget: new NodeBudget({ bytes: 1e9, source: "option" }),
    },
    memory: {
      retainedBytes: () => heap.live + heap.garbage,
      collectIncrementally: () => {
        heap.collections += 1;
        time.after(300, () => heap.garbage = 0);
      },
    },
  });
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
