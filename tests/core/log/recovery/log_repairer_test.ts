/**
 * Tests damage in sealed segments. The entries around it must stay readable,
 * and a repair must accept only the original entries.
 */

import assert from "node:assert/strict";
import { isProglogError } from "../../../../core/errors.ts";
import {
  DEFAULT_LOG_ID,
  logIndex,
  offset,
  term,
} from "../../../../core/ids.ts";
import { Log } from "../../../../core/log/log.ts";
import type { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import {
  appendNumberedEntries,
  createNextEntry,
  describeEntries,
  getNextOffset,
  newLog,
  openLog,
  readValues,
} from "../support/log_fixture.ts";

const CONFIG = { segmentBytesMax: 464 };
const HEADER_BYTES = 120;
const pause = () => Promise.resolve();

/**
 * Creates a fully synced log of four segments, and a copy of its disk taken
 * without closing it.
 */
async function smallLog() {
  const { disk, log } = await newLog(CONFIG);
  for (let i = 0; i < 15; i++) {
    appendNumberedEntries(log, 1);
    await log.sync();
  }
  return { disk: disk.clone(), log };
}

function segmentPaths(disk: MemoryDisk): string[] {
  return disk.paths().filter((path) => path.endsWith(".segment"));
}

function flip(disk: MemoryDisk, path: string, position: number): void {
  const content = disk.contentOf(path);
  content[position] = (content[position] ?? 0) ^ 0x41;
  disk.put(path, content);
}

/**
 * Reads every offset and returns the readable values and the unreadable
 * offsets.
 */
function readEachOffset(log: Log): { values: string[]; lost: number[] } {
  const values: string[] = [];
  const lost: number[] = [];
  for (let next = 0; next < getNextOffset(log); next++) {
    try {
      const run = log.records.read({
        logId: DEFAULT_LOG_ID,
        offset: offset(next),
        bytesMax: 1,
      });
      assert.ok(run.ok && run.baseOffset <= next);
      values.push(`v${next + 1}`);
    } catch (error) {
      assert.ok(isProglogError(error, "corrupt"), String(error));
      lost.push(next);
    }
  }
  return { values, lost };
}

function rawFrom(log: Log, from: number, countMax = 1) {
  const read = log.entriesFrom({
    from: logIndex(from),
    bytesMax: 10_000,
    countMax,
  });
  assert.ok(read !== undefined);
  return read.bytes.slice();
}

Deno.test("Log reads all other entries, whichever byte of a sealed segment is damaged", async () => {
  const { disk } = await smallLog();
  const [, second = ""] = segmentPaths(disk);
  const size = disk.contentOf(second).length;
  for (let position = HEADER_BYTES; position < size; position++) {
    for (const hasIndex of position % 9 === 0 ? [true, false] : [true]) {
      const copy = disk.clone();
      flip(copy, second, position);
      const index = second.replace(".segment", ".index");
      if (!hasIndex) copy.remove(index);
      const { log } = await openLog(copy, CONFIG);
      const { values, lost } = readEachOffset(log);
      const entryBytes = 74;
      const number = Math.floor((position - HEADER_BYTES) / entryBytes);
      assert.deepEqual(lost, [4 + number], `${position}`);
      assert.equal(values.length, 14);
      const [range, ...more] = log.damage.ranges;
      assert.deepEqual(more, []);
      assert.equal(range?.firstIndex, 5 + number);
      assert.equal(range?.lastIndex, 5 + number);
      for (let at = 1; at <= 15; at++) {
        assert.equal(log.termAt(logIndex(at)), 1);
      }
    }
  }
});

Deno.test("repair() restores the entry, whichever of its bytes is damaged", async () => {
  const { disk, log: intact } = await smallLog();
  const [, second = ""] = segmentPaths(disk);
  const entries = describeEntries(intact);
  const size = disk.contentOf(second).length;
  for (let position = HEADER_BYTES; position < size; position++) {
    const copy = disk.clone();
    flip(copy, second, position);
    const { log } = await openLog(copy, CONFIG);
    readEachOffset(log);
    const [range] = log.damage.ranges;
    assert.ok(range !== undefined);
    const bytes = rawFrom(intact, range.firstIndex);
    const outcome = await log.repairer.repair(range, bytes, pause);
    assert.deepEqual(outcome, { ok: true, lastIndex: range.lastIndex });
    assert.deepEqual(log.damage.ranges, []);
    assert.deepEqual(describeEntries(log), entries);
    copy.crash(new SeededRandom(position));
    const { log: reopened } = await openLog(copy, CONFIG);
    assert.deepEqual(describeEntries(reopened), entries);
    assert.equal(readValues(reopened).length, 15);
  }
});

Deno.test("repair() leaves no copy of the segment behind if the disk is full", async () => {
  const { disk, log: intact } = await smallLog();
  const [, second = ""] = segmentPaths(disk);
  flip(disk, second, HEADER_BYTES + 70);
  const { log } = await openLog(disk, CONFIG);
  readEachOffset(log);
  const [range] = log.damage.ranges;
  const paths = disk.paths();
  disk.setFreeBytes(100);
  await assert.rejects(
    log.repairer.repair(range, rawFrom(intact, range.firstIndex), pause),
    { code: "disk_full" },
  );
  assert.deepEqual(disk.paths(), paths);
});

Deno.test("repair() restores a multi-entry range one entry at a time", async () => {
  const { disk } = await smallLog();
  const [, second = ""] = segmentPaths(disk);
  const content = disk.contentOf(second);
  content.fill(0, HEADER_BYTES);
  disk.put(second, content);
  const { log } = await openLog(disk.clone(), CONFIG);
  assert.deepEqual(readEachOffset(log).lost, [4, 5, 6, 7]);
  for (let index = 5; index <= 8; index++) {
    const [range] = log.damage.ranges;
    assert.ok(range !== undefined);
    assert.equal(range.firstIndex, index);
    const bytes = rawFrom(other, index);
    assert.ok((await log.repairer.repair(range, bytes, pause)).ok);
  }
  assert.equal(readValues(log).length, 15);
});

/** An intact replica of the log. */
const { log: other } = await smallLog();

Deno.test("repair() rejects anything but the original entry", async () => {
  const { disk } = await smallLog();
  const [, second = ""] = segmentPaths(disk);
  flip(disk, second, HEADER_BYTES + 68);
  const { log } = await openLog(disk, CONFIG);
  readEachOffset(log);
  const [range] = log.damage.ranges;
  assert.ok(range !== undefined);
  const { log: foreign } = await newLog();
  appendNumberedEntries(foreign, 4);
  foreign.append(createNextEntry(foreign, ["v5"], { appendTimeMs: 77 }));
  const { log: newer } = await newLog();
  appendNumberedEntries(newer, 4);
  newer.append(createNextEntry(newer, ["v5"], { term: term(2) }));
  const before = disk.contentOf(second);
  const cases: [string, Uint8Array][] = [
    ["a different append time", rawFrom(foreign, 5)],
    ["a different term", rawFrom(newer, 5)],
    ["a different index", rawFrom(other, 6)],
    ["empty input", new Uint8Array(0)],
    ["a truncated entry", rawFrom(other, 5).subarray(0, -1)],
  ];
  for (const [name, bytes] of cases) {
    const outcome = await log.repairer.repair(range, bytes, pause);
    assert.equal(outcome.ok, false, name);
    assert.deepEqual(disk.contentOf(second), before, name);
  }
  // The term mismatch is detected even without the checksum.
  const withoutChecksum = { ...range, checksum: undefined };
  const outcome = await log.repairer.repair(
    withoutChecksum,
    rawFrom(newer, 5),
    pause,
  );
  assert.equal(outcome.ok, false);
});

Deno.test("repair() leaves the old file or the new one after any failure and crash", async () => {
  const { disk } = await smallLog();
  const [, second = ""] = segmentPaths(disk);
  flip(disk, second, HEADER_BYTES + 68);
  let repairCount = 0;
  for (let failAt = 1; failAt < 200; failAt++) {
    const copy = disk.clone();
    const { log } = await openLog(copy, CONFIG);
    readEachOffset(log);
    const [range] = log.damage.ranges;
    assert.ok(range !== undefined);
    copy.operationCount = 0;
    copy.countedKinds = ["write", "sync"];
    copy.failOperation = failAt;
    const outcome = await log.repairer.repair(range, rawFrom(other, 5), pause)
      .catch(() => undefined);
    copy.failOperation = Infinity;
    assert.equal(log.isPoisoned, false);
    appendNumberedEntries(log, 1);
    await log.sync();
    copy.crash(new SeededRandom(failAt));
    const { log: reopened } = await openLog(copy, CONFIG);
    const { lost } = readEachOffset(reopened);
    assert.ok(lost.length === 0 || lost.join() === "4", lost.join());
    assert.deepEqual(copy.paths().filter((it) => it.endsWith(".repair")), []);
    if (outcome?.ok !== true) continue;
    assert.deepEqual(lost, []);
    repairCount += 1;
    if (repairCount > 3) return;
  }
  assert.fail("The repair never succeeded");
});

Deno.test("repair() aborts if the segment is dropped, truncated or reset meanwhile", async () => {
  for (const operation of ["drop", "truncate", "reset"] as const) {
    const { disk } = await smallLog();
    const [, second = ""] = segmentPaths(disk);
    flip(disk, second, HEADER_BYTES + 74 + 72);
    const { log } = await openLog(disk, CONFIG);
    readEachOffset(log);
    const [range] = log.damage.ranges;
    assert.ok(range !== undefined);
    let change: Promise<unknown> | undefined;
    const outcome = await log.repairer.repair(range, rawFrom(other, 6), () => {
      if (operation === "drop") change ??= log.dropBefore(logIndex(12));
      else if (operation === "truncate") {
        change ??= log.truncateFrom(logIndex(6));
      } else {
        const start = {
          index: logIndex(20),
          term: term(1),
        };
        change ??= log.resetTo(start);
      }
      return change.then(() => {}, () => {});
    });
    await change;
    assert.equal(outcome.ok, false, operation);
    assert.deepEqual(log.damage.ranges, []);
    assert.deepEqual(disk.paths().filter((it) => it.endsWith(".repair")), []);
    appendNumberedEntries(log, 1);
    await log.close();
    await openLog(disk, CONFIG);
  }
});

Deno.test("scrub() finds damage in entries that have not been read", async () => {
  const { disk } = await smallLog();
  const [first = "", second = ""] = segmentPaths(disk);
  flip(disk, first, HEADER_BYTES + 74 + 3);
  flip(disk, second, HEADER_BYTES + 68);
  const { log } = await openLog(disk, CONFIG);
  assert.deepEqual(log.damage.ranges, []);
  let next: number | undefined = 1;
  for (let steps = 0; next !== undefined && steps < 50; steps++) {
    next = log.repairer.scrub({ from: logIndex(next), bytesMax: 100 }).next;
  }
  assert.equal(next, undefined);
  assert.deepEqual(log.damage.ranges.map(({ firstIndex }) => firstIndex), [
    2,
    5,
  ]);
});

Deno.test("Log.open() truncates a torn tail whose first sector is unreadable, despite a failure at any step", async () => {
  const { disk: original, log } = await newLog(CONFIG);
  appendNumberedEntries(log, 4);
  await log.sync();
  appendNumberedEntries(log, 8);
  for (let step = 1, hasFailed = true; hasFailed; step++) {
    const disk = original.clone();
    disk.breakSector(segmentPaths(disk)[1]!, 0);
    disk.countedKinds = ["write", "sync"];
    disk.failOperation = step;
    await openLog(disk, CONFIG).catch((error) =>
      assert.doesNotMatch(error.message, /unreadable/)
    );
    hasFailed = disk.operationCount >= step;
    disk.failOperation = -1;
    disk.crash(new SeededRandom(step));
    const { log: opened } = await openLog(disk, CONFIG);
    assert.equal(opened.lastIndex, 4);
    appendNumberedEntries(opened, 2);
    await opened.close();
    assert.equal(readValues((await openLog(disk, CONFIG)).log).length, 6);
  }
});

Deno.test("Log.open() with canRepair keeps every entry around any damaged byte of a durable entry", async () => {
  const { disk: original, log } = await newLog();
  for (let count = 0; count < 4; count++) {
    appendNumberedEntries(log, 1);
    await log.sync();
  }
  const [path = ""] = segmentPaths(original);
  const entryBytes = (log.sizeBytes - HEADER_BYTES) / 4;
  for (let at = 0; at < 3 * entryBytes; at++) {
    const disk = original.clone();
    flip(disk, path, HEADER_BYTES + at);
    const { log: opened, recovery } = await Log.open({
      disk,
      directory: path.slice(0, path.lastIndexOf("/")),
      random: new SeededRandom(1),
      canRepair: () => true,
    });
    const index = 1 + Math.floor(at / entryBytes);
    const [range] = opened.damage.ranges;
    assert.deepEqual(
      [
        range?.firstIndex,
        range?.lastIndex,
        opened.lastIndex,
        recovery.cutBytes,
      ],
      [index, index, 4, 0],
    );
    assert.ok(opened.repairer.isRepairable(range!));
  }
});

Deno.test("Log.open() with canRepair still truncates a torn write after skipped damage", async () => {
  const { disk: original, log } = await newLog();
  appendNumberedEntries(log, 3);
  await log.sync();
  appendNumberedEntries(log, 3);
  const disk = original.clone();
  const [path = ""] = segmentPaths(disk);
  const entryBytes = (log.sizeBytes - HEADER_BYTES) / 6;
  for (const index of [2, 5]) {
    flip(disk, path, HEADER_BYTES + index * entryBytes - 1);
  }
  const { log: opened } = await Log.open({
    disk,
    directory: path.slice(0, path.lastIndexOf("/")),
    random: new SeededRandom(1),
    canRepair: () => true,
  });
  assert.equal(opened.lastIndex, 4);
  assert.deepEqual(opened.damage.ranges.map(({ firstIndex }) => firstIndex), [
    2,
  ]);
});
