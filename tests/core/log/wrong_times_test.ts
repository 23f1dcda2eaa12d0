/** Tests lookups by time when the wall clock is wrong. */
import assert from "node:assert/strict";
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
