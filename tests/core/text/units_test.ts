/** Tests the formatting of sizes and durations at the unit boundaries. */
import assert from "node:assert/strict";
import {
  formatDuration,
  formatMiB,
  formatSize,
} from "../../../core/text/units.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../core/timing/time.ts";

Deno.test("formatSize() picks the largest decimal unit that fits", () => {
  const rows: [bytes: number, full: string, compact: string][] = [
    [0, "0 B", "0 B"],
    [999, "999 B", "999 B"],
    [1_000, "1.0 kB", "1.0 kB"],
    [123_400_000, "123.4 MB", "123 MB"],
    [5e15, "5000.0 TB", "5000 TB"],
  ];
  for (const [bytes, full, compact] of rows) {
    assert.equal(formatSize(bytes), full);
    assert.equal(formatSize(bytes, "compact"), compact);
  }
});

Deno.test("formatMiB() uses binary units", () => {
  assert.equal(formatMiB(1_572_864), "1.5 MiB");
});

Deno.test("formatDuration() uses the largest unit whose value is at least 2", () => {
  const rows: [ms: number, text: string][] = [
    [119_000, "119 s"],
    [120_000, "2 min"],
    [7_140_000, "119 min"],
    [7_200_000, "2 h"],
    [169_200_000, "47 h"],
    [172_800_000, "2 d"],
  ];
  for (const [ms, text] of rows) assert.equal(formatDuration(ms), text);
  assert.equal(formatDuration(172_800_000, "days"), "2 days");
});

Deno.test("formatDuration() rounds down, unless a duration is just short of the next value", () => {
  const rows: [ms: number, text: string][] = [
    [3 * DAY_MS - 1_000, "3 d"],
    [3 * DAY_MS - HOUR_MS, "2 d"],
    [2 * HOUR_MS - 1_000, "2 h"],
    [2 * HOUR_MS - MINUTE_MS, "119 min"],
    [1_900, "1 s"],
    [0, "0 s"],
  ];
  for (const [ms, text] of rows) assert.equal(formatDuration(ms), text);
});
