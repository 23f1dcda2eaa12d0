// Tests how a leader detects that its quorum responds late.

import assert from "node:assert/strict";
import {
  appendLateTime,
  isLate,
  isOftenLate,
} from "../../../core/raft/leader.ts";

Deno.test("isLate() counts silence but not process pauses", () => {
  const silence = {
    nowMs: 1_000,
    lastContactAtMs: 900,
    resumedAtMs: -Infinity,
    heartbeatIntervalMs: 200,
  };
  assert.equal(isLate(silence), false);
  assert.equal(isLate({ ...silence, lastContactAtMs: 500 }), true);
  assert.equal(
    isLate({ ...silence, lastContactAtMs: 500, resumedAtMs: 950 }),
    false,
  );
});

Deno.test("isOftenLate() is true after three late responses within ten seconds", () => {
  const after = (...times: number[]) =>
    isOftenLate(times.reduce<number[]>(appendLateTime, []), times.at(-1) ?? 0);
  assert.equal(after(1_000, 2_000), false);
  assert.equal(after(1_000, 2_000, 3_000), true);
  assert.equal(after(1_000, 12_000, 13_000), false);
  assert.equal(after(1_000, 12_000, 13_000, 14_000), true);
});
