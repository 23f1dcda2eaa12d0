/** Tests the links to a search of the console's record browser. */
import assert from "node:assert/strict";
import { parseRoute, splitFragment } from "../../../cli/console/ui/links.ts";
import {
  formatRecordForm,
  parseRecordForm,
  toStartPosition,
} from "../../../cli/console/ui/record_form.ts";
import { fc } from "../../support/property.ts";

const NOW_MS = Date.UTC(2026, 0, 1);

Deno.test("a link keeps any search and filter, and never yields code that may run", () => {
  const text = fc.string({ unit: "grapheme" });
  fc.assert(fc.property(text, text, (search, code) => {
    const form = { ...parseRecordForm("", NOW_MS), search, code };
    const { hash } = new URL(`http://a/#logs/a/1?${formatRecordForm(form)}`);
    assert.deepEqual(parseRoute(hash), { view: "#logs", path: "a/1" });
    assert.deepEqual(
      parseRecordForm(splitFragment(hash).parameters, NOW_MS),
      { ...form, code: "", linkedCode: code.trim() },
    );
  }));
  assert.equal(parseRecordForm("code=alert(1)", NOW_MS).code, "");
});

Deno.test("a link has its start time in UTC, and an invalid time stays invalid", () => {
  const form = parseRecordForm("from=time&time=2025-06-01T12:00:00Z", NOW_MS);
  const timeMs = Date.UTC(2025, 5, 1, 12);
  assert.deepEqual(toStartPosition(form), { kind: "time", timeMs });
  assert.match(formatRecordForm(form), /time=2025-06-01T12%3A00%3A00.000Z$/);
  assert.equal(parseRecordForm("from=time&time=soon", NOW_MS).time, "");
});

Deno.test("parseRoute() keeps a question mark in the name of a group", () => {
  assert.equal(parseRoute("#groups/why?").path, "why?");
});
