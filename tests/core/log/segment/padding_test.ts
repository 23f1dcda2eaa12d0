/** Tests the padding ahead of the active segment's last entry. */
import assert from "node:assert/strict";
import { logIndex } from "../../../../core/ids.ts";
import type { Log } from "../../../../core/log/log.ts";
import { repairLogFiles } from "../../../../core/log/recovery/repair_files.ts";
import { verifyLogFiles } from "../../../../core/log/recovery/verify.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import {
  appendEntries,
  appendNumberedEntries,
  createNextEntry,
  DIRECTORY,
  openLog,
  readValues,
  type TestConfig,
} from "../support/log_fixture.ts";

const FIRST_SEGMENT = `${DIRECTORY}/00000000000000000001.segment`;
const SMALL_SEGMENTS = { segmentBytesMax: 4_000 };

/** Returns a log of 20 entries, each of which was synced separately. */
async function newBusyLog(config: TestConfig = {}, allowsPadding = true) {
  const disk = new MemoryDisk();
  disk.allowsPadding = allowsPadding;
  const { log } = await openLog(disk, config);
  await syncEach(log, 20);
  return { disk, log };
}

async function syncEach(log: Log, count: number) {
  for (let i = 0; i < count; i++) {
    appendNumberedEntries(log, 1);
    await log.sync();
  }
}

function segmentPaths(disk: MemoryDisk) {
  return disk.paths().filter((path) => path.endsWith(".segment"));
}

/** Returns the number of bytes by which each file exceeds its entries. */
function paddingSizes(disk: MemoryDisk, log: Log) {
  const stats = log.segmentStats();
  return segmentPaths(disk).map((path, i) =>
    disk.contentOf(path).length - stats[i]!.sizeBytes
  );
}

function numberedValues(count: number) {
  return Array.from({ length: count }, (_, i) => `v${i + 1}`);
}

Deno.test("sync() of small entries rarely changes the file size", async () => {
  const { disk, log } = await newBusyLog();
  const sizes = new Set();
  for (let i = 0; i < 100; i++) {
    appendEntries(log, [["x".repeat(4_000)]]);
    await log.sync();
    sizes.add(disk.contentOf(FIRST_SEGMENT).length);
  }
  assert.equal(sizes.size, 2);
  await log.close();
  assert.deepEqual(paddingSizes(disk, log), [0]);
});

Deno.test("sync() writes no padding where it does not help", async (test) => {
  const cases = {
    "copy-on-write": { copiesOnWrite: true, size: 10 },
    "unknown file system": { allowsPadding: false, size: 10 },
    "nearly full": { capacityBytes: 60_000_000, size: 10 },
    "large syncs": { size: 100_000 },
  };
  for (const [name, { size, ...settings }] of Object.entries(cases)) {
    await test.step(name, async () => {
      const disk = new MemoryDisk();
      Object.assign(disk, { allowsPadding: true }, settings);
      const { log } = await openLog(disk);
      for (let i = 0; i < 40; i++) {
        appendEntries(log, [["x".repeat(size)]]);
        await log.sync();
      }
      assert.deepEqual(paddingSizes(disk, log), [0]);
    });
  }
});

Deno.test("sync() succeeds if writing the padding fails", async () => {
  const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
  await log.repairer.seal();
  appendNumberedEntries(log, 1);
  disk.failOperation = disk.operationCount + 1;
  await log.sync();
  assert.ok(paddingSizes(disk, log)[1]! > 0, "no partial padding was written");
  await log.repairer.seal();
  assert.deepEqual(paddingSizes(disk, log), [0, 0, 0]);
  disk.crash(new SeededRandom(1));
  assert.deepEqual(readValues((await openLog(disk)).log), numberedValues(21));
});

Deno.test("only the active segment is padded, up to the segment size", async () => {
  const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
  await syncEach(log, 100);
  assert.deepEqual(paddingSizes(disk, log).slice(0, -1), [0, 0]);
  assert.equal(disk.contentOf(segmentPaths(disk)[2]!).length, 4_000);
});

Deno.test("sync() during a truncation does not pad over entries", async () => {
  const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
  await syncEach(log, 100);
  const before = disk.contentOf(FIRST_SEGMENT);
  const syncs: Promise<void>[] = [];
  disk.beforeSync = () => {
    if (segmentPaths(disk).length === 2 && syncs.length === 0) {
      syncs.push(log.sync());
      assert.deepEqual(disk.contentOf(FIRST_SEGMENT), before);
    }
    return Promise.resolve();
  };
  await log.truncateFrom(logIndex(11));
  assert.equal((await Promise.all(syncs)).length, 1);
  await syncEach(log, 1);
  assert.equal(disk.contentOf(FIRST_SEGMENT).length, 4_000);
  assert.deepEqual(readValues(log), numberedValues(11));
});

Deno.test("padding is neither damage nor a torn tail", async () => {
  const { disk, log } = await newBusyLog();
  const records = new Uint8Array(300).fill(0xa5);
  log.append(createNextEntry(log, ["x"], { codec: "zstd", records }));
  await log.sync();
  disk.kill();
  const { damage, entries } = verifyLogFiles(disk, DIRECTORY);
  assert.deepEqual({ damage, entries }, { damage: [], entries: 21 });
  const repair = { directory: DIRECTORY, from: undefined };
  const findings = repairLogFiles(disk, { ...repair, mode: "dry_run" });
  assert.deepEqual(await Array.fromAsync(findings), []);
  const { log: reopened, recovery } = await openLog(disk);
  assert.deepEqual([recovery.cutBytes, recovery.cut], [0, undefined]);
  assert.equal(reopened.lastIndex, 21);
  assert.deepEqual(paddingSizes(disk, reopened), [0]);
});

