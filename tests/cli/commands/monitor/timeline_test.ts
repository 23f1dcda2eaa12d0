// Tests of the merged event timeline of `proglog doctor history`.

import assert from "node:assert/strict";
import { describeCoverage } from "../../../../cli/commands/monitor/explain.ts";
import {
  replaceIdsWithNames,
  toLocalTimes,
} from "../../../../cli/commands/monitor/timeline.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";

Deno.test("replaceIdsWithNames() replaces node IDs with names, except in ID fields", () => {
  const fields = { leader: "3f78", leader_id: "3f78", term: 2, peer: "x" };
  const names = new Map([["3f78", "node-1"]]);
  assert.deepEqual(replaceIdsWithNames(fields, names), {
    ...fields,
    leader: "node-1",
  });
});

Deno.test("describeCoverage() names the nodes whose requests may be missing", () => {
  const events = [[0, "a"], [1_000, "b"], [60_000, "c"]].map((
    [timeMs, node],
  ) => ({ timeMs, node, message: "ready", fields: {} }));
  const describe = (nodes: string[], fromMs: number) =>
    describeCoverage(events, { nodes, fromMs });
  assert.equal(describe(["a", "b"], 2_000), undefined);
  assert.equal(describe(["a", "b", "c"], 70_000), undefined);
  assert.doesNotMatch(describe(["a", "b"], -1), /may be missing/);
  assert.match(
    describe(["a", "b", "c", "d"], 2_000),
    /^deletions, trims and other requests may be missing.*: the log lines of c reach back only to .*, and the log lines of d cannot be read\./,
  );
  assert.match(
    describe(["a", "b", "c"], -1),
    /^this history reaches back only to .*of c reach back only to/,
  );
});

/** The error of a node's clock in days at three events and now, and the jump that the last event logs. */
const CLOCK_CASES: [name: string, errors: number[], jump?: number][] = [
  ["has always been ahead", [3, 3, 3, 3]],
  ["has always been slightly behind", [-0.01, -0.01, -0.01, -0.01]],
  ["has jumped ahead", [0, 0, 45, 45], 45],
  ["has jumped back", [0, -3, -3, -3]],
  ["was behind for a while", [0, -3, 0, 0], 3],
];

for (const [name, errors, jump] of CLOCK_CASES) {
  Deno.test(`toLocalTimes() recovers the times of a node whose clock ${name}`, () => {
    const startedMs = 100 * DAY_MS;
    const timesMs = [1, 2, 3].map((hours) => startedMs + hours * HOUR_MS);
    const events = timesMs.map((timeMs, n) => ({
      timeMs: timeMs + errors[n] * DAY_MS,
      fields: n === 2 && jump ? { jump_ms: jump * DAY_MS } : {},
    }));
    const corrected = toLocalTimes(events, {
      skewMs: errors[3] * DAY_MS,
      startedMs,
      nowMs: startedMs + 4 * HOUR_MS,
    });
    assert.deepEqual(corrected.map(({ timeMs }) => timeMs), timesMs);
  });
}
