/** Tests the texts about a queue whose workers have not reconnected after an election. */
import assert from "node:assert/strict";
import { formatPauseResult } from "../../../cli/commands/queues/queue_pause.ts";
import { formatGroupTable } from "../../../cli/commands/topics/group_output.ts";
import {
  describeWorkers,
  formatJobCount,
  mergeQueues,
} from "../../../cli/console/ui/queue_list.ts";
import { findProblems } from "../../../cli/console/ui/queue_problems.ts";
import { findQueueProblems } from "../../../cli/shared/queue_findings.ts";
import {
  formatQueueTable,
  formatWorkerCount,
  queueToJson,
} from "../../../cli/shared/queue_table.ts";
import { findStuckQueues } from "../../../cli/shared/stuck_queues.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const QUEUE = {
  ...{ open: 6, running: 0, delayed: 0, failed: 0, dead: 0 },
  log: "mail",
  queue: "workers",
  workers: 0,
  hasAbsentWorkers: true,
  retentionHeldMs: HOUR_MS,
  oldest: { offset: 7, attempts: 0, ageMs: HOUR_MS },
};

Deno.test("formatQueueTable() marks running jobs and workers as lower bounds", () => {
  assert.match(
    formatQueueTable([QUEUE], 200)[1],
    /^mail +6 +0\+ +0 +0 +0 +0\+ /,
  );
  const [, idle] = formatQueueTable([{ ...QUEUE, open: 0 }], 200);
  assert.match(idle, /^mail +0 +0 +0 +0 +0 +0\+ /);
  const { running_partial, workers_partial } = queueToJson(QUEUE);
  assert.deepEqual([running_partial, workers_partial], [true, true]);
  const cursor = { log: "mail", cursor: "workers" };
  assert.equal(formatWorkerCount([QUEUE], cursor), "0+ workers");
});

Deno.test("findQueueProblems() does not claim that a queue has no workers", () => {
  assertText(
    "an old job of absent workers",
    findQueueProblems(QUEUE).map(({ problem }) => problem),
  );
});

Deno.test("findStuckQueues() ignores a queue whose jobs an absent worker may be running", async () => {
  const queues = [{ ...QUEUE, workers: 1 }];
  assert.deepEqual(await findStuckQueues(queues, () => queues, 0), []);
});

Deno.test("formatPauseResult() does not imply that no job is running", () => {
  const result = { queues: 1, changed: 1, running: 0, hasAbsentWorkers: true };
  assertText(
    "a pause with absent workers",
    formatPauseResult("pause", "queue mail", result),
  );
});

Deno.test("mergeQueues() keeps the lower bounds of any partition", () => {
  const base = { ...QUEUE, name: "workers", topic: "mail", oldestMs: HOUR_MS };
  const [{ queue }] = mergeQueues([{ ...base, hasAbsentWorkers: false }, base]);
  assert.equal(formatJobCount(queue, "running"), "0+");
  assert.equal(describeWorkers(queue), "waiting for workers to reconnect");
  assert.equal(describeWorkers({ ...queue, workers: 1 }), "at least 1 worker");
  assert.deepEqual(findProblems(queue).map(({ kind }) => kind), ["old_job"]);
});

Deno.test("formatGroupTable() does not call a queue with absent workers empty", () => {
  const lag = { records: 0, bytes: 0, ageMs: 0, lostRecords: 0 };
  const topics = [{ topic: "mail", lag, uncommittedCount: 0, partitions: [] }];
  const reader = {
    name: "workers",
    kind: "queue",
    state: "Empty",
    lag,
    topics,
  };
  const [, row] = formatGroupTable(
    [{ ...reader, memberCount: 0, hasAbsentWorkers: true }],
    { nowMs: 0, width: 200 },
  );
  assert.match(row, /^mail +queue +mail +unknown +unknown /);
});
