/** Tests the texts about an oldest job that is not known to be due. */
import assert from "node:assert/strict";
import { findProblems } from "../../../cli/console/ui/queue_problems.ts";
import { findQueueProblems } from "../../../cli/shared/queue_findings.ts";
import { formatQueueTable } from "../../../cli/shared/queue_table.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";

const COUNTS = { open: 6, running: 0, delayed: 0, failed: 0, dead: 0 };
const QUEUE = {
  ...COUNTS,
  log: "mail",
  queue: "mail",
  workers: 0,
  isDelayedPartial: true,
  oldest: { offset: 7, attempts: 0, ageMs: HOUR_MS, mayBeDelayed: true },
};
const BACKLOG =
  "has jobs that may be delayed or overdue: the first was appended at least 60 min ago";

Deno.test("findQueueProblems() reports a backlog without naming a job that may be delayed", () => {
  assert.deepEqual(findQueueProblems(QUEUE).map(({ problem }) => problem), [
    `${BACKLOG}, and no worker is connected`,
  ]);
});

Deno.test("formatQueueTable() does not name a job that may be delayed", () => {
  const text = JSON.stringify(formatQueueTable([QUEUE], 200));
  assert.match(text, /unknown/);
  assert.doesNotMatch(text, /#7/);
});

Deno.test("findProblems() does not link to a job that may be delayed", () => {
  const problems = findProblems({
    ...COUNTS,
    workers: 0,
    oldestOffset: "7",
    oldestMs: `${HOUR_MS}`,
    mayOldestBeDelayed: true,
  });
  assert.deepEqual(problems.map(({ text, target }) => [text, target]), [
    [BACKLOG, "open"],
  ]);
});

Deno.test("formatQueueTable() shows an age only if it is exact or a labeled bound", () => {
  const format = (ageMinMs) => {
    const oldest = { offset: 7, attempts: 0, ageMs: HOUR_MS, ageMinMs };
    return formatQueueTable([{ ...QUEUE, oldest }], 200).join("\n");
  };
  assert.match(format(undefined), /#7, 60 min old/);
  assert.match(format(5_000), /#7, at least 5 s old/);
  assert.match(format(0), /#7, age unknown/);
});
