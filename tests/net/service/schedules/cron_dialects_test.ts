/** Tests that the expressions of other cron dialects keep their meaning or are rejected. */
import assert from "node:assert/strict";
import {
  expandSteps,
  findDialectConflict,
} from "../../../../net/service/schedules/cron_dialects.ts";
import { parseOccurrences } from "../../../../net/service/schedules/occurrences.ts";

/** Returns the first occurrences after a time. 1 June 2027 is a Tuesday. */
function listRuns(cron, { from = "2027-06-01T00:00Z", timeZone = "UTC" } = {}) {
  const occurrences = parseOccurrences({ cron, timeZone, intervalMs: 0 });
  let timeMs = Date.parse(from);
  return Array.from({ length: 3 }, () => {
    timeMs = occurrences.after(timeMs);
    return new Date(timeMs).toISOString().slice(5, 19);
  }).join(" ");
}

Deno.test("an expression on which the dialects agree keeps its meaning", () => {
  const cases = {
    "0/5 * * * *": "06-01T00:05:00 06-01T00:10:00 06-01T00:15:00",
    "1,30/20 * * * *": "06-01T00:01:00 06-01T00:30:00 06-01T00:50:00",
    "10/25 * * * * ?": "06-01T00:00:10 06-01T00:00:35 06-01T00:01:10",
    "0 /30 * * * ?": "06-01T00:30:00 06-01T01:00:00 06-01T01:30:00",
    "0 3/10 * * *": "06-01T03:00:00 06-01T13:00:00 06-01T23:00:00",
    "0 0 12 11/10 * ?": "06-11T12:00:00 06-21T12:00:00 07-11T12:00:00",
    "0 0 1 MAR/3 *": "09-01T00:00:00 12-01T00:00:00 03-01T00:00:00",
    "0 0 12 ? * MON-FRI/2": "06-02T12:00:00 06-04T12:00:00 06-07T12:00:00",
    "0 15 10 ? * FRI#3": "06-18T10:15:00 07-16T10:15:00 08-20T10:15:00",
    "0 0 12 * * 1": "06-07T12:00:00 06-14T12:00:00 06-21T12:00:00",
    "0 12 ? * 1": "06-07T12:00:00 06-14T12:00:00 06-21T12:00:00",
    "0 12 1 * MON": "06-01T12:00:00 06-07T12:00:00 06-14T12:00:00",
    "0 0 9 1-7 * +MON": "06-07T09:00:00 07-05T09:00:00 08-02T09:00:00",
    "0 9 1 * +*/2": "06-01T09:00:00 07-01T09:00:00 08-01T09:00:00",
    "@daily": "06-02T00:00:00 06-03T00:00:00 06-04T00:00:00",
  };
  for (const [cron, runs] of Object.entries(cases)) {
    assert.equal(findDialectConflict(cron), undefined, cron);
    assert.equal(listRuns(expandSteps(cron)), runs, cron);
  }
});

Deno.test("expandSteps() gives a step that follows the clock through a repeated hour", () => {
  const change = { from: "2027-10-31T00:20Z", timeZone: "Europe/Berlin" };
  assert.equal(
    listRuns(expandSteps("0/30 0/1 * * *"), change),
    "10-31T00:30:00 10-31T01:00:00 10-31T01:30:00",
  );
});

Deno.test("expandSteps() returns an expression without such a step as it is", () => {
  assert.equal(expandSteps(" */5  1-9/2 * * *"), " */5  1-9/2 * * *");
});

Deno.test("findDialectConflict() names the dialect that reads an expression differently", () => {
  const cases = {
    "0 10 * * ? *": /EventBridge/,
    "0/15 * * * ? *": /EventBridge/,
    "0 18 ? * MON-FRI *": /EventBridge/,
    "0 8 ? * 2 *": /EventBridge/,
    "cron(0 10 * * ? *)": /EventBridge/,
    "rate(5 minutes)": /EventBridge/,
    "0 0 12 * * ? 2027": /year, as in Quartz/,
    "0 0 12 ? * 2": /Sunday in Quartz/,
    "0 15 10 ? * 6L": /Sunday in Quartz/,
    "0 15 10 ? * 6#3": /Sunday in Quartz/,
    "0 0 12 ? * MON,4": /Sunday in Quartz/,
    "0 0 9 1-7 * MON": /Spring.*"\+MON"/,
    "0 12 */2 * MON": /Vixie cron/,
    "0 9 1 * */2": /Vixie cron/,
    "0 0 * * 1/2": /list the days/,
  };
  for (const [cron, reason] of Object.entries(cases)) {
    assert.match(findDialectConflict(cron) ?? "accepted", reason, cron);
  }
});
