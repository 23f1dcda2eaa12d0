/** Tests reads of logs whose small entries are interleaved. */
import assert from "node:assert/strict";
import { whenWarm } from "../../../../core/cold_read.ts";
import { ENTRIES_PER_READ_MAX } from "../../../../core/limits.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { NodeBudget } from "../../../../core/node_budget.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { MemoryPageCache } from "../../../support/memory_page_cache.ts";
import { fc } from "../../../support/property.ts";
import { createNextEntry, DIRECTORY, openLog } from "../support/log_fixture.ts";

const KIB = 1024;
/** The part of their pool that windows may use. */
const WINDOWS_SHARE = 0.4;

/** Opens a log, and returns it with a model of the values of each log ID. */
async function createFixture(
  { cacheBytes = 1024 * KIB, segmentBytesMax = 64 * 1024 * KIB } = {},
) {
  const disk = new MemoryDisk();
  const pageCache = disk.pageCache = new MemoryPageCache({
    pageBytes: 4 * KIB,
    waitForDevice: () => Promise.resolve(),
  });
  const budget = new NodeBudget(undefined, {
    batch_cache: cacheBytes / WINDOWS_SHARE,
  });
  const { log } = await openLog(
    disk,
    { segmentBytesMax },
    { nodeBudget: budget },
  );
  const model = new Map<number, string[]>();
  const append = (logId, values, fields = {}) => {
    const stored = model.getOrInsert(logId, []);
    const baseOffset = stored.length;
    log.append(createNextEntry(log, values, { logId, baseOffset, ...fields }));
    stored.push(...values);
  };
  /** Appends one record to each of `logCount` logs, `roundCount` times. */
  const scatter = (logCount, roundCount, tag = "v") => {
    for (let round = 0; round < roundCount; round++) {
      for (let id = 1; id <= logCount; id++) {
        append(id, [`${tag}${id}/${round}`]);
      }
    }
  };
  const read = async (logId, offset, limits = {}) => {
    const request = { logId, offset, bytesMax: 1024 * KIB, ...limits };
    const result = await whenWarm(() =>
      log.withoutBlocking(() => log.records.read(request))
    );
    if (!result.ok) return [];
    assert.equal(result.baseOffset, offset);
    return decodeRecords(result.records).map(({ value }) =>
      new TextDecoder().decode(value)
    );
  };
  /** Reads all logs in turns, as a fetch does. */
  const readAll = async (limits = {}) => {
    const found = new Map(model.keys().map((id) => [id, []]));
    for (let isDone = false; !isDone;) {
      isDone = true;
      for (const [id, values] of found) {
        const added = await read(id, values.length, limits);
        values.push(...added);
        isDone &&= added.length === 0;
      }
    }
    return found;
  };
  const getCachedBytes = () =>
    budget.measure().find(({ name }) => name === "batch_cache").usedBytes;
  return {
    log,
    disk,
    pageCache,
    model,
    append,
    scatter,
    read,
    readAll,
    getCachedBytes,
  };
}

Deno.test("read() returns the records of interleaved logs, whatever their entries", async () => {
  const anyEntry = fc.record({
    logId: fc.integer({ min: 1, max: 4 }),
    count: fc.integer({ min: 1, max: 3 }),
    size: fc.oneof({ arbitrary: fc.nat(200), weight: 30 }, fc.nat(9_000)),
    isNewTerm: fc.nat(50).map((n) => n === 50),
  });
  await fc.assert(
    fc.property(
      fc.array(anyEntry, { minLength: 50, maxLength: 400, size: "max" }),
      fc.integer({ min: 2 * KIB, max: 200 * KIB }),
      fc.integer({ min: 20 * KIB, max: 200 * KIB }),
      fc.integer({ min: 1, max: 20 * KIB }),
      fc.boolean(),
      async (entries, cacheBytes, segmentBytesMax, bytesMax, isCold) => {
        const { log, pageCache, model, append, readAll, getCachedBytes } =
          await createFixture({ cacheBytes, segmentBytesMax });
        for (const [n, entry] of entries.entries()) {
          const { logId, count, size, isNewTerm } = entry;
          const values = Array.from(
            { length: count },
            (_, index) => `${n}/${index}`.padEnd(size),
          );
          const term = Math.max(1, log.lastTerm) + Number(isNewTerm);
          append(logId, values, { term });
          // A window that ends within the active segment must grow later.
          if (n === 40) assert.deepEqual(await readAll({ bytesMax }), model);
        }
        await log.sync();
        if (isCold) pageCache.evict();
        assert.deepEqual(await readAll({ bytesMax }), model);
        assert.ok(getCachedBytes() <= cacheBytes);
        await log.close();
      },
    ),
    { numRuns: 40 },
  );
});

