/** Tests the budget of a turn. steps_test.ts tests the slices of scans. */
import assert from "node:assert/strict";
import { SLICE_MS, TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { settle } from "../../support/virtual_time.ts";

/** Returns a slicer whose turns end only in `endTurn`. */
function createSlicer() {
  const timers = new Set<() => void>();
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const after = (_: number, callback: () => void) => {
    const timer = () => callback();
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const slicer = new TimeSlicer({ clock, scheduler: { after } });
  const endTurn = async () => {
    const due = [...timers];
    timers.clear();
    for (const timer of due) timer();
    await settle();
  };
  /** Starts `count` items of cost 1, and returns the list of those that have run. */
  const burst = (kind, count: number) => {
    const done: number[] = [];
    for (let n = 0; n < count; n++) {
      const turn = slicer.take(kind, 1);
      if (turn === undefined) done.push(n);
      else turn.then(() => done.push(n));
    }
    return done;
  };
  return { slicer, clock, timers, endTurn, burst };
}

Deno.test("TimeSlicer needs no timer for light work", () => {
  const { slicer, timers, burst } = createSlicer();
  assert.equal(burst("delivery", 100).length, 100);
  slicer.charge("transcode", 1_000);
  assert.equal(slicer.deferIfDue("transcode"), undefined);
  assert.equal(timers.size, 0);
});

Deno.test("TimeSlicer.take() admits a burst in order, one quota per turn", async () => {
  const { timers, endTurn, burst } = createSlicer();
  const done = burst("delivery", 600);
  for (const expected of [256, 512, 600]) {
    assert.deepEqual(done, [...Array(expected).keys()]);
    await endTurn();
  }
  assert.equal(timers.size, 0);
});

Deno.test("TimeSlicer splits a turn among the kinds that wait", async () => {
  const { endTurn, burst } = createSlicer();
  const [deliveries, starts] = [
    burst("delivery", 1_000),
    burst("reader_start", 32),
  ];
  assert.deepEqual([deliveries.length, starts.length], [256, 16]);
  await endTurn();
  assert.deepEqual([deliveries.length, starts.length], [256 + 128, 32]);
  await endTurn();
  assert.equal(deliveries.length, 256 + 128 + 256);
});

Deno.test("TimeSlicer does not delay short work behind the queue of another kind", () => {
  const { slicer, burst } = createSlicer();
  burst("delivery", 10_000);
  assert.equal(slicer.take("reader_start", 1), undefined);
  assert.equal(slicer.deferIfDue("decode"), undefined);
  assert.equal(slicer.deferIfDue("catch_up"), undefined);
});

Deno.test("TimeSlicer lets every kind progress in every turn of a busy node", async () => {
  const { slicer, clock, endTurn } = createSlicer();
  const counts = { catch_up: 0, transcode: 0, decode: 0, maintenance: 0 };
  let isStopped = false;
  const work = async (kind) => {
    while (!isStopped) {
      const turn = slicer.deferIfDue(kind);
      if (turn !== undefined) await turn.cold;
      else {
        // One item exceeds the budget of a turn.
        clock.nowMs += 2 * SLICE_MS;
        slicer.charge(kind, 1e9);
        counts[kind] += 1;
      }
    }
  };
  const workers = Object.keys(counts).flatMap((
    kind,
  ) => [work(kind), work(kind)]);
  for (let turn = 0; turn < 5; turn++) {
    const before = { ...counts };
    await endTurn();
    for (const kind in counts) {
      const count = counts[kind] - before[kind];
      assert.ok(count >= 1 && count <= 2, `${count} items of ${kind}`);
    }
  }
  isStopped = true;
  slicer.resumeAll();
  await Promise.all(workers);
});

Deno.test("TimeSlicer.resumeAll() leaves no waiter and no timer", async () => {
  const { slicer, timers, burst } = createSlicer();
  const done = burst("delivery", 1_000);
  slicer.resumeAll();
  await settle();
  assert.deepEqual([done.length, timers.size], [1_000, 0]);
});

Deno.test("TimeSlicer.resumeAll() resumes the scans that wait for a slice", async () => {
  const { slicer, clock, timers } = createSlicer();
  function* scan() {
    yield void (clock.nowMs += SLICE_MS);
  }
  const waits = [slicer.run(scan()), slicer.yieldIfDue()];
  assert.equal(timers.size, 2);
  slicer.resumeAll();
  assert.equal(timers.size, 0);
  await Promise.all(waits);
});

Deno.test("TimeSlicer.run() does not delay a short computation during a long one", async () => {
  const { slicer, clock, endTurn } = createSlicer();
  function* work(durationMs: number) {
    for (let n = 0; n < 8 * durationMs; n++) yield void (clock.nowMs += 1 / 8);
  }
  const abort = new AbortController();
  const long = slicer.run(work(1_000), abort.signal);
  clock.nowMs = 30;
  await endTurn();
  assert.equal(clock.nowMs, 30 + SLICE_MS);
  await slicer.run(work(1));
  abort.abort();
  await Promise.all([assert.rejects(long), endTurn()]);
});
