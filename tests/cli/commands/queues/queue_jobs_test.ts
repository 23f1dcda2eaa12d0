/** Tests the times of jobs whose states the leader has derived from another clock. */
import assert from "node:assert/strict";
import {
  formatJobDetails,
  formatJobTable,
} from "../../../../cli/commands/queues/queue_jobs.ts";
import { describeJob } from "../../../../cli/console/ui/job_list.ts";
import { parsePartition } from "../../../../core/text/vocabulary.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";

const CASES = [
  ["ready", 2 * HOUR_MS, true],
  ["blocked", 2 * HOUR_MS, true],
  ["delayed", -2 * HOUR_MS, true],
  ["ready", 5_000, false],
  ["delayed", -5_000, false],
  ["ready", -2 * HOUR_MS, false],
  ["delayed", 2 * HOUR_MS, false],
  ["retrying", 2 * HOUR_MS, false],
  ["retrying", -2 * HOUR_MS, false],
] as const;

for (const [state, dueInMs, isWrong] of CASES) {
  Deno.test(`listings ${isWrong ? "blame a" : "blame no"} clock for a ${state} job that is due in ${dueInMs} ms`, () => {
    const dueMs = DAY_MS + dueInMs;
    const job = { offset: 1, state, attempts: 0, dueMs, appendTimeMs: 1 };
    const queue = { log: "mail", topic: "mail", queue: "workers" };
    const message = {
      ...job,
      state: `JOB_STATE_${state.toUpperCase()}`,
      log: "",
      worker: "",
    };
    const texts = [
      formatJobTable([job], DAY_MS, 120).join("\n"),
      formatJobDetails(job, queue, DAY_MS).join("\n"),
      describeJob(message, parsePartition, DAY_MS),
    ];
    for (const text of texts) {
      assert.equal(text.includes("wrong clock"), isWrong, text);
    }
  });
}

Deno.test("listings blame a clock for a due job whose append time is in the future", () => {
  const times = { dueMs: DAY_MS - HOUR_MS, appendTimeMs: 4 * DAY_MS };
  const job = { offset: 1, state: "ready", attempts: 0, ...times };
  const message = { ...job, state: "JOB_STATE_READY", log: "", worker: "" };
  for (
    const text of [
      formatJobTable([job], DAY_MS, 120).join("\n"),
      describeJob(message, parsePartition, DAY_MS),
    ]
  ) assert.match(text, /added 3 d ahead: wrong clock/);
});
