/**
 * Tests time-based lookups and the retention clock when the wall clock is
 * wrong.
 */
import assert from "node:assert/strict";
import {
  AgeClock,
  JUMP_ACCEPTED_AFTER_MS,
} from "../../../core/log/age_clock.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { createNextEntry, newLog } from "./support/log_fixture.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const START = Date.UTC(2026, 0, 1);
const WRONG = Date.UTC(2099, 0, 1);

/** Creates a log with one entry per append time and small segments. */
async function logWith(times: readonly number[]) {
  const { log } = await newLog({ segmentBytesMax: 364 });
  for (const appendTimeMs of times) {
    log.append(createNextEntry(log, ["x".repeat(150)], { appendTimeMs }));
  }
  await log.sync();
  return log;
}

const DAYS = Array.from({ length: 20 }, (_, n) => START + n * DAY);

for (
  const { name, count, wrong } of [
    { name: "one timestamp in the far future", count: 1, wrong: WRONG },
    {
      name: "consecutive timestamps in the far future",
      count: 4,
      wrong: WRONG,
    },
    { name: "one timestamp in 1970", count: 1, wrong: 1 },
    { name: "consecutive timestamps in 1970", count: 4, wrong: 1 },
  ]
) {
  Deno.test(`offsetAtTime() uses the next valid time for ${name}`, async () => {
    for (const at of [1, 10]) {
      const isWrong = (n: number) => n >= at && n < at + count;
      const log = await logWith(
        DAYS.map((time, n) => isWrong(n) ? wrong : time),
      );
      const found = DAYS.map((fromMs) =>
        log.records.offsetAtTime({
          logId: DEFAULT_LOG_ID,
          fromMs,
          nowMs: START + 3650 * DAY,
        })
      );
      // A search for the next valid time also includes the wrongly stamped
      // entries.
      const expected = DAYS.map((_, n) =>
        n === at + count || isWrong(n) ? at : n
      );
      assert.deepEqual(found, expected);
    }
  });
}

Deno.test("offsetAtTime() treats entries stamped in the future as recent", async () => {
  const nowMs = START + 10 * DAY;
  const old = [START, START + DAY];
  const ahead = [nowMs + HOUR, nowMs + 2 * HOUR, nowMs + 3 * HOUR];
  for (const last of [[], [nowMs - HOUR]]) {
    const log = await logWith([...old, ...ahead, ...last]);
    const span = { logId: DEFAULT_LOG_ID, fromMs: nowMs - 7 * DAY, nowMs };
    assert.equal(log.records.offsetAtTime(span), old.length);
  }
});

function clockAt(wallMs: number, newestAppendTimeMs: number) {
  const reading = { wallMs, monotonicMs: 0 };
  return new AgeClock({
    ageMaxMs: Infinity,
    newestAppendTimeMs,
    reading,
  });
}

const WEEK = 7 * DAY;

Deno.test("AgeClock follows the wall clock after downtime and after a backward jump", () => {
  const clock = clockAt(START, START - 12 * HOUR);
  assert.equal(
    clock.recordReading({ wallMs: START, monotonicMs: 0 }),
    undefined,
  );
  assert.equal(clock.retentionTimeMs(WEEK), START);
  const back = { wallMs: START - 5 * DAY, monotonicMs: HOUR };
  assert.equal(clock.recordReading(back), undefined);
  assert.equal(clock.retentionTimeMs(WEEK), back.wallMs);
});

Deno.test("AgeClock reports a forward jump once and accepts it after a day", () => {
  const clock = clockAt(START, START);
  const jumpedMs = 30 * DAY;
  const read = (monotonicMs: number) => {
    const wallMs = START + jumpedMs + monotonicMs;
    return [
      clock.recordReading({ wallMs, monotonicMs }),
      clock.retentionTimeMs(WEEK),
    ];
  };
  assert.deepEqual(read(HOUR), [jumpedMs, START + HOUR]);
  assert.deepEqual(read(2 * HOUR), [undefined, START + 2 * HOUR]);
  const after = HOUR + JUMP_ACCEPTED_AFTER_MS;
  assert.deepEqual(read(after), [undefined, START + jumpedMs + after]);
});

Deno.test("AgeClock discards a jump that was corrected", () => {
  const clock = clockAt(START, START);
  clock.recordReading({ wallMs: START + 30 * DAY, monotonicMs: HOUR });
  const right = { wallMs: START + 2 * HOUR, monotonicMs: 2 * HOUR };
  clock.recordReading(right);
  assert.equal(clock.retentionTimeMs(WEEK), right.wallMs);
  clock.recordReading({
    wallMs: START + 30 * DAY,
    monotonicMs: HOUR + JUMP_ACCEPTED_AFTER_MS,
  });
  assert.ok(clock.retentionTimeMs(WEEK) < START + 2 * DAY);
});

Deno.test("AgeClock compares the first reading with the newest record", () => {
  const clock = clockAt(WRONG, START);
  assert.equal(clock.retentionTimeMs(WEEK), START);
  clock.recordReading({ wallMs: WRONG, monotonicMs: 0 });
  assert.equal(clock.retentionTimeMs(WEEK), START);
});

Deno.test("AgeClock ignores a jump for retention ages shorter than twice the jump", () => {
  const clock = clockAt(START + 2 * HOUR, START);
  clock.recordReading({ wallMs: START + 2 * HOUR, monotonicMs: 0 });
  assert.equal(clock.retentionTimeMs(HOUR), START);
  assert.equal(clock.retentionTimeMs(WEEK), START + 2 * HOUR);
});

Deno.test("AgeClock accepts a jump for a short retention age once that age has passed", () => {
  const clock = clockAt(START + 10 * HOUR, START);
  const read = (monotonicMs: number) => {
    const wallMs = START + 10 * HOUR + monotonicMs;
    clock.recordReading({ wallMs, monotonicMs });
    return clock.retentionTimeMs(HOUR) - wallMs;
  };
  assert.equal(read(HOUR - 1), -10 * HOUR);
  assert.equal(read(HOUR), 0);
});

Deno.test("AgeClock measures the one-day wait from the most recent jump", () => {
  const clock = clockAt(START, START);
  clock.recordReading({ wallMs: START + 2 * HOUR, monotonicMs: HOUR });
  const jumped = { wallMs: START + 30 * DAY, monotonicMs: 23 * HOUR };
  clock.recordReading(jumped);
  clock.recordReading({
    wallMs: jumped.wallMs + 2 * HOUR,
    monotonicMs: 25 * HOUR,
  });
  assert.equal(clock.retentionTimeMs(WEEK), START + 25 * HOUR);
});
