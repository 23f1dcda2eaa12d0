/** Tests that packs return what was written, through packing, trims and rewrites. */
import assert from "node:assert/strict";
import { isCold, whenWarm } from "../../../core/cold_read.ts";
import { type LogId, offset } from "../../../core/ids.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { replaceAborted } from "../../../core/pack/abort_marker.ts";
import { READ_RUNS_MAX } from "../../../core/pack/batch_builder.ts";
import {
  decodeManifest,
  encodeManifest,
} from "../../../core/pack/manifest_codec.ts";
import {
  findNewestPacked,
  findPackedOffsetAtTime,
} from "../../../core/pack/pack_search.ts";
import { planRewrite } from "../../../core/pack/planner.ts";
import { rewritePacks } from "../../../core/pack/rewrite.ts";
import { getSourceBytes, NO_PAUSE, type Run } from "../../../core/pack/run.ts";
import { readVisible } from "../../../core/replica/reads/visible_read.ts";
import { fc } from "../../support/property.ts";
import { createRun, LIMITS, PackFixture } from "./support/pack_fixture.ts";

const LOG = 1 as LogId;
const ALL = { fromOffset: 0, endOffset: Infinity };

/** Returns the offset, value and append time of each packed record from `from` on. */
async function readAll(
  fixture,
  logId,
  { from = 0, bytesMax = 300, reader = fixture.createReader() } = {},
) {
  const records: [number, string, number][] = [];
  for (let next = from; next < fixture.manifest.getEndOffset(logId);) {
    const extent = fixture.manifest.findExtent(logId, next);
    const request = {
      offset: offset(next),
      endOffset: offset(Infinity),
      bytesMax,
      headroomBytes: 3,
      appendTimes: "all",
      gaps: "span",
    };
    const batch = await whenWarm<ReturnType<typeof reader.read>>(() =>
      reader.read(extent, request)
    );
    let timeMs = batch.appendTimeMs;
    for (
      const [n, { value }] of decodeRecords(batch.buffer.subarray(3)).entries()
    ) {
      timeMs =
        batch.laterTimes.find(({ first }) => first === n)?.appendTimeMs ??
          timeMs;
      next = batch.baseOffset + (batch.offsetDeltas?.[n] ?? n) + 1;
      records.push([next - 1, new TextDecoder().decode(value), timeMs]);
    }
  }
  return records;
}

/** Runs rewrites until none is due. */
async function rewriteAll(fixture: PackFixture, erasureIndex: number) {
  const { starts } = fixture;
  for (let round = 0; round < 1_000; round++) {
    const usages = await fixture.usage.update(fixture.manifest, {
      starts,
      pause: NO_PAUSE,
    });
    const plan = await planRewrite({
      usages,
      damaged: new Set(),
      pause: NO_PAUSE,
      home: "",
      erasureIndex,
      isLowOnSpace: false,
      jobBytes: LIMITS.jobBytes,
      limits: LIMITS,
    });
    if (plan === undefined) return;
    const context = {
      manifest: fixture.manifest,
      starts,
      reader: fixture.createReader(),
      pause: NO_PAUSE,
    };
    fixture.manifest = await fixture.build(
      (writer) => rewritePacks(plan.packs, { ...context, writer }),
      plan.level,
    );
  }
  assert.fail("The rewrites do not end");
}

const ENTRY = fc.record({
  logId: fc.integer({ min: 1, max: 6 }),
  skipCount: fc.constantFrom(0, 0, 0, 0, 1, 1_000),
  values: fc.array(fc.string({ maxLength: 300, size: "medium" }), {
    minLength: 1,
    maxLength: 6,
  }),
  timeMs: fc.integer({ min: 0, max: 2_000 }),
});
const JOB = fc.record({
  entries: fc.array(ENTRY, { maxLength: 30 }),
  trim: fc.record({
    logId: fc.integer({ min: 1, max: 6 }),
    fraction: fc.constantFrom(0, 0.3, 1),
  }),
  erases: fc.boolean(),
});

