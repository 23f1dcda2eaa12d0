/**
 * Tests the log on a healthy disk: appending, reading by offset, index and
 * time, rolling, truncating, dropping, resetting and replicating.
 */

import assert from "node:assert/strict";
import {
  DEFAULT_LOG_ID,
  type LogId,
  logIndex,
  offset,
  term,
} from "../../../core/ids.ts";
import type { Log } from "../../../core/log/log.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { verifyLogFiles } from "../../../core/log/recovery/verify.ts";
import { dumpLogFiles } from "../../../core/log/recovery/dump.ts";
import {
  appendEntries,
  appendNumberedEntries,
  createNextEntry,
  describeEntries,
  DIRECTORY,
  encodeValues,
  getLowestOffset,
  getNextOffset,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

const SMALL = { segmentBytesMax: 464 };

Deno.test("Log reports its bounds when empty and after the first record", async () => {
  const { log } = await newLog();
  assert.deepEqual(
    [log.firstIndex, log.lastIndex, getLowestOffset(log), getNextOffset(log)],
    [1, 0, 0, 0],
  );
  appendNumberedEntries(log, 1);
  assert.deepEqual(
    [log.firstIndex, log.lastIndex, getLowestOffset(log), getNextOffset(log)],
    [1, 1, 0, 1],
  );
});

Deno.test("append() stores non-data entries between data entries", async () => {
  const { log } = await newLog();
  appendEntries(log, [["a", "b"]]);
  log.append(createNextEntry(log, [], { kind: "noop" }));
  log.append(createNextEntry(log, [], {
    kind: "configuration",
    meta: new Uint8Array([1, 2]),
  }));
  appendEntries(log, [["c"]]);
  assert.deepEqual(describeEntries(log), [
    "1 1 data 0 a,b",
    "2 1 noop 0 ",
    "3 1 configuration 0 ",
    "4 1 data 2 c",
  ]);
  assert.deepEqual(readValues(log), ["a", "b", "c"]);
});

Deno.test("append() rejects an index gap and a decreasing term", async () => {
  const { log } = await newLog();
  log.append(createNextEntry(log, ["a"], { term: term(3) }));
  assert.throws(() =>
    log.append(createNextEntry(log, ["b"], { index: logIndex(3) }))
  );
  assert.throws(() =>
    log.append(createNextEntry(log, ["b"], { term: term(2) }))
  );
  assert.equal(log.lastIndex, 1);
});

Deno.test("read() concatenates the records of consecutive entries", async () => {
  const { log } = await newLog();
  appendEntries(log, [["a", "b"], ["c"], ["d", "e", "f"]]);
  const run = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(0),
    bytesMax: 1_000,
  });
  assert.ok(run.ok);
  assert.equal(run.count, 6);
  assert.deepEqual(run.records, encodeValues(["a", "b", "c", "d", "e", "f"]));
});

Deno.test("read() can start in the middle of an entry", async () => {
  const { log } = await newLog();
  appendEntries(log, [["a", "b", "c"], ["d"]]);
  const run = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(2),
    bytesMax: 1_000,
  });
  assert.ok(run.ok);
  assert.equal(run.baseOffset, 2);
  assert.deepEqual(run.records, encodeValues(["c", "d"]));
});

Deno.test("read() leaves the requested headroom before the records", async () => {
  const { log } = await newLog();
  appendEntries(log, [["a", "b"], ["c"]]);
  const headroomBytes = 500;
  const run = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(1),
    bytesMax: 1_000,
    headroomBytes,
  });
  assert.ok(run.ok);
  assert.ok(run.records.byteOffset >= headroomBytes);
  new Uint8Array(run.records.buffer, run.records.byteOffset - headroomBytes)
    .fill(0, 0, headroomBytes);
  assert.deepEqual(run.records, encodeValues(["b", "c"]));
});

