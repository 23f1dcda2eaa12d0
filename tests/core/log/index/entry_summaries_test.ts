/** Tests entry summaries: their content, their bounds, and every way to lose them. */
import assert from "node:assert/strict";
import { SEGMENT_SUMMARY_BYTES_MAX } from "../../../../core/limits.ts";
import { decodeEntries } from "../../../../core/log/entry.ts";
import { SummaryBuilder } from "../../../../core/log/index/entry_summaries.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { locateSummaries } from "../../../support/index_summaries.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import { flipEntry } from "../../replica/support/damage.ts";
import { compressValues } from "../support/compressed_entries.ts";
import {
  DIRECTORY,
  encodeSingleEntry,
  encodeValues,
  newLog,
  openLog,
} from "../support/log_fixture.ts";

const INDEX_FILE = `${DIRECTORY}/00000000000000000001.index`;
const RECORDS = { records: encodeValues(["v".repeat(200)]) };
const BATCH = compressValues(["v".repeat(2_000)]);

/** Returns the entry at `index` of a log that has one record in each entry. */
function createEntry(index, overrides = {}) {
  const position = { index, term: 1, logId: 1, baseOffset: index - 1 };
  const fields = { kind: "data", recordCount: 1, appendTimeMs: 1_000 };
  return { ...position, ...fields, ...RECORDS, ...overrides };
}

function createRandomEntry(random, { index, term }) {
  const common = {
    index,
    term: term + Number(random.chance(0.02)),
    appendTimeMs: random.pick([0, 1_000, 1_001, Number.MAX_SAFE_INTEGER]),
    meta: new Uint8Array(random.pick([0, 0, 14])).fill(index),
  };
  if (random.chance(0.1)) {
    return {
      ...common,
      kind: random.pick(["noop", "configuration", "control"]),
    };
  }
  return createEntry(index, {
    ...common,
    ...random.pick([RECORDS, RECORDS, BATCH]),
    ...random.chance(0.2) && { logId: 2 ** 32 - 1, baseOffset: 2 ** 52 },
    isCarried: random.chance(0.1),
  });
}

/** Returns all summaries that a log has. */
function readSummaries(log, countMax = Infinity) {
  const summaries = [];
  for (let from = log.firstIndex; from <= log.lastIndex;) {
    const batch = log.summariesFrom({ from, countMax });
    assert.ok(batch.length <= countMax);
    assert.equal(batch[0]?.index ?? from, from);
    summaries.push(...batch);
    from += Math.max(1, batch.length);
  }
  return summaries;
}

/** Asserts that the summaries of a log match `entries`, and returns their number. */
function checkSummaries(log, entries, countMax = Infinity) {
  const summaries = readSummaries(log, countMax);
  for (const summary of summaries) {
    const encoded = encodeSingleEntry(entries[summary.index - 1]);
    const { records: _, ...expected } = decodeEntries(encoded).entries[0];
    assert.deepEqual(summary, expected, REPLAY_HINT);
  }
  return summaries.length;
}

/** Returns a log whose first segment is sealed and holds `count` entries. */
async function createSealedLog(count, overrides = {}) {
  const { disk, log } = await newLog();
  const entries = Array.from(
    { length: count },
    (_, n) => createEntry(n + 1, overrides),
  );
  log.append(...entries);
  await log.repairer.seal();
  return { disk, log, entries };
}

Deno.test("summariesFrom() agrees with the entries through truncations, full disks and power losses", async () => {
  const random = new SeededRandom(SEED);
  const config = { segmentBytesMax: 150_000 };
  let [entryCount, summaryCount] = [0, 0];
  for (let history = 0; history < 6; history++) {
    const disk = new MemoryDisk();
    let { log } = await openLog(disk, config, { random });
    const entries = [];
    for (let step = 0; step < 12; step++) {
      if (random.chance(0.3)) disk.setFreeBytes(random.below(100_000));
      try {
        for (let count = random.below(400); count > 0; count--) {
          const term = entries.at(-1)?.term ?? 1;
          const index = entries.length + 1;
          entries.push(createRandomEntry(random, { index, term }));
          log.append(entries.at(-1));
        }
      } catch (error) {
        assert.equal(error.code, "disk_full");
      }
      disk.capacityBytes = Infinity;
      if (random.chance(0.5)) await log.sync();
      if (random.chance(0.3)) {
        disk.crash(random);
        ({ log } = await openLog(disk, config, { random }));
      } else if (random.chance(0.4)) {
        await log.truncateFrom(Math.max(1, log.lastIndex - random.below(400)));
      }
      entries.length = log.lastIndex;
      entryCount += entries.length;
      summaryCount += checkSummaries(log, entries, random.pick([100, 1_000]));
    }
    await log.close();
  }
  assert.ok(summaryCount > entryCount / 2, REPLAY_HINT);
});

