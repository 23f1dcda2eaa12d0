import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { DAY_MS, formatJobs, LEASE_MS, testQueue } from "./queue_fixture.ts";
import { TopicFixture } from "./topic_fixture.ts";

/** Takes jobs, and formats them as "offset/attempt". */
function take({ queue: { transient } }, worker, countMax, more = {}) {
  const { leaseMs = LEASE_MS, endOffset = Infinity } = more;
  const jobs = [];
  for (let run; (run = transient.peek(countMax - jobs.length, leaseMs));) {
    if (run.fromOffset >= endOffset) break;
    const part = { ...run, endOffset: Math.min(run.endOffset, endOffset) };
    transient.take(worker, part, leaseMs);
    for (let offset = part.fromOffset; offset < part.endOffset; offset++) {
      jobs.push({ offset, attempt: run.attempt });
    }
  }
  return formatJobs({ jobs });
}

/** Settles ranges that are given as `[fromOffset, endOffset, outcome]`. */
function settle({ queue, time }, worker, ...ranges) {
  const results = ranges.map(([fromOffset, endOffset, outcome]) => (
    { fromOffset, endOffset, outcome }
  ));
  return time.settled(queue.transient.settle(worker, results, LEASE_MS));
}

function holds({ queue }, worker, fromOffset, endOffset = fromOffset + 1) {
  return queue.transient.holds(worker, { fromOffset, endOffset });
}

testQueue(
  "a transient worker takes and settles jobs without joining",
  async (f) => {
    await f.add(8);
    assert.deepEqual(take(f, "a", 9, { endOffset: 2 }), ["0/1", "1/1"]);
    assert.deepEqual(take(f, "a", 3), ["2/1", "3/1", "4/1"]);
    assert.deepEqual([f.stats.running, f.stats.workers], [5, 1]);
    assert.equal(f.stats.oldest.worker, "a");
    assert.equal(f.state.workers.size, 0);
    assert.ok(holds(f, "a", 0, 5));
    assert.ok(!holds(f, "b", 0) && !holds(f, "a", 0, Number.MAX_SAFE_INTEGER));
    await settle(f, "a", [0, 2, "done"], [2, 3, "retry"], [3, 4, "released"]);
    assert.equal(f.state.finished.floor, 2);
    assert.equal(f.queue.describe(1), undefined);
    assert.deepEqual(take(f, "b", 3), ["2/2", "3/1", "5/1"]);
    await settle(f, "a", [0, Number.MAX_SAFE_INTEGER, "dead"]);
    assert.deepEqual([f.stats.dead, f.stats.running], [1, 3]);
  },
  { retryMs: 0 },
);

testQueue(
  "each expired lease counts as an attempt, unless it was renewed",
  async (f) => {
    await f.add(3);
    take(f, "a", 3);
    await f.time.run(LEASE_MS / 2);
    await settle(f, "a", [1, 2, "renewed"], [1, 2, "renewed"]);
    await f.time.run(LEASE_MS / 2 + 100);
    assert.deepEqual([0, 1, 2].map((n) => holds(f, "a", n)), [
      false,
      true,
      false,
    ]);
    await settle(f, "a", [0, 1, "done"]);
    assert.deepEqual(take(f, "b", 3), ["0/2", "2/2"]);
    await f.time.settled(f.queue.transient.abandon("b"));
    assert.equal(f.stats.dead, 2);
    await f.time.run(LEASE_MS);
    assert.deepEqual(take(f, "b", 3), ["1/2"]);
  },
  { attemptsMax: 2, retryMs: 0 },
);

testQueue("a new leader does not wait for transient workers", async (f) => {
  await f.add(2_000);
  assert.equal(take(f, "a", 2_000).length, 2_000);
  await settle(f, "a", [0, 1, "done"], [1, 2, "retry"]);
  const { queue } = f;
  let callCount = 0;
  queue.transient.whenReady(() => callCount += 1);
  f.lead();
  assert.equal(callCount, 1);
  assert.deepEqual(take({ queue }, "a", 1), []);
  assert.ok(!holds({ queue }, "a", 2) && !holds(f, "a", 2));
  assert.deepEqual(take(f, "b", 2), ["1/2", "2/1"]);
}, { retryMs: 0 });

testQueue(
  "a job that waits for an absent transient worker names no internal one",
  async (f) => {
    await f.add(1, { key: "k" });
    take(f, "a", 1);
    await f.time.run(100);
    assert.deepEqual(take(f, "a", 1), ["0/1"]);
    f.lead();
    assert.equal(f.queue.absentWorker, "an unknown member");
  },
  { isByKey: true },
);

