import assert from "node:assert/strict";
import {
  collectInSteps,
  finishSteps,
  sortInSteps,
} from "../../../core/timing/steps.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { fc } from "../../support/property.ts";

/** Returns a slicer whose clock advances only by work and by waits. */
function createSlicer(nowMs: number) {
  const state = { nowMs, turns: [0] };
  const slicer = new TimeSlicer({
    clock: { monotonicMs: () => state.nowMs },
    scheduler: {
      after(delayMs: number, run: () => void) {
        const dueMs = state.nowMs + delayMs;
        const timer = setTimeout(() => {
          state.nowMs = Math.max(state.nowMs, dueMs);
          state.turns.push(0);
          run();
        });
        return () => clearTimeout(timer);
      },
    },
  });
  /** Returns steps of 1/8 ms each. */
  const work = (count: number) =>
    collectInSteps(Array(count).keys(), (n) => {
      state.nowMs += 1 / 8;
      state.turns[state.turns.length - 1]! += 1;
      return n;
    });
  return { slicer, work, turns: state.turns };
}

Deno.test("sortInSteps() agrees with a stable sort", async () => {
  const arrays = fc.array(fc.nat(50), { maxLength: 1_000, size: "max" });
  await fc.assert(
    fc.property(arrays, (keys) => {
      const items = [...keys.entries()];
      const compare = (a: number[], b: number[]) => a[1]! - b[1]!;
      assert.deepEqual(
        finishSteps(sortInSteps(items, compare)),
        items.toSorted(compare),
      );
    }),
    { numRuns: 20 },
  );
});

Deno.test("TimeSlicer.run() does not delay a short computation outside the time slice", async () => {
  const { slicer, work, turns } = createSlicer(6);
  assert.equal((await slicer.run(work(10))).length, 10);
  assert.deepEqual(turns, [10]);
});

Deno.test("TimeSlicer.run() bounds a turn in which many long computations start", async () => {
  const { slicer, work, turns } = createSlicer(0);
  const results = await Promise.all(
    Array.from({ length: 10 }, () => slicer.run(work(100))),
  );
  assert.equal(results.flat().length, 1_000);
  assert.ok(Math.max(...turns) <= 60, `${turns}`);
});

Deno.test("TimeSlicer.run() closes the computation when the signal aborts", async () => {
  const { slicer, work } = createSlicer(0);
  const steps = work(1_000);
  await assert.rejects(
    slicer.run(steps, AbortSignal.abort(new Error("ended"))),
    /ended/,
  );
  assert.ok(steps.next().done);
});
