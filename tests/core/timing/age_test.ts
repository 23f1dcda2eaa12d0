/** Tests the ages of jobs and lags. */
import assert from "node:assert/strict";
import {
  formatBoundedAge,
  maxAge,
  measureAge,
} from "../../../core/timing/age.ts";

const format = (age) => formatBoundedAge(age, (ms) => `${ms / 1_000} s`);

Deno.test("measureAge() is exact only for a start that was read and has passed", () => {
  const measure = (start) => format(measureAge(start, 10_000));
  assert.equal(measure({ timeMs: 1_000 }), "9 s");
  assert.equal(measure({ timeMs: 10_500 }), "0 s");
  assert.equal(measure({ timeMs: 20_000 }), undefined);
  assert.equal(measure({ timeMs: 1_000, timeMaxMs: 4_000 }), "at least 6 s");
  assert.equal(measure({ timeMs: 1_000, timeMaxMs: 20_000 }), undefined);
});

Deno.test("maxAge() is a lower bound if either age is not exact", () => {
  const exact = { ageMs: 5_000 };
  assert.equal(format(maxAge(exact, { ageMs: 7_000 })), "7 s");
  assert.equal(
    format(maxAge(exact, { ageMs: 9_000, ageMinMs: 0 })),
    "at least 5 s",
  );
});
