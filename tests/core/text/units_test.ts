/** Tests the formatting of sizes and durations at the unit boundaries. */
import assert from "node:assert/strict";
import {
  formatDuration,
  formatMiB,
  formatSize,
} from "../../../core/text/units.ts";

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
    [119_999, "119 s"],
    [120_000, "2 min"],
    [7_199_999, "119 min"],
    [7_200_000, "2 h"],
    [172_799_999, "47 h"],
    [172_800_000, "2 d"],
  ];
  for (const [ms, text] of rows) assert.equal(formatDuration(ms), text);
  assert.equal(formatDuration(172_800_000, "days"), "2 days");
});
