/** Tests index files: searching in place, damage, conversion and cost. */
import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { SEGMENT_SAMPLES_MAX } from "../../../../core/limits.ts";
import { IndexSearch } from "../../../../core/log/index/index_search.ts";
import { IndexStore } from "../../../../core/log/segment/index_store.ts";
import { SegmentIndex } from "../../../../core/log/index/segment_index.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { locateSummaries } from "../../../support/index_summaries.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import {
  DIRECTORY,
  encodeValues,
  newLog,
  openLog,
  readValues,
} from "../support/log_fixture.ts";

const FIRST_INDEX_FILE = `${DIRECTORY}/00000000000000000001.index`;

/**
 * Writes the index of random entries. Offsets have gaps, so that every entry
 * starts a run and the list of entries is a model of the samples.
 */
function writeRandomIndex(random, { entryCount, logIds }) {
  const index = new SegmentIndex();
  const model = Object.fromEntries(logIds.map((logId) => [logId, []]));
  let position = 120;
  for (let n = 1; n <= entryCount; n++) {
    const logId = random.pick(logIds);
    const last = model[logId].at(-1);
    const offset = (last?.offset ?? 2 ** 32 - 50) + 4 + random.below(9);
    const bytesBefore = last ? last.bytesBefore + last.lengthBytes : 0;
    const lengthBytes = 80 + random.below(400);
    const header = { logId, index: n, baseOffset: offset, recordCount: 3 };
    index.addEntry({ ...header, lengthBytes } as never, position, n);
    model[logId].push({
      offset,
      index: n,
      position,
      bytesBefore,
      lengthBytes,
    });
    position += lengthBytes;
  }
  const header = { salt: random.nextU32(), start: { index: 0 } };
  const segment = { header, sizeBytes: position } as never;
  const disk = new MemoryDisk();
  disk.makeDirectory(DIRECTORY);
  assert.ok(new IndexStore(disk, DIRECTORY).save(segment, index));
  return { disk, segment, model };
}

function toSample(entry) {
  if (entry === undefined) return undefined;
  const { offset, index, position, bytesBefore } = entry;
  return { offset, index, position, bytesBefore };
}

function searchFile(disk, segment) {
  const store = new IndexStore(disk, DIRECTORY);
  return new IndexSearch((lookup) => store.tryLookup(segment, lookup)!.result);
}

/** Appends one record to each of the logs, in order. */
function appendTo(log, logIds, nextOffsets = new Map()) {
  for (const logId of logIds) {
    const baseOffset = nextOffsets.get(logId) ?? 0;
    nextOffsets.set(logId, baseOffset + 1);
    log.append({
      index: log.lastIndex + 1,
      term: 1,
      kind: "data",
      logId,
      baseOffset,
      recordCount: 1,
      appendTimeMs: 1,
      records: encodeValues([`${logId}/${baseOffset}`]),
    });
  }
  return nextOffsets;
}

function sequence(length, getItem) {
  return Array.from({ length }, (_, n) => getItem(n));
}

/** Returns a disk on which 10 logs have 100 records each, in two segments. */
async function createInterleavedDisk() {
  const { disk, log } = await newLog({ segmentBytesMax: 60_000 });
  appendTo(log, sequence(1_000, (n) => n % 10 + 1));
  await log.close();
  return disk;
}

/** Checks the sizes and records of the logs of `createInterleavedDisk`. */
function assertComplete(log) {
  let totalBytes = 0;
  for (const logId of sequence(10, (n) => n + 1)) {
    const span = { logId, fromOffset: 0, endOffset: 100 };
    for (const part of log.records.partsNewestFirst(span)) {
      totalBytes += part.bytes;
    }
    assert.deepEqual(
      readValues(log, 4_096, logId),
      sequence(100, (n) => `${logId}/${n}`),
    );
  }
  assert.equal(totalBytes, log.sizeBytes - 2 * 120);
}

/** Returns an index file as 0.2.0 writes it, without the trailer. */
function removeTrailer(file) {
  const view = new DataView(file.buffer, file.byteOffset);
  const logsAt = 32 + view.getUint32(12) * 20;
  let end = logsAt;
  for (let n = 0; n < view.getUint32(logsAt - 8); n++) {
    end += 20 + 24 * view.getUint32(logsAt + n * 20 + 4);
  }
  const body = file.slice(0, end);
  new DataView(body.buffer).setUint32(4, crc32(body.subarray(8)));
  return body;
}

/** Returns an index file as 0.7.0 writes it, without entry summaries. */
function removeSummaries(file) {
  const { from, to } = locateSummaries(file);
  const older = file.filter((_, at) => at < from || at >= to);
  new DataView(older.buffer).setUint32(4, crc32(older.subarray(8)));
  return older;
}

