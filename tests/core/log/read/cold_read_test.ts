/** Tests reads of a log whose files are not in the page cache. */
import assert from "node:assert/strict";
import { isCold, whenWarm } from "../../../../core/cold_read.ts";
import { logIndex, offset, term } from "../../../../core/ids.ts";
import {
  FETCHES_RUNNING_MAX,
  FILE_READS_PER_READ_MAX,
} from "../../../../core/limits.ts";
import { Log } from "../../../../core/log/log.ts";
import { NonBlockingDisk } from "../../../../core/log/non_blocking_disk.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { MemoryPageCache } from "../../../support/memory_page_cache.ts";
import { SEED } from "../../../support/seed.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** Returns a disk whose device completes reads in order and counts them. */
function createColdDisk({ isOpaque = false } = {}) {
  const disk = new MemoryDisk();
  const device = { reads: 0, running: 0, runningMax: 0, blockingReads: 0 };
  const pageCache = disk.pageCache = new MemoryPageCache({
    pageBytes: 4 * KIB,
    isOpaque,
    waitForDevice: async () => {
      device.reads += 1;
      device.runningMax = Math.max(device.runningMax, ++device.running);
      await new Promise((resolve) => setImmediate(resolve));
      device.running -= 1;
    },
    onBlockingRead: () => device.blockingReads += 1,
  });
  return { disk, device, pageCache };
}

function valueOf(logId, recordOffset, valueBytes) {
  return `${logId}/${recordOffset}`.padEnd(valueBytes);
}

/** Opens a log in which `logCount` logs take turns to append one record. */
async function openLog(
  disk,
  { logCount, recordCount, valueBytes, segmentBytesMax = 64 * MIB },
) {
  const { log } = await Log.open({
    disk,
    directory: "/log",
    random: new SeededRandom(SEED),
    config: { segmentBytesMax },
  });
  for (let n = 0; n < logCount * recordCount; n++) {
    const logId = n % logCount + 1;
    const baseOffset = Math.floor(n / logCount);
    const value = new TextEncoder().encode(
      valueOf(logId, baseOffset, valueBytes),
    );
    log.append({
      index: logIndex(n + 1),
      term: term(1),
      kind: "data",
      logId: logId as never,
      baseOffset: offset(baseOffset),
      recordCount: 1,
      appendTimeMs: n + 1,
      records: encodeRecords([{ value }]),
    });
  }
  await log.sync();
  return log;
}

/** Reads and checks all records of one log, and counts the attempts. */
async function readAll(log, logId, { recordCount, valueBytes }) {
  const counts = { cold: 0, batchMax: 0 };
  for (let next = 0; next < recordCount;) {
    const result = log.withoutBlocking(() =>
      log.records.read({ logId, offset: next, bytesMax: MIB })
    );
    if (isCold(result)) {
      counts.cold += 1;
      await result.cold;
      continue;
    }
    counts.batchMax = Math.max(counts.batchMax, result.count);
    for (const { value } of decodeRecords(result.records)) {
      const text = new TextDecoder().decode(value);
      assert.equal(text, valueOf(logId, next++, valueBytes));
    }
  }
  return counts;
}

for (const isOpaque of [false, true]) {
  const system = isOpaque ? "without readCachedAt" : "with readCachedAt";

  Deno.test(`withoutBlocking() fetches only the pages of a sparse log, in parallel, ${system}`, async () => {
    const { disk, device, pageCache } = createColdDisk({ isOpaque });
    const shape = { logCount: 25, recordCount: 160, valueBytes: KIB };
    const log = await openLog(disk, shape);
    pageCache.evict();
    disk.bytesRead = 0;
    const { cold } = await readAll(log, 7, shape);
    assert.equal(device.blockingReads, 0);
    assert.ok(cold > 0 && cold <= shape.recordCount / 8, `${cold} waits`);
    assert.ok(
      disk.bytesRead < shape.recordCount * 8 * KIB,
      `${disk.bytesRead}`,
    );
    await log.close();
  });

  Deno.test(`withoutBlocking() reads a dense log once, ${system}`, async () => {
    const { disk, device, pageCache } = createColdDisk({ isOpaque });
    const shape = { logCount: 1, recordCount: 400, valueBytes: 16 * KIB };
    const log = await openLog(disk, shape);
    pageCache.evict();
    disk.bytesRead = 0;
    await readAll(log, 1, shape);
    assert.equal(device.blockingReads, 0);
    assert.ok(device.reads < 20, `${device.reads} device reads`);
    assert.ok(disk.bytesRead < 1.2 * log.sizeBytes, `${disk.bytesRead} bytes`);
    await log.close();
  });
}

