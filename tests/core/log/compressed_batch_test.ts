/** Tests the log engine with entries that hold compressed Kafka batches. */
import assert from "node:assert/strict";
import { byteWindow } from "../../../core/bytes/bytes.ts";
import {
  DEFAULT_LOG_ID as logId,
  logIndex,
  offset,
} from "../../../core/ids.ts";
import { decodeStoredBatch } from "../../../core/log/compressed_batch.ts";
import { dumpLogFiles } from "../../../core/log/recovery/dump.ts";
import type { Log } from "../../../core/log/log.ts";
import { verifyLogFiles } from "../../../core/log/recovery/verify.ts";
import {
  CODEC_NAMES,
  type CodecName,
} from "../../support/kafka_compression.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { fc } from "../../support/property.ts";
import { compressValues, paddedValues } from "./support/compressed_entries.ts";
import {
  appendEntries,
  createNextEntry,
  DIRECTORY,
  encodeValues,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

function appendBatch(log: Log, values: string[], codec?: CodecName): void {
  log.append(createNextEntry(log, values, compressValues(values, codec)));
}

function listSegments(disk: MemoryDisk): string[] {
  return disk.paths().filter((path) => path.endsWith(".segment")).sort();
}

/** Returns a log with plain entries and batches of every codec, and its values. */
async function createMixedLog() {
  const { disk, log } = await newLog({ segmentBytesMax: 6_000 });
  const entries = Array.from(
    { length: 30 },
    (_, n) => paddedValues(1 + n % 7, `${n}.`),
  );
  for (const [n, values] of entries.entries()) {
    if (n % 5 === 4) appendEntries(log, [values]);
    else appendBatch(log, values, CODEC_NAMES[n % 5]);
  }
  return { disk, log, entries, values: entries.flat() };
}

Deno.test("RecordReader.read() returns exactly the requested records of compressed batches", async () => {
  const { log, values } = await createMixedLog();
  const counts = fc.integer({ min: 1, max: 30 });
  await fc.assert(
    fc.property(
      fc.nat(values.length - 1),
      counts,
      fc.nat(9_000),
      (from, countMax, bytesMax) => {
        const result = log.records.read({
          logId,
          offset: offset(from),
          limitOffset: offset(from + countMax),
          bytesMax,
          oversized: "split",
          headroomBytes: 9,
        });
        assert.ok(result.ok);
        const { baseOffset, count, records, codec } = result;
        assert.deepEqual([baseOffset, codec], [from, "none"]);
        assert.deepEqual(
          records,
          encodeValues(values.slice(from, from + count)),
        );
        assert.ok(count >= 1 && count <= countMax && records.byteOffset >= 9);
        assert.ok(count === 1 || records.length <= bytesMax);
      },
    ),
    { numRuns: 500 },
  );
});

Deno.test("RecordReader.read() decodes a batch once for reads of single records", async () => {
  const { log } = await newLog();
  appendBatch(log, paddedValues(50));
  let decodeCount = 0;
  const beforeDecode = () => void decodeCount++;
  for (let n = 0; n < 50; n++) {
    log.records.read({
      logId,
      offset: offset(n),
      bytesMax: 1,
      oversized: "split",
      beforeDecode,
    });
  }
  assert.equal(decodeCount, 1);
});

Deno.test("RecordReader.read() can be deferred before it reads the next of several batches", async () => {
  const { log } = await newLog();
  for (let n = 0; n < 2; n++) appendBatch(log, paddedValues(5));
  log.records.read({ logId, offset: offset(0), bytesMax: 1 });
  const request = {
    logId,
    offset: offset(5),
    bytesMax: 1,
    beforeDecode: () => assert.fail("deferred"),
  };
  const buffers = {
    take: () => assert.fail("read"),
    giveBack: () => undefined,
  };
  assert.throws(() => log.records.read({ ...request, buffers }), /deferred/);
  assert.ok(log.records.read({ ...request, keepsBatch: () => true }).ok);
});

Deno.test("RecordReader.read() does not serve a cached batch that was truncated or is out of range", async () => {
  const { log } = await newLog();
  appendBatch(log, paddedValues(3, "old"));
  readValues(log);
  await log.truncateFrom(logIndex(1));
  appendBatch(log, paddedValues(3, "new"));
  assert.deepEqual(readValues(log), paddedValues(3, "new"));
  const restored = paddedValues(3, "restored");
  log.append(createNextEntry(log, restored, { baseOffset: offset(0) }));
  const result = log.records.read({
    logId,
    offset: offset(2),
    bytesMax: 1,
    fromIndex: logIndex(2),
  });
  assert.deepEqual(
    result.ok && result.records,
    encodeValues(restored.slice(2)),
  );
});

Deno.test("Log counts compressed batches with their decoded size, also after it is reopened", async () => {
  const { disk, log, entries, values } = await createMixedLog();
  const sizeBytes = entries.length * 68 + encodeValues(values).length;
  const span = {
    logId,
    fromOffset: offset(0),
    endOffset: offset(values.length),
  };
  const check = (log: Log) => {
    assert.equal(
      log.records.partsNewestFirst(span).reduce(
        (sum, { bytes }) => sum + bytes,
        0,
      ),
      sizeBytes,
    );
    assert.ok(log.sizeBytes < sizeBytes / 2);
    assert.ok(
      Math.abs(log.estimateSourceBytes() - sizeBytes) <=
        120 * listSegments(disk).length,
    );
  };
  check(log);
  await log.close();
  check((await openLog(disk)).log);
});

Deno.test("Log.append() rolls a segment before its decoded size overflows the index", async () => {
  const { log } = await newLog();
  const batch = compressValues(paddedValues(1));
  byteWindow(batch.records).view.setUint32(4, 2 ** 25);
  const entries = Array.from(
    { length: 200 },
    (_, n) =>
      createNextEntry(log, ["v"], {
        ...batch,
        index: logIndex(n + 1),
        baseOffset: offset(n),
      }),
  );
  log.append(...entries);
  for (const { firstIndex, lastIndex } of log.segmentStats()) {
    assert.ok(lastIndex - firstIndex < 32);
  }
});

Deno.test("Log.append() gives version 5 to every segment after the first compressed batch", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 1_000 });
  const listVersions = () =>
    listSegments(disk).map((path) => disk.contentOf(path)[3]);
  appendEntries(log, [paddedValues(2), ["a"]]);
  appendBatch(log, paddedValues(2));
  assert.deepEqual(listVersions(), [4, 4, 5]);
  appendEntries(log, [paddedValues(2), paddedValues(2)]);
  await log.close();
  // Recovery restores the version of a damaged header from its copy.
  const path = listSegments(disk)[2]!;
  disk.put(path, disk.contentOf(path).fill(4, 3, 4));
  assert.deepEqual((await openLog(disk)).recovery.mendedHeaders, [path]);
  assert.deepEqual(listVersions(), [4, 4, 5, 5]);
});

