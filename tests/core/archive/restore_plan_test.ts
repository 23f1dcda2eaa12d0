/** Tests which objects and entries a restore uses, and each of its refusals to plan. */
import assert from "node:assert/strict";
import { Catalog } from "../../../core/archive/catalog.ts";
import { notRestorableError } from "../../../core/archive/restore_errors.ts";
import { planRestore, RestoreCut } from "../../../core/archive/restore_plan.ts";
import { CLOCK_SKEW_MAX_MS as SKEW_MS } from "../../../core/log/read/time_search.ts";
import { errorWith } from "../../support/errors.ts";
import { point, tail } from "./listed_objects.ts";

/** A time that is far from 0 and from the present. */
const T = 10 * SKEW_MS;
const NOW_MS = 2 * T;

const LATEST = { kind: "latest" };
const atEntry = (index: number) => ({ kind: "entry", index });
const atTime = (toMs: number) => ({ kind: "time", toMs, nowMs: NOW_MS });

/** Cuts the entries 1, 2, ... that have these times, and returns the result. */
function cut(target, timesMs: number[], validIndex = 0) {
  const plan = { point: point(0, { validIndex, timeMs: T }), tails: [] };
  const restoreCut = new RestoreCut(plan, target);
  const selected = restoreCut.select(
    timesMs.map((appendTimeMs, n) => ({ index: n + 1, appendTimeMs })),
  );
  const end = restoreCut.finish();
  assert.equal(selected.length, end.lastIndex);
  return end;
}

Deno.test("RestoreCut includes the entries up to validIndex, whatever their times", () => {
  assert.equal(cut(atTime(T), [T + 5, T + 5, T + 5], 2).lastIndex, 2);
});

Deno.test("RestoreCut stops at the target entry, or before the first later time", () => {
  const times = [T, T + 1, T + 2, T + 1];
  assert.deepEqual(cut(atEntry(2), times), { lastIndex: 2, timeMs: T + 1 });
  assert.deepEqual(cut(atTime(T + 1), times), { lastIndex: 2, timeMs: T + 1 });
  assert.equal(cut(LATEST, times).lastIndex, 4);
});

Deno.test("RestoreCut takes no time from an entry that has none", () => {
  assert.deepEqual(cut(atTime(T + 1), [T + 1, 0, T + 2, 0]), {
    lastIndex: 2,
    timeMs: T + 1,
  });
});

Deno.test("RestoreCut refuses a time if a later entry is clearly earlier", () => {
  assert.equal(cut(atTime(T), [T, T + 1, T - SKEW_MS + 1]).lastIndex, 1);
  assert.throws(
    () => cut(atTime(T), [T, T + 1, T - SKEW_MS]),
    errorWith({
      code: "conflict",
      details: { kind: "restore_ambiguous" },
      message: /entry 1 .* entry 3$/,
    }),
  );
  assert.throws(
    () => cut(atTime(T), [T, T + 1, T - SKEW_MS, T, T + 1]),
    errorWith({
      code: "conflict",
      details: { kind: "restore_ambiguous" },
      message: /entry 1 .* entry 4$/,
    }),
  );
});

Deno.test("RestoreCut refuses a time that ends among entries from a wrong clock", () => {
  for (const wrongMs of [T - SKEW_MS - 1, NOW_MS + SKEW_MS + 1]) {
    assert.throws(() => cut(atTime(T), [T, wrongMs]), { code: "conflict" });
    assert.equal(cut(atTime(T), [T, wrongMs, T]).lastIndex, 3);
  }
  assert.equal(cut(atTime(T), [T, T - SKEW_MS]).lastIndex, 2);
  assert.equal(cut(atTime(T), [T, NOW_MS + SKEW_MS]).lastIndex, 1);
});

Deno.test("planRestore() uses the newest restore point that is valid at an entry", () => {
  const points = [point(0), point(3, { validIndex: 5 })];
  const tails = [tail(1, 3), tail(4, 4), tail(5, 6)];
  const plan = (index) =>
    planRestore(new Catalog(points, tails), atEntry(index));
  assert.deepEqual(plan(4), { point: points[0], tails: tails.slice(0, 2) });
  assert.deepEqual(plan(5), { point: points[1], tails: tails.slice(1) });
  assert.equal(plan(7), undefined);
});