Deno.test("read() reads consecutive entries in bulk, even if their segment has other logs", async () => {
  const disk = new MemoryDisk();
  let readCount = 0;
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => {
    const file = open(path, mode);
    const readAt = file.readAt.bind(file);
    file.readAt = (into, position) => {
      readCount += 1;
      return readAt(into, position);
    };
    return file;
  };
  const shape = { recordCount: 400, valueBytes: 16 * KIB };
  const log = await openLog(disk, { ...shape, logCount: 1 });
  log.append({
    index: logIndex(401),
    term: term(1),
    kind: "data",
    logId: 2 as never,
    baseOffset: offset(0),
    recordCount: 1,
    appendTimeMs: 401,
    records: encodeRecords([{ value: new Uint8Array(1) }]),
  });
  disk.bytesRead = readCount = 0;
  for (let next = 0; next < shape.recordCount;) {
    next += log.records.read({ logId: 1, offset: next, bytesMax: MIB }).count;
  }
  assert.ok(readCount > 0 && readCount < 100, `${readCount} reads`);
  assert.ok(disk.bytesRead < 1.1 * log.sizeBytes, `${disk.bytesRead} bytes`);
  await log.close();
});

Deno.test("withoutBlocking() bounds the scattered entries of one warm read", async () => {
  const { disk } = createColdDisk();
  const shape = { logCount: 3, recordCount: 200, valueBytes: 10 * KIB };
  const log = await openLog(disk, shape);
  const request = { logId: 1 as never, offset: offset(0), bytesMax: 8 * MIB };
  const result = log.withoutBlocking(() => log.records.read(request));
  assert.ok(!isCold(result) && result.ok);
  assert.ok(result.count <= FILE_READS_PER_READ_MAX, `${result.count}`);
  await log.close();
});

Deno.test("withoutBlocking() serves more readers than it has fetches, across segments", async () => {
  const { disk, device, pageCache } = createColdDisk({ isOpaque: true });
  const shape = { logCount: 300, recordCount: 4, valueBytes: 4 * KIB };
  const log = await openLog(disk, { ...shape, segmentBytesMax: MIB });
  pageCache.evict();
  await Promise.all(
    Array.from({ length: 300 }, (_, n) => readAll(log, n + 1, shape)),
  );
  assert.equal(device.blockingReads, 0);
  assert.equal(device.runningMax, FETCHES_RUNNING_MAX);
  await log.close();
  assert.equal(disk.openFiles, 0);
});

Deno.test("withoutBlocking() reports a bad sector as damage and reads past it", async () => {
  const { disk, pageCache } = createColdDisk();
  const shape = { logCount: 1, recordCount: 60, valueBytes: 4 * KIB };
  const log = await openLog(disk, shape);
  await log.repairer.seal();
  const path = disk.paths().find((path) => path.endsWith(".segment"))!;
  disk.breakSector(path, 40 * KIB);
  pageCache.evict();
  const read = (at) =>
    whenWarm(() =>
      log.withoutBlocking(() =>
        log.records.read({ logId: 1 as never, offset: at, bytesMax: 1 })
      )
    );
  await assert.rejects(read(10), { code: "corrupt" });
  const [range, ...others] = log.damage.ranges;
  assert.deepEqual([range?.firstIndex, range?.lastIndex, others], [10, 11, []]);
  assert.ok((await read(8)).ok && (await read(11)).ok);
  await log.close();
});

Deno.test("Log.close() waits for running fetches and wakes their readers", async () => {
  const { disk, pageCache } = createColdDisk();
  const shape = { logCount: 1, recordCount: 40, valueBytes: 8 * KIB };
  const log = await openLog(disk, shape);
  pageCache.evict();
  const result = log.withoutBlocking(() =>
    log.entriesFrom({ from: logIndex(1), bytesMax: 1, countMax: 1 })
  );
  assert.ok(isCold(result));
  await log.close();
  assert.equal(disk.openFiles, 0);
  await result.cold;
});

Deno.test("NonBlockingDisk returns current bytes after any writes, truncations and renames", async () => {
  const random = new SeededRandom(SEED);
  const disk = new NonBlockingDisk(createColdDisk({ isOpaque: true }).disk);
  let file = disk.open("/a", "create");
  let model = new Uint8Array(0);
  const resize = (size) => {
    model = Uint8Array.from({ length: size }, (_, at) => model[at] ?? 0);
  };
  const change = (step) => {
    const position = random.below(12 * KIB);
    const bytes = new Uint8Array(1 + random.below(2 * KIB)).fill(step);
    const kind = random.below(10);
    if (kind === 0) {
      file.truncate(position);
      return resize(position);
    }
    if (kind === 1) {
      file.close();
      file = disk.open("/b", "create");
      disk.rename("/b", "/a");
      resize(0);
    }
    file.writeAt(bytes, position);
    resize(Math.max(model.length, position + bytes.length));
    model.set(bytes, position);
  };
  for (let step = 1; step <= 400; step++) {
    const position = random.below(14 * KIB);
    const into = new Uint8Array(1 + random.below(6 * KIB));
    const count = await whenWarm(() => {
      const result = disk.withoutBlocking(() => file.readAt(into, position));
      if (isCold(result) && random.chance(0.5)) change(step);
      return result;
    });
    const expected = model.subarray(position, position + into.length);
    assert.deepEqual(into.subarray(0, count), expected, `step ${step}`);
    if (random.chance(0.5)) change(step);
  }
});

