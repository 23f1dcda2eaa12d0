/** Tests the merging of the queues of a topic. */
import assert from "node:assert/strict";
import {
  formatJobCount,
  mergeQueues,
} from "../../../cli/console/ui/queue_list.ts";
import {
  findProblems,
  groupProblems,
} from "../../../cli/console/ui/queue_problems.ts";

Deno.test("mergeQueues() adds up the jobs of a topic and keeps the oldest", () => {
  const counts = {
    workers: 2,
    hasAbsentWorkers: false,
    open: "5",
    running: 1,
    delayed: 2,
    isDelayedExact: false,
    failed: 3,
    deadLetters: "4",
  };
  const other = { ...counts, name: "mail", topic: "orders/7", oldestMs: "0" };
  const partitions = [
    { ...counts, name: "mail", topic: "orders", partition: 0, oldestMs: "90" },
    { ...counts, name: "mail", topic: "orders", partition: 1, oldestMs: "100" },
  ];
  const rows = mergeQueues([partitions[0], other, partitions[1]]);
  const totals = {
    workers: 2,
    hasAbsentWorkers: false,
    open: "10",
    running: 2,
    delayed: 4,
    isDelayedExact: false,
    failed: 6,
    deadLetters: "8",
  };
  assert.deepEqual(rows, [
    { queue: { ...partitions[1], ...totals }, partitions },
    { queue: other, partitions: [other] },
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
  assert.match(problem.remedy, /^The disk is full\. The jobs continue/);
  assert.deepEqual(others, []);
  assert.equal(findProblems(queue)[0].kind, "old_job");
});

Deno.test("groupProblems() lists causes first, and adds up the partitions of a queue", () => {
  const queue = { name: "workers", workers: 1, deadLetters: "2" };
  const queues = [
    { ...queue, topic: "mail", partition: 0 },
    { ...queue, topic: "mail", partition: 1 },
    { ...queue, topic: "texts", stallReason: "The disk is full" },
  ];
  assert.deepEqual(
    groupProblems(queues, () => true).map((problems) =>
      problems.map(({ queue, text }) => `${queue.topic} ${text}`)
    ),
    [
      ["texts has stalled jobs"],
      ["mail has 4 dead jobs", "texts has 2 dead jobs"],
    ],
  );
});

Deno.test("mergeQueues() prefers a job of unknown age to a partition without jobs", () => {
  const queue = { name: "workers", topic: "mail", oldestMs: "0", delayed: 0 };
  const [row] = mergeQueues([
    { ...queue, partition: 0, open: "0" },
    { ...queue, partition: 1, open: "1", oldestOffset: "7", oldestMinMs: "0" },
  ]);
  assert.equal(row.queue.oldestOffset, "7");
});

Deno.test("groupProblems() reports the age of the oldest job in any partition", () => {
  const queue = { name: "workers", topic: "mail", open: "1", delayed: 0 };
  const [[problem]] = groupProblems([
    { ...queue, partition: 0, oldestOffset: "1", oldestMs: "1200000" },
    { ...queue, partition: 1, oldestOffset: "7", oldestMs: "18000000" },
  ], () => true);
  assert.match(problem.text, /open for at least 5 h/);
  assert.equal(problem.target, 7);
});
