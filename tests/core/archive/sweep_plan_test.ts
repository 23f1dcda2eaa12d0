/** Tests each rule by which `planSweep` keeps an object, or refuses to plan. */
import assert from "node:assert/strict";
import { Catalog } from "../../../core/archive/catalog.ts";
import { receiptKey } from "../../../core/archive/objects.ts";
import { planSweep } from "../../../core/archive/sweep.ts";
import { ProglogError } from "../../../core/errors.ts";
import { NO_PAUSE } from "../../../core/pack/run.ts";
import { packName, point, PREFIX, tail } from "./listed_objects.ts";

const NOW_MS = 10_000;

/**
 * Returns the phases of a sweep. `manifests` has the names of the packs of each
 * manifest, or the error of reading it. By default, no history is kept.
 */
async function plan({
  points,
  anchor = points.at(-1),
  tails = [],
  receipts = [],
  manifests = {},
  packs = [],
  ...overrides
}) {
  const listing = {
    points,
    tails,
    receipts: new Map(receipts.map((object) => [object.key, object])),
  };
  const folders = { manifests: Object.keys(manifests), parts: [], packs };
  const needed = new Map();
  const { phases } = await planSweep({
    clusterId: PREFIX,
    survey: {
      listing,
      chains: Catalog.fromListing(listing),
      lacksManifest: (name) => name !== "" && !(name in manifests),
      objects: {
        list: (prefix) =>
          folders[prefix.split("/")[1]].map((name) => ({ key: prefix + name })),
      },
    },
    references: {
      read: (_store, name) => {
        if (manifests[name] instanceof Error) {
          return Promise.reject(manifests[name]);
        }
        const keys = manifests[name].map((pack) => `packs/${pack}`);
        for (const key of [`manifests/${name}`, ...keys]) {
          needed.set(`${PREFIX}/${key}`, { lastManifest: name });
        }
        return Promise.resolve();
      },
      get: (key) => needed.get(key),
    },
    anchor,
    publishedName: anchor.manifestName,
    term: 1,
    nowMs: NOW_MS,
    keepMs: 0,
    pause: NO_PAUSE,
    ...overrides,
  });
  return phases.flat();
}

function keysOf(...objects) {
  return objects.map(({ key }) => key);
}

const REFUSALS = {
  "is not in the archive": [
    { points: [point(5)], anchor: point(9) },
    /lacks first\/bases\//,
  ],
  "has the wrong size": [
    {
      points: [point(5), point(9)],
      receipts: [{ ...point(9), sizeBytes: 101 }],
    },
    /lacks first\/bases\//,
  ],
  "lacks its last entry": [
    { points: [point(5), point(9, { validIndex: 12 })], tails: [tail(6, 11)] },
    /lacks entry 12$/,
  ],
  "lacks an entry before its last": [
    {
      points: [point(9, { validIndex: 12 })],
      tails: [tail(10, 10), tail(12, 12)],
    },
    /lacks entry 11$/,
  ],
  "lacks its manifest": [
    { points: [point(5), point(9, { manifestName: packName(1, 1) })] },
    /lacks manifest 0+1-0+1-/,
  ],
};

for (const [name, [input, message]] of Object.entries(REFUSALS)) {
  Deno.test(`planSweep() refuses if the anchor ${name}`, async () => {
    await assert.rejects(plan(input), { code: "corrupt", message });
  });
}

Deno.test("planSweep() deletes receipts, then restore points, then entries", async () => {
  const [old, expired] = [point(0), tail(1, 9)];
  const keys = await plan({
    points: [old, point(9, { validIndex: 12 })],
    tails: [expired, tail(10, 12)],
    receipts: [old, expired, tail(10, 12)],
  });
  assert.deepEqual(keys, [
    ...[old, expired].map(receiptKey),
    ...keysOf(old, expired),
  ]);
});

