/** Tests the texts about an oldest job that is not known to be due. */
import assert from "node:assert/strict";
import { findProblems } from "../../../cli/console/ui/queue_problems.ts";
import { findQueueProblems } from "../../../cli/shared/queue_findings.ts";
import { formatQueueTable } from "../../../cli/shared/queue_table.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const COUNTS = { open: 6, running: 0, delayed: 0, failed: 0, dead: 0 };
const QUEUE = {
  ...COUNTS,
  log: "mail",
  queue: "mail",
  workers: 0,
  isDelayedPartial: true,
  oldest: { offset: 7, attempts: 0, ageMs: HOUR_MS, mayBeDelayed: true },
};

Deno.test("findQueueProblems() reports a backlog without naming a job that may be delayed", () => {
  assertText(
    "a backlog without a worker",
    findQueueProblems(QUEUE).map(({ problem }) => problem),
  );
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
  assert.deepEqual(problems.map(({ target }) => target), ["open"]);
  assertText("a backlog in the console", problems[0].text);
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
