/**
 * Tests how a log handles corrupt files. A damaged byte must be rejected on
 * open, truncated if it was never proven durable, detected on read, repaired,
 * or harmless. A read must never return wrong records.
 */

import assert from "node:assert/strict";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, logIndex, offset } from "../../../core/ids.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/segment/segment_header.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { errorWith } from "../../support/errors.ts";
import {
  appendEntries,
  appendNumberedEntries,
  createNextEntry,
  describeEntries,
  DIRECTORY,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

const CONFIG = { segmentBytesMax: 464 };

/**
 * Creates a log of three segments, syncing after each entry, then closes or
 * kills it.
 */
async function smallLog(end: "closed" | "killed") {
  const { disk, log } = await newLog(CONFIG);
  for (let i = 0; i < 10; i++) {
    appendNumberedEntries(log, 1);
    await log.sync();
  }
  const values = readValues(log);
  const entries = describeEntries(log);
  const segments = log.segmentStats().length;
  if (end === "closed") await log.close();
  else disk.kill();
  return { disk, values, entries, segments };
}

/** Returns a copy of the disk with one byte corrupted. */
function withDamage(disk: MemoryDisk, path: string, position: number) {
  const copy = disk.clone();
  const content = copy.contentOf(path);
  content[position] = (content[position] ?? 0) ^ 0x41;
  copy.put(path, content);
  return copy;
}

type Outcome = "rejected" | "cut" | "found_when_read" | "repaired" | "harmless";

/**
 * Opens and reads a damaged log and classifies the result. Fails if it returns
 * wrong data.
 */
async function openAndClassify(
  disk: MemoryDisk,
  expected: { readonly values: string[]; readonly entries: string[] },
): Promise<Outcome> {
  try {
    const { log, recovery } = await openLog(disk, CONFIG);
    const values = readValues(log);
    const entries = describeEntries(log);
    assert.deepEqual(values, expected.values.slice(0, values.length));
    assert.deepEqual(entries, expected.entries.slice(0, entries.length));
    await log.close();
    if (recovery.cut === undefined) {
      assert.equal(values.length, expected.values.length);
      return recovery.mendedHeaders.length > 0 ? "repaired" : "harmless";
    }
    assert.ok(recovery.cutBytes > 0);
    assert.equal(values.length, expected.values.length - 1);
    return "cut";
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    assert.equal(typeof error.details["file"], "string");
    assert.equal(typeof error.details["position"], "number");
    return error.message.includes("had been durable") ||
        error.stack?.includes("recovery.ts")
      ? "rejected"
      : "found_when_read";
  }
}

for (const end of ["closed", "killed"] as const) {
  Deno.test(`Log.open() never serves wrong data after any byte is corrupted (${end})`, async () => {
    const { disk, segments, ...expected } = await smallLog(end);
    assert.equal(segments, 3);
    const counts = {
      rejected: 0,
      cut: 0,
      found_when_read: 0,
      repaired: 0,
      harmless: 0,
    };
    for (const path of disk.paths()) {
      const size = disk.contentOf(path).length;
      for (let position = 0; position < size; position++) {
        const copy = withDamage(disk, path, position);
        const outcome = await openAndClassify(copy, expected);
        counts[outcome] += 1;
        if (!path.endsWith(".segment")) assert.equal(outcome, "harmless");
        else assert.notEqual(outcome, "harmless", `${path} at ${position}`);
      }
    }
    assert.ok(counts.rejected > 0 && counts.found_when_read > 0);
    assert.equal(counts.repaired, (segments - 1) * SEGMENT_HEADER_BYTES);
    const lastEntryBytes = 75;
    if (end === "closed") assert.equal(counts.cut, 0);
    else assert.equal(counts.cut, lastEntryBytes);
  });
}

Deno.test("Log.open() restores the header of a sealed segment that is first after a trim", async () => {
  const { disk } = await smallLog("closed");
  const { log } = await openLog(disk, CONFIG);
  await log.dropBefore(logIndex(6));
  const values = readValues(log);
  await log.close();
  const segments = disk.paths().filter((path) => path.endsWith(".segment"));
  const [first = ""] = segments;
  assert.equal(segments.length, 2);
  const intact = disk.contentOf(first).slice();
  const damaged = disk.clone();
  damaged.put(
    first,
    intact.slice().fill(0, 0, SEGMENT_HEADER_BYTES),
  );
  const { log: reopened, recovery } = await openLog(damaged, CONFIG);
  assert.deepEqual(recovery.mendedHeaders, [first]);
  assert.deepEqual(readValues(reopened), values);
  assert.equal(reopened.termAt(logIndex(4)), 1);
  // Everything is restored except the copy of the dropped segment's header.
  const [repaired, at] = [damaged.contentOf(first), SEGMENT_HEADER_BYTES];
  assert.deepEqual(repaired.slice(8, 64), intact.slice(8, 64));
  assert.deepEqual(repaired.slice(at), intact.slice(at));
});

/**
 * Corrupts the entry at `position` in the only segment and returns the expected
 * error.
 */
function damageEntry(disk: MemoryDisk, position: number) {
  const file = disk.paths().find((path) => path.endsWith(".segment")) ?? "";
  disk.put(file, withDamage(disk, file, position + 70).contentOf(file));
  return { code: "corrupt", details: { file, position } };
}

const THIRD = { logId: DEFAULT_LOG_ID, offset: offset(2), bytesMax: 1 };

/**
 * A value large enough to push earlier entries out of the active segment's
 * write cache.
 */
const LONG_VALUE = "x".repeat(70_000);

/**
 * Creates a log in which a carried record (a copy of an older one) follows the
 * third record, whose entry is at `position`.
 */
async function logWithCarriedRecord() {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  const position = log.sizeBytes;
  appendNumberedEntries(log, 1);
  log.append(
    createNextEntry(log, ["v1"], { baseOffset: offset(0), isCarried: true }),
  );
  log.append(createNextEntry(log, [LONG_VALUE], { baseOffset: offset(3) }));
  await log.sync();
  return { disk, log, position };
}

Deno.test("records.read() detects damage that precedes a carried record", async () => {
  const { disk, log, position } = await logWithCarriedRecord();
  const damage = damageEntry(disk, position);
  assert.throws(() => log.records.read(THIRD), damage);
});

Deno.test("records.read() reports known damage that precedes a carried record after a restart", async () => {
  const { disk, log, position } = await logWithCarriedRecord();
  await log.close();
  const { log: reopened } = await openLog(disk);
  const damage = damageEntry(disk, position);
  assert.throws(() => describeEntries(reopened));
  assert.throws(() => reopened.records.read(THIRD), damage);
});

Deno.test("records.read() detects damage in the last entry below limitIndex", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  const position = log.sizeBytes;
  appendNumberedEntries(log, 1);
  appendEntries(log, [[LONG_VALUE]]);
  const damage = damageEntry(disk, position);
  const read = () => log.records.read({ ...THIRD, limitIndex: logIndex(4) });
  assert.throws(read, damage);
});

