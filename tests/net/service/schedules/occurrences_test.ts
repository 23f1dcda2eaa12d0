/** Tests the times of schedules, and the selection of the occurrences that run. */
import assert from "node:assert/strict";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import {
  followClock,
  parseOccurrences,
  selectDue,
} from "../../../../net/service/schedules/occurrences.ts";
import { fc } from "../../../support/property.ts";

const BERLIN = "Europe/Berlin";
const NOON_MS = Date.parse("2027-06-01T12:00Z");

function parse(cron, timeZone = "UTC") {
  return parseOccurrences({ cron, timeZone, intervalMs: 0 });
}

function listTimes(occurrences, fromMs, count) {
  return Array.from(
    { length: count },
    () => fromMs = occurrences.after(fromMs),
  );
}

function listIsoTimes(occurrences, from, count) {
  return listTimes(occurrences, Date.parse(from), count)
    .map((timeMs) => new Date(timeMs).toISOString().slice(5, 16));
}

Deno.test("parseOccurrences() runs a fixed time once on the days when daylight saving time starts and ends", () => {
  const daily = parse("30 2 * * *", BERLIN);
  assert.deepEqual(
    listIsoTimes(daily, "2027-03-27T00:00Z", 3),
    ["03-27T01:30", "03-28T01:00", "03-29T00:30"],
  );
  assert.deepEqual(
    listIsoTimes(daily, "2027-10-30T00:00Z", 3),
    ["10-30T00:30", "10-31T00:30", "11-01T01:30"],
  );
  const twice = parse("30 2,14 * * *", BERLIN);
  assert.deepEqual(
    listIsoTimes(twice, "2027-03-28T00:00Z", 2),
    ["03-28T01:00", "03-28T12:30"],
  );
  assert.deepEqual(
    listIsoTimes(twice, "2027-10-31T00:00Z", 2),
    ["10-31T00:30", "10-31T13:30"],
  );
});

Deno.test("parseOccurrences() keeps the spacing of a frequent schedule when daylight saving time starts and ends", () => {
  for (const start of ["2027-03-27T23:00Z", "2027-10-30T23:00Z"]) {
    const startMs = Date.parse(start);
    assert.deepEqual(
      listTimes(parse("*/5 * * * *", BERLIN), startMs, 60),
      Array.from({ length: 60 }, (_, n) => startMs + (n + 1) * 5 * MINUTE_MS),
    );
  }
});

Deno.test("parseOccurrences() finds the same occurrences in both directions around a change of offset", async () => {
  const changes = [
    [BERLIN, "2027-03-28T01:00Z"],
    [BERLIN, "2027-10-31T01:00Z"],
    // The change is 30 minutes.
    ["Australia/Lord_Howe", "2027-04-03T15:00Z"],
    ["Australia/Lord_Howe", "2027-10-02T15:30Z"],
    // The change skips or repeats the hour next to midnight.
    ["America/Santiago", "2027-04-04T03:00Z"],
    ["America/Santiago", "2027-09-05T04:00Z"],
  ];
  await fc.assert(fc.property(
    fc.constantFrom(...changes),
    fc.constantFrom("0", "30", "0,30", "15-17", "*/20"),
    fc.constantFrom("*", "0", "2", "1-3", "2,23", "*/2"),
    fc.integer({ min: 0, max: 3 * HOUR_MS }),
    ([zone, change], minute, hour, leadMs) => {
      const occurrences = parse(`${minute} ${hour} * * *`, zone);
      const startMs = Date.parse(change) - leadMs;
      const timesMs = listTimes(occurrences, startMs, 8);
      const due = selectDue(occurrences, {
        missed: "all",
        handledMs: startMs,
        nowMs: timesMs.at(-1),
      });
      assert.deepEqual(finishSteps(due), timesMs);
    },
  ));
});

Deno.test("parseOccurrences() rejects invalid expressions and zones", () => {
  for (
    const cron of ["61 * * * *", "* * *", "* * * * * * *", "2030-01-01T00:00"]
  ) {
    assert.throws(() => parse(cron), {
      code: "invalid_argument",
      message: /^Invalid cron expression/,
    });
  }
  assert.throws(() => parse("@daily", "Mars/Olympus"), /Unknown time zone/);
  assert.equal(parse("0 0 30 2 *").after(NOON_MS), Infinity);
});

Deno.test("selectDue() applies the policy only to occurrences that are a minute late", () => {
  const select = (intervalMs, missed, lateMs) =>
    finishSteps(selectDue(parseOccurrences({ intervalMs }), {
      missed,
      handledMs: NOON_MS,
      nowMs: NOON_MS + lateMs,
    })).map((timeMs) => (timeMs - NOON_MS) / intervalMs);
  for (const missed of ["once", "skip", "all"]) {
    assert.deepEqual(select(1_000, missed, 3_500), [1, 2, 3]);
    assert.equal(select(1_000, missed, 61_000).length, 61);
  }
  assert.deepEqual(select(HOUR_MS, "once", 3.5 * HOUR_MS), [3]);
  assert.deepEqual(select(HOUR_MS, "all", 3.5 * HOUR_MS), [1, 2, 3]);
  assert.deepEqual(select(HOUR_MS, "skip", 3.5 * HOUR_MS), []);
  assert.deepEqual(select(HOUR_MS, "skip", 3 * HOUR_MS + 5_000), [3]);
  assert.deepEqual(select(1_000, "once", DAY_MS), [86_400]);
  const all = select(1_000, "all", DAY_MS);
  assert.deepEqual([all.length, all.at(-1)], [100, 86_400]);
});

Deno.test("followClock() rewinds to a clock that has gone back, and returns with it", () => {
  const progress = { handledMs: NOON_MS, rewoundFromMs: 0, lastMs: 0 };
  assert.equal(followClock(progress, NOON_MS - 30_000), progress);
  const rewound = followClock(progress, DAY_MS);
  assert.equal(rewound.handledMs, DAY_MS);
  assert.equal(followClock(rewound, 2 * DAY_MS), rewound);
  assert.equal(followClock(rewound, NOON_MS + HOUR_MS).handledMs, NOON_MS);
});

Deno.test("parseOccurrences() explains an invalid expression in its own terms", () => {
  const cases = [
    ["* * *", /: expected 5 fields \(minute, .*, got 3$/],
    [
      "* * * * * * *",
      /5 fields .* or 6 .*, got 7$/,
    ],
    ["@every 5m", /@every .* interval/],
    ["@reboot", /: expected @hourly, @daily, /],
    ["61 * * * *", /: invalid value for minute: 61$/],
    ["* x * * *", /: the hour "x" contains invalid characters$/],
    ["5-1 * * * *", /: a range ends before it starts: '5-1'$/],
    ["*/0 * * * *", /: invalid step: 0$/],
  ] as const;
  for (const [cron, message] of cases) {
    assert.throws(() => parse(cron), { code: "invalid_argument", message });
  }
});
