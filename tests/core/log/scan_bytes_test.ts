/** Tests the read amplification of sequential scans. */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, offset } from "../../../core/ids.ts";
import type { Log } from "../../../core/log/log.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { entryFor, newLog } from "./support/log_fixture.ts";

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
  const { entryKib, pieceKib, shareMax } of [
    { entryKib: 2, pieceKib: 512, shareMax: 1.1 },
    { entryKib: 60, pieceKib: 512, shareMax: 1.1 },
    // Four such entries are slightly larger than one batch.
    { entryKib: 129, pieceKib: 512, shareMax: 1.1 },
    { entryKib: 192, pieceKib: 512, shareMax: 1.1 },
    { entryKib: 250, pieceKib: 512, shareMax: 1.1 },
    { entryKib: 1_000, pieceKib: 512, shareMax: 2.2 },
    { entryKib: 1_000, pieceKib: 64, shareMax: 2.5 },
  ]
) {
  Deno.test(`read() of ${entryKib} KiB entries in ${pieceKib} KiB batches reads at most ${shareMax} times the data`, async () => {
    const { log, disk } = await newLog();
    const value = new Uint8Array(KIB).fill(97);
    const records = Array.from({ length: entryKib }, () => ({ value }));
    const encoded = encodeRecords(records);
    for (let bytes = 0; bytes < 12_000 * KIB; bytes += encoded.length) {
      log.append(entryFor(log, [], {
        recordCount: entryKib,
        records: encoded,
      }));
    }
    const before = disk.bytesRead;
    const bytes = scan(log, pieceKib * KIB);
    const share = (disk.bytesRead - before) / bytes;
    assert.ok(share <= shareMax, `${share}`);
    await log.close();
  });
}

Deno.test("read() of one record at a time does not reread the full entry", async () => {
  const { log, disk } = await newLog();
  const records = encodeRecords(
    Array.from({ length: 800 }, () => ({ value: new Uint8Array(120) })),
  );
  for (let n = 0; n < 4; n++) {
    log.append(entryFor(log, [], { recordCount: 800, records }));
  }
  const before = disk.bytesRead;
  scan(log, 1);
  const bytesEach = (disk.bytesRead - before) / 3_200;
  // Each 100 KB entry is read in full only once.
  assert.ok(bytesEach < 10 * KIB, `${bytesEach}`);
  await log.close();
});
