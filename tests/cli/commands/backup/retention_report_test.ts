/** Tests the text of a restore's report on retention. */
import assert from "node:assert/strict";
import { formatForecast } from "../../../../cli/commands/backup/retention_report.ts";

Deno.test("formatForecast() leaves it to the agent which topics stay paused", () => {
  const lines = [...formatForecast([{ log: "cv", records: 2, cause: "age" }])];
  assert.match(lines[0], /^retention may delete about 2 records of topic cv/);
  assert.match(lines[1], /^the agent keeps retention paused in any topic/);
  assert.equal(lines.length, 2);
});
