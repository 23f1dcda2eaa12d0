// Tests the cursors of live reads.

import assert from "node:assert/strict";
import {
  isForOtherStream,
  nextCursor,
} from "../../../../net/gateway/streams/live_cursor.ts";

const nowMs = Date.UTC(2026, 0, 1);
const [first, second] = [{ id: "7" }, { id: "1234567" }];

Deno.test("nextCursor() grows with each request and with time, and fits a double", () => {
  const one = nextCursor(second, { requestCursor: undefined, nowMs });
  const two = nextCursor(second, { requestCursor: one, nowMs });
  const later = nextCursor(second, {
    requestCursor: two,
    nowMs: nowMs + 60_000,
  });
  assert.deepEqual([two - one, later - one], [1, 3]);
  assert.ok(Number.isSafeInteger(Number(later)));
});

Deno.test("a cursor identifies its stream, also when its counter overflows", () => {
  for (const requestCursor of [undefined, "800000799999999"]) {
    const cursor = nextCursor(first, { requestCursor, nowMs });
    assert.equal(isForOtherStream(cursor, first), false);
    assert.equal(isForOtherStream(cursor, second), true);
    assert.equal(isForOtherStream(cursor, undefined), true);
  }
});

Deno.test("a cursor of another form matches every stream", () => {
  for (const cursor of [undefined, "", "1939680", `${nowMs}`, "abc"]) {
    assert.equal(isForOtherStream(cursor, first), false);
  }
});
