/** Tests the console's rules for lag: risk, trend, and the merging of cursors. */
import assert from "node:assert/strict";
import {
  describeOverrides,
  describeState,
} from "../../../cli/console/ui/group_list.ts";
import {
  describeLoss,
  findTrend,
  sumGroupLags,
  sumLags,
} from "../../../cli/console/ui/lag.ts";
import {
  toReaders,
  trackReaders,
} from "../../../cli/console/ui/reader_list.ts";
import { findOwningGroup } from "../../../core/text/vocabulary.ts";
import { toCursorName } from "../../../net/group_cursor_names.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const MINUTE_MS = 60_000;

/** Returns a lag as the page receives it, with 64-bit integers as strings. */
function createLag(fields: Record<string, number>) {
  const lag = { records: 1, bytes: 10, ageMs: 0, lostRecords: 0, ...fields };
  return Object.fromEntries(
    Object.entries(lag).map(([name, value]) => [name, `${value}`]),
  ) as never;
}

Deno.test("describeLoss() warns only if the lag puts records at risk", () => {
  const cases = {
    "no retention": [{ ageMs: 30 * DAY_MS }, "quiet", "no risk"],
    "minutes of a week": [
      { ageMs: 4 * MINUTE_MS, timeToLossMs: 7 * DAY_MS },
      "quiet",
      "in 7 days if unread",
    ],
    "seconds of a short retention": [
      { ageMs: 5_000, timeToLossMs: 10 * MINUTE_MS },
      "quiet",
      "in 10 min if unread",
    ],
    "a quarter of the lifetime": [
      { ageMs: 2 * DAY_MS, timeToLossMs: 6 * DAY_MS },
      "warn",
      "in 6 days",
    ],
    "less than an hour left": [
      { ageMs: HOUR_MS, timeToLossMs: 10 * MINUTE_MS },
      "bad",
      "in 10 min",
    ],
    "over the size limit": [{ ageMs: 0, timeToLossMs: 0 }, "bad", "imminent"],
    "already lost": [{ lostRecords: 1_200 }, "bad", "1,200 lost"],
  } as const;
  for (const [name, [lag, ...expected]] of Object.entries(cases)) {
    assert.deepEqual(describeLoss(sumLags([createLag(lag)])), expected, name);
  }
});

Deno.test("sumLags() does not compare the age in one log with the retention of another", () => {
  const lag = sumLags([
    createLag({ records: 2, ageMs: 30 * DAY_MS }),
    createLag({ records: 3, ageMs: 1_000, timeToLossMs: DAY_MS }),
  ]);
  assert.deepEqual(lag, {
    records: 5,
    bytes: 20,
    ageMs: 30 * DAY_MS,
    timeToLossMs: Infinity,
    timeToLimitMs: DAY_MS,
    lostRecords: 0,
  });
});

Deno.test("findTrend() ignores the oscillation that periodic commits cause", () => {
  assert.equal(findTrend([1, 2, 3, 4, 5]), undefined);
  assert.equal(findTrend([1, 2, 3, 4, 5, 6]), "rising");
  assert.equal(findTrend([90, 90, 60, 60, 30, 30]), "falling");
  assert.equal(findTrend([5, 5, 5, 5, 5, 5]), "steady");
  assert.equal(findTrend([0, 30, 10, 40, 20, 35]), "steady");
  assert.equal(findTrend([900, ...Array(12).fill(0)]), "steady");
});

Deno.test("toReaders() returns one reader for a group or the cursors of a topic, the most urgent first", () => {
  const cursor = (name: string, topic: string, records: number, lost = 0) => ({
    name,
    topic,
    lagRecords: `${records}`,
    lagBytes: "0",
    lagMs: "0",
    lostRecords: `${lost}`,
  });
  const topics = [{ topic: "orders", lag: createLag({ records: 7 }) }];
  const groups = [{ name: "billing", state: "Empty", topics }];
  const cursors = [
    cursor("kafka/billing", "orders", 7),
    cursor("kafka/restored", "orders", 2),
    cursor("kafka/restored", "orders/eu", 1),
    cursor("export", "orders", 10),
    cursor("export", "orders", 20),
    cursor("export", "orders/eu", 0, 1),
  ];
  const readers = toReaders({ groups, cursors }, "");
  assert.deepEqual(
    readers.map(({ kind, name, lag }) => `${kind} ${name} ${lag.records}`),
    [
      "cursor export 0",
      "cursor export 30",
      "group billing 7",
      "group restored 3",
    ],
  );
  assert.ok(
    readers[3].lag.unknown,
    "a group that is not listed may lack a commit",
  );
  assert.equal(readers[3].memberCount, undefined);
  assert.deepEqual(readers[3].topics, ["orders", "orders/eu"]);
});

Deno.test("findOwningGroup() recognizes plain, escaped and hashed IDs", () => {
  const ids = ["billing", "a b/c", "é".repeat(200), `a${"é".repeat(200)}`];
  for (const id of ids) {
    assert.equal(findOwningGroup(toCursorName(id), new Set(ids)), id);
  }
  assert.equal(findOwningGroup("billing", new Set(ids)), undefined);
  assert.equal(findOwningGroup("kafka/bill", new Set(ids)), undefined);
});

Deno.test("trackReaders() keeps the newest samples of the lag in the selected topic", () => {
  let tracked = [];
  for (let records = 1; records <= 31; records++) {
    const topics = [
      { topic: "orders", lag: createLag({ records }) },
      { topic: "payments", lag: createLag({ records: 100 }) },
    ];
    const groups = [{ name: "billing", state: "Empty", topics }];
    tracked = trackReaders(
      tracked,
      toReaders({ groups, cursors: [] }, "orders"),
    );
  }
  const { recentLags } = tracked[0];
  assert.deepEqual([recentLags[0], recentLags.at(-1)], [2, 31]);
});

Deno.test("describeLoss() never reports an unknown lag as safe", () => {
  const describe = (uncommittedLag?: never) =>
    describeLoss(sumGroupLags([{ uncommittedCount: 1, uncommittedLag }]));
  const expiring = createLag({
    ageMs: 16 * MINUTE_MS,
    timeToLossMs: 14 * MINUTE_MS,
  });
  assert.deepEqual(describe(expiring), ["bad", "possibly in 14 min"]);
  assert.deepEqual(describe(createLag({})), ["warn", "unknown"]);
  assert.deepEqual(describe(), ["warn", "unknown"], "unreadable records");
  assert.deepEqual(describeLoss(sumGroupLags([])), ["warn", "unknown"]);
});

Deno.test("describeState() reports a rebalance of either group protocol", () => {
  for (const state of ["PreparingRebalance", "Assigning", "Reconciling"]) {
    assert.equal(describeState({ state }), "rebalancing");
  }
  assert.equal(describeState({ state: "Stable" }), "stable");
});

Deno.test("describeOverrides() names only the topics whose queues override a setting", () => {
  const overrides = { "proglog.rate.max": "5", "proglog.order.by.key": "true" };
  const topics = [{ topic: "a", overrides: {} }, { topic: "b", overrides }];
  assertText("the overrides of one queue", describeOverrides({ topics }));
});

Deno.test("trackReaders() does not compare a lag with one that was unknown", () => {
  const track = (previous, topics) =>
    trackReaders(
      previous,
      toReaders({
        groups: [{ name: "billing", state: "Empty", topics }],
        cursors: [],
      }, ""),
    );
  const restored = [{ topic: "orders", lag: createLag({ records: 2 }) }];
  assert.deepEqual(track(track([], []), restored)[0].recentLags, [2]);
});
