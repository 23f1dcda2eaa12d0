/** Tests that many items with the same timeout share a few timers. */
import assert from "node:assert/strict";
import { SharedTimer } from "../../../net/transport/shared_timer.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function createTimer(time: VirtualTime) {
  const expired: string[] = [];
  const timer = new SharedTimer<string>({
    scheduler: time,
    delayMs: 1_000,
    onTimeout: (item) => expired.push(item),
  });
  return { timer, expired };
}

Deno.test("SharedTimer fires after the delay, at most one batch period late", () => {
  const time = new VirtualTime();
  const { timer, expired } = createTimer(time);
  timer.add("a");
  time.advance(500);
  timer.add("b");
  time.advance(499);
  assert.deepEqual(expired, []);
  time.advance(51);
  assert.deepEqual(expired, ["a"]);
  time.advance(500);
  assert.deepEqual(expired, ["a", "b"]);
  assert.equal(time.timerCount, 0);
});

Deno.test("SharedTimer uses two timers per batch and cancels them when the batch is empty", () => {
  const time = new VirtualTime();
  const { timer, expired } = createTimer(time);
  for (let n = 0; n < 10_000; n++) timer.add(`${n}`);
  assert.equal(time.timerCount, 2);
  for (let n = 0; n < 10_000; n++) timer.remove(`${n}`);
  assert.equal(time.timerCount, 0);
  timer.add("again");
  timer.add("again");
  time.advance(2_000);
  assert.deepEqual(expired, ["again"]);
});