Deno.test("Log.open() rejects damage in a synced entry and reports its file and position", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 1);
  const position = log.sizeBytes;
  await log.sync();
  appendNumberedEntries(log, 1);
  await log.sync();
  appendNumberedEntries(log, 1);
  disk.kill();
  const file = disk.paths().find((path) => path.endsWith(".segment")) ?? "";
  await assert.rejects(openLog(withDamage(disk, file, position + 68)), {
    code: "corrupt",
    details: { file, position },
  });
});

Deno.test("Log.open() truncates unsynced entries from the damage on, including intact ones", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  await log.sync();
  const position = log.sizeBytes;
  appendNumberedEntries(log, 5);
  disk.kill();
  const file = disk.paths().find((path) => path.endsWith(".segment")) ?? "";
  const damaged = withDamage(disk, file, position + 30);
  const { log: reopened, recovery } = await openLog(damaged);
  assert.equal(reopened.lastIndex, 2);
  assert.equal(recovery.cut?.position, position);
  assert.equal(recovery.cutBytes, log.sizeBytes - position);
  appendNumberedEntries(reopened, 1);
  assert.deepEqual(readValues(reopened), ["v1", "v2", "v3"]);
});

Deno.test("Log.open() does not mistake an entry embedded in a payload for proof of durability", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 1);
  await log.sync();
  const other = await newLog();
  appendNumberedEntries(other.log, 9);
  await other.log.sync();
  appendNumberedEntries(other.log, 1);
  const fake = other.log.entriesFrom({
    from: other.log.lastIndex,
    bytesMax: 1,
    countMax: 1,
  });
  const position = log.sizeBytes;
  log.append(createNextEntry(log, [], {
    kind: "noop",
    records: fake?.bytes ?? new Uint8Array(),
  }));
  disk.kill();
  const file = disk.paths().find((path) => path.endsWith(".segment")) ?? "";
  const { recovery } = await openLog(withDamage(disk, file, position + 8));
  assert.equal(recovery.cut?.position, position);
});