const LIMITS: readonly {
  readonly name: string;
  readonly limit: { limitOffset?: number; limitIndex?: number };
  readonly values: readonly string[] | "at_end";
}[] = [
  {
    name: "an offset limit on an entry boundary",
    limit: { limitOffset: 3 },
    values: ["a", "b", "c"],
  },
  {
    name: "an offset limit inside an entry",
    limit: { limitOffset: 1 },
    values: ["a"],
  },
  {
    name: "an offset limit past the end",
    limit: { limitOffset: 99 },
    values: ["a", "b", "c", "d"],
  },
  {
    name: "an offset limit at the first record",
    limit: { limitOffset: 0 },
    values: "at_end",
  },
  { name: "an index limit", limit: { limitIndex: 2 }, values: ["a", "b"] },
  {
    name: "an index limit at the first entry",
    limit: { limitIndex: 1 },
    values: "at_end",
  },
];

for (const { name, limit, values } of LIMITS) {
  Deno.test(`read() returns nothing at or above ${name}`, async () => {
    const { log } = await newLog();
    appendEntries(log, [["a", "b"], ["c"], ["d"]]);
    const run = log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(0),
      bytesMax: 1_000,
      ...(limit.limitOffset === undefined
        ? {}
        : { limitOffset: offset(limit.limitOffset) }),
      ...(limit.limitIndex === undefined
        ? {}
        : { limitIndex: logIndex(limit.limitIndex) }),
    });
    if (values === "at_end") {
      assert.deepEqual(run, { ok: false, reason: "at_end" });
    } else {
      assert.ok(run.ok);
      assert.deepEqual(run.records, encodeValues(values));
    }
  });
}

Deno.test("read() returns an oversized entry in full, or splits it between records", async () => {
  const { log } = await newLog();
  appendEntries(log, [["aaaa", "bbbb", "cccc"]]);
  const full = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(0),
    bytesMax: 1,
  });
  assert.ok(full.ok && full.count === 3);
  const split = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(0),
    bytesMax: 20,
    oversized: "split",
  });
  assert.ok(split.ok);
  assert.deepEqual(split.records, encodeValues(["aaaa", "bbbb"]));
  const single = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(2),
    bytesMax: 1,
    oversized: "split",
  });
  assert.ok(single.ok);
  assert.deepEqual(single.records, encodeValues(["cccc"]));
});

Deno.test("read() stops at a term change", async () => {
  const { log } = await newLog();
  log.append(createNextEntry(log, ["a"], { term: term(1) }));
  log.append(createNextEntry(log, ["b"], { term: term(2) }));
  const first = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(0),
    bytesMax: 1_000,
  });
  const second = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(1),
    bytesMax: 1_000,
  });
  assert.ok(first.ok && second.ok);
  assert.deepEqual([first.count, first.term], [1, 1]);
  assert.deepEqual([second.count, second.term], [1, 2]);
});

Deno.test("read() returns a compressed entry on its own", async () => {
  const { log } = await newLog();
  appendEntries(log, [["a"]]);
  const records = new Uint8Array([0x28, 0xb5, 0x2f, 0xfd]);
  log.append(createNextEntry(log, ["b", "c"], { codec: "zstd", records }));
  appendEntries(log, [["d"]]);
  const runs = [0, 2, 3].map((at) =>
    log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(at),
      bytesMax: 1_000,
    })
  );
  assert.deepEqual(
    runs.map((run) => run.ok && [run.baseOffset, run.count, run.codec]),
    [[0, 1, "none"], [1, 2, "zstd"], [3, 1, "none"]],
  );
  assert.ok(runs[1]?.ok);
  assert.deepEqual(runs[1].records, records);
});

Deno.test("read() crosses segment boundaries and resumes after a roll", async () => {
  const { log } = await newLog(SMALL);
  appendNumberedEntries(log, 4);
  assert.deepEqual(readValues(log), ["v1", "v2", "v3", "v4"]);
  appendNumberedEntries(log, 9);
  assert.equal(log.segmentStats().length, 4);
  const run = log.records.read({
    logId: DEFAULT_LOG_ID,
    offset: offset(4),
    bytesMax: 8,
  });
  assert.ok(run.ok && run.baseOffset === 4);
  assert.equal(readValues(log).length, 13);
});

