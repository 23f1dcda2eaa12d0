// Tests of the --before option and the errors of `proglog trim`.

import assert from "node:assert/strict";
import {
  parseBefore,
  unconfirmedTrimError,
} from "../../../../cli/commands/logs/trim.ts";
import { findHint } from "../../../../cli/terminal/hints.ts";

const NOW = new Date(2026, 0, 31, 12, 30).getTime();

Deno.test("parseBefore() accepts an offset or a past time", () => {
  const rows: readonly [string, number | Date][] = [
    ["1000000", 1_000_000],
    ["2h", new Date(NOW - 7_200_000)],
    ["@2h", new Date(NOW - 7_200_000)],
    ["08:30", new Date(2026, 0, 31, 8, 30)],
    ["2026-01-30", new Date(2026, 0, 30)],
  ];
  for (const [text, value] of rows) {
    assert.deepEqual(parseBefore(text, NOW), { ok: true, value }, text);
  }
});

Deno.test("parseBefore() rejects a future time and invalid text", () => {
  const evening = parseBefore("20:00", NOW);
  assert.ok(!evening.ok && evening.message.includes("is in the future"));
  const word = parseBefore("yesterday", NOW);
  assert.ok(!word.ok && word.message.includes("Invalid offset or time"));
});

Deno.test("unconfirmedTrimError() says whether the trim has taken effect", () => {
  const committed = unconfirmedTrimError(["c"], { isCommitted: true });
  assert.equal(committed.code, "unavailable");
  assert.match(
    committed.message,
    /^The trim is committed, but .* on c: .* it is reachable$/,
  );
  assert.match(findHint(committed, "topics trim"), /proglog doctor/);
  const unknown = unconfirmedTrimError(["a", "b"], { isCommitted: false });
  assert.match(
    unknown.message,
    /^The trim is not confirmed on a, b: .* they are reachable$/,
  );
});