Deno.test("open() treats damage alike with and without padding", async () => {
  const outcomes = [];
  for (const allowsPadding of [false, true]) {
    const { disk, log } = await newBusyLog(SMALL_SEGMENTS, allowsPadding);
    const end = log.sizeBytes;
    const results = [];
    for (let from = end - 250; from < end; from += 7) {
      for (const to of [from + 1, end]) {
        for (const byte of [0, 0xff]) {
          const copy = disk.clone();
          const content = copy.contentOf(FIRST_SEGMENT).fill(byte, from, to);
          copy.put(FIRST_SEGMENT, content);
          results.push(
            await openLog(copy).then(
              ({ log, recovery }) =>
                `${log.lastIndex} entries, cut ${recovery.cutBytes}`,
              (error) => `${error.code} at ${error.details.position}`,
            ),
          );
        }
      }
    }
    outcomes.push(results);
  }
  assert.deepEqual(outcomes[1], outcomes[0]);
  assert.match(outcomes[0]!.join(), /corrupt at.*19 entries, cut [1-9]/);
});

Deno.test("open() rejects a durable entry that reverted to padding", async () => {
  const { disk, log } = await newBusyLog();
  const from = log.sizeBytes;
  await syncEach(log, 1);
  const to = log.sizeBytes;
  const withoutSuccessor = disk.clone();
  await syncEach(log, 1);
  disk.kill();
  for (const each of [disk, withoutSuccessor]) {
    each.put(FIRST_SEGMENT, each.contentOf(FIRST_SEGMENT).fill(0xa5, from, to));
  }
  await assert.rejects(openLog(disk), { code: "corrupt" });
  await assert.rejects(
    openLog(withoutSuccessor, {}, { durableIndexMin: logIndex(21) }),
    { code: "corrupt" },
  );
});

Deno.test("open() removes only padding from the end of a sealed segment", async () => {
  const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
  const padded = disk.contentOf(FIRST_SEGMENT);
  await log.repairer.seal();
  await log.close();
  disk.put(FIRST_SEGMENT, padded.with(-1, 1));
  await assert.rejects(openLog(disk), { code: "corrupt" });
  disk.put(FIRST_SEGMENT, padded);
  assert.deepEqual(verifyLogFiles(disk, DIRECTORY).damage, []);
  const { log: reopened } = await openLog(disk);
  assert.deepEqual(paddingSizes(disk, reopened), [0, 0]);
  assert.deepEqual(readValues(reopened), numberedValues(20));
});

Deno.test("open() keeps the entries after leftover padding and a damaged header", async () => {
  const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
  const padded = disk.contentOf(FIRST_SEGMENT);
  await log.repairer.seal();
  await syncEach(log, 1);
  await log.repairer.seal();
  disk.kill();
  const second = segmentPaths(disk)[1]!;
  disk.put(FIRST_SEGMENT, padded);
  disk.put(second, disk.contentOf(second).fill(0, 0, 64));
  const { log: reopened, recovery } = await openLog(disk);
  assert.deepEqual(recovery.mendedHeaders, [second]);
  assert.deepEqual(readValues(reopened), numberedValues(21));
});

Deno.test("open() recovers from a power loss during several unsynced rolls", async () => {
  let repairCount = 0;
  for (let seed = 1; seed <= 200; seed++) {
    const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
    for (let i = 0; i < 3; i++) appendEntries(log, [["x".repeat(3_000)]]);
    await disk.syncDirectory(DIRECTORY);
    disk.crash(new SeededRandom(seed));
    const { log: reopened, recovery } = await openLog(disk, SMALL_SEGMENTS);
    assert.deepEqual(
      readValues(reopened, 10_000).slice(0, 20),
      numberedValues(20),
    );
    assert.deepEqual(new Set(paddingSizes(disk, reopened)), new Set([0]));
    repairCount += recovery.mendedHeaders.length;
  }
  assert.ok(repairCount > 15, `only ${repairCount} repaired headers`);
});

Deno.test("a padded log keeps every synced entry through power losses", async () => {
  let tornTails = 0;
  for (let seed = 1; seed <= 120; seed++) {
    const random = new SeededRandom(seed);
    const { disk, log } = await newBusyLog(SMALL_SEGMENTS);
    const values = numberedValues(20);
    let syncedCount = values.length;
    for (let steps = random.below(30); steps >= 0; steps--) {
      values.push(`${steps}`.padEnd(random.below(1_200), "x"));
      appendEntries(log, [values.slice(-1)]);
      if (steps === 0 || random.chance(0.4)) continue;
      await log.sync();
      syncedCount = values.length;
    }
    // The power fails after this sync has written its padding.
    disk.beforeSync = () => new Promise(() => {});
    log.sync();
    disk.crash(random);
    disk.beforeSync = () => Promise.resolve();
    const { log: reopened, recovery } = await openLog(disk, SMALL_SEGMENTS);
    const kept = readValues(reopened, 10_000);
    assert.ok(kept.length >= syncedCount, `seed ${seed} lost an entry`);
    assert.deepEqual(kept, values.slice(0, kept.length), `seed ${seed}`);
    assert.deepEqual(new Set(paddingSizes(disk, reopened)), new Set([0]));
    if (recovery.cutBytes > 0) tornTails += 1;
  }
  assert.ok(tornTails > 15, `only ${tornTails} torn tails`);
});
