/** Tests the detection of a jump that most clocks share. Times are in hours. */
import assert from "node:assert/strict";
import { findSharedJump } from "../../../cli/shared/wrong_clocks.ts";
import { formatLastUse } from "../../../cli/commands/access/credentials.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";

const NOW_MS = 10_000 * HOUR_MS;

/** Returns the jump for nodes a, b and c, given as `[ahead of the local clock, pending jump]`. */
function find(...clocks: [number, number][]) {
  const nodes = clocks.map(([ahead, jump], n) => ({
    status: {
      nodeName: "abc"[n],
      nowMs: NOW_MS + ahead * HOUR_MS,
      storage: { clockJumpMs: jump * HOUR_MS },
    },
  }));
  const jump = findSharedJump(nodes, NOW_MS);
  return jump && [jump.sizeMs / HOUR_MS, jump.witness];
}

Deno.test("findSharedJump() reports a jump that another node confirms", () => {
  assert.deepEqual(find([0, 2], [0, 2], [-2, 0]), [2, "c"]);
  assert.deepEqual(find([-2, 0], [0, 2], [0, 2]), [2, "a"]);
  // All nodes count an earlier outage of 5 hours.
  assert.deepEqual(find([0, 7], [0, 7], [-2, 5]), [2, "c"]);
  assert.deepEqual(find([0, 2], [0, 2], [-900, 0]), [2, "c"]);
});

Deno.test("findSharedJump() reports a jump of all nodes without a witness", () => {
  assert.deepEqual(find([0, 2]), [2, undefined]);
  assert.deepEqual(find([0, 2], [0, 2], [0, 2]), [2, undefined]);
});

Deno.test("findSharedJump() ignores the clocks that the cluster's time does not follow", () => {
  assert.equal(find(), undefined);
  assert.equal(find([0, 0], [0, 0], [-2, 0]), undefined);
  assert.equal(find([2, 2], [0, 0], [0, 0]), undefined);
  assert.equal(find([2, 2], [2, 2], [0, 0]), undefined);
  // Only one node has been corrected after it was behind.
  assert.equal(find([0, 2], [0, 0], [0, 0]), undefined);
});

Deno.test("formatLastUse() marks a time in the future", () => {
  assert.doesNotMatch(formatLastUse(NOW_MS, NOW_MS), /wrong/);
  assert.match(
    formatLastUse(NOW_MS + 2 * HOUR_MS, NOW_MS),
    /\(2 h ahead: wrong clock\)$/,
  );
});
