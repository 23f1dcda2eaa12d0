/** Tests the planning, execution and verification of compaction against a model. */
import assert from "node:assert/strict";
import {
  appendRange,
  NO_PROGRESS,
} from "../../../core/pack/compaction/progress.ts";
import { isLost } from "../../../core/pack/manifest.ts";
import { salvagePacks } from "../../../core/pack/salvage.ts";
import {
  awaitsCompaction,
  planCompaction,
} from "../../../core/replica/packs/compaction_planner.ts";
import type { LogId } from "../../../core/ids.ts";
import { fc } from "../../support/property.ts";
import { scale } from "../../support/scale.ts";
import {
  CompactedLogs,
  findCollidingKeys,
  LIMITS,
} from "./support/compacted_logs.ts";

const COLLIDING_KEYS = findCollidingKeys(1);
const KEYS = ["", ...COLLIDING_KEYS, ..."abcdefghijkl", "long".repeat(40)];

interface Step {
  kind: string;
  logId?: number;
  pairs?: unknown[];
  count?: number;
}

const logId = fc.constantFrom(1, 1, 1, 2, 3);
const pair = fc.tuple(
  fc.constantFrom(...KEYS),
  fc.option(fc.nat(999).map(String), { freq: 4 }),
);
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("append"),
      logId,
      pairs: fc.array(pair, { minLength: 1, maxLength: 12 }),
    }),
  },
  {
    weight: 9,
    arbitrary: fc.record({
      kind: fc.constantFrom(
        "pack",
        "erase",
        "compact",
        "compact",
        "compact",
        "wait",
        "wait",
        "merge",
        "install",
      ),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("trim"),
      logId,
      count: fc.nat(9),
    }),
  },
);

/** Returns the state of a node that has the current manifest. */
function snapshot({ manifest, packedRunCount }) {
  return { manifest, packedRunCount };
}

/**
 * Runs a job, checks each record that it removes, and resolves to whether a job
 * was due. `firstJobMs` holds the earliest time at which a job saw each record.
 */
async function compactAndCheck(logs, firstJobMs) {
  const { lagMs, tombstoneAgeMs } = logs.settings;
  const previous = snapshot(logs);
  const before = new Map();
  for (const id of logs.appended.keys()) {
    before.set(id, await logs.readPacked(id));
  }
  if (!await logs.compact()) return false;
  await logs.check(previous);
  for (const [id, records] of before) {
    const after = await logs.readPacked(id);
    const offsets = new Set(after.map(({ offset }) => offset));
    assert.deepEqual(
      after,
      records.filter(({ offset }) => offsets.has(offset)),
    );
    assert.deepEqual(after.at(-1), records.at(-1));
    const old = records.filter(({ timeMs }) => timeMs <= logs.nowMs - lagMs);
    for (const { offset } of old) {
      if (!firstJobMs.has(`${id} ${offset}`)) {
        firstJobMs.set(`${id} ${offset}`, logs.nowMs);
      }
    }
    for (const record of records.filter(({ offset }) => !offsets.has(offset))) {
      const { key, offset, value } = record;
      assert.ok(key !== "" && old.includes(record));
      if (old.some((other) => other.key === key && other.offset > offset)) {
        continue;
      }
      assert.equal(value, null, `offset ${offset} of log ${id} was lost`);
      assert.ok(
        firstJobMs.get(`${id} ${offset}`) + tombstoneAgeMs <= logs.nowMs,
      );
      assert.ok(
        !after.some((other) => other.key === key && other.offset < offset),
      );
      assert.equal(previous.manifest.logs.get(id).compaction.pass, undefined);
    }
  }
  return true;
}

async function compactAll(logs, firstJobMs = new Map()) {
  for (let count = 0; await compactAndCheck(logs, firstJobMs); count++) {
    assert.ok(count < 500, "compaction does not end");
  }
}

Deno.test("compaction distinguishes keys that have the same hash", async () => {
  const logs = new CompactedLogs();
  logs.append(1, COLLIDING_KEYS.map((key) => [key, "value"]));
  await logs.erase();
  await compactAll(logs);
  assert.deepEqual(await logs.readPacked(1), logs.appended.get(1));
});

Deno.test("an unpacked record supersedes nothing", async () => {
  const logs = new CompactedLogs();
  logs.append(1, [["a", "1"], ["a", "2"], ["b", "1"]]);
  await logs.erase();
  logs.append(1, [["a", "3"]]);
  await compactAll(logs);
  assert.deepEqual((await logs.readPacked(1)).map(({ offset }) => offset), [
    1,
    2,
  ]);
});

Deno.test("a tombstone expires its age after it was first compacted", async () => {
  const logs = new CompactedLogs({ tombstoneAgeMs: 100 });
  logs.append(1, [["a", "1"], ["a", null], ["b", "1"]]);
  logs.nowMs += 1_000;
  for (const [waitMs, count] of [[0, 2], [99, 3], [1, 3]] as const) {
    logs.nowMs += waitMs;
    await logs.erase();
    await compactAll(logs, new Map([["1 1", 2_000]]));
    assert.equal((await logs.readPacked(1)).length, count);
    logs.append(1, [[`key ${waitMs}`, "1"]]);
  }
});