Deno.test("read() finds offsets across many segments after a restart", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 200_064 });
  for (let i = 0; i < 400; i++) {
    appendEntries(log, [[
      `${2 * i}`.padEnd(1_000),
      `${2 * i + 1}`.padEnd(999),
    ]]);
  }
  await log.sync();
  await log.close();
  const { log: reopened } = await openLog(disk);
  for (let at = 799; at >= 0; at -= 7) {
    const run = reopened.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(at),
      bytesMax: 5_000,
    });
    assert.ok(run.ok && run.baseOffset === at);
    const [first] = decodeRecords(run.records);
    assert.equal(Number(new TextDecoder().decode(first?.value)), at);
  }
});

Deno.test("offsetAtTime() finds the first entry at or after a time, even with unordered timestamps", async () => {
  const { log } = await newLog(SMALL);
  const times = [10, 20, 20, 15, 40, 30, 50, 45, 60, 70, 70, 80];
  times.forEach((appendTimeMs) =>
    log.append(createNextEntry(log, ["x"], { appendTimeMs }))
  );
  assert.ok(log.segmentStats().length > 2);
  for (let timeMs = 0; timeMs <= 90; timeMs++) {
    const nowMs = 75;
    let found = times.findIndex((time) => time >= timeMs && time <= nowMs);
    // A trailing entry stamped in the future counts as recent.
    if (found < 0 && timeMs <= nowMs) found = times.indexOf(80);
    const offset = log.records.offsetAtTime({
      logId: DEFAULT_LOG_ID,
      fromMs: timeMs,
      nowMs,
    });
    assert.equal(offset, found < 0 ? undefined : found);
  }
});

Deno.test("entriesFrom() and appendRaw() replicate a log", async () => {
  const { log } = await newLog(SMALL);
  appendNumberedEntries(log, 12);
  log.append(createNextEntry(log, [], { kind: "noop", term: term(4) }));
  const follower = await newLog({ segmentBytesMax: 364 });
  while (follower.log.lastIndex < log.lastIndex) {
    const range = log.entriesFrom({
      from: logIndex(follower.log.lastIndex + 1),
      bytesMax: 250,
      countMax: 10,
    });
    assert.ok(range);
    const result = follower.log.appendRaw(range.bytes);
    assert.deepEqual(result, {
      ok: true,
      count: range.count,
      lastIndex: range.lastIndex,
    });
  }
  await follower.log.sync();
  assert.deepEqual(describeEntries(follower.log), describeEntries(log));
  await follower.log.close();
  const { log: reopened } = await openLog(follower.disk);
  assert.deepEqual(describeEntries(reopened), describeEntries(log));
});

Deno.test("appendRaw() appends nothing if any entry is invalid", async () => {
  const { log } = await newLog();
  appendNumberedEntries(log, 3);
  const range = log.entriesFrom({
    from: logIndex(1),
    bytesMax: 1_000,
    countMax: 3,
  });
  assert.ok(range);
  const follower = await newLog();
  const damaged = range.bytes.slice();
  damaged[damaged.length - 1] = 0xff;
  assert.deepEqual(follower.log.appendRaw(damaged), {
    ok: false,
    reason: "checksum",
    position: 148,
  });
  assert.deepEqual(follower.log.appendRaw(range.bytes.slice(74)), {
    ok: false,
    reason: "order",
    position: 0,
  });
  assert.equal(follower.log.lastIndex, 0);
});

Deno.test("entriesFrom() respects its size, count and index limits", async () => {
  const { log } = await newLog();
  appendNumberedEntries(log, 5);
  const count = (bytesMax: number, countMax: number, limit = 99) =>
    log.entriesFrom({
      from: logIndex(2),
      bytesMax,
      countMax,
      limitIndex: logIndex(limit),
    })?.count;
  assert.equal(count(1, 10), 1);
  assert.equal(count(150, 10), 2);
  assert.equal(count(10_000, 3), 3);
  assert.equal(count(10_000, 10), 4);
  assert.equal(count(10_000, 10, 4), 2);
  assert.equal(count(10_000, 10, 2), undefined);
});

