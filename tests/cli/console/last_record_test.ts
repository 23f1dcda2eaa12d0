/** Tests the age of the last record in the console's tables. */
import assert from "node:assert/strict";
import { formatLastRecord } from "../../../cli/console/ui/last_record.ts";
import { ORIGIN_LABEL } from "../../../core/cluster/logs/restore_origin.ts";

Deno.test("formatLastRecord() labels the time of a restored record", () => {
  const timeMs = Date.now() - 200_000;
  const settings = { labels: { [ORIGIN_LABEL]: "- 2" } };
  const logs = [
    { appendedMs: `${timeMs}`, nextOffset: "2", createdMs: "1", settings },
    { appendedMs: `${timeMs + 1}`, nextOffset: "3", createdMs: "1", settings },
  ];
  assert.match(formatLastRecord(`${timeMs}`, logs), /^restored 3 min/);
  assert.match(formatLastRecord(`${timeMs + 1}`, logs), /^3 min/);
  assert.match(formatLastRecord(`${timeMs}`, []), /^3 min/);
  assert.equal(formatLastRecord("0", logs), "never");
});
