/** Tests the merging of the queues of a topic. */
import assert from "node:assert/strict";
import {
  findProblems,
  formatJobCount,
  mergeQueues,
} from "../../../cli/console/ui/queue_list.ts";

Deno.test("mergeQueues() adds up the jobs of a topic and keeps the oldest", () => {
  const counts = {
    workers: 2,
    open: "5",
    running: 1,
    delayed: 2,
    isDelayedExact: false,
    failed: 3,
    deadLetters: "4",
  };
  const other = { ...counts, name: "mail", log: "orders/eu", oldestMs: "0" };
  const rows = mergeQueues([
    { ...counts, name: "mail", log: "orders", oldestMs: "90", isPaused: true },
    other,
    { ...counts, name: "mail", log: "orders/1", oldestMs: "100" },
  ] as never);
  const totals = {
    workers: 2,
    open: "10",
    running: 2,
    delayed: 4,
    isDelayedExact: false,
    failed: 6,
    deadLetters: "8",
  };
  assert.deepEqual(rows, [
    {
      queue: { ...totals, name: "mail", log: "orders/1", oldestMs: "100" },
      logCount: 2,
      pausedCount: 1,
    },
    { queue: other, logCount: 1, pausedCount: 0 },
  ]);
});

Deno.test("formatJobCount() marks a count of delayed jobs that may be partial", () => {
  const queue = { open: "3", delayed: 0, running: 0, isDelayedExact: false };
  assert.equal(formatJobCount(queue, "delayed"), "0+");
  assert.equal(formatJobCount(queue, "running"), "0");
  assert.equal(
    formatJobCount({ ...queue, isDelayedExact: true }, "delayed"),
    "0",
  );
  assert.equal(formatJobCount({ ...queue, delayed: 3 }, "delayed"), "3");
});

Deno.test("findProblems() reports a stalled queue instead of the age of its jobs", () => {
  const queue = {
    open: "3",
    workers: 1,
    oldestMs: "86400000",
    isAtLimit: false,
  };
  const stallReason = "The disk is full";
  const [problem, ...others] = findProblems({ ...queue, stallReason });
  assert.equal(problem.kind, "stalled");
  assert.match(problem.remedy, /^The disk is full\. Free disk space/);
  assert.deepEqual(others, []);
  assert.equal(findProblems(queue)[0].kind, "old_job");
});
