/** Tests the listings of records that a wrong clock has put in the future. */
import assert from "node:assert/strict";
import { formatTopicTable } from "../../../cli/commands/topics/topic_output.ts";
import { formatAge } from "../../../cli/console/ui/format.ts";
import { DAY_MS } from "../../../core/timing/time.ts";

const nowMs = Date.now();
const ROW = { name: "orders", sizeBytes: 1, appendedMs: nowMs + 3 * DAY_MS };
const WRONG_CLOCK = /3 d ahead: wrong clock$/;

Deno.test("formatTopicTable() attributes a last record in the future to a wrong clock", () => {
  const topic = { ...ROW, partitionCount: 1, recordCount: 1, configs: {} };
  assert.match(formatTopicTable([topic], { nowMs, width: 80 })[1], WRONG_CLOCK);
});

Deno.test("formatAge() of the console attributes a time in the future to a wrong clock", () => {
  // It reads the clock, and rounds down.
  assert.match(formatAge(Date.now() + 3.25 * DAY_MS), WRONG_CLOCK);
});