Deno.test("truncateFrom() keeps the summaries of the remaining entries", async () => {
  for (const isSealed of [false, true]) {
    for (const index of [1, 2, 200, 257, 258, 400, 600]) {
      const { log } = await newLog();
      const entries = Array.from({ length: 600 }, (_, n) => createEntry(n + 1));
      log.append(...entries);
      if (isSealed) await log.repairer.seal();
      await log.truncateFrom(index);
      entries[index - 1] = createEntry(index, { term: 2 });
      log.append(entries[index - 1]);
      assert.equal(checkSummaries(log, entries), index);
      await log.repairer.seal();
      assert.equal(checkSummaries(log, entries), index);
      await log.close();
    }
  }
});

Deno.test("summariesFrom() rejects the summaries of replaced entries of the same size", async () => {
  const { disk, log, entries } = await createSealedLog(10);
  const staleFile = disk.contentOf(INDEX_FILE);
  await log.truncateFrom(10);
  entries[9] = createEntry(10, { logId: 2 });
  log.append(entries[9]);
  await log.repairer.seal();
  await log.close();
  disk.put(INDEX_FILE, staleFile);
  const { log: reopened } = await openLog(disk);
  assert.equal(checkSummaries(reopened, entries), 0);
  await reopened.close();
});

Deno.test("damage to the summaries affects at most one block", async () => {
  const { disk, log, entries } = await createSealedLog(260);
  const file = disk.contentOf(INDEX_FILE);
  const { from, to } = locateSummaries(file);
  // Every byte of the two rows, and a sample of the blocks.
  for (let at = from + 4; at < to; at += at < from + 28 ? 1 : 97) {
    disk.put(INDEX_FILE, file.with(at, file[at] ^ 1 << at % 8));
    assert.ok([4, 256].includes(checkSummaries(log, entries)), `byte ${at}`);
  }
  disk.put(INDEX_FILE, file);
  assert.equal(checkSummaries(log, entries), 260);
  disk.breakSector(INDEX_FILE, from);
  assert.equal(checkSummaries(log, entries), 0);
  await log.close();
});

Deno.test("summariesFrom() stops at known damage until it is repaired", async () => {
  const { disk, log, entries } = await createSealedLog(10);
  flipEntry(disk, 4, "records", "kept");
  assert.equal(checkSummaries(log, entries), 10);
  assert.throws(() => log.entriesFrom({ from: 4, bytesMax: 1, countMax: 1 }));
  assert.deepEqual(
    readSummaries(log).map(({ index }) => index),
    [1, 2, 3, 5, 6, 7, 8, 9, 10],
  );
  const bytes = encodeSingleEntry(entries[3]);
  await log.repairer.repair(log.damage.ranges[0], bytes, async () => {});
  // The repair removes the index file, and the next read rebuilds it.
  assert.equal(checkSummaries(log, entries), 0);
  log.entriesFrom({ from: 4, bytesMax: 1, countMax: 1 });
  assert.equal(checkSummaries(log, entries), 10);
  await log.close();
});

Deno.test("a segment has no summaries of entries that are mostly metadata", async () => {
  const meta = new Uint8Array(100);
  const { disk, log, entries } = await createSealedLog(300, { meta });
  assert.equal(checkSummaries(log, entries), 0);
  assert.ok(disk.contentOf(INDEX_FILE).length < 1_000);
  await log.close();
});

Deno.test("SummaryBuilder bounds the size of a segment's summaries", () => {
  const bytes = new Uint8Array(20_000);
  for (const metaLengthBytes of [2_000, 10_000]) {
    const builder = new SummaryBuilder({ index: 0, term: 0 });
    const sizes = { codec: "none", lengthBytes: 100_000, metaLengthBytes };
    for (let index = 1; index <= 10_000; index++) {
      builder.addEntry(createEntry(index, sizes), bytes, 0);
    }
    const next = { salt: 2, start: { index: 10_000, term: 1 } };
    const { length } = builder.encode({ salt: 1, next });
    assert.ok(Math.abs(length - SEGMENT_SUMMARY_BYTES_MAX) < 11_000);
  }
});

Deno.test("Log.open() removes the summaries of a deleted segment", async () => {
  const { disk, log } = await createSealedLog(10);
  const file = disk.contentOf(INDEX_FILE);
  assert.equal(await log.dropBefore(11), 1);
  await log.close();
  // A power loss may keep the removal of the segment, but not that of its index.
  disk.put(INDEX_FILE, file);
  await (await openLog(disk)).log.close();
  assert.equal(disk.exists(INDEX_FILE), false);
});
