/** Tests lookups by time when the wall clock is wrong. */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, type LogId, offset } from "../../../core/ids.ts";
import { createNextEntry, newLog } from "./support/log_fixture.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const START = Date.UTC(2026, 0, 1);
const WRONG = Date.UTC(2099, 0, 1);
const OTHER = 7 as LogId;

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

/** Creates a log with one segment. The entries of `OTHER` are marked by an array. */
async function interleavedLogWith(times: readonly (number | [number])[]) {
  const { log } = await newLog({ segmentBytesMax: 1 << 20 });
  const nextOffsets = new Map<LogId, number>();
  for (const time of times) {
    const [logId, appendTimeMs] = typeof time === "number"
      ? [DEFAULT_LOG_ID, time]
      : [OTHER, time[0]];
    const baseOffset = offset(nextOffsets.get(logId) ?? 0);
    nextOffsets.set(logId, baseOffset + 1);
    const fields = { appendTimeMs, logId, baseOffset };
    log.append(createNextEntry(log, ["x".repeat(150)], fields));
  }
  await log.sync();
  return log;
}

for (const count of [1, 500]) {
  /** Returns entries of the other log that were appended at one time. */
  const others = (timeMs: number) =>
    Array.from({ length: count }, (): [number] => [timeMs]);
  const query = { logId: DEFAULT_LOG_ID, nowMs: START + 30 * DAY };

  Deno.test(`offsetAtTime() detects a clock that was behind from ${count} entries of another log`, async () => {
    const log = await interleavedLogWith([
      START,
      ...others(START + DAY),
      ...others(START + 10 * DAY),
      START + 7 * DAY,
    ]);
    for (const fromMs of [START + 7 * DAY + 1, START + 10 * DAY]) {
      assert.equal(log.records.offsetAtTime({ ...query, fromMs }), 1);
      assert.equal(
        log.records.offsetAtTime({ ...query, fromMs, isRestored: true }),
        undefined,
      );
    }
  });

  Deno.test(`offsetAtTime() dates a record from a clock that was behind by the next of ${count} entries of another log`, async () => {
    const log = await interleavedLogWith([
      ...others(START + 10 * DAY),
      START + 7 * DAY,
      [START + 7 * DAY],
      ...others(START + 11 * DAY),
      START + 20 * DAY,
    ]);
    const find = (fromMs: number) =>
      log.records.offsetAtTime({ ...query, fromMs });
    assert.equal(find(START + 11 * DAY), 0);
    assert.equal(find(START + 11 * DAY + 1), 1);
  });
}

Deno.test("offsetAtTime() treats the last records as recent while the clock is behind", async () => {
  const log = await interleavedLogWith([START, [START + 4 * DAY], START + DAY]);
  const span = { fromMs: START + 5 * DAY, nowMs: START + 6 * DAY };
  assert.equal(log.records.offsetAtTime({ logId: DEFAULT_LOG_ID, ...span }), 1);
});
