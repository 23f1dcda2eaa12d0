/**
 * Tests partial reads of large entries: their results, memory and I/O cost, and
 * verification.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../../core/errors.ts";
import { DEFAULT_LOG_ID, offset } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { fc } from "../../../support/property.ts";
import {
  appendNumberedEntries,
  createNextEntry,
  getNextOffset,
  newLog,
} from "../support/log_fixture.ts";

const HEADROOM = 41;

function recordsWithLengths(lengths: readonly number[]) {
  return lengths.map((length, n) => ({
    value: new Uint8Array(length).fill(n % 251),
  }));
}

Deno.test("read() returns any part of a large entry, in any order", async () => {
  await fc.assert(
    fc.property(
      fc.array(
        fc.oneof(
          fc.nat(40),
          fc.nat(3_000),
          fc.integer({ min: 30_000, max: 200_000 }),
        ),
        { minLength: 8, maxLength: 200 },
      ),
      fc.array(
        fc.record({
          at: fc.nat(1_000_000),
          bytesMax: fc.oneof(fc.nat(2_000), fc.nat(150_000)),
          limit: fc.nat(1_000_000),
        }),
        { minLength: 5, maxLength: 30 },
      ),
      async (lengths, reads) => {
        const { log } = await newLog();
        appendNumberedEntries(log, 3);
        const records = recordsWithLengths([...lengths, 150_000]);
        const count = records.length;
        log.append(createNextEntry(log, [], {
          recordCount: count,
          records: encodeRecords(records),
        }));
        appendNumberedEntries(log, 2);
        for (const { at, bytesMax, limit } of reads) {
          const number = at % count;
          const limitOffset = offset(3 + number + 1 + limit % count);
          const run = log.records.read({
            logId: DEFAULT_LOG_ID,
            offset: offset(3 + number),
            bytesMax,
            limitOffset,
            headroomBytes: HEADROOM,
            oversized: "split",
          });
          assert.ok(run.ok);
          assert.equal(run.baseOffset, 3 + number);
          assert.ok(run.records.byteOffset >= HEADROOM);
          assert.ok(run.baseOffset + run.count <= limitOffset);
          assert.ok(run.count === 1 || run.records.length <= bytesMax);
          const held = run.records.buffer.byteLength;
          assert.ok(held <= 2 * (run.records.length + HEADROOM), `${held}`);
          const values = decodeRecords(run.records).map(({ value }) => value);
          const own = records.slice(number, number + run.count);
          assert.equal(values.length, run.count);
          for (const [n, { value }] of own.entries()) {
            assert.deepEqual(values[n], value);
          }
        }
      },
    ),
    { numRuns: 15 },
  );
});

for (const bytesMax of [64 * 1024, 16 * 1024]) {
  Deno.test(`read() in batches of ${bytesMax} bytes reads each byte fewer than 5 times`, async () => {
    const { log, disk } = await newLog();
    const count = 8_000;
    for (let n = 0; n < 2; n++) {
      log.append(createNextEntry(log, [], {
        recordCount: count,
        records: encodeRecords(
          recordsWithLengths(new Array(count).fill(1_000)),
        ),
      }));
    }
    const end = getNextOffset(log);
    const before = disk.bytesRead;
    let next = offset(0);
    while (next < end) {
      const run = log.records.read({
        logId: DEFAULT_LOG_ID,
        offset: next,
        bytesMax,
        oversized: "split",
      });
      assert.ok(run.ok);
      next = offset(next + run.count);
    }
    const times = (disk.bytesRead - before) / log.sizeBytes;
    assert.ok(times < 5, `each byte was read ${times} times`);
  });
}

Deno.test("read() detects corruption in a large entry that was verified earlier", async () => {
  const { log, disk } = await newLog();
  log.append(createNextEntry(log, [], {
    recordCount: 500,
    records: encodeRecords(recordsWithLengths(new Array(500).fill(1_000))),
  }));
  const read = (from: number) =>
    log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: offset(from),
      bytesMax: 1_000,
      oversized: "split",
    });
  assert.ok(read(0).ok);
  const file = disk.paths().find((path) => path.endsWith(".segment"));
  assert.ok(file !== undefined);
  const content = disk.contentOf(file);
  content[300_000]! ^= 1;
  disk.put(file, content);
  assert.ok(read(10).ok, "intact chunks remain readable");
  assert.throws(
    () => read(299),
    (error) => isProglogError(error, "corrupt"),
  );
});

Deno.test("read() fetches only a chunk when it jumps between 100 large entries", async () => {
  const { log, disk } = await newLog({ segmentBytesMax: 10_000_000 });
  const records = encodeRecords(recordsWithLengths(Array(40).fill(1_000)));
  for (let n = 0; n < 100; n++) {
    log.append(createNextEntry(log, [], { recordCount: 40, records }));
  }
  const readFromEach = (number: number) => {
    for (let n = 0; n < 100; n++) {
      const at = offset(40 * (37 * n % 100) + number);
      const run = log.records.read({
        logId: DEFAULT_LOG_ID,
        offset: at,
        bytesMax: 1,
        oversized: "split",
      });
      assert.ok(run.ok);
      assert.equal(decodeRecords(run.records)[0]!.value[0], number);
    }
  };
  readFromEach(20);
  disk.bytesRead = 0;
  readFromEach(7);
  assert.ok(disk.bytesRead <= 100 * 8_192, `${disk.bytesRead} bytes were read`);
});
