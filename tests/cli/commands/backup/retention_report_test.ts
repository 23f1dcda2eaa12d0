/** Tests the text of a restore's report on retention. */
import assert from "node:assert/strict";
import { formatForecast } from "../../../../cli/commands/backup/retention_report.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("formatForecast() leaves it to the agent which topics stay paused", () => {
  const lines = [...formatForecast([{ log: "cv", records: 2, cause: "age" }])];
  assert.match(lines[0], /^retention may delete about 2 records of topic cv/);
  assertText("the topics that stay paused", lines[1]);
  assert.equal(lines.length, 2);
});