for (const isHolding of [false, true]) {
  testQueue(
    `a new leader ${
      isHolding
        ? "waits for a transient worker that took a job after a pause"
        : "does not wait for transient workers that were idle"
    }`,
    async (f) => {
      const takeOne = async (worker) => {
        const more = { leaseMs: 60 * LEASE_MS };
        // The first request may only register the worker that stands for all of them.
        const jobs = take(f, worker, 1, more);
        await f.time.run(100);
        return [...jobs, ...take(f, worker, 1 - jobs.length, more)];
      };
      await f.add(1, { key: "k" });
      await f.time.run(100);
      assert.deepEqual(await takeOne("a"), ["0/1"]);
      await settle(f, "a", [0, 1, "done"]);
      await f.time.run(2 * LEASE_MS);
      await f.add(1, { key: "k" });
      if (isHolding) assert.deepEqual(await takeOne("a"), ["1/1"]);
      await f.time.run(2 * LEASE_MS);
      f.lead();
      await f.time.run(2 * LEASE_MS);
      assert.deepEqual(await takeOne("b"), isHolding ? [] : ["1/1"]);
    },
    { isByKey: true },
  );
}

testQueue("whenReady() reports the next due job once", async (f) => {
  const calls = [];
  f.queue.transient.whenReady(() => calls.push("kept"));
  f.queue.transient.whenReady(() => calls.push("canceled"))();
  await f.add(1, { delayMs: 500 });
  await f.time.run(100);
  assert.deepEqual([calls, take(f, "a", 1)], [[], []]);
  await f.time.run(500);
  await f.add(1);
  assert.deepEqual([calls, take(f, "a", 1)], [["kept"], ["0/1"]]);
});

testQueue("registered and transient workers share a queue", async (f) => {
  await f.add(3);
  const worker = await f.join("w");
  assert.deepEqual(take(f, "w", 1), ["1/1"]);
  assert.ok(!holds(f, "w", 0));
  const foreign = { ...worker.jobs[0], offset: 1 };
  assert.deepEqual(await f.settle("w", [foreign], "retry"), [1]);
  await worker.leave("broken");
  assert.ok(holds(f, "w", 1));
  assert.deepEqual(take(f, "a", 3), ["0/1", "2/1"]);
  await f.time.settled(
    f.queue.applyOperatorResults([{ offset: 0, outcome: "done" }]),
  );
  assert.ok(!holds(f, "a", 0));
});

testQueue(
  "transient workers wait for the registered workers of an earlier leader",
  async (f) => {
    await f.add(1);
    await f.join("w");
    f.lead();
    assert.deepEqual(take(f, "a", 1), []);
    await f.time.run(LEASE_MS + 10);
    assert.deepEqual(take(f, "a", 1), ["0/1"]);
  },
);

Deno.test("transient workers obey the limits of a partition and of a topic", async () => {
  await using f = await TopicFixture.create(2);
  await f.setLimits({ partitionRunningMax: 2, runningMax: 3 });
  await f.add(0, 5);
  await f.add(1, 5);
  const [first, second] = [0, 1].map((n) => ({
    queue: f.open(n),
    time: f.time,
  }));
  assert.deepEqual(take(first, "a", 5), ["0/1", "1/1"]);
  assert.deepEqual(take(second, "a", 5), ["0/1"]);
  const taken = [];
  second.queue.transient.whenReady(() => taken.push(...take(second, "a", 5)));
  await f.time.run(100);
  assert.deepEqual(taken, []);
  await settle(first, "a", [0, 2, "done"]);
  await f.time.run(10);
  assert.deepEqual(taken, ["1/1"]);
});

Deno.test("a queue with ignoresDelays starts a delayed job at once", async () => {
  await using f = await TopicFixture.create(1);
  await f.setLimits({ ignoresDelays: 1 });
  const value = new TextEncoder().encode(`${f.time.wallMs() + DAY_MS}`);
  const records = encodeRecords([{
    value,
    headers: [{ name: "proglog-not-before", value }],
  }]);
  await f.time.settled(
    f.log.log(f.getRef(0).logId).propose({ records, count: 1 }),
  );
  assert.deepEqual(take({ queue: f.open(0) }, "a", 1), ["0/1"]);
});

testQueue("a job whose record is lost counts as deleted", async (f) => {
  await f.add(3);
  take(f, "a", 2);
  await settle(f, "a", [0, 2, "deleted"]);
  assert.deepEqual([f.state.deletedCount, f.state.finished.floor], [2, 2]);
  assert.deepEqual(take(f, "a", 3), ["2/1"]);
});
