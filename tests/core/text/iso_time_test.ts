/** Tests the parsing and formatting of times. */
import assert from "node:assert/strict";
import {
  checkDate,
  formatIsoTime,
  parseIsoTime,
} from "../../../core/text/iso_time.ts";

Deno.test("formatIsoTime() agrees with Date", () => {
  for (let timeMs = 0; timeMs < 2 ** 42; timeMs += 3_999_999_937) {
    assert.equal(formatIsoTime(timeMs), new Date(timeMs).toISOString());
  }
  for (const text of ["2024-02-29T23:59:59.999Z", "2024-12-31T00:00:00.000Z"]) {
    assert.equal(formatIsoTime(Date.parse(text)), text);
  }
});

Deno.test("formatIsoTime() accepts fractions, and any time that a request can hold", () => {
  assert.equal(formatIsoTime(1.9), "1970-01-01T00:00:00.001Z");
  assert.equal(formatIsoTime(2 ** 64), "+275760-09-13T00:00:00.000Z");
});

Deno.test("parseIsoTime() applies zones, fractions and leap seconds", () => {
  const dayMs = Date.UTC(2024, 1, 29);
  for (
    const [text, sinceDayMs, hasZone] of [
      ["2024-02-29", 0, false],
      ["2024-02-29 00:01", 60_000, false],
      ["2024-02-29t00:00:01,5 utc", 1_500, true],
      ["2024-02-29T00:00:00.0005z", 0.5, true],
      ["2024-02-29T01:00+01", 0, true],
      ["2024-02-29T00:00-0030", 1_800_000, true],
      ["2024-02-28T23:59:60Z", 0, true],
    ] as const
  ) {
    const expected = { timeMs: dayMs + sinceDayMs, hasZone };
    assert.deepEqual(parseIsoTime(text), expected, text);
  }
});

Deno.test("parseIsoTime() rejects a time that does not exist", () => {
  const times = ["24:00", "00:60", "00:00:61", "00:00+24", "00:00+00:60"];
  for (const text of ["2023-02-29", ...times.map((at) => `2024-01-01T${at}`)]) {
    assert.equal(parseIsoTime(text), undefined, text);
  }
});

Deno.test("checkDate() reports only a day that does not exist", () => {
  for (const text of ["2024-02-29T99", "2000-02-29", "tomorrow"]) {
    assert.equal(checkDate(text), undefined, text);
  }
  for (const text of ["1900-02-29", "2024-13-01", "2024-04-31", "2024-01-00"]) {
    assert.ok(checkDate(text)?.includes(text), text);
  }
});
