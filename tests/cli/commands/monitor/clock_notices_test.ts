/** Tests the notices about nodes that have led with a clock that was set since. */
import assert from "node:assert/strict";
import { checkClockSteps } from "../../../../cli/commands/monitor/clock_notices.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";
import { LOG_MESSAGES } from "../../../../net/telemetry/log_messages.ts";

const NOW_MS = 100 * DAY_MS;

/** Returns an event of node "a", some hours ago. */
function toEvent(hours: number, message: string, fields: object) {
  return { timeMs: NOW_MS - hours * HOUR_MS, node: "a", message, fields };
}

const step = (hours: number, stepMs: number) =>
  toEvent(hours, LOG_MESSAGES.clockStepped, { step_ms: stepMs });
const elect = (hours: number, leader: string) =>
  toEvent(hours, LOG_MESSAGES.leaderChanged, { leader });

const ROWS = {
  "a leader whose clock was ahead": {
    events: [elect(9, "a"), step(5, DAY_MS), step(4, -DAY_MS), elect(3, "b")],
    expected:
      /^a: it may have led while its clock was 24 h ahead of .* until 4 h ago/,
  },
  "a node that was elected with a wrong clock": {
    events: [elect(9, "b"), step(6, -DAY_MS), elect(5, "a"), step(4, DAY_MS)],
    expected: /24 h behind/,
  },
  "a leader that has started with a wrong clock": {
    events: [elect(9, "a"), step(4, -DAY_MS)],
    expected: /24 h ahead of/,
  },
  "a leader whose election is no longer in the events": {
    events: [step(5, DAY_MS), step(4, -DAY_MS)],
    expected: /24 h ahead of/,
  },
  "a node that has led only before and after the error": {
    events: [
      elect(9, "a"),
      elect(8, "b"),
      step(5, DAY_MS),
      step(4, -DAY_MS),
      elect(3, "a"),
    ],
    expected: /^$/,
  },
  "a clock that was wrong in both directions": {
    events: [step(5, DAY_MS), step(4, -DAY_MS - HOUR_MS), step(3, HOUR_MS)],
    expected: /60 min behind .*\n.* 24 h ahead of/,
  },
  "a correction more than a day ago": {
    events: [elect(40, "a"), step(30, -DAY_MS)],
    expected: /^$/,
  },
};

for (const [name, { events, expected }] of Object.entries(ROWS)) {
  Deno.test(`checkClockSteps() judges ${name}`, () => {
    const nodes = [{ name: "a", role: "leader" }];
    const notices = checkClockSteps({ nodes }, events, NOW_MS);
    assert.match(notices.map((it) => it.observation).join("\n"), expected);
  });
}

Deno.test("checkClockSteps() recommends a transfer only while the node has kept its leadership", () => {
  const recommends = (role: string, ...later: object[]) => {
    const events = [elect(9, "a"), step(5, DAY_MS), step(4, -DAY_MS), ...later];
    const nodes = [{ name: "a", role }];
    const [{ remedy }] = checkClockSteps({ nodes }, events, NOW_MS);
    return remedy.includes("transfer-leader");
  };
  assert.equal(recommends("leader"), true);
  assert.equal(recommends("voter", elect(3, "b")), false);
  assert.equal(recommends("leader", elect(3, "b"), elect(2, "a")), false);
});