Deno.test("PackReader.read() returns the live records after any sequence of jobs", async () => {
  await fc.assert(
    fc.property(
      fc.array(JOB, { maxLength: 9 }),
      fc.integer({ min: 1, max: 900 }),
      async (jobs, bytesMax) => {
        const fixture = new PackFixture();
        const model = new Map<number, [number, string, number][]>();
        const getEnd = (logId) => (model.get(logId)?.at(-1)?.[0] ?? -1) + 1;
        for (const { entries, trim, erases } of jobs) {
          await fixture.pack(
            entries.map(({ logId, skipCount, values, timeMs }) => {
              const fromOffset = getEnd(logId);
              const base = fromOffset + skipCount;
              const added = values.map((
                value,
                n,
              ): [number, string, number] => [base + n, value, timeMs]);
              model.set(logId, [...model.get(logId) ?? [], ...added]);
              return { ...createRun(logId, base, values, timeMs), fromOffset };
            }),
          );
          const start = Math.floor(getEnd(trim.logId) * trim.fraction);
          fixture.startOffsets.set(
            trim.logId,
            Math.max(start, fixture.startOffsets.get(trim.logId) ?? 0),
          );
          await rewriteAll(fixture, erases ? fixture.manifest.index + 1 : 0);
          const bytes = await encodeManifest(fixture.manifest, NO_PAUSE);
          const decoded = await decodeManifest(bytes, {
            source: "test",
            pause: NO_PAUSE,
          });
          assert.deepEqual(decoded, fixture.manifest);
          fixture.manifest = decoded;
        }
        for (const [logId, records] of model) {
          const from = fixture.startOffsets.get(logId) ?? 0;
          const reader = fixture.createReader(bytesMax * 4);
          assert.deepEqual(
            await readAll(fixture, logId, { from, bytesMax, reader }),
            records.filter(([at]) => at >= from),
          );
        }
      },
    ),
    { numRuns: 40 },
  );
});

function createRuns(count: number, getTimeMs = (n: number) => 1_000 + n) {
  return Array.from(
    { length: count },
    (_, n) =>
      createRun(
        LOG,
        n,
        [`value ${n}`.padEnd(40, "abcdefg"[n % 7])],
        getTimeMs(n),
      ),
  );
}

Deno.test("PackReader.read() returns an error or the right records for every damaged byte", async () => {
  const fixture = new PackFixture();
  await fixture.pack(createRuns(12));
  const expected = await readAll(fixture, LOG);
  const [bytes] = fixture.objects.values();
  let errorCount = 0;
  for (let position = 0; position < bytes!.length; position++) {
    bytes![position] ^= 0x10;
    await readAll(fixture, LOG).then(
      (records) => assert.deepEqual(records, expected),
      (error) => {
        assert.equal(error.code, "corrupt");
        errorCount += 1;
      },
    );
    bytes![position] ^= 0x10;
  }
  // A reader needs neither the magic number nor the trailer.
  assert.equal(errorCount, bytes!.length - 12);
});

Deno.test("decodeManifest() rejects every damaged byte and every prefix", async () => {
  const fixture = new PackFixture();
  await fixture.pack(createRuns(12));
  const bytes = await encodeManifest(fixture.manifest, NO_PAUSE);
  const options = { source: "test", pause: NO_PAUSE };
  for (let position = 0; position < bytes.length; position++) {
    await assert.rejects(
      decodeManifest(bytes.with(position, bytes[position]! ^ 0x10), options),
      { name: "ProglogError" },
    );
    await assert.rejects(decodeManifest(bytes.subarray(0, position), options), {
      code: "corrupt",
    });
  }
});

Deno.test("PackReader.read() shares loads, and repeats a failed one after a while", async () => {
  const fixture = new PackFixture();
  await fixture.pack(createRuns(3));
  const objects = new Map(fixture.objects);
  const reader = fixture.createReader();
  fixture.objects.clear();
  const reads = Array.from(
    { length: 50 },
    () =>
      assert.rejects(readAll(fixture, LOG, { reader }), { code: "corrupt" }),
  );
  await Promise.all(reads);
  assert.equal(fixture.readCount, 1);
  for (const [name, bytes] of objects) fixture.objects.set(name, bytes);
  fixture.nowMs += 1_000;
  assert.equal((await readAll(fixture, LOG, { reader })).length, 3);
});

Deno.test("a sequential reader loads many blocks with each request", async () => {
  const fixture = new PackFixture({ ...LIMITS, packBytes: 1_000_000 });
  await fixture.pack(createRuns(2_000));
  assert.equal((await readAll(fixture, LOG)).length, 2_000);
  assert.ok(
    fixture.readCount < 60,
    `${fixture.readCount} requests for about 500 blocks`,
  );
});

