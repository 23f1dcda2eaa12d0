/** Tests the remedy for open jobs that a trim has deleted. */
import assert from "node:assert/strict";
import { findProblems } from "../../../cli/console/ui/queue_problems.ts";
import { findQueueProblems } from "../../../cli/shared/queue_findings.ts";

const QUEUE = { log: "mail", queue: "mail", workers: 1, open: 0, dead: 0 };

Deno.test("findQueueProblems() says how to add deleted jobs whose IDs are in use", () => {
  const [{ remedy }] = findQueueProblems({ ...QUEUE, deleted: 3 });
  assert.match(remedy, /--replace.*backup restore/);
});

Deno.test("findProblems() says how to add deleted jobs whose IDs are in use", () => {
  const [{ remedy }] = findProblems({ ...QUEUE, deleted: "3" });
  assert.match(remedy, /--replace/);
});
