/**
 * Tests the log under disk errors. For each public method, the first disk
 * operation fails, then the second, and so on until the method succeeds. After
 * each failure, the reopened log must contain every durable entry.
 */

import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, logIndex, offset, term } from "../../../core/ids.ts";
import type { Log } from "../../../core/log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/segment/segment_header.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import {
  appendNumberedEntries,
  createNextEntry,
  encodeValues,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

const CONFIG = { segmentBytesMax: 464 };
const OPERATIONS_MAX = 200;

interface Operation {
  readonly name: string;
  run(log: Log): unknown;
  /** The index up to which the 10 synced entries must survive. */
  readonly lastIndexMin: number;
}

const other = await newLog();
appendNumberedEntries(other.log, 14);
const raw = other.log.entriesFrom({
  from: logIndex(11),
  bytesMax: 10_000,
  countMax: 10,
});

const OPERATIONS: Operation[] = [
  {
    name: "append",
    lastIndexMin: 10,
    run: (log) => appendNumberedEntries(log, 1),
  },
  {
    name: "append across a roll",
    lastIndexMin: 10,
    run: (log) => appendNumberedEntries(log, 9),
  },
  {
    name: "appendRaw",
    lastIndexMin: 10,
    run: (log) => log.appendRaw(raw?.bytes.slice() ?? new Uint8Array()),
  },
  {
    name: "sync",
    lastIndexMin: 10,
    run: (log) => {
      appendNumberedEntries(log, 7);
      return log.sync();
    },
  },
  {
    name: "truncateFrom",
    lastIndexMin: 2,
    run: (log) => log.truncateFrom(logIndex(3)),
  },
  {
    name: "dropBefore",
    lastIndexMin: 10,
    run: (log) => log.dropBefore(logIndex(10)),
  },
  {
    name: "resetTo",
    lastIndexMin: 0,
    run: (log) =>
      log.resetTo({
        index: logIndex(50),
        term: term(2),
      }),
  },
  { name: "close", lastIndexMin: 10, run: (log) => log.close() },
  { name: "read", lastIndexMin: 10, run: (log) => readValues(log) },
  { name: "termAt", lastIndexMin: 10, run: (log) => log.termAt(logIndex(2)) },
  {
    name: "offsetAtTime",
    lastIndexMin: 10,
    run: (log) =>
      log.records.offsetAtTime({
        logId: DEFAULT_LOG_ID,
        fromMs: 1_003,
        nowMs: 1e12,
      }),
  },
];

async function tenEntries(): Promise<MemoryDisk> {
  const { disk, log } = await newLog(CONFIG);
  for (let i = 0; i < 10; i++) {
    appendNumberedEntries(log, 1);
    await log.sync();
  }
  disk.crash(new SeededRandom(1));
  return disk;
}

/**
 * Calls `run` with failAt = 1, 2, ... until it succeeds, and returns the number
 * of failures.
 */
async function failEach(
  run: (failAt: number) => Promise<"failed" | "done">,
): Promise<number> {
  for (let failAt = 1; failAt <= OPERATIONS_MAX; failAt++) {
    if (await run(failAt) === "done") return failAt - 1;
  }
  throw new Error("The operation never succeeded");
}

for (const { name, run, lastIndexMin } of OPERATIONS) {
  Deno.test(`Log survives a failure of any disk operation in ${name}`, async () => {
    const start = await tenEntries();
    const count = await failEach(async (failAt) => {
      const disk = start.clone();
      const { log } = await openLog(disk, CONFIG);
      disk.operationCount = 0;
      disk.failOperation = failAt;
      let outcome: "failed" | "done" = "done";
      try {
        await run(log);
      } catch (error) {
        if (!isProglogError(error, "disk_failed")) throw error;
        outcome = "failed";
      }
      const failed = disk.operationCount >= failAt;
      disk.failOperation = Infinity;
      await checkSurvivors(disk, failAt, lastIndexMin);
      return failed || outcome === "failed" ? "failed" : "done";
    });
    assert.ok(count > 0, "no disk operation was performed");
  });
}

/**
 * Crashes the disk, then checks that the reopened log has the expected entries
 * and accepts writes.
 */
async function checkSurvivors(
  disk: MemoryDisk,
  seed: number,
  lastIndexMin: number,
): Promise<void> {
  disk.crash(new SeededRandom(seed));
  const { log } = await openLog(disk, CONFIG);
  assert.ok(log.lastIndex >= lastIndexMin, `ends at ${log.lastIndex}`);
  if (log.firstIndex > 50) return;
  const expected = Array.from(
    { length: log.lastIndex - log.firstIndex + 1 },
    (_, i) => `v${log.firstIndex + i}`,
  );
  assert.deepEqual(readValues(log), expected);
  appendNumberedEntries(log, 1);
  await log.sync();
}

Deno.test("Log.open() survives a failure of any of its disk operations", async () => {
  const start = await tenEntries();
  const count = await failEach(async (failAt) => {
    const disk = start.clone();
    disk.failOperation = failAt;
    let outcome: "failed" | "done" = "done";
    try {
      await openLog(disk, CONFIG);
    } catch (error) {
      if (!isProglogError(error, "disk_failed")) throw error;
      outcome = "failed";
      assert.equal(disk.openFiles, 0, "files were left open");
    }
    const failed = disk.operationCount >= failAt;
    disk.failOperation = Infinity;
    await checkSurvivors(disk, failAt, 10);
    return failed || outcome === "failed" ? "failed" : "done";
  });
  assert.ok(count > 10);
});

