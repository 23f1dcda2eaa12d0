/** Tests the descriptions in the list of jobs. */
import assert from "node:assert/strict";
import { describeJob } from "../../../cli/console/ui/job_list.ts";
import type { Job, LogInfo } from "../../../cli/console/ui/messages.ts";
import { ORIGIN_LABEL } from "../../../core/cluster/logs/restore_origin.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";

Deno.test("describeJob() does not report the time of a restore as that of an addition", () => {
  const settings = { labels: { [ORIGIN_LABEL]: "- 2" } };
  const log = { createdMs: "5000", settings } as unknown as LogInfo;
  const describe = (offset: string, appendTimeMs: string) => {
    const job = {
      offset,
      appendTimeMs,
      state: "JOB_STATE_READY",
      dueMs: "0",
      log: "",
      worker: "",
    };
    return describeJob(job as Job, parsePartition, 9_000, log);
  };
  assert.equal(describe("1", "6000"), "restored 3 s ago");
  assert.equal(describe("1", "1000"), "added 8 s ago");
  assert.equal(describe("2", "7000"), "added 2 s ago");
  assert.match(describe("1", "99000"), /^added/);
});

Deno.test("describeJob() does not report the time of a restore or a copy as a due time or a death", () => {
  const describe = (labels, fields) => {
    const job = {
      offset: "1",
      appendTimeMs: "6000",
      state: "JOB_STATE_READY",
      dueMs: "1000",
      log: "",
      worker: "",
      ...fields,
    };
    const log = { createdMs: "5000", settings: { labels } };
    return describeJob(job, parsePartition, 9_000, log);
  };
  const [restored, copied] = [{ [ORIGIN_LABEL]: "- 2" }, { "copy.a.1": "2 2" }];
  assert.equal(describe(restored, {}), "restored 3 s ago");
  assert.equal(describe(restored, { dueMs: "7000" }), "due for 2 s");
  assert.equal(describe(restored, { dueMs: "11000" }), "due in 2 s");
  const record = { timestampMs: "500" };
  assert.equal(describe(copied, { record }), "copied 3 s ago");
  assert.equal(
    describe(copied, { dueMs: "0", record: { timestampMs: "0" } }),
    "added 3 s ago",
  );
  const dead = { state: "JOB_STATE_DEAD", dueMs: "0" };
  assert.equal(
    describe(restored, { ...dead, letter: "1" }),
    "restored 3 s ago",
  );
  assert.equal(describe(restored, { ...dead, letter: "2" }), "died 3 s ago");
  assert.equal(describe(restored, dead), "died 3 s ago");
});

Deno.test("describeJob() reports the ending of a restored job as a lower bound", () => {
  const partition = { settings: { labels: { [ORIGIN_LABEL]: "- 2" } } };
  const describe = (fields) => {
    const job = {
      offset: "1",
      appendTimeMs: "6000",
      dueMs: "0",
      log: "",
      worker: "",
      ...fields,
    };
    return describeJob(job, parsePartition, 9_000, undefined, partition);
  };
  const dead = { state: "JOB_STATE_DEAD", letter: "0" };
  assert.equal(describe(dead), "died at least 3 s ago");
  assert.equal(describe({ ...dead, offset: "2" }), "died 3 s ago");
  const done = { state: "JOB_STATE_DONE", finishedMs: "7000" };
  assert.doesNotMatch(describe(done), /at least/);
  assert.equal(
    describe({ ...done, isCanceled: true }),
    "finished at least 2 s ago",
  );
});