Deno.test("planRestore() does not use a restore point that follows a later entry", () => {
  // The second point was taken by a leader whose clock was behind.
  const points = [point(0, { timeMs: T }), point(2, { timeMs: T })];
  const catalog = new Catalog(points, [tail(1, 2, T + 5)]);
  assert.equal(planRestore(catalog, atTime(T + 1)).point, points[0]);
});

Deno.test("planRestore() reads later objects only if their times may contradict the target", () => {
  const read = (...timesMs: number[]) => {
    const tails = timesMs.map((timeMs, n) => tail(n + 1, n + 1, timeMs));
    const catalog = new Catalog([point(0, { timeMs: T })], tails);
    return planRestore(catalog, atTime(T)).tails.map((t) => t.lastIndex);
  };
  const lateMs = T + 2 * SKEW_MS;
  assert.deepEqual(read(T, lateMs, lateMs - SKEW_MS), [1, 2]);
  assert.deepEqual(read(T, lateMs, lateMs - SKEW_MS - 1), [1, 2, 3]);
  assert.deepEqual(read(T, NOW_MS + SKEW_MS + 1, NOW_MS + SKEW_MS), [1, 2, 3]);
  assert.deepEqual(read(T, T + 1, T, T + 1, T + 1), [1, 2, 3, 4]);
});

/** An archive that restores the entries 2 to 4 and 8 to 9, and lacks 5 and 10. */
const WITH_HOLES = new Catalog(
  [point(2, { timeMs: T }), point(8, { timeMs: T + 30 })],
  [tail(3, 4, T + 10), tail(6, 8, T + 30), tail(9, 9, T + 40)],
  10,
);

const REFUSALS = [
  [
    "an empty archive",
    new Catalog([], []),
    LATEST,
    "not_found",
    /no restore point; nothing/,
  ],
  [
    "a point without its entries",
    new Catalog([point(0, { validIndex: 2 })], [tail(1, 1)]),
    LATEST,
    "not_found",
    /lacks the entries .*; nothing/,
  ],
  [
    "a lost last entry",
    WITH_HOLES,
    LATEST,
    "corrupt",
    /lacks entry 10; any time/,
  ],
  [
    "an entry before the first point",
    WITH_HOLES,
    atEntry(1),
    "not_found",
    /does not reach back/,
  ],
  [
    "an entry after a hole",
    WITH_HOLES,
    atEntry(7),
    "corrupt",
    /lacks entry 5;/,
  ],
  [
    "a time before the first point",
    WITH_HOLES,
    atTime(T - 1),
    "not_found",
    /does not reach back/,
  ],
  ["a time in a hole", WITH_HOLES, atTime(T + 11), "corrupt", /lacks entry 5;/],
  [
    "a time after a lost last entry",
    WITH_HOLES,
    atTime(T + 41),
    "corrupt",
    /lacks entry 10;/,
  ],
];

for (const [name, catalog, target, code, message] of REFUSALS) {
  Deno.test(`planRestore() has no plan for ${name}, and the error says why`, () => {
    assert.equal(planRestore(catalog, target), undefined);
    const survey = {
      chains: catalog,
      restorable: catalog,
      listing: catalog,
      defects: [],
    };
    const error = notRestorableError(survey, target, NOW_MS);
    assert.equal(error.code, code);
    assert.match(error.message, message);
    assert.equal(
      error.details.kind,
      catalog === WITH_HOLES ? "restore_time" : "restore_nothing",
    );
  });
}

Deno.test("planRestore() reaches the last entry and the last time before a hole", () => {
  for (const target of [atEntry(2), atEntry(4), atTime(T), atTime(T + 10)]) {
    assert.equal(planRestore(WITH_HOLES, target).point.baseIndex, 2);
  }
});