Deno.test("dumpLogFiles() and verifyLogFiles() decode compressed batches", async () => {
  const { disk, log, values } = await createMixedLog();
  const lines = [...dumpLogFiles(disk, DIRECTORY)].filter(({ kind }) =>
    kind === "record"
  );
  assert.deepEqual(
    lines,
    values.map((value, offset) => ({ kind: "record", offset, value })),
  );
  assert.deepEqual(verifyLogFiles(disk, DIRECTORY).damage, []);
  log.append(
    createNextEntry(log, paddedValues(3), compressValues(paddedValues(2))),
  );
  assert.match(
    verifyLogFiles(disk, DIRECTORY).damage[0]!.reason,
    /does not have 3 records/,
  );
  assert.throws(() => readValues(log), { code: "corrupt" });
});

Deno.test("decodeStoredBatch() writes only to its target, and rejects a wrong decoded size", () => {
  for (const length of [10, 2_000]) {
    const values = ["a", "b", "c"].map((text) => text.repeat(length));
    const expected = encodeValues(values);
    for (const error of [0, 1, -1, -length]) {
      const stored = compressValues(values).records!;
      const sizeBytes = expected.length + error;
      byteWindow(stored).view.setUint32(4, sizeBytes);
      const buffer = new Uint8Array(sizeBytes + 2).fill(7);
      const target = buffer.subarray(1, -1);
      const decode = () =>
        decodeStoredBatch(stored, { count: 3, name: "a batch", target });
      if (error === 0) {
        assert.deepEqual([decode(), target], [expected, expected]);
      } else assert.throws(decode, { code: "corrupt" });
      assert.deepEqual([buffer[0], buffer.at(-1)], [7, 7]);
    }
  }
});
