/** Tests packs that hold Kafka batches as their producers sent them. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { whenWarm } from "../../../core/cold_read.ts";
import { replaceAborted } from "../../../core/pack/abort_marker.ts";
import { BlockBuilder } from "../../../core/pack/block.ts";
import { checkCoverage } from "../../../core/pack/coverage.ts";
import {
  findNewestPacked,
  findPackedOffsetAtTime,
} from "../../../core/pack/pack_search.ts";
import { rewritePacks } from "../../../core/pack/rewrite.ts";
import { isBatch, NO_PAUSE, type Run } from "../../../core/pack/run.ts";
import { salvagePacks } from "../../../core/pack/salvage.ts";
import { CODEC_NAMES } from "../../support/kafka_compression.ts";
import { fc } from "../../support/property.ts";
import {
  compressValues,
  paddedValues,
} from "../log/support/compressed_entries.ts";
import { encodeValues } from "../log/support/log_fixture.ts";
import { createRun, LIMITS, PackFixture } from "./support/pack_fixture.ts";

const VALUES = paddedValues(20);
const ALL = { fromOffset: 0, endOffset: Infinity };
/** Five runs of four records. The middle one is not a batch. */
const RUNS = CODEC_NAMES.toSpliced(2, 0, undefined).map((codec, n): Run => {
  const values = VALUES.slice(4 * n, 4 * n + 4);
  const run = createRun(1, 4 * n, values, 1_000 + n);
  return codec
    ? { ...run, records: compressValues(values, codec).records }
    : run;
});

function createFixture(blockBytes = 4_000): PackFixture {
  return new PackFixture({ ...LIMITS, blockBytes, packBytes: 100_000 });
}

async function packRuns(runs = RUNS, fixture = createFixture()) {
  await fixture.pack(runs);
  const [extent] = fixture.manifest.extentsIn(1, ALL);
  return { fixture, extent, reader: fixture.createReader() };
}

async function listStored(
  fixture: PackFixture,
  manifest = fixture.manifest,
): Promise<Run[]> {
  const extent = [...manifest.extentsIn(1, ALL)].at(-1)!;
  return (await Array.fromAsync(fixture.createReader().scanStored(extent, ALL)))
    .flat();
}

function rewrite(fixture: PackFixture, job = rewritePacks) {
  const { manifest, starts } = fixture;
  const context = {
    manifest,
    starts,
    reader: fixture.createReader(),
    pause: NO_PAUSE,
  };
  return fixture.build((writer) =>
    job(new Set(manifest.packs.values()), { ...context, writer })
  );
}

/** Checks a manifest, and resolves to the number of passes over the entries. */
async function check(
  fixture: PackFixture,
  next,
  entries: Run[],
  { keepsBatches = true } = {},
) {
  let passCount = 0;
  await checkCoverage({
    current: fixture.manifest,
    next,
    async *scanEntries() {
      passCount += 1;
      yield entries;
    },
    starts: fixture.starts,
    reader: fixture.createReader(),
    keepsBatch: () => keepsBatches,
    pause: NO_PAUSE,
  });
  return passCount;
}

Deno.test("PackReader.read() returns the records of batches for any range and size", async () => {
  const { extent, reader } = await packRuns();
  await fc.assert(
    fc.property(
      fc.nat(19),
      fc.nat(19),
      fc.nat(9_000),
      async (a, b, bytesMax) => {
        const [offset, endOffset] = [Math.min(a, b), Math.max(a, b) + 1];
        const request = { offset, endOffset, bytesMax, headroomBytes: 3 };
        const { baseOffset, count, buffer, appendTimeMs } = await whenWarm(() =>
          reader.read(extent, request)
        );
        assert.deepEqual(
          [baseOffset, appendTimeMs],
          [offset, 1_000 + (offset >> 2)],
        );
        assert.ok(count > 0 && offset + count <= endOffset);
        assert.ok(count === 1 || buffer.length - 3 <= bytesMax);
        assert.deepEqual(
          buffer.subarray(3),
          encodeValues(VALUES.slice(offset, offset + count)),
        );
      },
    ),
  );
});

