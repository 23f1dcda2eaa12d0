import assert from "node:assert/strict";
import { formatJobs, LEASE_MS, testQueue } from "./queue_fixture.ts";

/** Takes jobs, and formats them as "offset/attempt". */
function take({ queue: { transient } }, worker, countMax, more = {}) {
  const { leaseMs = LEASE_MS, endOffset = Infinity } = more;
  const jobs = [];
  for (let run; (run = transient.peek(countMax - jobs.length));) {
    if (run.fromOffset >= endOffset) break;
    const part = { ...run, endOffset: Math.min(run.endOffset, endOffset) };
    jobs.push(...transient.take(worker, part, leaseMs));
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
