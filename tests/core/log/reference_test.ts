/**
 * Ports of the tests in the log package of the Go reference implementation,
 * under their original names. Its store and index types have no direct
 * equivalent here, so those tests target the component with the same role.
 */

import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, logIndex, offset } from "../../../core/ids.ts";
import { verifyBody } from "../../../core/log/index/index_format.ts";
import { SegmentIndex } from "../../../core/log/index/segment_index.ts";
import { decodeEntries } from "../../../core/log/entry.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import {
  appendEntries,
  createNextEntry,
  DIRECTORY,
  getLowestOffset,
  getNextOffset,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

const HELLO = "hello world";
/**
 * The size of an entry with the single record "hello world": header, tags and
 * lengths, and value.
 */
const HELLO_ENTRY_BYTES = 68 + 4 + HELLO.length;
const SEGMENT_HEADER_BYTES = 120;

Deno.test("TestStoreAppendRead", async () => {
  const { disk, log } = await newLog();
  for (let i = 1; i <= 3; i++) {
    appendEntries(log, [[HELLO]]);
    assert.equal(log.sizeBytes, SEGMENT_HEADER_BYTES + HELLO_ENTRY_BYTES * i);
  }
  assert.deepEqual(readValues(log), [HELLO, HELLO, HELLO]);
  await log.close();
  const { log: reopened } = await openLog(disk);
  assert.deepEqual(readValues(reopened), [HELLO, HELLO, HELLO]);
});

Deno.test("TestStoreClose", async () => {
  const { disk, log } = await newLog();
  const path = `${DIRECTORY}/00000000000000000001.segment`;
  const before = disk.contentOf(path).length;
  appendEntries(log, [[HELLO]]);
  await log.close();
  assert.ok(disk.contentOf(path).length > before);
});

Deno.test("TestIndex", () => {
  const index = new SegmentIndex();
  const floor = (from: SegmentIndex | undefined, at: number) =>
    from?.search.runs.floor(DEFAULT_LOG_ID, offset(at));
  assert.equal(floor(index, 0), undefined);
  const header = (at: number) => ({
    lengthBytes: 70_000,
    kind: "data" as const,
    codec: "none" as const,
    index: logIndex(at + 1),
    term: 1 as never,
    logId: DEFAULT_LOG_ID,
    baseOffset: offset(at),
    appendTimeMs: at,
    recordCount: 1,
    isCarried: false,
    metaLengthBytes: 0,
  });
  index.addEntry(header(0), 72, 0);
  index.addEntry(header(1), 70_072, 0);
  assert.equal(floor(index, 0)?.position, 72);
  assert.equal(floor(index, 1)?.position, 70_072);
  assert.equal(floor(index, 2)?.position, 70_072);
  const coverage = { salt: 3, segmentSizeBytes: 140_072 };
  const { bytes } = index.encode(coverage);
  const reopened = SegmentIndex.decode(verifyBody(bytes, coverage)!);
  assert.equal(floor(reopened, 9)?.offset, 1);
  const other = { salt: 4, segmentSizeBytes: 140_072 };
  assert.equal(verifyBody(bytes, other), undefined);
});

Deno.test("TestSegment", async () => {
  const config = {
    segmentBytesMax: SEGMENT_HEADER_BYTES + 3 * HELLO_ENTRY_BYTES,
  };
  const { disk, log } = await newLog(config);
  await log.resetTo({ index: logIndex(16), term: 1 as never });
  for (let i = 0; i < 3; i++) {
    log.append(createNextEntry(log, [HELLO], { baseOffset: offset(16 + i) }));
    assert.equal(log.segmentStats().length, 1);
  }
  assert.deepEqual(readValues(log), [HELLO, HELLO, HELLO]);
  await log.close();
  const { log: reopened } = await openLog(disk, config);
  appendEntries(reopened, [[HELLO]]);
  assert.equal(getNextOffset(reopened), 20);
  assert.equal(reopened.segmentStats().length, 2);
});

Deno.test("TestLog/append and read", async () => {
  const { log } = await newLog();
  appendEntries(log, [[HELLO]]);
  assert.deepEqual(readValues(log), [HELLO]);
});

Deno.test("TestLog/offset out of range", async () => {
  const { log } = await newLog();
  assert.deepEqual(
    log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(1),
      bytesMax: 100,
    }),
    {
      ok: false,
      reason: "at_end",
    },
  );
});

Deno.test("TestLog/init with existing segments", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 150 });
  appendEntries(log, [[HELLO], [HELLO], [HELLO]]);
  assert.deepEqual([getLowestOffset(log), getNextOffset(log)], [0, 3]);
  await log.close();
  const { log: reopened } = await openLog(disk);
  assert.deepEqual(
    [getLowestOffset(reopened), getNextOffset(reopened)],
    [0, 3],
  );
  appendEntries(reopened, [[HELLO]]);
  assert.equal(getNextOffset(reopened), 4);
});

Deno.test("TestLog/reader", async () => {
  const { log } = await newLog();
  appendEntries(log, [[HELLO]]);
  const range = log.entriesFrom({
    from: logIndex(1),
    bytesMax: 1_000,
    countMax: 1,
  });
  assert.ok(range);
  const decoded = decodeEntries(range.bytes);
  assert.ok(decoded.ok);
  const [record] = decodeRecords(decoded.entries[0]?.records ?? range.bytes);
  assert.equal(new TextDecoder().decode(record?.value), HELLO);
});

Deno.test("TestLog/truncate", async () => {
  const { log } = await newLog({ segmentBytesMax: 150 });
  appendEntries(log, [[HELLO], [HELLO], [HELLO]]);
  await log.sync();
  await log.dropBefore(logIndex(2));
  assert.deepEqual(
    log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(0),
      bytesMax: 100,
    }),
    {
      ok: false,
      reason: "before_start",
    },
  );
  assert.ok(
    log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(1),
      bytesMax: 100,
    }).ok,
  );
});