Deno.test("planSweep() keeps the restore points after the anchor, complete or not", async () => {
  const [old, anchor] = [point(1), point(5)];
  const later = [point(7), point(9, { manifestName: packName(1, 1) })];
  const keys = await plan({ points: [old, anchor, ...later], anchor });
  assert.deepEqual(keys, keysOf(old));
});

Deno.test("planSweep() keeps the newest restore point that is at least keepMs old", async () => {
  const points = [1_000, 2_000, 3_000].map((timeMs, n) => point(n, { timeMs }));
  const sweep = (keepMs: number) => plan({ points, keepMs });
  assert.deepEqual(await sweep(NOW_MS - 1_999), []);
  assert.deepEqual(await sweep(NOW_MS - 2_000), keysOf(points[0]));
});

Deno.test("planSweep() does not date its history by a restore point from the future", async () => {
  const dated = (timeMs: number) => [point(1), point(2, { timeMs })];
  assert.deepEqual(await plan({ points: dated(NOW_MS + 1) }), []);
  assert.deepEqual(await plan({ points: dated(NOW_MS) }), keysOf(point(1)));
  const points = [...dated(NOW_MS + 1), point(3)];
  assert.deepEqual(await plan({ points }), keysOf(points[0], points[1]));
});

Deno.test("planSweep() does not date its history by a restore point from a clock that was behind", async () => {
  const points = [8_000, 1_000, 9_000].map((timeMs, n) => point(n, { timeMs }));
  assert.deepEqual(await plan({ points, keepMs: 5_000 }), []);
});

Deno.test("planSweep() deletes a copy of entries only if other objects hold all of them", async () => {
  const [whole, copy, sameEnd] = [tail(6, 9), tail(7, 8), tail(8, 9)];
  const tails = [whole, copy, sameEnd, tail(20, 21)];
  const keys = await plan({ points: [point(5)], tails });
  assert.deepEqual(keys, keysOf(copy, sameEnd));
});

Deno.test("planSweep() keeps what the manifests from the oldest kept one on need", async () => {
  const [p1, m1, p2, m2, p3, m3, unused, m4] = [1, 2, 3, 4, 5, 6, 7, 8]
    .map((count) => packName(1, count));
  const keys = await plan({
    points: [point(5, { manifestName: m2 })],
    manifests: { [m1]: [p1], [m2]: [p2], [m3]: [p3], [m4]: [] },
    packs: [p1, p2, p3, unused],
    publishedName: m4,
    term: 2,
  });
  assert.deepEqual(keys, [
    `${PREFIX}/manifests/${m1}`,
    `${PREFIX}/packs/${p1}`,
    `${PREFIX}/packs/${unused}`,
  ]);
});

Deno.test("planSweep() keeps the packs that may still be published, and foreign objects", async () => {
  const published = packName(1, 1);
  const [abandoned, running] = [packName(1, 2), packName(2, 1)];
  const keys = await plan({
    points: [point(5, { manifestName: published })],
    manifests: { [published]: [], "0": [], [packName(1, 3)]: [abandoned] },
    packs: [abandoned, running, packName(3, 1), "0", "notes.txt"],
    term: 2,
  });
  assert.deepEqual(keys, [
    `${PREFIX}/manifests/${packName(1, 3)}`,
    `${PREFIX}/packs/${abandoned}`,
  ]);
});

Deno.test("planSweep() fails if a manifest is unreachable, but not if it is damaged", async () => {
  const [m1, m2, m3] = [1, 2, 3].map((count) => packName(1, count));
  const sweep = (code) =>
    plan({
      points: [point(5, { manifestName: m1 })],
      manifests: { [m1]: [], [m2]: new ProglogError(code, "Failed"), [m3]: [] },
      publishedName: m3,
    });
  await assert.rejects(sweep("unavailable"), { code: "unavailable" });
  assert.deepEqual(await sweep("corrupt"), [`${PREFIX}/manifests/${m2}`]);
});
