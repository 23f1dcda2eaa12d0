// Tests the timing wheel for call deadlines.

import assert from "node:assert/strict";
import { DeadlineQueue } from "../../../../net/protocol/grpc/call_times.ts";
import { fc } from "../../../support/property.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("add() fires each deadline once, never early, at most a tick late", async () => {
  const delays = fc.array(
    fc.integer({ min: 0, max: 80_000 }).map((n) => n / 4),
    {
      minLength: 1,
      maxLength: 50,
    },
  );
  await fc.assert(fc.property(delays, fc.nat(), (delaysMs, removed) => {
    const time = new VirtualTime();
    const queue = new DeadlineQueue(time, time);
    const start = time.monotonicMs();
    const firedAt = new Map<number, number>();
    const deadlines = delaysMs.map((delayMs, at) =>
      queue.add(start + delayMs, () => {
        assert.ok(!firedAt.has(at), "fired twice");
        firedAt.set(at, time.monotonicMs() - start);
      })
    );
    const removedIndex = removed % delaysMs.length;
    queue.remove(deadlines[removedIndex]!);
    queue.remove(deadlines[removedIndex]!);
    assert.equal(queue.count, delaysMs.length - 1);
    assert.ok(time.timerCount <= 1, "all deadlines share one timer");
    time.advance(21_000);
    delaysMs.forEach((delayMs, at) => {
      if (at === removedIndex) return assert.equal(firedAt.get(at), undefined);
      const lateMs = (firedAt.get(at) ?? Infinity) - delayMs;
      assert.ok(lateMs >= 0 && lateMs <= 10, `${lateMs} ms late`);
    });
    assert.equal(queue.count, 0);
    assert.equal(time.timerCount, 0);
  }));
});

Deno.test("add() works from within a deadline callback", () => {
  const time = new VirtualTime();
  const queue = new DeadlineQueue(time, time);
  let fired = 0;
  queue.add(time.monotonicMs() + 50, () => {
    fired++;
    queue.add(time.monotonicMs() + 50, () => fired++);
  });
  time.advance(200);
  assert.equal(fired, 2);
});

Deno.test("close() cancels the timer and prevents new ones", () => {
  const time = new VirtualTime();
  const queue = new DeadlineQueue(time, time);
  queue.add(time.monotonicMs() + 50, () => assert.fail("fired after close"));
  queue.close();
  assert.equal(time.timerCount, 0);
  queue.add(time.monotonicMs() + 50, () => assert.fail("fired after close"));
  assert.equal(time.timerCount, 0);
});
