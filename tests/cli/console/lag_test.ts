/** Tests the console's rules for lag: risk, trend, and the merging of cursors. */
import assert from "node:assert/strict";
import {
  addUnknownLag,
  findGroupLink,
  mergeCursors,
} from "../../../cli/console/ui/cursor_list.ts";
import {
  describeOverrides,
  describeState,
  trackGroups,
} from "../../../cli/console/ui/group_list.ts";
import {
  describeLoss,
  findTrend,
  sumGroupLags,
  sumLags,
} from "../../../cli/console/ui/lag.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";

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
      "no risk",
    ],
    "seconds of a short retention": [
      { ageMs: 5_000, timeToLossMs: 10 * MINUTE_MS },
      "quiet",
      "no risk",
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

Deno.test("mergeCursors() returns one set for a group or a reader of a topic, the most urgent first", () => {
  const cursor = (name: string, log: string, lagRecords: number, lost = 0) => ({
    name,
    log,
    lagRecords: `${lagRecords}`,
    lagBytes: "0",
    lagMs: "0",
    lostRecords: `${lost}`,
  });
  const sets = mergeCursors([
    cursor("kafka/billing", "orders", 1),
    cursor("kafka/billing", "orders/1", 2),
    cursor("kafka/billing", "payments", 4),
    cursor("export", "orders", 10),
    cursor("export", "orders/1", 20),
    cursor("export", "orders/eu", 0, 1),
  ] as never);
  assert.deepEqual(
    sets.map(({ name, cursors, lag }) => [name, cursors.length, lag.records]),
    [["export", 1, 0], ["export", 2, 30], ["kafka/billing", 3, 7]],
  );
});

Deno.test("findGroupLink() links to a group only if the cursor's name has its ID", () => {
  assert.equal(findGroupLink("kafka/billing"), "#groups/billing");
  assert.equal(findGroupLink("kafka/escaped/_a_20b"), "#groups");
  assert.equal(findGroupLink("billing"), undefined);
});

Deno.test("trackGroups() keeps the newest samples of the lag in the selected topic", () => {
  let tracked: ReturnType<typeof trackGroups> = [];
  for (const records of [1, 2, 3]) {
    const topics = [
      { topic: "orders", lag: createLag({ records }) },
      { topic: "payments", lag: createLag({ records: 100 }) },
    ];
    const options = { topic: "orders", atMs: records * 1_000, samplesMax: 2 };
    tracked = trackGroups(
      tracked,
      [{ name: "billing", topics }] as never,
      options,
    );
  }
  assert.deepEqual(tracked[0]?.samples, [{ atMs: 2_000, records: 2 }, {
    atMs: 3_000,
    records: 3,
  }]);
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
  assert.deepEqual(describe(), ["warn", "unknown"], "an older agent");
  assert.deepEqual(describeLoss(sumGroupLags([])), ["warn", "unknown"]);
});

Deno.test("addUnknownLag() marks the cursors of groups that may lack a commit", () => {
  const sets = ["reader", "kafka/a", "kafka/b", "kafka/escaped/_c_20d"].map((
    name,
  ) => ({ name, lag: sumLags([]) }));
  const findUnknown = (counts?: Record<string, number>) => {
    const groups = counts &&
      Object.entries(counts).map(([name, uncommittedCount]) => ({
        group: { name },
        lag: sumGroupLags([{ uncommittedCount }]),
      }));
    return addUnknownLag(sets as never, groups as never).filter(({ lag }) =>
      lag.unknown
    ).map(({ name }) => name);
  };
  assert.deepEqual(findUnknown({ a: 1, b: 0, "c d": 0 }), ["kafka/a"]);
  assert.deepEqual(findUnknown({ a: 0, b: 0, "c d": 1 }), [sets[3]!.name]);
  assert.equal(findUnknown().length, 3);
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
  assert.deepEqual(describeOverrides({ topics }), [
    "The queue of b overrides the group's settings with proglog.order.by.key=true, proglog.rate.max=5.",
  ]);
});
