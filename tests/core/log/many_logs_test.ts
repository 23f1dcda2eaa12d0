/**
 * Tests a `Log` that interleaves the entries of many logs. Each log's records
 * must be read in order and without gaps.
 */
import assert from "node:assert/strict";
import { type LogId, logIndex, offset, term } from "../../../core/ids.ts";
import { decodeEntries, type EntryHeader } from "../../../core/log/entry.ts";
import type { Log } from "../../../core/log/log.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import type { RecordSpan } from "../../../core/log/read/size_search.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { fc } from "../../support/property.ts";
import { scale } from "../../support/scale.ts";
import {
  createNextEntry,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

const text = new TextDecoder();

const id = (number: number) => number as LogId;

/**
 * Generates runs of entries of one log, with 1 to 3 records per entry. Log ID 0
 * represents noop entries.
 */
const anyRuns = fc.array(
  fc.record({
    logId: fc.nat(4),
    entries: fc.integer({ min: 1, max: 5 }),
    sizeBytes: fc.constantFrom(1, 60, 9_000, 20_000),
  }),
  { maxLength: 25 },
);

interface Run {
  readonly logId: number;
  readonly entries: number;
  readonly sizeBytes: number;
}

/** The expected record values of each log. */
type Model = Map<LogId, string[]>;

function append(log: Log, runs: readonly Run[], model: Model) {
  for (const { logId, entries, sizeBytes } of runs) {
    for (let n = 0; n < entries; n++) {
      if (logId === 0) {
        log.append(createNextEntry(log, [], { kind: "noop" }));
        continue;
      }
      const known = model.get(id(logId)) ?? [];
      const values = Array.from(
        { length: 1 + n % 3 },
        (_, at) => `${logId}:${known.length + at}`.padEnd(sizeBytes, "."),
      );
      const baseOffset = offset(known.length);
      log.append(
        createNextEntry(log, values, { logId: id(logId), baseOffset }),
      );
      model.set(id(logId), [...known, ...values]);
    }
  }
}

function checkReads(log: Log, model: Model, bytesMax: number): void {
  for (const [logId, values] of model) {
    for (let at = 0; at < values.length;) {
      const run = log.records.read({ logId, offset: offset(at), bytesMax });
      assert.ok(run.ok, `log ${logId} at ${at}`);
      assert.equal(run.baseOffset, at);
      const read = decodeRecords(run.records);
      assert.deepEqual(
        read.map(({ value }) => text.decode(value)),
        values.slice(at, at + run.count),
      );
      at += run.count;
    }
    for (let at = values.length - 1; at >= 0; at -= 3) {
      const run = log.records.read({ logId, offset: offset(at), bytesMax: 1 });
      assert.ok(run.ok && run.baseOffset === at);
    }
    const end = offset(values.length);
    const pastEnd = log.records.read({ logId, offset: end, bytesMax });
    assert.deepEqual(pastEnd, { ok: false, reason: "at_end" });
  }
}

function readEntries(log: Log, logId: LogId): EntryHeader[] {
  const found: EntryHeader[] = [];
  for (let from = log.firstIndex; from <= log.lastIndex;) {
    const range = log.entriesFrom({ from, bytesMax: 1e6, countMax: 1e6 });
    assert.ok(range !== undefined);
    const decoded = decodeEntries(range.bytes);
    assert.ok(decoded.ok);
    found.push(...decoded.entries.filter((entry) => entry.logId === logId));
    from = logIndex(range.lastIndex + 1);
  }
  return found;
}

const totalBytes = (entries: readonly EntryHeader[]) =>
  entries.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);

function checkSizes(log: Log, model: Model): void {
  for (const [logId, values] of model) {
    const entries = readEntries(log, logId);
    const span = { logId, endOffset: offset(values.length) };
    for (const [at, { baseOffset }] of entries.entries()) {
      const fromOffset = offset(baseOffset);
      let remaining = totalBytes(entries.slice(at));
      for (
        const part of log.records.partsNewestFirst({ ...span, fromOffset })
      ) {
        remaining -= part.bytes;
      }
      assert.equal(
        remaining,
        0,
        `bytes of log ${logId} from offset ${baseOffset}`,
      );
      for (const fewer of [0, 1]) {
        const bytes = totalBytes(entries.slice(at)) - fewer;
        const found = findNewestOffset(
          log,
          { ...span, fromOffset: offset(0) },
          bytes,
        );
        assert.equal(found, baseOffset, `the newest ${bytes} of log ${logId}`);
      }
    }
  }
}

function findNewestOffset(log: Log, span: RecordSpan, bytes: number) {
  let remaining = bytes;
  for (const part of log.records.partsNewestFirst(span)) {
    if (part.bytes >= remaining) return part.newest(remaining);
    remaining -= part.bytes;
  }
  return undefined;
}

Deno.test("partsNewestFirst() reports each log's size and where its newest bytes start", async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(1_000, 30_000, 1_000_000),
      anyRuns,
      fc.nat(30),
      anyRuns,
      async (segmentBytesMax, first, cut, second) => {
        const { disk, log } = await newLog({ segmentBytesMax });
        const model: Model = new Map();
        append(log, first, model);
        checkSizes(log, model);
        // Truncated entries must no longer count towards the size.
        const from = Math.max(log.firstIndex, log.lastIndex + 1 - cut);
        for (const logId of model.keys()) {
          const kept = readEntries(log, logId).filter(({ index }) =>
            index < from
          );
          const last = kept.at(-1);
          const count = last ? last.baseOffset + last.recordCount : 0;
          model.set(logId, model.get(logId)?.slice(0, count) ?? []);
        }
        await log.truncateFrom(logIndex(from));
        append(log, second, model);
        checkSizes(log, model);
        await log.close();
        const { log: reopened } = await openLog(disk, { segmentBytesMax });
        checkSizes(reopened, model);
        await reopened.close();
      },
    ),
    { numRuns: 60 },
  );
});

