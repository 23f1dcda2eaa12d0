/**
 * Tests that truncation survives a power loss, and that recovery finds later
 * entries whose headers show that a damaged entry had been synced.
 */
import assert from "node:assert/strict";
import { byteWindow } from "../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../core/errors.ts";
import { logIndex, offset, term } from "../../../core/ids.ts";
import { ENTRY_HEADER_BYTES, stampLocation } from "../../../core/log/entry.ts";
import type { Log } from "../../../core/log/log.ts";
import { LogWriter, resolveConfig } from "../../../core/log/log_writer.ts";
import { NonBlockingDisk } from "../../../core/log/non_blocking_disk.ts";
import { recoverSegments } from "../../../core/log/recovery/recovery.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/segment/segment_header.ts";
import { findIntactEntries } from "../../../core/log/segment/intact_entries.ts";
import { SegmentSet } from "../../../core/log/segment/segment_set.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import {
  createNextEntry,
  describeEntries,
  encodeSingleEntry,
  openLog,
} from "./support/log_fixture.ts";

Deno.test("truncateFrom() is durable: after a crash the log opens without the removed entries", async () => {
  for (let seed = 1; seed <= 60; seed++) {
    const disk = new MemoryDisk();
    const { log } = await openLog(disk);
    for (let n = 1; n <= 6; n++) {
      log.append(createNextEntry(log, [`old-${n}`.padEnd(100)]));
      await log.sync();
    }
    await log.truncateFrom(logIndex(3));
    log.append(createNextEntry(log, ["new-3".padEnd(100)], { term: term(2) }));
    disk.crash(new SeededRandom(seed));
    const { log: after } = await openLog(disk);
    assert.ok(after.lastIndex <= 3, `seed ${seed}: ends at ${after.lastIndex}`);
    const third = describeEntries(after)[2];
    assert.ok(!third?.includes("old"), `seed ${seed}: ${third}`);
  }
});

for (
  const [name, shorten] of [
    ["truncateFrom()", (log: Log) => log.truncateFrom(logIndex(3))],
    [
      "resetTo()",
      (log: Log) => log.resetTo({ index: logIndex(2), term: term(1) }),
    ],
  ] as const
) {
  Deno.test(`a sync() that overlaps ${name} does not report removed entries as durable`, async () => {
    // Start the sync after each possible number of microtasks.
    for (let [delay, isOverlapping] = [0, true]; isOverlapping; delay++) {
      const { log } = await openLog(new MemoryDisk());
      for (let n = 1; n <= 6; n++) log.append(createNextEntry(log, ["old"]));
      let isDone = false;
      const shortened = shorten(log).then(() => isDone = true);
      for (let n = 0; n < delay; n++) await Promise.resolve();
      isOverlapping = !isDone;
      await Promise.all([log.sync(), shortened]);
      assert.equal(log.durableIndex, 2, `after ${delay} microtasks`);
    }
  });
}

Deno.test("LogWriter.sync() ignores its result if the writer was reset meanwhile", async () => {
  const disk = new NonBlockingDisk(new MemoryDisk());
  const options = { disk, directory: "/log", random: new SeededRandom(1) };
  disk.makeDirectory("/log");
  const recovered = await recoverSegments({ ...options, durableIndexMin: 0 });
  const segments = new SegmentSet(disk, "/log", recovered, new NodeBudget());
  const writer = new LogWriter(
    { ...options, config: resolveConfig({}) },
    segments,
  );
  const noop = { term: 1, kind: "noop", baseOffset: 0, appendTimeMs: 1 };
  writer.append([{ ...noop, index: 1 }]);
  await writer.sync();
  writer.append([{ ...noop, index: 2 }]);
  const synced = writer.sync();
  segments.active.rewindTo(logIndex(2));
  writer.resetToActiveSegment();
  await synced;
  assert.equal(writer.durableIndex, 1);
});

Deno.test("Log.open() searches later segments for proof that a damaged entry was durable", async () => {
  const disk = new MemoryDisk();
  const config = { segmentBytesMax: 484 };
  const { log } = await openLog(disk, config);
  const append = () => log.append(createNextEntry(log, ["x".repeat(100)]));
  // The third entry starts the second segment before anything is durable.
  for (let n = 0; n < 3; n++) append();
  await log.sync();
  append();
  await log.sync();
  assert.equal(log.segmentStats().length, 2);
  const [first = ""] = disk.paths().filter((path) => path.endsWith(".segment"));
  const bytes = disk.contentOf(first);
  bytes[bytes.length - 20] = (bytes[bytes.length - 20] ?? 0) ^ 1;
  disk.kill();
  disk.put(first, bytes);
  await assert.rejects(
    openLog(disk, config).then(({ log }) => log.close()),
    (error) => isProglogError(error, "corrupt"),
  );
});

Deno.test("findIntactEntries() finds an entry that straddles a read chunk boundary", () => {
  const salt = 9;
  const mebibyte = 1024 * 1024;
  for (const before of [0, 1, 10, ENTRY_HEADER_BYTES - 1, ENTRY_HEADER_BYTES]) {
    const position = SEGMENT_HEADER_BYTES + mebibyte - before;
    const entry = byteWindow(encodeSingleEntry({
      index: logIndex(1),
      term: term(1),
      kind: "noop",
      baseOffset: offset(0),
      appendTimeMs: 1,
    }));
    stampLocation(entry, 0, { salt, position, unsyncedEntries: 0 });
    const disk = new MemoryDisk();
    disk.makeDirectory("/log");
    const file = disk.open("/log/segment", "create");
    file.writeAt(entry.bytes, position);
    const end = file.size();
    const found = findIntactEntries(file, {
      salt,
      from: SEGMENT_HEADER_BYTES,
      end,
    });
    assert.deepEqual([...found].map((intact) => intact.position), [position]);
  }
});
