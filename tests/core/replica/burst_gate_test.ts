/** Tests how long a burst of proposals is held back. */
import assert from "node:assert/strict";
import { VirtualTime } from "../../support/virtual_time.ts";
import {
  BURST_MAX_MS,
  BurstGate,
  SINGLE_BURSTS_MIN,
} from "../../../core/replica/loop/burst_gate.ts";

/** Returns the decision for each count and time. A poll ends between any two. */
function decide(...turns: [count: number, nowMs: number][]): boolean[] {
  const polls: (() => void)[] = [];
  const afterPoll = (callback: () => void) => {
    polls.push(callback);
    return () => undefined;
  };
  const gate = new BurstGate({ afterPoll }, () => undefined);
  return turns.map(([count, nowMs]) => {
    polls.pop()?.();
    const waits = gate.shouldWait({ count, nowMs });
    assert.equal(gate.shouldWait({ count, nowMs }), waits);
    assert.equal(polls.length, Number(waits));
    return waits;
  });
}

Deno.test("BurstGate waits only while polls bring pipelined proposals", () => {
  assert.deepEqual(decide([0, 0], [1, 0], [4, 0], [4, 0], [5, 9]), [
    false,
    true,
    true,
    false,
    true,
  ]);
});

Deno.test("BurstGate ends a burst that continues", () => {
  assert.deepEqual(decide([1, 0], [2, BURST_MAX_MS / 2], [3, BURST_MAX_MS]), [
    true,
    true,
    false,
  ]);
});

Deno.test("BurstGate does not poll for single requests until several arrive together", () => {
  const n = SINGLE_BURSTS_MIN;
  const singles = Array.from({ length: n }, (_, i) => [[i + 1, 0], [i + 1, 0]]);
  const later = [1, 2, 4, 4, 5].map((count) => [n + count, 0]);
  assert.deepEqual(decide(...singles.flat(), ...later), [
    ...singles.flatMap(() => [true, false]),
    ...[false, false, true, false, true],
  ]);
});

Deno.test("BurstGate combines requests again after a series of single ones", () => {
  const time = new VirtualTime();
  const gate = new BurstGate(time, () => {});
  let count = 0;
  // Only a poll reveals the requests that follow the first. Returns the size of the burst.
  const submit = (followingCount) => {
    const start = count++;
    while (gate.shouldWait({ count, nowMs: 0 })) {
      time.advance(1);
      count = start + 1 + followingCount;
    }
    return count - start;
  };
  for (let n = 0; n < 100; n++) submit(0);
  const sizes = Array(40).fill(4).map(submit);
  assert.deepEqual(sizes.slice(20), Array(20).fill(5));
});