Deno.test("a job that resumes a pass keeps expired tombstones", async () => {
  const logs = new CompactedLogs({ limits: { ...LIMITS, sortBytes: 8_000 } });
  const pairs = Array.from(
    { length: 60 },
    (_, n) => [`key ${n}`, "x".repeat(20)],
  );
  logs.append(1, [...pairs, ["deleted", null], ["last", ""]]);
  const firstJobMs = new Map();
  await logs.erase();
  await compactAll(logs, firstJobMs);
  logs.append(1, pairs);
  await logs.erase();
  await compactAndCheck(logs, firstJobMs);
  assert.ok(
    logs.manifest.logs.get(1 as LogId)!.compaction!.pass!.fromOffset < 60,
  );
  logs.nowMs += 100;
  await compactAll(logs, firstJobMs);
  assert.equal((await logs.readPacked(1)).length, 61);
});

Deno.test("compaction leaves no removed record in a shared pack", async () => {
  const logs = new CompactedLogs();
  logs.append(1, [["a", "secret"], ["a", "public"]]);
  logs.append(2, [["a", "other"]]);
  await logs.erase();
  assert.equal(await awaitsCompaction(logs.state), true);
  await compactAll(logs);
  for (const name of logs.manifest.packs.keys()) {
    assert.ok(
      !new TextDecoder().decode(logs.objects.get(name)).includes("secret"),
    );
  }
  assert.deepEqual(await logs.readPacked(2), logs.appended.get(2));
});

Deno.test("planCompaction() waits until half of a log is new", async () => {
  const logs = new CompactedLogs({ limits: { ...LIMITS, sortBytes: 8_000 } });
  const append = async (count) => {
    for (let n = 0; n < count; n++) {
      logs.append(1, [[`key ${n + 10}`, "value"]]);
    }
    await logs.pack();
    return (await planCompaction(logs.state)).tasks.length;
  };
  assert.equal(await append(2), 0);
  assert.equal(await append(20), 1);
  await compactAll(logs);
  assert.equal(await append(18), 0);
  assert.equal(await append(3), 1);
});

Deno.test("planCompaction() skips logs with damaged packs or holes", async () => {
  const logs = new CompactedLogs();
  logs.append(1, [["a", "1"], ["a", "2"]]);
  await logs.pack();
  logs.damaged.add([...logs.manifest.packs.keys()][0]!);
  for (const id of [2, 2, 3]) logs.append(id, [["a", "1"], ["a", "2"]]);
  logs.packedRunCount += 1;
  await logs.erase();
  const { tasks } = await planCompaction(logs.state);
  assert.deepEqual(tasks.map(({ logId }) => logId), [3]);
  await compactAll(logs);
  assert.equal(await awaitsCompaction(logs.state), true);
});

Deno.test("appendRange() bounds the ranges, and lets no tombstone expire early", () => {
  let ranges = [];
  for (let n = 0; n < 100; n++) {
    ranges = appendRange(ranges, {
      fromOffset: n,
      endOffset: n + 1,
      compactedAtMs: n,
    });
  }
  assert.equal(ranges.length, 16);
  assert.equal(ranges[0].compactedAtMs, 0);
  for (
    const [n, { fromOffset, endOffset, compactedAtMs }] of ranges.entries()
  ) {
    assert.equal(fromOffset, ranges[n - 1]?.endOffset ?? 0);
    assert.equal(compactedAtMs, endOffset - 1);
  }
});

const [FIRST_KEY, SECOND_KEY] = COLLIDING_KEYS;
const PAIRS = [
  ["a", "1"],
  ["b", "1"],
  ["", "1"],
  ["a", "2"],
  ["b", null],
  [FIRST_KEY, "1"],
  [SECOND_KEY, "1"],
  ["last", "1"],
];
const VERIFICATION_CASES = [
  { name: "superseded records", lost: [0, 1], isValid: true },
  {
    name: "an expired tombstone and its older record",
    lost: [1, 4],
    expiredOffset: 5,
    isValid: true,
  },
  { name: "a tombstone that has not expired", lost: [1, 4], expiredOffset: 4 },
  {
    name: "a tombstone whose older record survives",
    lost: [4],
    expiredOffset: 5,
  },
  { name: "the newest record of a key", lost: [3], expiredOffset: 5 },
  { name: "a key that only an unpacked record supersedes", lost: [0, 3] },
  { name: "a record without a key", lost: [2] },
  { name: "a key that shares its hash with a later one", lost: [5] },
  { name: "the last record", lost: [7] },
  { name: "the value of a survivor", lost: [0], change: { records: "value" } },
  { name: "the time of a survivor", lost: [0], change: { appendTimeMs: 5 } },
];