/** Packs runs into blocks of 20 kB, and returns a function that reads them from the cache. */
async function packWarm(runs: readonly Run[]) {
  const fixture = new PackFixture({
    ...LIMITS,
    blockBytes: 20_000,
    packBytes: 1_000_000,
    sortBytes: 10_000_000,
  });
  await fixture.pack(runs);
  const reader = fixture.createReader(10_000_000);
  const records = await readAll(fixture, LOG, { reader, bytesMax: 1_000_000 });
  const read = (request) => {
    const batch = reader.read(fixture.manifest.findExtent(LOG, 0)!, {
      endOffset: Infinity,
      bytesMax: 1_000_000,
      headroomBytes: 0,
      gaps: "span",
      ...request,
    });
    assert.ok(!isCold(batch));
    return batch;
  };
  return { records, read };
}

for (
  const [name, step] of [["adjacent", 1], ["separated by gaps", 2]] as const
) {
  Deno.test(`PackReader.read() limits the number of runs that are ${name}`, async () => {
    const runs = Array.from({ length: 3 * READ_RUNS_MAX }, (_, n) => ({
      ...createRun(LOG, step * (n + 1) - 1, ["x"], 1_000 + n),
      fromOffset: step * n,
    }));
    const { records, read } = await packWarm(runs);
    assert.deepEqual(
      records,
      runs.map((run) => [run.baseOffset, "x", run.appendTimeMs]),
    );
    assert.equal(read({ offset: 0 }).count, READ_RUNS_MAX);
  });
}

Deno.test("PackReader.read() observes its range and its size within adjacent runs", async () => {
  const runs = Array.from(
    { length: 8 },
    (_, n) => createRun(LOG, 2 * n, ["a", "b"], 1_000 + (n >> 1)),
  );
  const recordBytes = runs[0]!.records.length / 2;
  const { read } = await packWarm(runs);
  for (let from = 0; from < 16; from++) {
    for (let count = 1; from + count <= 16; count++) {
      const laterTimes = [4, 8, 12]
        .filter((at) => from < at && at < from + count)
        .map((at) => ({ first: at - from, appendTimeMs: 1_000 + at / 4 }));
      const limits = [
        { endOffset: from + count },
        { bytesMax: count * recordBytes },
      ];
      for (const limit of limits) {
        const batch = read({ offset: from, appendTimes: "all", ...limit });
        assert.equal(batch.baseOffset, from);
        assert.equal(batch.count, count);
        assert.equal(batch.buffer.length, count * recordBytes);
        assert.deepEqual(batch.laterTimes, laterTimes);
      }
    }
  }
});

Deno.test("many tiny logs share a pack, and merging bounds their extents", async () => {
  const fixture = new PackFixture({
    ...LIMITS,
    packBytes: 1_000_000,
    sortBytes: 1_000_000,
    dedicatedBytes: 100_000,
  });
  for (let round = 0; round < 21; round++) {
    const packCount = fixture.objects.size;
    await fixture.pack(
      Array.from({ length: 200 }, (_, n) => createRun(n + 1, round, ["x"])),
    );
    assert.equal(fixture.objects.size, packCount + 1);
    await rewriteAll(fixture, 0);
  }
  // 21 jobs are 16 + 4 + 1.
  assert.equal(fixture.manifest.logs.get(LOG)!.extents.size, 3);
});

const TIME_CASES = {
  "a time between records": {
    getTimeMs: (n) => 1_000 + 2 * n,
    fromMs: 1_301,
    expected: 151,
  },
  "a time before all records": {
    getTimeMs: (n) => 1_000 + n,
    fromMs: 5,
    expected: 0,
  },
  "a time after all records": {
    getTimeMs: (n) => 1_000 + n,
    fromMs: 4_000,
    expected: undefined,
  },
  "a future stamp among old records": {
    getTimeMs: (n) => n === 20 ? 9e12 : 1_000 + n,
    fromMs: 1_200,
    expected: 200,
  },
  "a future stamp just before the match": {
    getTimeMs: (n) => n === 199 ? 9e12 : 1_000 + n,
    fromMs: 1_200,
    expected: 199,
  },
};
for (
  const [name, { getTimeMs, fromMs, expected }] of Object.entries(TIME_CASES)
) {
  Deno.test(`findPackedOffsetAtTime() handles ${name}`, async () => {
    const fixture = new PackFixture();
    await fixture.pack(createRuns(300, getTimeMs));
    const reader = fixture.createReader();
    const query = { fromMs, nowMs: 5_000, startOffset: 0 };
    const match = await whenWarm(() =>
      findPackedOffsetAtTime(
        reader,
        fixture.manifest.extentsIn(LOG, ALL),
        query,
      )
    );
    assert.ok(!isCold(match));
    assert.equal(match.offset, expected);
    assert.ok(fixture.readCount <= 5, `${fixture.readCount} requests`);
  });
}

