/** Tests the read amplification of sequential scans. */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, logIndex, offset } from "../../../../core/ids.ts";
import type { Log } from "../../../../core/log/log.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { createNextEntry, newLog } from "../support/log_fixture.ts";

const KIB = 1024;

/**
 * Reads the entire log in batches and returns the total size of the records.
 */
function scan(log: Log, bytesMax: number): number {
  let next = 0;
  let bytes = 0;
  while (true) {
    const run = log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(next),
      bytesMax,
      headroomBytes: 41,
      oversized: "split",
    });
    if (!run.ok) return bytes;
    bytes += run.records.length;
    next = run.baseOffset + run.count;
  }
}

for (
  const { entryKib, batchKib, ratioMax } of [
    { entryKib: 2, batchKib: 512, ratioMax: 1.1 },
    { entryKib: 60, batchKib: 512, ratioMax: 1.1 },
    // Four such entries are slightly larger than one batch.
    { entryKib: 129, batchKib: 512, ratioMax: 1.1 },
    { entryKib: 192, batchKib: 512, ratioMax: 1.1 },
    { entryKib: 250, batchKib: 512, ratioMax: 1.1 },
    { entryKib: 1_000, batchKib: 512, ratioMax: 2.2 },
    { entryKib: 1_000, batchKib: 64, ratioMax: 2.5 },
  ]
) {
  Deno.test(`read() of ${entryKib} KiB entries in ${batchKib} KiB batches reads at most ${ratioMax} times the data`, async () => {
    const { log, disk } = await newLog();
    const value = new Uint8Array(KIB).fill(97);
    const records = Array.from({ length: entryKib }, () => ({ value }));
    const encoded = encodeRecords(records);
    for (let bytes = 0; bytes < 12_000 * KIB; bytes += encoded.length) {
      log.append(createNextEntry(log, [], {
        recordCount: entryKib,
        records: encoded,
      }));
    }
    const before = disk.bytesRead;
    const bytes = scan(log, batchKib * KIB);
    const ratio = (disk.bytesRead - before) / bytes;
    assert.ok(ratio <= ratioMax, `${ratio}`);
    await log.close();
  });
}

Deno.test("read() of one record at a time does not reread the full entry", async () => {
  const { log, disk } = await newLog();
  const records = encodeRecords(
    Array.from({ length: 800 }, () => ({ value: new Uint8Array(120) })),
  );
  for (let n = 0; n < 4; n++) {
    log.append(createNextEntry(log, [], { recordCount: 800, records }));
  }
  const before = disk.bytesRead;
  scan(log, 1);
  const bytesEach = (disk.bytesRead - before) / 3_200;
  // Each 100 KB entry is read in full only once.
  assert.ok(bytesEach < 10 * KIB, `${bytesEach}`);
  await log.close();
});

Deno.test("entriesFrom() reads little more than countMax entries of a sealed segment", async () => {
  const { log, disk } = await newLog();
  for (let n = 0; n < 2_048; n++) {
    log.append(createNextEntry(log, ["x".repeat(KIB)]));
  }
  await log.repairer.seal();
  const before = disk.bytesRead;
  for (let from = 1; from <= log.lastIndex;) {
    from += log.entriesFrom({
      from: logIndex(from),
      countMax: 256,
      bytesMax: 4_096 * KIB,
    })!.count;
  }
  const ratio = (disk.bytesRead - before) / log.sizeBytes;
  assert.ok(ratio < 1.5, `${ratio}`);
  await log.close();
});