for (
  const { name, lost, expiredOffset = 0, change, isValid } of VERIFICATION_CASES
) {
  Deno.test(`checkCoverage() ${isValid ? "accepts" : "rejects"} the loss of ${name}`, async () => {
    // The node has the records in its packs, in its segments, or in both.
    for (const packedCount of [8, 0, 3]) {
      const logs = new CompactedLogs();
      for (const pair of PAIRS.slice(0, packedCount)) logs.append(1, [pair]);
      await logs.pack();
      const node = snapshot(logs);
      for (const pair of PAIRS.slice(packedCount)) logs.append(1, [pair]);
      await logs.pack();
      logs.append(1, [["a", "3"]]);
      const next = await logs.build(async ({ writer, manifest }) => {
        let fromOffset = 0;
        for (const [offset, [key, value]] of PAIRS.entries()) {
          if (lost.includes(offset)) continue;
          const isChanged = offset === 3 && change !== undefined;
          const run = logs.createRun(1, offset, [[
            key,
            isChanged && change.records ? "9" : value,
          ]]);
          if (isChanged) {
            run.appendTimeMs = change.appendTimeMs ?? run.appendTimeMs;
          }
          await writer.write([{ ...run, fromOffset }]);
          fromOffset = offset + 1;
        }
        return {
          removed: new Set(manifest.logs.get(1).extents),
          compactions: new Map([[1, { ...NO_PROGRESS, expiredOffset }]]),
        };
      });
      const error = {
        code: "corrupt",
        details: { kind: "manifest_incomplete" },
      };
      if (!isValid) await assert.rejects(logs.check(node, next), error);
      else {
        await logs.check(node, next);
        logs.logs.mayHaveGaps = () => false;
        await assert.rejects(logs.check(node, next), error);
      }
    }
  });
}

// This test comes last, because it takes long to shrink a failure.
Deno.test("checkCoverage() finds a superseding record before a range of lost records", async () => {
  const logs = new CompactedLogs();
  for (const pair of [["a", "1"], ["a", "2"], ["b", "1"]]) {
    logs.append(1, [pair]);
    await logs.pack();
  }
  const [first, , last] = logs.manifest.logs.get(1).extents;
  logs.objects.delete(last.pack.name);
  logs.manifest = await logs.build((context) =>
    salvagePacks({
      packs: new Set([last.pack]),
      getReaders: () => [],
      nextName: () => "000000000001-000000ff-00000000",
    }, context)
  );
  const next = await logs.build(async ({ writer, manifest }) => {
    const run = logs.createRun(1, 1, [["a", "2"]]);
    await writer.write([{ ...run, fromOffset: first.fromOffset }]);
    return { removed: new Set([...manifest.logs.get(1).extents].slice(0, 2)) };
  });
  await logs.check(snapshot(logs), next);
  assert.ok(isLost(next.findExtent(1, 2)));
});

Deno.test("compaction removes exactly the superseded records and expired tombstones", async () => {
  const settings = fc.record({
    lagMs: fc.constantFrom(0, 0, 90),
    tombstoneAgeMs: fc.constantFrom(0, 100),
  });
  const steps = fc.array(step, { maxLength: 70, size: "max" });
  await fc.assert(
    fc.property(
      settings,
      steps,
      fc.boolean(),
      fc.constantFrom(1, 8),
      fc.array(fc.constantFrom(Infinity, Infinity, 0, 500), { minLength: 1 }),
      async (settings, steps: Step[], hasKeyTables, jobGrowthMax, spaces) => {
        const logs = new CompactedLogs(settings);
        logs.jobGrowthMax = jobGrowthMax;
        const firstJobMs = new Map();
        let follower = snapshot(logs);
        for (
          const [n, { kind, logId = 0, pairs, count = 0 }] of steps.entries()
        ) {
          logs.scratch.disk.setFreeBytes(spaces[n % spaces.length]!);
          logs.hasKeyTables = hasKeyTables || kind !== "pack";
          if (kind === "append") logs.append(logId, pairs);
          else if (kind === "wait") logs.nowMs += 60;
          else if (kind === "compact") {
            await compactAndCheck(
              logs,
              firstJobMs,
            );
          } else if (kind === "trim") {
            const endOffset = logs.appended.get(logId)?.length ?? 0;
            logs.startOffsets.set(
              logId,
              Math.min(endOffset, logs.logs.startOffset(logId) + count),
            );
          } else if (kind === "install") {
            await logs.check(follower);
            follower = snapshot(logs);
          } else await logs[kind]();
        }
        logs.hasKeyTables = true;
        await logs.erase();
        await compactAll(logs, firstJobMs);
        assert.equal(await awaitsCompaction(logs.state), false);
        for (let n = 0; n < 2; n++) {
          logs.nowMs += 100;
          await compactAll(logs, firstJobMs);
        }
        await logs.check(follower);
        for (const [id, records] of logs.appended) {
          const expected = records.filter(({ key, value, offset }) =>
            offset >= logs.logs.startOffset(id) &&
            (key === "" || offset === records.length - 1 ||
              (value !== null &&
                records.findLast((other) => other.key === key).offset ===
                  offset))
          );
          assert.deepEqual(await logs.readPacked(id), expected);
        }
      },
    ),
    { numRuns: scale({ small: 20, full: 60 }) },
  );
});