Deno.test("findNewestPacked() counts the sizes that the records had in their segments", async () => {
  const fixture = new PackFixture({ ...LIMITS, packBytes: 1_000_000 });
  await fixture.pack(createRuns(100));
  const extent = fixture.manifest.findExtent(LOG, 0)!;
  const entryBytes = 68 + 44;
  const find = (fromOffset, bytesMin) =>
    findNewestPacked(fixture.createReader(), extent, { fromOffset, bytesMin });
  assert.deepEqual(await find(0, 30 * entryBytes), {
    bytes: 30 * entryBytes,
    offset: 70,
  });
  assert.deepEqual(await find(0, 30 * entryBytes + 1), {
    bytes: 31 * entryBytes,
    offset: 69,
  });
  assert.deepEqual(await find(10, Infinity), {
    bytes: 90 * entryBytes,
    offset: undefined,
  });
});

/** Returns 40 runs of two records, each of which fills a block of 20 kB. */
async function packLargeBlocks() {
  const fixture = new PackFixture({
    ...LIMITS,
    blockBytes: 20_000,
    packBytes: 1_000_000,
    sortBytes: 1_000_000,
  });
  const values = ["a".repeat(10_000), "b".repeat(10_000)];
  const runs = Array.from(
    { length: 40 },
    (_, n) => createRun(1, 2 * n, values),
  );
  await fixture.pack(runs);
  const extent = fixture.manifest.findExtent(LOG, 0);
  return { fixture, extent, runBytes: getSourceBytes(runs[0]) };
}

Deno.test("findNewestPacked() reads each block once, and does not cache its records", async () => {
  const { fixture, extent, runBytes } = await packLargeBlocks();
  const reader = fixture.createReader(400_000);
  for (let pass = 0; pass < 2; pass++) {
    for (let count = 1; count <= 40; count++) {
      const query = { fromOffset: 0, bytesMin: count * runBytes };
      assert.deepEqual(await findNewestPacked(reader, extent, query), {
        bytes: count * runBytes,
        offset: 80 - 2 * count,
      });
    }
  }
  assert.equal(fixture.readCount, 1 + 40, "the index and the blocks");
  assert.ok(reader.cache.sizeBytes < 40_000, `${reader.cache.sizeBytes} bytes`);
});

Deno.test("findNewestPacked() counts only the live records of a run that holds the start", async () => {
  const { fixture, extent, runBytes } = await packLargeBlocks();
  const query = { fromOffset: 77, bytesMin: Infinity };
  assert.deepEqual(
    await findNewestPacked(fixture.createReader(), extent, query),
    { bytes: runBytes + (runBytes + 68) / 2, offset: undefined },
  );
});

Deno.test("concurrent searches by size make progress with a cache that holds one block", async () => {
  const { fixture, extent, runBytes } = await packLargeBlocks();
  const reader = fixture.createReader(1);
  const counts = Array.from({ length: 40 }, (_, n) => n + 1);
  const results = await Promise.all(counts.map((count) => {
    const query = { fromOffset: 0, bytesMin: count * runBytes };
    return findNewestPacked(reader, extent, query);
  }));
  assert.deepEqual(
    results.map(({ offset }) => offset),
    counts.map((count) => 80 - 2 * count),
  );
});

Deno.test("concurrent readers make progress with a cache that holds one block", async () => {
  const fixture = new PackFixture();
  const logIds = [1, 2, 3];
  for (const id of logIds) {
    await fixture.pack([createRun(id, 0, [`log ${id}`])]);
  }
  const reader = fixture.createReader(1);
  const request = {
    offset: offset(0),
    endOffset: offset(1),
    bytesMax: 100,
    headroomBytes: 0,
  };
  await Promise.all(logIds.map((id) =>
    whenWarm(() => {
      // Each reader needs one index and one block.
      assert.ok(
        fixture.readCount <= 2 * logIds.length,
        "data was loaded twice",
      );
      return reader.read(fixture.manifest.findExtent(id as LogId, 0)!, request);
    })
  ));
});