Deno.test("read() of all interleaved logs shares its file reads", async () => {
  const { log, disk, model, scatter, readAll } = await createFixture({
    cacheBytes: 8 * 1024 * KIB,
  });
  scatter(50, 400);
  const [readCount, bytesRead] = [disk.operationCount, disk.bytesRead];
  assert.deepEqual(await readAll(), model);
  assert.ok(disk.operationCount - readCount < 50 * 400 / 10);
  assert.ok(disk.bytesRead - bytesRead < 3 * log.sizeBytes);
  await log.close();
});

Deno.test("read() of one sparse log loads no window", async () => {
  const { log, model, append, read, getCachedBytes } = await createFixture();
  for (let round = 0; round < 100; round++) {
    append(1, [`${round}`]);
    append(2, ["x".repeat(20 * KIB)]);
  }
  const values = [];
  while (values.length < 100) values.push(...await read(1, values.length));
  assert.deepEqual(values, model.get(1));
  assert.equal(getCachedBytes(), 0);
  await log.close();
});

for (const logCount of [1, 2]) {
  Deno.test(`read() limits its entries unless it may block (logs: ${logCount})`, async () => {
    const { log, scatter, read } = await createFixture({
      cacheBytes: 8 * 1024 * KIB,
    });
    scatter(logCount, 3 * ENTRIES_PER_READ_MAX);
    const request = { logId: 1, offset: 0, bytesMax: 1024 * KIB };
    assert.equal(log.records.read(request).count, 3 * ENTRIES_PER_READ_MAX);
    assert.equal((await read(1, 0)).length, ENTRIES_PER_READ_MAX);
    await log.close();
  });
}

Deno.test("read() stops at the limits of offset and index among scattered entries", async () => {
  const { log, scatter, read } = await createFixture();
  scatter(3, 30);
  assert.equal((await read(1, 0, { limitOffset: 20 })).length, 20);
  assert.equal((await read(1, 0, { limitIndex: 3 * 12 + 1 })).length, 12);
  await log.close();
});

Deno.test("read() reports a damaged entry among scattered ones, and skips none", async () => {
  const { log, disk, model, scatter, read } = await createFixture({
    cacheBytes: 8 * KIB,
  });
  scatter(3, 30);
  await log.repairer.seal();
  const path = disk.paths().find((it) =>
    it.startsWith(DIRECTORY) &&
    Buffer.from(disk.contentOf(it)).includes("v1/20")
  );
  const file = disk.open(path, "existing");
  const position = Buffer.from(disk.contentOf(path)).indexOf("v1/20");
  file.writeAt(Uint8Array.of(0), position);
  file.close();
  assert.deepEqual(await read(1, 0), model.get(1).slice(0, 20));
  await assert.rejects(read(1, 20), { code: "corrupt" });
  await log.close();
});

Deno.test("truncateFrom() discards the cached windows", async () => {
  const { log, model, scatter, readAll, getCachedBytes } =
    await createFixture();
  for (const tag of ["old", "new"]) {
    scatter(10, 100, tag);
    assert.deepEqual(await readAll(), model);
    assert.ok(getCachedBytes() > 0);
    await log.truncateFrom(1);
    model.clear();
  }
  await log.close();
});

Deno.test("dropBefore() frees the windows of deleted segments", async () => {
  const { log, scatter, readAll, getCachedBytes } = await createFixture();
  scatter(10, 100);
  await readAll();
  await log.repairer.seal();
  assert.ok(getCachedBytes() > 0);
  await log.dropBefore(log.lastIndex + 1);
  assert.equal(getCachedBytes(), 0);
  await log.close();
});