Deno.test("termAt() returns the term of every entry and of the one before the first", async () => {
  const { disk, log } = await newLog(SMALL);
  const terms = [1, 1, 2, 2, 2, 5, 5, 6, 6, 6, 6, 9];
  terms.forEach((value) =>
    log.append(createNextEntry(log, ["x"], { term: term(value) }))
  );
  await log.sync();
  await log.dropBefore(logIndex(6));
  const first = log.firstIndex;
  assert.equal(first, 5);
  await log.close();
  const { log: reopened } = await openLog(disk, SMALL);
  for (let index = first - 1; index <= terms.length; index++) {
    assert.equal(reopened.termAt(logIndex(index)), terms[index - 1]);
  }
  assert.equal(reopened.termAt(logIndex(first - 2)), undefined);
  assert.equal(reopened.termAt(logIndex(terms.length + 1)), undefined);
});

Deno.test("truncateFrom() keeps entries below the index", async () => {
  for (let index = 1; index <= 13; index++) {
    const { disk, log } = await newLog(SMALL);
    appendNumberedEntries(log, 12);
    await log.truncateFrom(logIndex(index));
    assert.equal(log.lastIndex, Math.min(12, index - 1));
    appendNumberedEntries(log, 2);
    await log.sync();
    const expected = readValues(log);
    assert.equal(expected.length, Math.min(12, index - 1) + 2);
    await log.close();
    const { log: reopened } = await openLog(disk, SMALL);
    assert.deepEqual(readValues(reopened), expected);
  }
});

Deno.test("truncateFrom() blocks appends until it is durable", async () => {
  const { log } = await newLog();
  appendNumberedEntries(log, 3);
  const truncated = log.truncateFrom(logIndex(2));
  assert.throws(() => appendNumberedEntries(log, 1));
  await truncated;
  appendNumberedEntries(log, 1);
});

Deno.test("dropBefore() drops whole segments and keeps the rest readable", async () => {
  const { disk, log } = await newLog(SMALL);
  appendNumberedEntries(log, 13);
  await log.sync();
  assert.equal(await log.dropBefore(logIndex(8)), 1);
  assert.deepEqual([log.firstIndex, getLowestOffset(log)], [5, 4]);
  assert.deepEqual(
    log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(3),
      bytesMax: 100,
    }),
    { ok: false, reason: "before_start" },
  );
  await assert.rejects(log.dropBefore(logIndex(15)), {
    code: "invalid_argument",
    message: /index 15\D+13$/,
  });
  assert.equal(await log.dropBefore(logIndex(14)), 2);
  await log.close();
  const { log: reopened } = await openLog(disk, SMALL);
  assert.deepEqual(readValues(reopened), ["v13"]);
  assert.deepEqual(reopened.startPoint, { index: 12, term: 1 });
});

Deno.test("resetTo() leaves an empty log that starts at the given point", async () => {
  const { disk, log } = await newLog(SMALL);
  appendNumberedEntries(log, 13);
  const point = { index: logIndex(6), term: term(3) };
  await log.resetTo(point);
  assert.deepEqual(log.startPoint, point);
  assert.deepEqual(log.endPoint, point);
  assert.equal(log.termAt(logIndex(6)), 3);
  log.append(createNextEntry(log, ["new"], { baseOffset: offset(100) }));
  await log.sync();
  await log.close();
  const { log: reopened } = await openLog(disk, SMALL);
  assert.deepEqual(describeEntries(reopened), ["7 3 data 100 new"]);
});

Deno.test("append() rolls segments by the append times of their entries", async () => {
  const { log } = await newLog({ segmentAgeMaxMs: 100 });
  for (const appendTimeMs of [0, 50, 99, 100, 150, 200]) {
    log.append(createNextEntry(log, ["x"], { appendTimeMs }));
  }
  assert.deepEqual(log.segmentStats().map((stats) => stats.lastIndex), [
    3,
    5,
    6,
  ]);
});

Deno.test("Log keeps a bounded number of files open", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 164 });
  appendNumberedEntries(log, 200);
  await log.sync();
  assert.equal(readValues(log).length, 200);
  assert.ok(disk.openFiles < 86, `${disk.openFiles} open`);
  await log.close();
  assert.equal(disk.openFiles, 0);
});