Deno.test("Log.open() rejects a log that ends before durableIndexMin", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 3);
  await log.sync();
  disk.kill();
  const file = disk.paths().find((path) => path.endsWith(".segment")) ?? "";
  disk.put(file, disk.contentOf(file).subarray(0, -5));
  await assert.rejects(
    openLog(disk.clone(), {}, { durableIndexMin: log.lastIndex }),
    (error) => error instanceof ProglogError && error.code === "corrupt",
  );
  const { log: reopened } = await openLog(disk.clone());
  assert.equal(reopened.lastIndex, 2);
});

Deno.test("Log.open() rejects a log with a missing middle segment", async () => {
  const { disk } = await smallLog("closed");
  const [, second] = disk.paths().filter((path) => path.endsWith(".segment"));
  assert.ok(second);
  disk.remove(second);
  await assert.rejects(openLog(disk, CONFIG), { code: "corrupt" });
});

Deno.test("Log.open() rejects a truncated sealed segment", async () => {
  const { disk } = await smallLog("killed");
  const [first] = disk.paths().filter((path) => path.endsWith(".segment"));
  assert.ok(first);
  disk.put(first, disk.contentOf(first).subarray(0, -74));
  await assert.rejects(openLog(disk, CONFIG), { code: "corrupt" });
});

Deno.test("Log.open() rejects an unknown file and names it", async () => {
  const { disk } = await smallLog("closed");
  disk.put(`${DIRECTORY}/0.store`, new Uint8Array(8));
  await assert.rejects(
    openLog(disk),
    errorWith({
      code: "invalid_argument",
      details: { kind: "foreign_file", file: `${DIRECTORY}/0.store` },
      message: /0\.store/,
    }),
  );
});

Deno.test("Log.open() ignores and preserves system and editor files", async () => {
  const { disk, values } = await smallLog("closed");
  const names = [".DS_Store", "lost+found", "closed~", "#closed#", "Thumbs.db"];
  for (const name of names) disk.put(`${DIRECTORY}/${name}`, new Uint8Array(8));
  const { log } = await openLog(disk, CONFIG);
  assert.deepEqual(readValues(log), values);
  await log.close();
  for (const name of names) {
    assert.ok(disk.exists(`${DIRECTORY}/${name}`), name);
  }
});

Deno.test("Log rebuilds an index file that is missing, truncated or zeroed", async () => {
  for (const damage of ["remove", "shorten", "foreign"] as const) {
    const { disk, values } = await smallLog("closed");
    const indexes = disk.paths().filter((path) => path.endsWith(".index"));
    assert.equal(indexes.length, 2);
    for (const path of indexes) {
      const content = disk.contentOf(path);
      if (damage === "remove") disk.remove(path);
      else if (damage === "shorten") disk.put(path, content.subarray(0, -1));
      else disk.put(path, new Uint8Array(content.length));
    }
    const { log } = await openLog(disk, CONFIG);
    assert.deepEqual(readValues(log), values);
    assert.equal(log.termAt(logIndex(2)), 1);
    assert.equal(log.termAt(logIndex(6)), 1);
    log.entriesFrom({ from: logIndex(6), bytesMax: 1, countMax: 1 });
    await log.close();
    for (const path of indexes) assert.ok(disk.contentOf(path).length > 24);
  }
});

Deno.test("records.read() reports a damaged first entry after the index is rebuilt", async () => {
  const { disk } = await smallLog("closed");
  const [path = ""] = disk.paths().filter((it) => it.endsWith(".segment"));
  disk.remove(path.replace(".segment", ".index"));
  const copy = withDamage(disk, path, SEGMENT_HEADER_BYTES);
  const { log } = await openLog(copy, CONFIG);
  assert.throws(
    () =>
      log.records.read({
        logId: DEFAULT_LOG_ID,
        offset: offset(0),
        limitOffset: offset(10),
        bytesMax: 1,
      }),
    (error) =>
      isProglogError(error, "corrupt") && error.details["file"] === path,
  );
  await log.close();
});

Deno.test("records.read() stops before an entry whose length exceeds its segment", async () => {
  const { disk, log } = await newLog(CONFIG);
  appendNumberedEntries(log, 10);
  const values = readValues(log);
  await log.close();
  const path = disk.paths().find((path) => path.endsWith(".segment")) ?? "";
  const content = disk.contentOf(path).slice();
  const position = content.length - 74;
  // Increase the low byte of the entry's length.
  content[position + 19]! += 40;
  disk.put(path, content);
  for (let bytesMax = 10; bytesMax < 500; bytesMax += 10) {
    const { log } = await openLog(disk, CONFIG);
    const read = () => readValues(log, bytesMax);
    assert.throws(read, { code: "corrupt", details: { file: path, position } });
    const first = { ...THIRD, offset: offset(0), bytesMax };
    const run = log.records.read(first);
    assert.ok(run.ok && run.count < values.length);
    await log.close();
  }
});