Deno.test("PackReader.read() decodes a batch once for a reader of single records", async () => {
  const values = paddedValues(200);
  const { extent, reader } = await packRuns([{
    ...createRun(1, 0, values),
    ...compressValues(values),
  }]);
  const sizes: number[] = [];
  const request = {
    endOffset: 200,
    bytesMax: 1,
    headroomBytes: 0,
    beforeDecode: (size) => sizes.push(size),
  };
  for (const [offset, value] of values.entries()) {
    const { buffer } = await whenWarm(() =>
      reader.read(extent, { ...request, offset })
    );
    assert.deepEqual(buffer, encodeValues([value]));
  }
  assert.deepEqual(sizes, [encodeValues(values).length]);
});

Deno.test("rewritePacks() and checkCoverage() do not decode a whole batch", async () => {
  const runs = [{ ...RUNS[0], records: RUNS[0].records.slice().fill(7, 69) }];
  const fixture = createFixture();
  await check(fixture, await fixture.buildFromRuns(runs), runs);
  const { extent, reader } = await packRuns(runs, fixture);
  const next = await rewrite(fixture);
  await check(fixture, next, []);
  assert.deepEqual(await listStored(fixture, next), runs);
  await assert.rejects(reader.scan(extent, ALL).next(), {
    code: "corrupt",
    message: /batch at offset 0 of log 1/,
  });
});

Deno.test("rewritePacks() decodes only the batch that has trimmed records", async () => {
  const { fixture } = await packRuns();
  fixture.startOffsets.set(1, 1);
  const next = await rewrite(fixture);
  assert.equal(await check(fixture, next, []), 1);
  assert.deepEqual(
    await listStored(fixture, next),
    RUNS.with(0, createRun(1, 1, VALUES.slice(1, 4))),
  );
});

Deno.test("replaceAborted() keeps no bytes of an aborted batch, and reads span its offsets", async () => {
  const markers = replaceAborted(RUNS[1], [{ fromOffset: 4, endOffset: 8 }]);
  const { fixture, extent, reader } = await packRuns(
    RUNS.toSpliced(1, 1, ...markers),
  );
  assert.deepEqual(
    (await listStored(fixture)).map(({ records }) => records),
    RUNS.toSpliced(1, 1).map(({ records }) => records),
  );
  const request = {
    offset: 0,
    endOffset: 19,
    bytesMax: 1e6,
    headroomBytes: 0,
    gaps: "span",
    keepsBatch: () => true,
  };
  const { keptBatches } = await whenWarm(() => reader.read(extent, request));
  assert.deepEqual(
    keptBatches.map(({ first, header }) => [first, header.baseOffset]),
    [[0, 0], [8, 12]],
  );
});

Deno.test("salvagePacks() keeps the batches of intact blocks", async () => {
  const { fixture, extent, reader } = await packRuns(RUNS, createFixture(50));
  fixture.objects.get(extent.pack.name)![20] ^= 1;
  const options = { getReaders: () => [reader], nextName: () => "lost" };
  const next = await rewrite(
    fixture,
    async (packs, context) =>
      (await salvagePacks({ ...options, packs }, context)).removed,
  );
  await check(fixture, next, []);
  assert.deepEqual(
    (await listStored(fixture, next)).filter(isBatch),
    RUNS.filter(isBatch).slice(1),
  );
});

Deno.test("findPackedOffsetAtTime() and findNewestPacked() treat a batch like its records", async () => {
  const { extent, reader } = await packRuns();
  const query = { fromMs: 1_003, nowMs: 2_000, startOffset: 1 };
  assert.equal(
    (await whenWarm(() => findPackedOffsetAtTime(reader, [extent], query)))
      .offset,
    12,
  );
  assert.deepEqual(
    await findNewestPacked(reader, extent, { fromOffset: 1, bytesMin: 2_000 }),
    { offset: 12, bytes: encodeValues(VALUES.slice(12)).length + 2 * 68 },
  );
});