Deno.test("Log.open() rejects a directory that is already open", async () => {
  const { disk } = await newLog();
  await assert.rejects(openLog(disk), { code: "locked" });
});

Deno.test("Log.open() scans no more than the last two segments", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 10_064 });
  for (let i = 0; i < 100; i++) {
    appendNumberedEntries(log, 10);
    await log.sync();
  }
  const entriesPerSegment = 10_000 / 74;
  disk.kill();
  const { recovery } = await openLog(disk);
  assert.equal(recovery.cut, undefined);
  assert.ok(recovery.entriesScanned <= 2 * entriesPerSegment);
});

Deno.test("verifyLogFiles() summarizes an intact log and locates damage in a sealed segment", async () => {
  const { disk, log } = await newLog(SMALL);
  appendNumberedEntries(log, 13);
  await log.close();
  const full = verifyLogFiles(disk, DIRECTORY);
  assert.deepEqual(
    [full.segments, full.entries, full.records, full.damage.length],
    [4, 13, 13, 0],
  );
  assert.deepEqual([full.firstIndex, full.lastIndex], [1, 13]);
  const file = `${DIRECTORY}/00000000000000000005.segment`;
  const content = disk.contentOf(file);
  content[120 + 74 + 70] = 0xff;
  disk.put(file, content);
  assert.deepEqual(verifyLogFiles(disk, DIRECTORY).damage, [{
    kind: "damage",
    file,
    position: 194,
    reason: "its checksum does not match",
  }]);
});

Deno.test("dumpLogFiles() yields each segment, entry and record", async () => {
  const { disk, log } = await newLog();
  appendEntries(log, [["a", "b"]]);
  await log.close();
  const lines = [...dumpLogFiles(disk, DIRECTORY)];
  assert.deepEqual(lines.map((line) => line["kind"]), [
    "segment",
    "entry",
    "record",
    "record",
  ]);
  assert.deepEqual(lines[3], { kind: "record", offset: 1, value: "b" });
});

Deno.test("lastWritten() returns the same bytes as entriesFrom(), or undefined", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 1_000 });
  const results = { same: 0, none: 0 };
  const compareReads = (opened: Log) => {
    let sizeBytes = 0;
    for (let from = opened.lastIndex; from >= opened.firstIndex; from--) {
      const single = { from: logIndex(from), bytesMax: 1, countMax: 1 };
      sizeBytes += opened.entriesFrom(single)?.bytes.length ?? 0;
      const written = opened.lastWritten(sizeBytes);
      const all = { ...single, bytesMax: Infinity, countMax: Infinity };
      if (written === undefined) results.none += 1;
      else assert.deepEqual(written, opened.entriesFrom(all)?.bytes);
      if (written !== undefined) results.same += 1;
    }
  };
  for (let n = 0; n < 30; n++) {
    appendEntries(log, [[`v${n}`]]);
    compareReads(log);
  }
  await log.truncateFrom(logIndex(28));
  compareReads(log);
  await log.close();
  const { log: reopened } = await openLog(disk);
  compareReads(reopened);
  appendEntries(reopened, [["after the restart"]]);
  compareReads(reopened);
  assert.ok(results.same > 100 && results.none > 100, JSON.stringify(results));
  await reopened.close();
});

Deno.test("Log.countRuns() describes only the sealed segments of the log", async () => {
  const { log } = await newLog();
  for (const id of [1, 2, 2, 1, 3]) {
    log.append(createNextEntry(log, ["x"], { logId: id as LogId }));
  }
  assert.equal(log.countRuns(logIndex(1)), undefined);
  for (let n = 0; n < 2; n++) {
    await log.repairer.seal();
    appendEntries(log, [["y"]]);
  }
  await log.sync();
  assert.deepEqual(log.countRuns(logIndex(1)), { logCount: 3, runCount: 4 });
  await log.dropBefore(logIndex(6));
  assert.equal(log.countRuns(logIndex(1)), undefined);
  assert.deepEqual(log.countRuns(logIndex(6)), { logCount: 1, runCount: 1 });
  await log.close();
});
