/** Tests the formatting of times. */
import assert from "node:assert/strict";
import { formatIsoTime } from "../../../core/text/iso_time.ts";

Deno.test("formatIsoTime() agrees with Date", () => {
  for (let timeMs = 0; timeMs < 2 ** 42; timeMs += 3_999_999_937) {
    assert.equal(formatIsoTime(timeMs), new Date(timeMs).toISOString());
  }
  for (const text of ["2024-02-29T23:59:59.999Z", "2024-12-31T00:00:00.000Z"]) {
    assert.equal(formatIsoTime(Date.parse(text)), text);
  }
});