Deno.test("PackReader.read() passes more blocks of abort markers than its cache holds", async () => {
  const abortedCount = 20;
  const fixture = new PackFixture();
  for (let n = 0; n < abortedCount; n++) {
    const range = { fromOffset: n, endOffset: n + 1 };
    await fixture.pack([
      ...replaceAborted(createRun(LOG, n, ["aborted"]), [range]),
    ]);
  }
  await fixture.pack([createRun(LOG, abortedCount, ["committed"])]);
  const reader = fixture.createReader(100);
  const log = {
    findVisible: (from) => ({ from, end: Infinity }),
    read: (request) =>
      reader.read(fixture.manifest.findExtent(LOG, request.offset), request),
  };
  fixture.readCount = 0;
  const read = (endOffset: number) =>
    whenWarm(() => {
      assert.ok(
        fixture.readCount <= 2 * (abortedCount + 1),
        "A block was loaded again",
      );
      return readVisible(log, {
        offset: 0,
        endOffset,
        bytesMax: 100,
        headroomBytes: 0,
      });
    });
  const { baseOffset, count } = await read(abortedCount + 1);
  assert.deepEqual([baseOffset, count], [abortedCount, 1]);
  const gap = await read(5);
  assert.deepEqual([gap.baseOffset, gap.count], [5, 0]);
});

Deno.test("PackReader.read() passes more gaps between aborted ranges than its cache holds", async () => {
  const extentCount = 20;
  const fixture = new PackFixture();
  // Compaction has left only the last of the three offsets of each extent.
  for (let n = 0; n < extentCount; n++) {
    const run = createRun(LOG, 3 * n + 2, ["aborted"]);
    await fixture.pack([{ ...run, fromOffset: 3 * n }]);
  }
  const lastOffset = 3 * extentCount;
  await fixture.pack([createRun(LOG, lastOffset, ["committed"])]);
  const reader = fixture.createReader(100);
  const log = {
    findVisible: (from) => {
      const start = from % 3 === 2 ? from + 1 : from;
      return { from: start, end: start + 2 };
    },
    read: (request) =>
      reader.read(fixture.manifest.findExtent(LOG, request.offset), request),
  };
  fixture.readCount = 0;
  const { baseOffset, count } = await whenWarm(() => {
    assert.ok(
      fixture.readCount <= 2 * (extentCount + 1),
      "A block was loaded again",
    );
    return readVisible(log, {
      offset: 0,
      endOffset: lastOffset + 1,
      bytesMax: 100,
      headroomBytes: 0,
    });
  });
  assert.deepEqual([baseOffset, count], [lastOffset, 1]);
});

/** Returns a reader of one extent that has records only at the given offsets. */
async function createSparseExtent(offsets: readonly number[]) {
  const fixture = new PackFixture();
  await fixture.pack(offsets.map((at, n) => ({
    ...createRun(LOG, at, [`value ${at}`]),
    fromOffset: n === 0 ? 0 : offsets[n - 1] + 1,
  })));
  const reader = fixture.createReader();
  const read = (extent, from: number, end: number) =>
    whenWarm(() =>
      reader.read(extent, {
        offset: from,
        endOffset: end,
        bytesMax: 1_000,
        headroomBytes: 0,
        gaps: "span",
      })
    );
  return { extent: fixture.manifest.findExtent(LOG, 0), read };
}

Deno.test("PackReader.read() omits no record after earlier reads have skipped gaps", async () => {
  const offsets = [3, 4, 9];
  const { extent, read } = await createSparseExtent(offsets);
  for (let from = 0; from < 10; from++) {
    for (let end = from + 1; end <= 10; end++) {
      const { buffer } = await read(extent, from, end);
      assert.deepEqual(
        decodeRecords(buffer).map(({ value }) =>
          new TextDecoder().decode(value)
        ),
        offsets.filter((at) => at >= from && at < end)
          .map((at) => `value ${at}`),
      );
    }
  }
});

Deno.test("PackReader.read() reports a missing last record after it has skipped the gap before it", async () => {
  const { extent, read } = await createSparseExtent([0, 9]);
  // This extent claims a record at offset 7, which the pack lacks.
  const wrongExtent = { ...extent, endOffset: 8 };
  assert.equal((await read(wrongExtent, 1, 4)).count, 0);
  await assert.rejects(read(wrongExtent, 1, 8), { code: "corrupt" });
});