Deno.test("append() after disk_full continues where the log ended", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  await log.sync();
  const sizeBytes = log.sizeBytes;
  disk.capacityBytes = sizeBytes + 30;
  assert.throws(() => appendNumberedEntries(log, 1), { code: "disk_full" });
  assert.equal(log.isPoisoned, false);
  assert.equal(log.lastIndex, 2);
  assert.equal(log.sizeBytes, sizeBytes);
  assert.deepEqual(readValues(log), ["v1", "v2"]);
  assert.equal(disk.contentOf(disk.paths().at(0) ?? "").length, sizeBytes);
  disk.capacityBytes = Infinity;
  appendNumberedEntries(log, 1);
  await log.sync();
  disk.crash(new SeededRandom(3));
  const { log: reopened, recovery } = await openLog(disk);
  assert.equal(recovery.cutBytes, 0);
  assert.deepEqual(readValues(reopened), ["v1", "v2", "v3"]);
});

Deno.test("append() poisons the log if a partial write cannot be truncated", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  await log.sync();
  disk.capacityBytes = log.sizeBytes + 30;
  disk.countedKinds = ["write"];
  disk.failOperation = disk.operationCount + 2;
  assert.throws(() => appendNumberedEntries(log, 1), { code: "disk_full" });
  assert.equal(log.isPoisoned, true);
  assert.deepEqual(readValues(log), ["v1", "v2"]);
  await assert.rejects(log.sync(), { code: "disk_failed" });
  await assert.rejects(log.close(), { code: "disk_failed" });
  disk.capacityBytes = Infinity;
  const { log: reopened, recovery } = await openLog(disk);
  assert.equal(recovery.cutBytes, 30);
  assert.deepEqual(readValues(reopened), ["v1", "v2"]);
});

Deno.test("append() keeps complete entries if the disk is too full to truncate, and resumes later", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  await log.sync();
  const lengthBytes = (log.sizeBytes - SEGMENT_HEADER_BYTES) / 2;
  disk.copiesOnWrite = true;
  disk.setFreeBytes(1.5 * lengthBytes);
  const first = createNextEntry(log, ["v3"]);
  const second = createNextEntry(log, ["v4"], {
    index: logIndex(4),
    baseOffset: offset(3),
  });
  assert.throws(() => log.append(first, second), { code: "disk_full" });
  assert.equal(log.isPoisoned, false);
  assert.deepEqual(readValues(log), ["v1", "v2", "v3"]);
  assert.throws(() => appendNumberedEntries(log, 1), { code: "disk_full" });
  await log.sync();

  // A restart at this point must find every entry that the log has accepted.
  const full = disk.clone();
  const { log: reopened } = await openLog(full);
  assert.deepEqual(readValues(reopened), ["v1", "v2", "v3"]);

  disk.capacityBytes = Infinity;
  appendNumberedEntries(log, 2);
  await log.close();
  const { log: again, recovery } = await openLog(disk);
  assert.equal(recovery.cutBytes, 0);
  assert.deepEqual(readValues(again), ["v1", "v2", "v3", "v4", "v5"]);
});

Deno.test("append() does not seal a segment that ends in a partial write", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 300 });
  appendNumberedEntries(log, 1);
  disk.copiesOnWrite = true;
  disk.setFreeBytes(20);
  assert.throws(() => appendNumberedEntries(log, 1), { code: "disk_full" });
  assert.throws(() => log.append(createNextEntry(log, ["x".repeat(200)])), {
    code: "disk_full",
  });
  disk.capacityBytes = Infinity;
  log.append(createNextEntry(log, ["x".repeat(200)]));
  await log.close();
  const { log: reopened } = await openLog(disk);
  assert.deepEqual(readValues(reopened), ["v1", "x".repeat(200)]);
});

Deno.test("a failed sync() poisons the log, and reopening makes the visible entries durable", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 2);
  await log.sync();
  appendNumberedEntries(log, 2);
  disk.countedKinds = ["sync"];
  disk.failOperation = disk.operationCount + 1;
  await assert.rejects(log.sync(), { code: "disk_failed" });
  assert.equal(log.durableIndex, 2);
  assert.throws(() => appendNumberedEntries(log, 1), { code: "disk_failed" });
  await assert.rejects(log.sync(), { code: "disk_failed" });
  await assert.rejects(log.close(), { code: "disk_failed" });
  const { log: reopened, recovery } = await openLog(disk);
  assert.equal(reopened.lastIndex, 4);
  assert.ok(recovery.rewrittenBytes > 0);
  disk.crash(new SeededRandom(5));
  const { log: again } = await openLog(disk);
  assert.deepEqual(readValues(again), ["v1", "v2", "v3", "v4"]);
});

Deno.test("sync() covers only the entries appended before the call", async () => {
  const { disk, log } = await newLog();
  let finishSync = () => {};
  disk.beforeSync = () => new Promise((resolve) => finishSync = resolve);
  appendNumberedEntries(log, 1);
  const first = log.sync();
  appendNumberedEntries(log, 1);
  const second = log.sync();
  finishSync();
  await first;
  assert.equal(log.durableIndex, 1);
  disk.beforeSync = () => Promise.resolve();
  finishSync();
  await second;
  assert.equal(log.durableIndex, 2);
});

Deno.test("append() leaves no partial segment if the disk fills during a roll", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 164 });
  appendNumberedEntries(log, 1);
  await log.sync();
  disk.capacityBytes = log.sizeBytes + 10;
  assert.throws(() => log.append(createNextEntry(log, ["x"])), {
    code: "disk_full",
  });
  disk.capacityBytes = Infinity;
  log.append(createNextEntry(log, ["x"], { records: encodeValues(["x"]) }));
  await log.sync();
  await log.close();
  const { log: reopened } = await openLog(disk);
  assert.deepEqual(readValues(reopened), ["v1", "x"]);
});