Deno.test("Log searches an index file of 0.7.0, which has no summaries", async () => {
  const disk = await createInterleavedDisk();
  const older = removeSummaries(disk.contentOf(FIRST_INDEX_FILE));
  disk.put(FIRST_INDEX_FILE, older);
  const { log } = await openLog(disk);
  assert.deepEqual(log.summariesFrom({ from: 1 as never, countMax: 1 }), []);
  assertComplete(log);
  assert.deepEqual(disk.contentOf(FIRST_INDEX_FILE), older);
  await log.close();
});

Deno.test("searches of an index file agree with a list of the entries", () => {
  const random = new SeededRandom(SEED);
  for (let round = 0; round < 30; round++) {
    const stepMax = random.pick([1, 2, 1_000]);
    let lastId = 1;
    const logIds = sequence(
      random.pick([1, 7, 600]),
      () => lastId += 1 + random.below(stepMax),
    );
    const entryCount = round === 0 ? 0 : random.below(1_500);
    const { disk, segment, model } = writeRandomIndex(random, {
      entryCount,
      logIds,
    });
    const { runs } = searchFile(disk, segment);
    for (let n = 0; n < 100; n++) {
      const logId = random.pick(logIds) + random.pick([-1, 0, 0, 0, 1]);
      const entries = model[logId] ?? [];
      const last = entries.at(-1);
      const target = entries[random.below(entries.length + 1)];
      const near = (value = 0) => value + random.below(3) - 1;
      const [offset, position] = [near(target?.offset), near(target?.position)];
      const bytes = near(target?.bytesBefore);
      const limitIndex = random.below(entryCount + 2);
      assert.deepEqual([
        runs.first(logId),
        runs.floor(logId, offset as never, { limitIndex }),
        runs.floorBySize(logId, bytes),
        runs.firstAfter(logId, position),
        runs.getEndOffset(logId),
        runs.getLogBytes(logId),
      ], [
        toSample(entries[0]),
        toSample(
          entries.findLast((it) =>
            it.offset <= offset && it.index < limitIndex
          ),
        ),
        toSample(entries.findLast((it) => it.bytesBefore <= bytes)),
        toSample(entries.find((it) => it.position > position)),
        last ? last.offset + 3 : 0,
        last ? last.bytesBefore + last.lengthBytes : 0,
      ], REPLAY_HINT);
    }
  }
});

Deno.test("damage to any byte of an index file is detected or has no effect", () => {
  const logIds = [1, 2, 5];
  const { disk, segment } = writeRandomIndex(new SeededRandom(SEED), {
    entryCount: 170,
    logIds,
  });
  const dump = (table, columnCount) =>
    sequence(
      table.count * columnCount,
      (n) => table.get(Math.floor(n / columnCount), n % columnCount),
    );
  const readAll = () =>
    new IndexStore(disk, DIRECTORY).tryLookup(segment, ({ samples, runs }) => [
      runs.endOffsets,
      dump(samples, 3),
      logIds.map((logId) => runs.getTable(logId as never)).map((
        table,
      ) => [table.sizeBytes, dump(table, 4)]),
    ]);
  const expected = readAll();
  const file = disk.contentOf(FIRST_INDEX_FILE);
  assert.ok(expected !== undefined && file.length > 4_200);
  for (let at = 0; at < file.length; at++) {
    disk.put(FIRST_INDEX_FILE, file.with(at, file[at]! ^ 1 << at % 8));
    // The footer takes the place of the header's magic number and crc.
    assert.deepEqual(readAll(), at < 8 ? expected : undefined, `byte ${at}`);
  }
});

Deno.test("an index file rejects blocks and checksums left by an earlier file", () => {
  const options = { entryCount: 500, logIds: [1] };
  const earlier = writeRandomIndex(new SeededRandom(1), options);
  const { disk, segment } = writeRandomIndex(new SeededRandom(1), {
    ...options,
    logIds: [2],
  });
  const mixed = earlier.disk.contentOf(FIRST_INDEX_FILE);
  mixed.set(disk.contentOf(FIRST_INDEX_FILE).subarray(-48), mixed.length - 48);
  disk.put(FIRST_INDEX_FILE, mixed);
  const store = new IndexStore(disk, DIRECTORY);
  assert.equal(
    store.tryLookup(segment, ({ runs }) => runs.getTable(2 as never)),
    undefined,
  );
});

Deno.test("the first search of an index file reads a few blocks, whatever its size", () => {
  for (const logCount of [100, 5_000]) {
    const { disk, segment, model } = writeRandomIndex(new SeededRandom(1), {
      entryCount: logCount * 12,
      logIds: sequence(logCount, (n) => n + 1),
    });
    const { runs } = searchFile(disk, segment);
    const target = model[77][1];
    assert.deepEqual(runs.floor(77 as never, target.offset), toSample(target));
    assert.ok(disk.bytesRead <= 5 * 4_100 + 48, `${disk.bytesRead} bytes`);
  }
});