Deno.test("read() returns each log's own records in order", async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom(1_000, 30_000, 1_000_000),
      anyRuns,
      anyRuns,
      fc.constantFrom(1, 500, 50_000),
      async (segmentBytesMax, first, second, bytesMax) => {
        const { disk, log } = await newLog({ segmentBytesMax });
        const model: Model = new Map();
        append(log, first, model);
        checkReads(log, model, bytesMax);
        append(log, second, model);
        checkReads(log, model, bytesMax);
        await log.close();
        const { log: reopened } = await openLog(disk, { segmentBytesMax });
        checkReads(reopened, model, bytesMax);
        await reopened.close();
      },
    ),
    { numRuns: scale({ small: 50, full: 150 }) },
  );
});

/** Creates 20 logs of 100 records each, written round-robin. */
async function interleaved(disk = new MemoryDisk()) {
  const { log } = await openLog(disk, { segmentBytesMax: 60_000 });
  for (let n = 0; n < 100; n++) {
    for (let logId = 1; logId <= 20; logId++) {
      const values = [`${logId}:${n}`.padEnd(100)];
      const baseOffset = offset(n);
      log.append(
        createNextEntry(log, values, { logId: id(logId), baseOffset }),
      );
    }
  }
  await log.sync();
  return { disk, log };
}

Deno.test("read() skips the entries of other logs", async () => {
  const { disk, log } = await interleaved();
  const before = disk.bytesRead;
  assert.equal(readValues(log, 10_000, id(7)).length, 100);
  const readBytes = disk.bytesRead - before;
  assert.ok(readBytes < 4 * log.sizeBytes, `${readBytes} bytes were read`);
  const old = log.records.read({
    logId: id(7),
    offset: offset(0),
    bytesMax: 1_000,
  });
  assert.ok(
    old.ok && old.count > 1,
    "non-adjacent entries are returned in one read",
  );
});

Deno.test("read() reports one damaged record and still returns all others", async () => {
  for (const hasIndex of [true, false]) {
    const { disk, log } = await interleaved();
    await log.close();
    const [, path = ""] = disk.paths().filter((it) => it.endsWith(".segment"));
    const content = disk.contentOf(path);
    const at = content.length >> 1;
    content[at] = content[at]! ^ 1;
    disk.put(path, content);
    if (!hasIndex) disk.remove(path.replace(".segment", ".index"));
    const { log: reopened } = await openLog(disk, { segmentBytesMax: 60_000 });
    let lost = 0;
    let lostLog = id(0);
    for (let logId = 1; logId <= 20; logId++) {
      for (let n = 0; n < 100; n++) {
        const request = { logId: id(logId), offset: offset(n), bytesMax: 1 };
        try {
          const run = reopened.records.read(request);
          assert.ok(run.ok && run.baseOffset === n, `${logId}:${n}`);
        } catch (error) {
          assert.equal((error as { code?: string }).code, "corrupt");
          lost += 1;
          lostLog = request.logId;
        }
      }
    }
    assert.equal(lost, 1);
    await reopened.close();
    const { log: again } = await openLog(disk, { segmentBytesMax: 60_000 });
    const readAll = () => readValues(again, 100, lostLog);
    assert.throws(
      readAll,
      { code: "corrupt" },
      "the damage is still reported after another restart",
    );
    await again.close();
  }
});

Deno.test("read() reports an entry with a corrupt log ID in the middle of a run", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 60_000 });
  append(log, [
    { logId: 2, entries: 1, sizeBytes: 10 },
    { logId: 1, entries: 5, sizeBytes: 10 },
    { logId: 2, entries: 1, sizeBytes: 10 },
    { logId: 1, entries: 1, sizeBytes: 10 },
    { logId: 2, entries: 1, sizeBytes: 60_000 },
  ], new Map());
  await log.close();
  const [path = ""] = disk.paths().filter((it) => it.endsWith(".segment"));
  const content = disk.contentOf(path);
  // Change the log ID of log 1's third entry to 3.
  const third = new TextDecoder("latin1").decode(content).indexOf("1:3");
  const at = content.lastIndexOf(0x70, third - 40);
  assert.equal(text.decode(content.subarray(at, at + 3)), "plg");
  assert.equal(content[at + 43], 1);
  content[at + 43] = 3;
  disk.put(path, content);
  const { log: reopened } = await openLog(disk, { segmentBytesMax: 60_000 });
  const read = (from: number) =>
    reopened.records.read({
      logId: id(1),
      offset: offset(from),
      bytesMax: 10_000,
    });
  const first = read(0);
  assert.ok(first.ok);
  assert.equal(first.count, 3);
  assert.throws(() => read(3), { code: "corrupt" });
  await reopened.close();
});

Deno.test("truncateFrom() keeps each log's earlier records", async () => {
  const { disk, log } = await interleaved();
  await log.truncateFrom(logIndex(1_011));
  const countRecords = (from: Log, logId: number) =>
    readValues(from, 500, id(logId)).length;
  assert.deepEqual([countRecords(log, 10), countRecords(log, 11)], [51, 50]);
  const again = { logId: id(11), baseOffset: offset(50), term: term(2) };
  log.append(createNextEntry(log, ["again"], again));
  assert.equal(readValues(log, 500, id(11)).at(-1), "again");
  await log.close();
  const { log: reopened } = await openLog(disk, { segmentBytesMax: 60_000 });
  assert.deepEqual(
    [countRecords(reopened, 10), countRecords(reopened, 11)],
    [51, 51],
  );
});