Deno.test("checkCoverage() accepts either form of a batch, and rejects other records in both", async () => {
  const altered = RUNS.with(1, { ...RUNS[1], records: RUNS[0].records });
  for (const isKept of [true, false]) {
    const fixture = Object.assign(createFixture(), { keepsBatches: isKept });
    for (const keepsBatches of [true, false]) {
      const checkOutput = async (runs) =>
        check(fixture, await fixture.buildFromRuns(runs), RUNS, {
          keepsBatches,
        });
      assert.equal(await checkOutput(RUNS), keepsBatches && !isKept ? 2 : 1);
      await assert.rejects(checkOutput(altered), /lack or alter records/);
    }
  }
});

Deno.test("checkCoverage() rejects an unchanged batch at another offset", async () => {
  const place = (baseOffset, count) => ({
    ...RUNS[0],
    fromOffset: baseOffset,
    baseOffset,
    count,
  });
  const fixture = createFixture();
  const next = await fixture.buildFromRuns([place(0, 3), place(3, 5)]);
  await assert.rejects(check(fixture, next, [place(0, 4), place(4, 4)]), {
    code: "corrupt",
  });
});

Deno.test("PackWriter bounds the decoded size of a block, and does not compress batches again", async () => {
  const values = ["x".repeat(8_000)];
  const { records } = compressValues(values, "gzip");
  const { extent, reader } = await packRuns(
    [0, 1, 2, 3].map((n) => ({ ...createRun(1, n, values), records })),
  );
  const { index } = await whenWarm(() => reader.findBlocks(extent, 0));
  assert.deepEqual(
    index.map((
      block,
    ) => [block.baseOffset, block.plainBytes - block.storedBytes]),
    [[0, 0], [2, 0]],
  );
});

Deno.test("BlockBuilder marks only a block that holds a batch", () => {
  for (const [run, field] of [[RUNS[0], 0x8000_0001], [RUNS[2], 1]]) {
    const builder = new BlockBuilder();
    builder.add(run);
    assert.equal(Buffer.from(builder.finish()).readUInt32BE(), field);
  }
});

Deno.test("PackBlockCache frees an evicted block unless a reader retains or awaits it", async () => {
  const values = [0, 1].map((n) =>
    createHash("shake128", { outputLength: 80_000 }).update(`${n}`).digest(
      "base64",
    )
  );
  const { records } = compressValues(values, "zstd");
  const runs = [0, 2, 4, 6].map((offset) => ({
    ...createRun(1, offset, values),
    records,
  }));
  const { fixture, extent } = await packRuns(
    runs,
    new PackFixture({ ...LIMITS, packBytes: 1e6 }),
  );
  const reader = fixture.createReader(100_000);
  const blocks = await whenWarm(() => reader.findBlocks(extent, 0));
  const [retained] = await whenWarm(() =>
    reader.readBlock(extent, ALL, blocks)
  );
  const block = await whenWarm(() =>
    reader.cache.getBlock({ ...blocks, first: 3 }, "borrow")
  );
  const [borrowed] = block.runs(1, 0);
  await Promise.all([2, 3, 4, 7].map(async (offset) => {
    const request = { offset, endOffset: 8, bytesMax: 1, headroomBytes: 0 };
    const { buffer } = await whenWarm(() => reader.read(extent, request));
    assert.deepEqual(buffer, encodeValues([values[offset % 2]]));
  }));
  assert.equal(Buffer.compare(retained.records, records), 0);
  assert.equal(borrowed.records.length, 0);
});

Deno.test("findNewestPacked() counts batches at their decoded size if the sizes are cached", async () => {
  const { extent, reader } = await packRuns();
  // The start of the log divides no run, so the search needs only the sizes.
  const query = { fromOffset: 0, bytesMin: 2_000 };
  const bytes = encodeValues(VALUES.slice(12)).length + 2 * 68;
  for (const search of ["first", "repeated"]) {
    const found = await findNewestPacked(reader, extent, query);
    assert.deepEqual(found, { offset: 12, bytes }, search);
  }
});
