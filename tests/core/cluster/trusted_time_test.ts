/** Tests which jumps of the wall clock the trusted time ignores, and for how long. */
import assert from "node:assert/strict";
import {
  advanceClock,
  createClockState,
  getLatestTimeMs,
  getTrustedTimeMs,
} from "../../../core/cluster/trusted_time.ts";
import { DAY_MS as DAY, HOUR_MS as HOUR } from "../../../core/timing/time.ts";

const START = Date.UTC(2026, 0, 1);
const WEEK = 7 * DAY;

/** Returns the state after readings, each with the true time and the clock's error. */
function read(readings: number[][]) {
  let [state, previousMs] = [createClockState(START), 0];
  for (const [atMs, errorMs] of readings) {
    state = advanceClock(state, {
      wallMs: START + atMs + errorMs,
      elapsedMs: atMs - previousMs,
    });
    previousMs = atMs;
  }
  return state;
}

/** The readings, an age limit, and the expected trusted time after the start. */
const CASES: Record<string, [number[][], number, number]> = {
  "accepts a jump below half the age limit": [[[0, 2 * HOUR]], WEEK, 2 * HOUR],
  "ignores a jump above half the age limit": [[[0, 2 * HOUR]], HOUR, 0],
  "follows a backward jump": [[[0, -WEEK]], WEEK, -WEEK],
  "ignores the correction of a backward jump": [
    [[0, -WEEK], [0, 0]],
    WEEK,
    -WEEK,
  ],
  "ignores a jump for a day": [[[0, WEEK], [DAY - 1, WEEK]], WEEK, DAY - 1],
  "accepts a jump after a day": [[[0, WEEK], [DAY, WEEK]], WEEK, DAY + WEEK],
  "ignores a jump within a short age limit": [
    [[0, DAY], [HOUR - 1, DAY]],
    HOUR,
    HOUR - 1,
  ],
  "accepts a jump after a short age limit": [
    [[0, DAY], [HOUR, DAY]],
    HOUR,
    HOUR + DAY,
  ],
  "restarts the wait for a jump that was corrected": [
    [[0, WEEK], [HOUR, 0], [DAY, WEEK]],
    WEEK,
    DAY,
  ],
  "waits for each jump separately": [
    [[0, HOUR], [DAY - 1, WEEK], [DAY, WEEK]],
    WEEK,
    DAY + HOUR,
  ],
  "adds up small jumps": [[[0, DAY], [1, 2 * DAY]], WEEK, 1],
};

for (const [name, [readings, ageMaxMs, expectedMs]] of Object.entries(CASES)) {
  Deno.test(`getTrustedTimeMs() ${name}`, () => {
    assert.equal(
      getTrustedTimeMs(read(readings), ageMaxMs) - START,
      expectedMs,
    );
  });
}

Deno.test("advanceClock() does not let hourly restarts postpone a jump", () => {
  const readings = Array.from(
    { length: 25 },
    (_, n) => [n * HOUR, WEEK + n * 5_000],
  );
  const before = read(readings.slice(0, -1));
  assert.equal(before.forward.length, 8);
  assert.equal(getTrustedTimeMs(before, WEEK), START + 23 * HOUR);
  const after = read(readings);
  assert.equal(getTrustedTimeMs(after, WEEK), after.wallMs);
});

Deno.test("getLatestTimeMs() ignores a backward jump for a day, unless it is a correction", () => {
  const getLatest = (...readings: number[][]) =>
    getLatestTimeMs(read(readings)) - START;
  assert.equal(getLatest([0, -WEEK], [HOUR, -WEEK]), HOUR);
  assert.equal(getLatest([0, -WEEK], [HOUR, 0]), HOUR);
  assert.equal(getLatest([0, -WEEK], [DAY, -WEEK]), DAY - WEEK);
  assert.equal(getLatest([0, WEEK], [HOUR, 0]), HOUR);
  assert.equal(getLatest([0, -WEEK], [0, -DAY], [HOUR, -DAY]), HOUR);
  assert.equal(getLatest([0, -WEEK], [0, 0], [HOUR, -WEEK]), HOUR, "twice");
});