Deno.test("Log rebuilds an index when a search meets a damaged or unreadable block", async () => {
  const original = await createInterleavedDisk();
  const file = original.contentOf(FIRST_INDEX_FILE);
  for (let at = 100; at < locateSummaries(file).from; at += 4_096) {
    for (const isUnreadable of [false, true]) {
      const disk = original.clone();
      if (isUnreadable) disk.breakSector(FIRST_INDEX_FILE, at);
      else disk.put(FIRST_INDEX_FILE, file.slice().fill(0, at, at + 200));
      const { log } = await openLog(disk);
      assertComplete(log);
      assert.deepEqual(disk.contentOf(FIRST_INDEX_FILE), file);
      await log.close();
    }
  }
});

Deno.test("Log converts an index file of 0.2.0 without reading its segment", async () => {
  const original = await createInterleavedDisk();
  const file = original.contentOf(FIRST_INDEX_FILE);
  // Release 0.2.0 accepts the trailer only if the header's crc covers it.
  assert.equal(new DataView(file.buffer).getUint32(4), crc32(file.subarray(8)));
  for (const freeBytes of [0, 30, 10_000]) {
    const disk = original.clone();
    disk.put(FIRST_INDEX_FILE, removeTrailer(file));
    for (const isFull of [true, false]) {
      const { log } = await openLog(disk);
      if (isFull) disk.setFreeBytes(freeBytes);
      disk.bytesRead = 0;
      assert.equal(log.records.firstOffset({ logId: 3 as never }), 0);
      assert.ok(disk.bytesRead < 2 * file.length, `${disk.bytesRead} bytes`);
      assertComplete(log);
      disk.capacityBytes = Infinity;
      await log.close();
    }
    assert.deepEqual(disk.contentOf(FIRST_INDEX_FILE), removeSummaries(file));
  }
});

Deno.test("a repeated search skips the segments that lack the log", async () => {
  const { log } = await newLog({ segmentBytesMax: 400 });
  appendTo(log, sequence(900, (n) => n % 899 === 0 ? 1 : 2 + n % 2));
  assert.deepEqual(readValues(log, 200, 1 as never), ["1/0", "1/1"]);
  const { tryLookup } = IndexStore.prototype;
  let lookupCount = 0;
  IndexStore.prototype.tryLookup = function (segment, lookup) {
    lookupCount += 1;
    return tryLookup.call(this, segment, lookup) as never;
  };
  try {
    assert.equal(
      log.records.findSegmentFirstIndex({ logId: 1, offset: 0 } as never),
      1,
    );
  } finally {
    IndexStore.prototype.tryLookup = tryLookup;
  }
  assert.ok(log.segmentStats().length >= 200);
  assert.ok(lookupCount < 10, `${lookupCount} lookups`);
  await log.close();
});

Deno.test("Log finds records that replace truncated segments without that log", async () => {
  const { log } = await newLog({ segmentBytesMax: 400 });
  appendTo(log, sequence(30, () => 2));
  assert.deepEqual(readValues(log, 200, 1 as never), []);
  await log.truncateFrom(10 as never);
  appendTo(log, [1, ...sequence(30, () => 3)]);
  assert.deepEqual(readValues(log, 200, 1 as never), ["1/0"]);
  await log.close();
});

Deno.test("Log rolls a segment when its index reaches the sample limit", async () => {
  const { log } = await newLog();
  const records = encodeValues([""]);
  for (let from = 0; from <= SEGMENT_SAMPLES_MAX; from += 1_000) {
    log.append(...sequence(1_000, (n) => ({
      index: from + n + 1,
      term: 1,
      kind: "data",
      logId: n % 2 + 1,
      baseOffset: (from + n) >> 1,
      recordCount: 1,
      appendTimeMs: 1,
      records,
    })));
  }
  const [first, ...rest] = log.segmentStats();
  assert.equal(rest.length, 1);
  assert.ok(Math.abs(first!.lastIndex - SEGMENT_SAMPLES_MAX) <= 2_000);
  await log.close();
});

Deno.test("Log converts an index file of version 4, which lacks sizes", async () => {
  const disk = await createInterleavedDisk();
  const file = disk.contentOf(FIRST_INDEX_FILE);
  const body = removeTrailer(file);
  const logsAt = 32 + new DataView(body.buffer).getUint32(12) * 20;
  const runsAt = logsAt + 10 * 20;
  const isSize = (at) =>
    at >= runsAt
      ? (at - runsAt) % 24 >= 20
      : at >= logsAt && (at - logsAt) % 20 >= 16;
  const older = body.filter((_, at) => !isSize(at)).with(3, 4);
  new DataView(older.buffer).setUint32(4, crc32(older.subarray(8)));
  disk.put(FIRST_INDEX_FILE, older);
  const { log } = await openLog(disk);
  disk.bytesRead = 0;
  assert.equal(log.records.firstOffset({ logId: 3 as never }), 0);
  assert.ok(disk.bytesRead < 2 * file.length, `${disk.bytesRead} bytes`);
  // Every entry has records, so the estimated sizes are exact.
  assert.deepEqual(disk.contentOf(FIRST_INDEX_FILE), removeSummaries(file));
  await log.close();
});
