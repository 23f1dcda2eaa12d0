/** Tests parsing and writing of the `proglog-not-before` header. */

import assert from "node:assert/strict";
import {
  findUnreadableDueTime,
  parseNotBefore,
  withNotBefore,
} from "../../../../core/log/record/job_headers.ts";
import { fc } from "../../../support/property.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";

const TIME_MS = Date.UTC(2027, 0, 31, 8, 30);
const YEAR_9999_END_MS = Date.UTC(10_000, 0) - 1;

function headers(...values: string[]) {
  return values.map((value) => ({
    name: "proglog-not-before",
    value: new TextEncoder().encode(value),
  }));
}

Deno.test("parseNotBefore() reads each time format, and findUnreadableDueTime() finds all others", () => {
  const rows: [value: string, timeMs: number, verdict?: string][] = [
    [`${TIME_MS}`, TIME_MS],
    [`${TIME_MS}.25`, TIME_MS + 1],
    [` ${TIME_MS}\n`, TIME_MS],
    [TIME_MS.toExponential(), TIME_MS],
    ["0", 0],
    ["1e30", YEAR_9999_END_MS],
    ["2027-01-31T08:30:00.000Z", TIME_MS],
    ["2027-01-31T08:30:00.000100+00:00", TIME_MS + 1],
    ["2027-01-31 09:30:00+01", TIME_MS],
    ["2027-01-31 03:00:00 -0530", TIME_MS],
    ["2027-01-31 08:30:00 UTC", TIME_MS],
    ["2027-01-31T08:30", TIME_MS],
    ["2028-02-29", Date.UTC(2028, 1, 29)],
    [`${TIME_MS / 1000}`, TIME_MS],
    [`${TIME_MS / 1000}.5`, TIME_MS + 500],
    [`${TIME_MS}000`, TIME_MS],
    [`${TIME_MS}000000`, TIME_MS],
    ["5000", 0, "invalid"],
    ["209901310800", 0, "invalid"],
    ["-1", 0, "invalid"],
    ["", 0, "invalid"],
    ["NaN", 0, "invalid"],
    ["Infinity", 0, "invalid"],
    ["tomorrow 9 am", 0, "invalid"],
    ["2027-02-29T00:00Z", 0, "invalid"],
    ["2027-13-01T00:00Z", 0, "invalid"],
    ["2027-01-31T25:00Z", 0, "invalid"],
    ["9".repeat(100_000), 0, "invalid"],
  ];
  for (const [value, timeMs, verdict] of rows) {
    const actual = [
      parseNotBefore(headers(value)),
      findUnreadableDueTime(headers(value)) && "invalid",
    ];
    assert.deepEqual(actual, [timeMs, verdict], value.slice(0, 40));
  }
});

Deno.test("parseNotBefore() agrees with Date on ISO times", async () => {
  await fc.assert(fc.property(
    fc.integer({ min: 0, max: YEAR_9999_END_MS }),
    (timeMs) =>
      parseNotBefore(headers(new Date(timeMs).toISOString())) === timeMs,
  ));
});

Deno.test("parseNotBefore() returns the latest of several headers", () => {
  const values = ["soon", `${TIME_MS + 1}`, `${TIME_MS}`];
  assert.equal(parseNotBefore(headers(...values)), TIME_MS + 1);
});

Deno.test("withNotBefore() replaces the header, and caps a time that would be read in another unit", () => {
  const old = headers("1");
  assert.deepEqual(withNotBefore(old, TIME_MS - 0.5), headers(`${TIME_MS}`));
  assert.deepEqual(withNotBefore(old, 5_000), headers("0"));
  assert.equal(parseNotBefore(withNotBefore(old, 1.5e15)), YEAR_9999_END_MS);
});

Deno.test("parseNotBefore() parses 100,000 headers with little CPU time", () => {
  const plain = headers(`${TIME_MS}`);
  const startMs = threadCpuMs();
  let valid = 0;
  for (let n = 0; n < 100_000; n++) {
    if (parseNotBefore(plain) === TIME_MS) valid++;
  }
  assert.equal(valid, 100_000);
  assert.ok(threadCpuMs() - startMs < 500);
});