Deno.test("NonBlockingDisk.discardFetched() makes the next read see later damage", async () => {
  const { disk: memory } = createColdDisk({ isOpaque: true });
  memory.put("/a", Uint8Array.of(1));
  const disk = new NonBlockingDisk(memory);
  const file = disk.open("/a", "existing");
  const byte = new Uint8Array(1);
  const read = () =>
    whenWarm(() => disk.withoutBlocking(() => file.readAt(byte, 0)));
  await read();
  memory.open("/a", "existing").writeAt(Uint8Array.of(2), 0);
  disk.discardFetched("/a");
  await read();
  assert.equal(byte[0], 2);
});

Deno.test("NonBlockingDisk completes a read that needs more than it may cache", async () => {
  const { disk: memory, device } = createColdDisk({ isOpaque: true });
  memory.put("/a", new Uint8Array(20 * MIB));
  const disk = new NonBlockingDisk(memory);
  const file = disk.open("/a", "existing");
  const chunk = new Uint8Array(2 * MIB);
  const scan = () => {
    let total = 0;
    while (total < 20 * MIB) total += file.readAt(chunk, total);
    return total;
  };
  assert.equal(await whenWarm(() => disk.withoutBlocking(scan)), 20 * MIB);
  assert.ok(device.reads < 20, `${device.reads} device reads`);
});

Deno.test("withoutBlocking() serves a new reader while many others stream", async () => {
  const { disk, pageCache } = createColdDisk({ isOpaque: true });
  const shape = { logCount: 200, recordCount: 6, valueBytes: 12 * KIB };
  const log = await openLog(disk, shape);
  pageCache.evict();
  let finishedCount = 0;
  const streams = Array.from(
    { length: 199 },
    (_, n) => readAll(log, n + 2, shape).then(() => finishedCount += 1),
  );
  const request = { logId: 1 as never, offset: offset(3), bytesMax: 1 };
  await whenWarm(() => log.withoutBlocking(() => log.records.read(request)));
  assert.equal(finishedCount, 0);
  await Promise.all(streams);
  await log.close();
});

/** Reopens a log of one large sealed segment without its index file. */
async function openWithoutIndex(disk, shape) {
  const written = await openLog(disk, shape);
  await written.repairer.seal();
  await written.close();
  disk.remove(disk.paths().find((path) => path.endsWith(".index")));
  return await openLog(disk, { ...shape, recordCount: 0 });
}

Deno.test("withoutBlocking() rebuilds a missing index once, in the background", async () => {
  const { disk, device, pageCache } = createColdDisk();
  const shape = { logCount: 50, recordCount: 4, valueBytes: 30 * KIB };
  const log = await openWithoutIndex(disk, shape);
  pageCache.evict();
  disk.bytesRead = device.blockingReads = 0;
  await Promise.all([readAll(log, 1, shape), readAll(log, 2, shape)]);
  assert.equal(device.blockingReads, 0);
  assert.ok(disk.bytesRead < 1.5 * log.sizeBytes, `${disk.bytesRead} bytes`);
  await log.close();
});

Deno.test("dropBefore() cancels the rebuild of a dropped segment's index", async () => {
  const { disk } = createColdDisk();
  const shape = { logCount: 50, recordCount: 1, valueBytes: 30 * KIB };
  const log = await openWithoutIndex(disk, shape);
  const request = { logId: 1 as never, offset: offset(0), bytesMax: 1 };
  const result = log.withoutBlocking(() => log.records.read(request));
  assert.ok(isCold(result));
  assert.equal(await log.dropBefore(logIndex(51)), 1);
  await result.cold;
  assert.deepEqual(disk.paths().filter((path) => path.endsWith(".index")), []);
  await log.close();
  assert.equal(disk.openFiles, 0);
});

Deno.test("entriesFrom() reads any entry of the latest batch without blocking", async () => {
  for (const segmentBytesMax of [9 * KIB, MIB]) {
    const { disk, device, pageCache } = createColdDisk();
    const shape = { logCount: 1, recordCount: 50, valueBytes: 30 };
    const log = await openLog(disk, { ...shape, segmentBytesMax });
    for (let batch = 0; batch < 10; batch++) {
      const firstIndex = log.lastIndex + 1;
      pageCache.evict();
      log.markBatchStart();
      for (let index = firstIndex; index < firstIndex + 40; index++) {
        log.append({
          index: logIndex(index),
          term: term(1),
          kind: "data",
          logId: 1 as never,
          baseOffset: offset(index - 1),
          recordCount: 1,
          appendTimeMs: index,
          records: encodeRecords([{ value: new Uint8Array(100) }]),
        });
      }
      // In descending order, no read can resume where another one ended.
      for (let from = log.lastIndex; from >= firstIndex; from--) {
        const read = log.entriesFrom({ from, bytesMax: 1, countMax: 1 });
        assert.equal(read?.lastIndex, from);
      }
    }
    assert.equal(device.blockingReads, 0);
  }
});
